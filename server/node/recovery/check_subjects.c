/* Lists a shard's entries, markers and jobs by their subjects' hashes, and rewrites entries and markers as
 * replication/subject/reconcile.h has decided; see check_session.h. */
#include "base/log.h"
#include "server/node/recovery/check_session.h"
#include "wire/alias.h"
#include "wire/txn.h"

enum {
	HASH_SIZE = 16,
	ITEM_SIZE_MAX = HASH_SIZE + 16 + CHECK_VALUE_MAX,
	PARTS_SIZE_MAX = 5 * (SUBJECT_ROW_KEY_MAX + TXN_PART_HEAD_MAX) + CHECK_INDEX_VALUE_MAX + RECORD_BODY_MAX,
};

/* --- listing --- */

/* K7: no key, value or name leaves a node during a check. A job's value has the subject's name, so it stays here. */
static bool list_row(const struct check_session *session, const struct map_shard *shard, const struct found_row *found,
	struct packer *items)
{
	const struct bytes key = buffer_bytes(found->key);
	struct stored_value stored;
	struct subject subject;

	if (subject_of_key(node_map_in_force(session->node), key, &subject) != SUBJECT_KEY_RESERVED ||
		!map_shard_has(shard, subject.hash.low))
		return true;
	if (stored_value_decode(buffer_bytes(found->row), &stored) != STATUS_OK)
		return false;
	const enum subject_row type = subject_row_of(subject.binding, key);
	struct check_row row = { .subject = subject.hash, .version = stored.version };
	if (type == SUBJECT_ROW_ENTRY || type == SUBJECT_ROW_MARKER)
		row.value = stored.value;
	if (type == SUBJECT_ROW_MARKER)
		row.erased = lost_erasures_have_subject(session->erasures, subject.hash, stored.version);
	check_row_encode(&row, items);
	return true;
}

static void list_rows(void *arg)
{
	uint8_t packed[HEAD_ROWS_MAX * ITEM_SIZE_MAX];
	struct check_session *session = arg;
	const struct row_reader *read = session->rows;
	const struct map_shard *shard = check_shard(session);
	bool valid = read->job.status == STATUS_OK && shard != NULL && shard->range_epoch <= session->map_epoch;
	struct packer items;

	pack_init(&items, packed, sizeof(packed));
	for (uint32_t i = 0; valid && i < read->count; i++)
		valid = list_row(session, shard, &read->rows[i], &items);
	assert(!items.overflow);
	if (!valid || items.size > 0 || read->last == NULL) {
		check_reply(session, valid ? CHECK_READY : CHECK_WAIT, read->last == NULL, pack_result(&items));
		return;
	}
	/* All rows belong to a range that is moving, so the asker would have no key to continue from. */
	struct buffer *last = buffer_ref(read->last);
	subject_read_free(session->rows);
	check_read(session, bytes_of(last->data, last->size - HASH_SIZE), buffer_bytes(last), list_rows);
	buffer_unref(last);
}

bool check_list_subjects(struct check_session *session, struct bytes after)
{
	struct subject subject;

	if (subject_of_key(node_map_in_force(session->node), after, &subject) != SUBJECT_KEY_RESERVED)
		return false;
	check_read(session, bytes_of(after.data, after.size - HASH_SIZE), after, list_rows);
	return true;
}

/* --- rewriting --- */

struct checked_write {
	struct subject subject;
	struct subject_marker marker; /* Its state is 0 in the write of an entry or index row. */
};

/* K4: only an administrator can check or repair. No repair can start a job or a copy, so none makes keys leave the
 * shard. */
