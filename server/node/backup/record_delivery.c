/* See records.h. Each shard and target have their own walk, so a target that hangs delays no other. The leader logs how
 * far it has come, and any later walk starts there. A follower walks only for a receipt. */
#include "base/hash.h"
#include "base/time_units.h"
#include "server/node/backup/access.h"
#include "server/node/backup/records.h"
#include "server/node/core.h"

enum { RETRY_MS = 5000, QUEUE_WAIT_MS = 100, LOG_GAP_MS = 1000, IDLE_MS = 60000 };
enum { QUEUED_MAX = 4 * EXCLUSION_BATCH_MAX }; /* No slice joins a longer queue. */
static_assert((int)RECORD_CURSORS_MAX >= (int)BACKUP_TARGETS_MAX, "a shard has a cursor for every target");

struct delivery {
	struct record_walk walk; /* Its key is the target's ID. */
	uint64_t store;		 /* See store_of(). */
	struct exclusion_rounds rounds;
	uint64_t began_ns,
		goal;	    /* A round delivers up to the position that was the last when it began. 0: none runs. */
	uint64_t queued_ns; /* When the slice was queued; 0 if it was not. */
	uint64_t dropped;   /* The target's count then. */
	uint64_t retry_ns, log_ns;
};

static record_walk_fn deliver;

/* Not 0. A target gets all records again when this changes, so it must not change with a new key: each rotation
 * would store another copy of every record. A target that is added again may be an older copy of itself, and one
 * without an identity may be another store at each revision. */
static uint64_t store_of(const struct backup_target *target)
{
	if (!backup_identity_is_known(target->identity))
		return target->revision + target->times_readded;
	return hash64_seeded(bytes_of(target->identity, sizeof(target->identity)), target->times_readded) |
	       UINT64_C(1) << 63;
}

bool erasure_record_concerns(
	const struct cluster_map *map, const struct exclusion_record *record, uint64_t policy, uint64_t target)
{
	for (unsigned i = 0; i < record->policy_count; i++)
		if (backup_target_may_hold(map, record->policies[i], target))
			return true;
	return backup_target_may_hold(map, policy, target);
}

uint64_t erasure_records_logged(const struct hosted *hosted, const struct backup_target *target)
{
	const struct shard_records *records = driver_records(hosted->driver);

	for (const struct record_cursor *at = records->cursors; at < records->cursors + records->cursor_count; at++)
		if (at->target == target->id && at->store == store_of(target))
			return at->position;
	return 0;
}

bool erasure_records_delivered(const struct hosted *hosted, const struct backup_target *target, uint64_t position)
{
	return erasure_records_logged(hosted, target) >= position;
}

static uint64_t known_position(const struct node *node, const struct hosted *hosted, const struct backup_target *target)
{
	const struct delivery *own = (struct delivery *)record_walk_find(node, deliver, hosted->group, target->id);
	const uint64_t logged = erasure_records_logged(hosted, target);

	return own != NULL && own->store == store_of(target) && own->walk.position > logged ? own->walk.position
											    : logged;
}

static bool is_served(const struct node *node, const struct backup_target *target)
{
	return target != NULL && !target->read_only && backup_access_needed(node, target);
}

static void log_positions(struct node *node, struct hosted *hosted)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;
	uint8_t step[1 + BACKUP_TARGETS_MAX * sizeof(struct record_cursor)];
	struct packer packer;

	pack_init(&packer, step, sizeof(step));
	pack_u8(&packer, RECORDS_DELIVERED);
	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++)
		record_cursor_encode(
			&(struct record_cursor){ at->id, store_of(at), known_position(node, hosted, at) }, &packer);
	erasure_records_submit(node, hosted, pack_result(&packer));
}

static void end_round(struct delivery *delivery)
{
	record_walk_drop_slice(&delivery->walk);
	delivery->began_ns = delivery->queued_ns = 0;
}

/* E4: the walk passes a record only when the target has it. Returns false if it cannot be stored. */
static bool store_slice(struct node *node, struct hosted *hosted, struct delivery *delivery)
{
	struct exclusion_target *target = exclusion_target_of(node, delivery->walk.key);
	const struct row_reader *slice = record_walk_slice(node, hosted, &delivery->walk);
	struct exclusion_record record;

	if (slice == NULL)
		return true;
	if (delivery->queued_ns == 0 && target->queued > QUEUED_MAX) {
		delivery->walk.due_ns = node_now_ns(node) + QUEUE_WAIT_MS * MS_NS;
		return true;
	}
	const bool queues = delivery->queued_ns == 0;

	for (uint32_t i = 0; queues && i < slice->count; i++) {
		if (!record_walk_decode(&slice->rows[i], &record) ||
			!erasure_record_concerns(node_map_in_force(node), &record, hosted->policy, target->id))
			continue;
		record.item.in_outbox = true;
		if (!exclusion_enqueue(node, target, &record.item))
			return false;
		delivery->queued_ns = node_now_ns(node);
		delivery->dropped = target->dropped;
	}
	if (delivery->queued_ns != 0 && delivery->dropped != target->dropped)
		return false;
	if (delivery->queued_ns == 0 ||
		exclusion_rounds_ask(node, &target->stores, delivery->queued_ns) == EXCLUSION_DONE) {
		delivery->queued_ns = 0;
		record_walk_advance(node, &delivery->walk);
	}
	return true;
}

