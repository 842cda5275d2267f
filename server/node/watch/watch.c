/* Who follows the keys of a shard. A client asks any replica for the changes behind an index
 * of the log. While there are none the question waits here, for CHANGES_WAIT_MS at most; so a client that is slow, or
 * gone, costs one slot and no memory for what it has not fetched.
 *
 * Told is what was applied here, in the log's order, each change once. Where that cannot be done the answer is END,
 * with the index behind which it can: the log does not reach back so far (the client then asks other replicas), or keys
 * that may have changed have come from another shard, or gone to one. Rows that are only copied, and live elsewhere
 * while that lasts, are no changes.
 *
 *     asked --> is there something? --> OK with rows, or END
 *                  | no     ^
 *                  v        | applied, or another map
 *                 waits ----+----> a tick: OK without rows, and how far it was looked */
#include "server/node/core.h"

#include "base/buffer.h"
#include "server/node/access/gate.h"
#include "server/node/access_log/access_log.h"
#include "server/node/gateway/read.h"
#include "server/node/placement/sweep_plan.h"
#include "server/node/watch/subjects.h"
#include "server/node/watch/watch.h"
#include "server/replica/watch/changes.h"

enum {
	AWAITING_MAX = PENDING_MAX / 4, /* the other slots are for who waits less long */
	ENTRIES_MAX = 4096,		/* looked at for one answer, */
	ENTRIES_BYTES = 4 << 20,	/* which may come from the disk */
};

/* What one answer tells. */
struct told {
	struct reply_row rows[SCAN_ROWS_MAX];
	struct buffer *bodies[SCAN_ROWS_MAX]; /* what they borrow from */
	uint32_t count, body_count;
	size_t size;
	uint64_t index; /* up to here */
	bool gap, full;
	bool unclaimed;		 /* The watched subject has no marker here. */
	struct cold_marker cold; /* The marker that the next entry needs, if it is not in memory. */
};

struct node_watches {
	uint32_t waiting;	       /* Requests in all replicas' `awaiting` lists. */
	struct driver_changes changes; /* Scratch space for one log entry. */
	struct told told;	       /* Scratch space for one answer. */
};

/* The row is a copy that an online move has brought here ahead of its switch. It expires here too. */
static bool is_imported(const struct cluster_map *map, const struct map_shard *shard, struct bytes key)
{
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (map_operation_copies_online(operation) && map_operation_has_target(operation, shard) &&
			map_operation_has(map, operation, key))
			return true;
	}
	return false;
}

/* Whether the entry may have been logged before the operation's switch.
 *
 * An entry that was proposed by the map of the switch, or a later one, follows it. (A move without keys keeps an
 * earlier epoch, but has no copies.) A client's map can be much older than its write, so a write also follows the
 * switch if its version is above those of the sources at their fences. A copy can still expire after the fences, so an
 * expiry is judged by its version only if an older leader gave it no epoch. */
static bool may_precede_switch(const struct driver_changes *changes, const struct map_operation *operation)
{
	if (changes->map_epoch >= operation->phase_epoch)
		return false;
	return (changes->is_expire && changes->map_epoch != 0) || changes->version <= operation->version;
}

/* The change may have been logged before a move brought its key here, so the source may have reported newer ones.
 * Either a copy expired during the move, or the key lived here once before. */
static bool predates_arrival(const struct cluster_map *map, const struct map_shard *shard,
	const struct driver_changes *changes, struct bytes key)
{
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (!may_precede_switch(changes, operation))
			continue;
		if (!map_operation_has_switched(operation) || map_splits_in_place(operation))
			continue;
		/* An offline move that found no keys has forgotten its targets. */
		const bool is_target = map_operation_has_target(operation, shard) ||
				       (operation->kind == OPERATION_BINDING && operation->target_count == 0);
		if (is_target && map_operation_has(map, operation, key))
			return true;
	}
	return false;
}

/* The entry may have deleted watched keys that have since come back to this shard. */
static bool swept_watched_keys(
	const struct cluster_map *map, const struct map_shard *shard, struct bytes sweep, struct bytes prefix)
{
	struct sweep_step step;

	return sweep.size > 0 && sweep_step_decode(sweep, &step) && sweep_step_overlaps(&step, prefix) &&
	       !sweep_spares_shard(map, shard, &step);
}