static bool check_write(
	const struct check_session *session, const struct check_write *write, struct checked_write *checked)
{
	const struct map_shard *shard = check_shard(session);
	struct subject *subject = &checked->subject;
	struct subject_marker *marker = &checked->marker;
	struct subject_entry entry;
	struct alias_entry alias;

	*marker = (struct subject_marker){ 0 };
	if (shard == NULL ||
		subject_of_key(node_map_in_force(session->node), write->key, subject) != SUBJECT_KEY_RESERVED ||
		!map_shard_has(shard, subject->hash.low))
		return false;
	if (subject_row_of(subject->binding, write->key) == SUBJECT_ROW_ALIAS)
		return shard->policy == subject->binding->directory &&
		       (write->value.size == 0 || (alias_entry_decode(write->value, 0, &alias) &&
							  subject_may_live_in(subject->binding, alias.home)));
	if (subject_row_of(subject->binding, write->key) == SUBJECT_ROW_ENTRY)
		return shard->policy == subject->binding->directory &&
		       (write->value.size == 0 || (subject_entry_decode(write->value, 0, &entry) == STATUS_OK &&
							  subject_may_live_in(subject->binding, entry.home)));
	return subject_row_of(subject->binding, write->key) == SUBJECT_ROW_MARKER &&
	       subject_may_live_in(subject->binding, shard->policy) &&
	       subject_marker_decode(write->value, marker) == STATUS_OK && !marker->intact &&
	       marker->state != SUBJECT_FROZEN && marker->state != SUBJECT_INCOMING &&
	       (marker->state != SUBJECT_OPEN || marker->peer == 0);
}

static struct command_guard pack_entry(
	const struct check_write *write, const struct subject *subject, struct packer *parts)
{
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = write->key, .version = write->version }, parts);
	if (write->value.size > 0 && subject_row_of(subject->binding, write->key) == SUBJECT_ROW_ALIAS)
		alias_index_pack(write->key, write->value, parts);
	else
		txn_part_pack(&(struct txn_part){ .kind = write->value.size > 0 ? TXN_PUT : TXN_DELETE,
				      .key = write->key,
				      .value = write->value },
			parts);
	return (struct command_guard){ .kind = GUARD_ENTRIES };
}

static struct command_guard pack_marker(const struct node *node, const struct hosted *hosted,
	const struct check_write *write, struct checked_write *checked, struct packer *parts)
{
	struct subject_marker *marker = &checked->marker;
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	const struct bytes job = subject_row_key(&checked->subject, SUBJECT_ROW_JOB, key);
	struct command_guard guard = { .kind = GUARD_LEAVES, .marker = write->key, .version = write->version };

	if (marker->keep_until_us < node_time(node).wall_us + SUBJECT_CLAIM_US) /* J8 */
		marker->keep_until_us = node_time(node).wall_us + SUBJECT_CLAIM_US;
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = job, .version = write->job_version }, parts);
	if (write->job_version != 0)
		txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = job }, parts);
	subject_marker_pack(node, hosted, write->key, marker, parts);
	if (write->excludes)
		subject_outbox_pack(node, hosted, &checked->subject, SUBJECT_ROW_ERASED, parts);
	if (marker->state == SUBJECT_OPEN || marker->state == SUBJECT_TOMBSTONE)
		guard.kind = marker->state == SUBJECT_OPEN ? GUARD_ARRIVES : GUARD_SILENT;
	return guard;
}

static void propose_write(struct check_session *session, const struct check_write *write, uint32_t slot)
{
	struct command command = { .kind = COMMAND_TXN };
	uint8_t packed[PARTS_SIZE_MAX];
	struct checked_write checked;
	struct packer parts;

	session->versions[slot] = 0;
	if (!check_write(session, write, &checked))
		return;
	pack_init(&parts, packed, sizeof(packed));
	command.guard = checked.marker.state == 0
				? pack_entry(write, &checked.subject, &parts)
				: pack_marker(session->node, session->hosted, write, &checked, &parts);
	assert(!parts.overflow);
	command.value = pack_result(&parts);
	log_info("repairing a subject", LOG_H("group", session->hosted->group),
		LOG_H("subject", checked.subject.hash.low),
		LOG_S("row", checked.marker.state == 0 ? "entry" : "marker"), LOG_U("state", checked.marker.state));
	check_propose(session, &command, slot);
}

bool check_write_subjects(struct check_session *session, struct bytes items)
{
	struct checked_write checked;
	struct check_write write;
	struct unpacker writes;
	uint32_t count = 0;

	unpack_init(&writes, items);
	while (check_write_next(&writes, &write))
		if (++count > CHECK_REPAIRS_MAX || !check_write(session, &write, &checked))
			return false;
	if (!unpack_end(&writes))
		return false;
	session->write_count = count;
	session->proposals = 1;
	unpack_init(&writes, items);
	for (uint32_t slot = 0; check_write_next(&writes, &write); slot++)
		propose_write(session, &write, slot);
	check_proposals_made(session);
	return true;
}