static void begin_round_if_due(struct node *node, const struct hosted *hosted, struct delivery *delivery)
{
	const uint64_t now_ns = node_now_ns(node), last = driver_records(hosted->driver)->last;
	const bool asked = exclusion_rounds_wanted(&delivery->rounds);
	const uint64_t due_ns = asked ? delivery->rounds.wanted_ns + 1 : delivery->retry_ns;

	if (!asked && (!driver_leads(hosted->driver) || delivery->walk.position >= last))
		return;
	if (now_ns < due_ns) {
		delivery->walk.due_ns = due_ns;
		return;
	}
	delivery->began_ns = delivery->walk.active_ns = now_ns;
	delivery->goal = last;
}

static void run_round(struct node *node, struct hosted *hosted, struct delivery *delivery)
{
	if (delivery->walk.position < delivery->goal && !store_slice(node, hosted, delivery)) {
		delivery->rounds.failed_ns = delivery->began_ns;
		delivery->retry_ns = node_now_ns(node) + RETRY_MS * MS_NS;
	} else if (delivery->walk.position >= delivery->goal) {
		delivery->rounds.done_ns = delivery->began_ns;
	} else {
		return;
	}
	end_round(delivery);
	delivery->walk.due_ns = node_now_ns(node) + 1;
}

static bool deliver(struct node *node, struct hosted *hosted, struct record_walk *walk)
{
	const struct backup_target *target = backup_target_find(&node_map_in_force(node)->backup, walk->key);
	struct delivery *delivery = (struct delivery *)walk;
	const uint64_t now_ns = node_now_ns(node);

	if (target == NULL || target->read_only || store_of(target) != delivery->store)
		return false;
	const uint64_t logged = erasure_records_logged(hosted, target);

	if (walk->read == NULL && walk->position < logged)
		walk->position = logged;
	if (delivery->began_ns == 0)
		begin_round_if_due(node, hosted, delivery);
	if (delivery->began_ns != 0)
		run_round(node, hosted, delivery);
	if (driver_leads(hosted->driver) && walk->position > logged) {
		if (now_ns >= delivery->log_ns) {
			delivery->log_ns = now_ns + LOG_GAP_MS * MS_NS;
			log_positions(node, hosted);
		}
		walk->due_ns = delivery->log_ns < walk->due_ns ? delivery->log_ns : walk->due_ns;
	}
	return delivery->began_ns != 0 || now_ns < walk->active_ns + IDLE_MS * MS_NS ||
	       exclusion_rounds_wanted(&delivery->rounds);
}

/* NULL without memory, and until the walk for an earlier store has ended. */
static struct delivery *delivery_of(struct node *node, const struct hosted *hosted, const struct backup_target *target)
{
	struct delivery *delivery =
		(struct delivery *)record_walk_of(node, deliver, hosted->group, target->id, sizeof(*delivery));

	if (delivery != NULL && delivery->store == 0)
		delivery->store = store_of(target);
	node_wake(node, SERVICE_ID(backup_exclusions), 0);
	return delivery != NULL && delivery->store == store_of(target) ? delivery : NULL;
}

void erasure_records_notice(struct node *node, struct hosted *hosted)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;
	const struct shard_records *records = driver_records(hosted->driver);

	if (records->count == 0 || hosted->doomed || !driver_leads(hosted->driver))
		return;
	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++)
		if (erasure_records_logged(hosted, at) < records->last && is_served(node, at))
			(void)delivery_of(node, hosted, at);
}

enum exclusion_outcome erasure_records_flush(
	struct node *node, const struct hosted *hosted, const struct backup_target *target, uint64_t since_ns)
{
	const struct shard_records *records = driver_records(hosted->driver);

	assert(!target->read_only);
	if (hosted->doomed || records->count == 0 || known_position(node, hosted, target) >= records->last)
		return EXCLUSION_DONE;
	struct delivery *delivery = delivery_of(node, hosted, target);

	return delivery != NULL ? exclusion_rounds_ask(node, &delivery->rounds, since_ns) : EXCLUSION_PENDING;
}

bool erasure_records_store_all(struct node *node, const struct hosted *hosted)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;
	const uint64_t period_start_ns = node_now_ns(node) - node_now_ns(node) % (RETRY_MS * MS_NS);
	bool all = true;

	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++) {
		if (!is_served(node, at) || known_position(node, hosted, at) >= driver_records(hosted->driver)->last)
			continue;
		(void)erasure_records_flush(node, hosted, at, period_start_ns);
		all = false;
	}
	return all;
}

/* E4: the walk keeps a slice until the target has it, and queues one only in a round that has yet to reach its goal. */
void record_delivery_check(const struct record_walk *walk)
{
	const struct delivery *delivery = (const struct delivery *)walk;

	if (walk->step != deliver)
		return;
	assert(delivery->store != 0);
	if (delivery->queued_ns == 0)
		return;
	assert(walk->read != NULL);
	assert(delivery->began_ns != 0);
	assert(walk->position < delivery->goal);
}