/* Of one entry: all that the asker is to hear of it, or none. */
static void take(struct node *node, struct hosted *hosted, const struct pending *pending,
	struct driver_changes *changes, struct told *told)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, hosted->group);
	uint32_t count = told->count;
	size_t size = told->size;

	if (subject_watch_interrupted(node, pending, changes) ||
		swept_watched_keys(map, shard, changes->sweep, buffer_bytes(pending->key)))
		told->gap = true;
	for (uint32_t i = 0; i < changes->count && !told->gap && !told->full; i++) {
		const struct driver_change *change = &changes->at[i];
		bool lives;

		if (!bytes_starts_with(change->key, buffer_bytes(pending->key)))
			continue;
		if (!node_access_shows(node, pending, change->key))
			continue;
		const enum watch_verdict verdict = subject_watch_judge(node, hosted, changes, change->key, &told->cold);
		told->gap = verdict == WATCH_GAP;
		told->full = verdict == WATCH_WAIT;
		if (verdict != WATCH_REPORT)
			continue;
		lives = map_lives_in(map, shard, change->key);
		if (!lives && change->gone && is_imported(map, shard, change->key))
			continue;
		told->gap = lives == changes->moved || (lives && predates_arrival(map, shard, changes, change->key));
		size += change->key.size + change->value.size;
		told->full = count == SCAN_ROWS_MAX || (told->count > 0 && size > pending->page_bytes);
		if (!lives || told->gap || told->full)
			continue;
		told->rows[count++] = (struct reply_row){ .key = change->key,
			.value = change->value,
			.version = changes->version,
			.expires_us = change->gone ? ROW_GONE : change->expires_us,
			.large = change->large };
	}
	if (told->gap || told->full)
		return;
	if (count > told->count) {
		told->bodies[told->body_count++] = changes->body;
		changes->body = NULL;
	}
	told->count = count;
	told->size = size;
}

static void gather(struct node *node, struct hosted *hosted, const struct pending *pending, struct told *told)
{
	struct driver_changes *changes = &watches_state(node)->changes;
	const uint64_t applied = driver_applied(hosted->driver);
	uint64_t read = 0;

	told->count = told->body_count = 0;
	told->size = told->cold.size = 0;
	told->gap = told->full = false;
	told->index = pending->read.session_index;
	for (uint32_t looked = 0; told->index < applied && looked < ENTRIES_MAX && read < ENTRIES_BYTES; looked++) {
		if (driver_changes(hosted->driver, told->index + 1, changes) != STATUS_OK)
			told->gap = true;
		else
			take(node, hosted, pending, changes, told);
		read += changes->size;
		buffer_unref(changes->body);
		if (told->gap || told->full)
			break;
		told->index++;
	}
	if (told->gap && told->count > 0) /* first what can be told */
		told->gap = false;
	else if (told->gap)
		told->index = applied;
}

static void answer(struct node *node, const struct hosted *hosted, const struct pending *pending, enum status status,
	const struct told *told)
{
	struct message reply;

	if (!access_log_rows(node, pending, told->rows, told->count)) {
		gateway_reply(node, pending->connection, pending->request, STATUS_BUSY, access_log_busy);
		return;
	}
	if (told->unclaimed && status == STATUS_OK && told->count == 0)
		status = STATUS_NOT_HOME;
	gateway_reply_begin(node, &reply, pending->request, status);
	reply.reply.leader_node = driver_leader_node(hosted->driver);
	reply.reply.index = told->index;
	reply.reply.row_count = told->count;
	reply.reply.rows = told->rows;
	node_reply(node, pending->connection, &reply);
}

/* Whether the watch waits for a marker, or was refused. In both cases it may have been released. */
static bool is_held_back(struct node *node, struct pending *pending, enum watch_verdict verdict)
{
	if (verdict == WATCH_REFUSED)
		pending_release(node, pending);
	return verdict == WATCH_REFUSED || verdict == WATCH_WAIT;
}

