/* See divergence.h. */
#include "server/replica/divergence.h"

#include "base/log.h"
#include "policy/quorum.h"
#include "server/replica/group_driver_internal.h"

/* Hints are written on multiples of this period, so that those of all replicas share one sync. */
static const uint64_t HINT_PERIOD_NS = 100000000;
/* As a commit hint: nothing in this log may ever be replaced. */
static const uint64_t HINT_DIVERGED = UINT64_MAX;
static const char TERMS_ROW[] = "terms";

void driver_enable_recovery(struct driver *driver)
{
	driver->options.recovery_enabled = true;
}

bool driver_diverged(const struct driver *driver)
{
	return group_integrity(driver->group) == GROUP_DIVERGED;
}

void driver_apply_hinted(struct driver *driver, struct node_time time)
{
	struct group_event event = { .kind = GROUP_COMMIT_HINTED };

	if (driver->commit < group_committed_position(driver->group).index && driver_rows_whole(driver) &&
		!driver_replacing_engine(driver))
		driver_step(driver, &event, time);
}

void divergence_note_entry(struct driver *driver, const struct entry *entry, uint64_t previous_term)
{
	if (entry->kind == ENTRY_NOOP && driver->options.recovery_enabled && !driver->options.witness)
		term_history_add(&driver->divergence.terms,
			(struct term_record){ entry->term, entry->index, entry->version, previous_term });
}

void divergence_restore(struct driver *driver, struct group_event *restored)
{
	struct journal_state state;
	if (journal_read_state(driver->options.journal, driver->options.group, &state) == STATUS_OK)
		driver->divergence.hint = state.commit_hint;
	restored->restored.commit_hint = driver->divergence.hint;
	if (driver->divergence.hint == HINT_DIVERGED)
		restored->restored.integrity = GROUP_DIVERGED;
	const struct entry *entries = restored->restored.entries;
	for (uint32_t i = 0; i < restored->restored.count; i++)
		divergence_note_entry(
			driver, &entries[i], i > 0 ? entries[i - 1].term : restored->restored.snapshot_term);
}

enum status divergence_limit_hint(struct driver *driver, uint64_t index)
{
	struct journal_state state;
	if (journal_read_state(driver->options.journal, driver->options.group, &state) != STATUS_OK ||
		state.commit_hint <= index || state.commit_hint == HINT_DIVERGED)
		return STATUS_OK;
	return journal_append_commit_hint(driver->options.journal, driver->options.group, index);
}

void divergence_put_terms(const struct driver *driver, struct engine_batch *batch, uint64_t last_index)
{
	const struct term_history *terms = &driver->divergence.terms;
	if (terms->count == 0 || terms->at[terms->count - 1].first <= driver->engine_applied)
		return;
	uint8_t row[TERM_HISTORY_SIZE_MAX];
	struct packer packer;
	pack_init(&packer, row, sizeof(row));
	term_history_encode(terms, last_index, &packer);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(TERMS_ROW), pack_result(&packer));
}

void divergence_delete_terms(struct engine_batch *batch)
{
	engine_batch_delete(batch, ENGINE_SPACE_MARKS, bytes_text(TERMS_ROW));
}

/* The engine was opened or replaced. Records of the log above its applied index stay. */
enum status divergence_load_terms(struct driver *driver)
{
	struct term_history *terms = &driver->divergence.terms, stored;
	struct buffer *row = NULL;
	enum status status = engine_get(driver->engine, ENGINE_SPACE_MARKS, bytes_text(TERMS_ROW), &row);
	if (status == STATUS_OK || status == STATUS_NOT_FOUND)
		status = term_history_decode(buffer_bytes(row), &stored);
	buffer_unref(row);
	if (status != STATUS_OK)
		return status;
	for (uint32_t i = 0; i < terms->count; i++)
		if (terms->at[i].first > driver->applied)
			term_history_add(&stored, terms->at[i]);
	*terms = stored;
	return STATUS_OK;
}

static bool append_reuses_term(const struct term_history *terms, const struct message_append *append)
{
	for (uint64_t i = 0; append->first <= append->last && i <= append->last - append->first; i++) {
		const struct entry *entry = &append->entries[i];
		if (entry->kind == ENTRY_NOOP && term_history_differs(terms, entry->term, entry->version))
			return true;
	}
	return term_history_differs(terms, append->prev_term, append->prev_term_id);
}

struct bytes divergence_terms_for(
	const struct driver *driver, uint64_t to, uint64_t last_index, uint8_t out[TERM_HISTORY_SIZE_MAX])
{
	const struct membership *membership = group_membership(driver->group);
	const int at = membership_find(membership, to);
	struct packer packer;
	pack_init(&packer, out, TERM_HISTORY_SIZE_MAX);
	if (at >= 0 && !member_is_witness(&membership->at[at]))
		term_history_encode(&driver->divergence.terms, last_index, &packer);
	return pack_result(&packer);
}