/* Answers and releases the watch if there is something to report, or if it is `due`. */
static void look(struct node *node, struct hosted *hosted, struct pending *pending, bool due)
{
	struct told *told = &watches_state(node)->told;
	const uint64_t applied = driver_applied(hosted->driver);
	const enum watch_verdict verdict = gateway_refused(node, hosted, pending)
						   ? WATCH_REFUSED
						   : subject_watch_admit(node, hosted, pending, due);

	if (is_held_back(node, pending, verdict))
		return;
	told->unclaimed = verdict == WATCH_UNCLAIMED;
	if (pending->read.session_index == 0 && applied > 0) { /* from now on */
		told->index = applied;
		told->count = told->body_count = 0;
		answer(node, hosted, pending, STATUS_OK, told);
		pending_release(node, pending);
		return;
	}
	gather(node, hosted, pending, told);
	if (told->cold.size > 0 && told->count == 0 && !due) {
		pending->read.session_index = told->index;
		if (is_held_back(node, pending, subject_watch_await(node, hosted, pending, &told->cold)))
			return;
	}
	/* Also when there is more to look at: it asks on at once, and others have their turn. */
	due |= told->count > 0 || told->gap || told->index < applied;
	if (due)
		answer(node, hosted, pending, told->gap ? STATUS_END : STATUS_OK, told);
	for (uint32_t i = 0; i < told->body_count; i++)
		buffer_unref(told->bodies[i]);
	if (due)
		pending_release(node, pending);
	else
		pending->read.session_index = told->index;
}

static void watch_released(struct node *node, struct pending *pending)
{
	struct list *link = watch_link(pending);

	if (link->next == NULL) /* It has never waited. */
		return;
	list_remove(link);
	watches_state(node)->waiting--;
}

static void serve_watch(struct node *node, const struct client_request *request)
{
	static const struct pending_type type = { .kind = PENDING_CHANGES, .released = watch_released };
	struct hosted *hosted = request->hosted;
	uint64_t token;
	struct pending *pending = gateway_take_read(node, request, &type, request->message->ask.key, &token);

	if (pending == NULL)
		return;
	if (watches_state(node)->waiting == AWAITING_MAX) {
		request_busy(request, BUSY_REQUESTS, "too many watches are pending on this node; retry shortly");
		pending_release(node, pending);
	} else {
		list_init(watch_link(pending));
		list_push_back(hosted->awaiting, watch_link(pending));
		watches_state(node)->waiting++;
		look(node, hosted, pending, false);
	}
}

const struct request_handler HANDLER_OF(OPERATION_CHANGES) = { .serve = serve_watch };

static void watches_look(struct node *node, struct hosted *hosted)
{
	LIST_EACH_SAFE(link, hosted->awaiting)
	look(node, hosted, WATCH_OF(link), false);
}

void watch_resume(struct node *node, struct hosted *hosted, struct pending *pending)
{
	look(node, hosted, pending, false);
}

static void watches_tick(struct node *node)
{
	const uint64_t wait_ns = (uint64_t)(CHANGES_WAIT_MS - TICK_MS) * 1000000;

	for (size_t i = 0; i < node_hosted_slots(node) && watches_state(node)->waiting > 0; i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL)
			continue;
		LIST_EACH_SAFE(link, hosted->awaiting)
		{
			struct pending *pending = WATCH_OF(link);

			if (pending->arrived_ns + wait_ns <= node_now_ns(node))
				look(node, hosted, pending, true);
		}
	}
}

static void watches_end(struct node *node, struct hosted *hosted)
{
	LIST_EACH_SAFE(link, hosted->awaiting)
	{
		struct pending *pending = WATCH_OF(link);

		gateway_reply(node, pending->connection, pending->request, STATUS_QUORUM_UNAVAILABLE,
			hosted->closing ? "the policy's encryption key is unavailable on this node"
					: "this node's replica of the shard is being removed");
		pending_release(node, pending);
	}
}

static void watches_map_changed(struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++)
		if (node_hosted_at(node, i) != NULL)
			watches_look(node, node_hosted_at(node, i));
}

static void watches_replica_open(struct node *node, struct hosted *hosted)
{
	(void)node;
	list_init(hosted->awaiting);
}

const struct service watches_service = {
	.state_size = sizeof(struct node_watches),
	.replica_size = sizeof(struct list),
	.tick = watches_tick,
	.map_changed = watches_map_changed,
	.replica_open = watches_replica_open,
	.on_replica[REPLICA_APPLIED] = watches_look,
	.on_replica[REPLICA_LEAVING] = watches_end,
};