bool divergence_conflicts(const struct driver *driver, struct bytes terms)
{
	struct term_history other;
	return term_history_decode(terms, &other) == STATUS_OK &&
	       term_history_conflicts(&driver->divergence.terms, group_committed_position(driver->group), &other);
}

void divergence_send_vote(struct driver *driver, const struct message *request)
{
	uint8_t terms[TERM_HISTORY_SIZE_MAX];
	struct message message = *request;
	message.vote.terms = divergence_terms_for(driver, message.to, message.vote.last_index, terms);
	driver_send(driver, message.to, &message);
}

/* A replica that returns from another history may have the more up-to-date log. Electing it would make its voters
 * diverge, and leave the group without a quorum. */
static bool candidate_conflicts(const struct driver *driver, const struct message_vote *vote)
{
	const struct log_position last = { vote->last_index, vote->last_term };
	return !log_position_before(last, group_last_position(driver->group)) &&
	       divergence_conflicts(driver, vote->terms);
}

static bool message_conflicts(const struct driver *driver, const struct message *message)
{
	if (message->kind == MESSAGE_APPEND)
		return append_reuses_term(&driver->divergence.terms, &message->append);
	return message->kind == MESSAGE_SNAPSHOT_CHUNK && divergence_conflicts(driver, message->chunk.terms);
}

/* Tells the leader not to count on this replica, so that a witness can stand in. It answers no particular append. */
static void decline(struct driver *driver, const struct message *message)
{
	const struct message reply = { .kind = MESSAGE_APPEND_REPLY,
		.group = message->group,
		.from = message->to,
		.to = message->from,
		.term = message->term,
		.append_reply = { .rejected = true, .polling = true } };
	if (driver->options.recovery_enabled &&
		(message->kind == MESSAGE_APPEND || message->kind == MESSAGE_SNAPSHOT_CHUNK))
		driver_send(driver, reply.to, &reply);
}

bool divergence_admits(struct driver *driver, const struct message *message, struct node_time time)
{
	if (driver_diverged(driver)) {
		decline(driver, message);
		return message->kind == MESSAGE_RECOVER;
	}
	if (message->kind == MESSAGE_VOTE)
		return !candidate_conflicts(driver, &message->vote);
	/* A deposed leader's message is rejected for its term. */
	if (!message_conflicts(driver, message) || message->term < group_status(driver->group, time.now_ns).term)
		return true;
	struct group_event event = { .kind = GROUP_CONFLICT };
	driver_step(driver, &event, time);
	return false;
}

static uint64_t wanted_hint(const struct driver *driver)
{
	return driver_diverged(driver) ? HINT_DIVERGED : driver->commit;
}

void divergence_settle(struct driver *driver)
{
	struct divergence *divergence = &driver->divergence;
	if (driver->options.recovery_enabled && divergence->hint_due_ns == 0 && wanted_hint(driver) > divergence->hint)
		divergence->hint_due_ns = (driver->now_ns / HINT_PERIOD_NS + 1) * HINT_PERIOD_NS;
	if (!driver_diverged(driver) || divergence->reported)
		return;
	divergence->reported = true;
	log_warn("the leader's log conflicts with committed entries; this replica keeps them and stops serving",
		LOG_H("group", driver->options.group), LOG_U("commit", group_committed_position(driver->group).index));
	driver_waiters_lost(driver, 0);
	driver_forwards_lost(driver);
	driver_rounds_refuse(driver);
}

static void write_due_hint(struct driver *driver)
{
	struct divergence *divergence = &driver->divergence;
	if (driver->failed || divergence_deadline(driver) > driver->now_ns)
		return;
	divergence->hint_due_ns = 0;
	/* A full journal keeps its reserve for votes. */
	if (!driver_journal_busy(driver) && journal_append_commit_hint(driver->options.journal, driver->options.group,
						    wanted_hint(driver)) == STATUS_OK) {
		divergence->hint = wanted_hint(driver);
		driver->owner->flush_wanted(driver->owner->arg);
	}
	divergence_settle(driver);
}

void divergence_expired(struct driver *driver, struct node_time time)
{
	(void)time;
	write_due_hint(driver);
}

void divergence_store_hint(struct driver *driver)
{
	if (driver->divergence.hint_due_ns == 0)
		return;
	driver->divergence.hint_due_ns = driver->now_ns;
	write_due_hint(driver);
}

bool driver_log_diverged(const struct journal *journal, uint64_t group)
{
	struct journal_state state;
	return journal_read_state(journal, group, &state) == STATUS_OK && state.commit_hint == HINT_DIVERGED;
}

uint64_t divergence_deadline(const struct driver *driver)
{
	return driver->divergence.hint_due_ns != 0 ? driver->divergence.hint_due_ns : UINT64_MAX;
}
