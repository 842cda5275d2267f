/* server/rebind.c: keys go from one shard to another: from the shards of a policy to those of another when their
 * binding changes, from a shard to another of its policy when shards split or merge (replication/meta_rebind.c and
 * meta_split.c have the phases).
 *
 *  - BIRTH: the new shard's leader says that there is one.
 *  - COPY: the leader of a shard that they leave reads them behind its fence, which it renews first, since nothing
 *    changes behind it but by operations inside this one, and those have ended; and sends them in batches, one at a
 *    time, to the leader of the shard that they come to, which proposes them (ADOPT) and answers when they are applied.
 *    Both write it into their ledgers first. When shards split or merge, what the shard knows of its clients' writes
 *    goes before (INHERIT): who sends one again gets the same answer.
 *  - CLOSE, SEAL: the leader of a shard that they come to ends that (CLOSE), in its log, before anybody may write them
 *    there.
 *
 * This is the offline copy of feature level 1. The online copy is sent by copy_source.c and received here; purge.c
 * removes what either leaves behind.
 *
 * Nothing is remembered that the map and the applied state do not say: a new leader begins its step anew, and all of it
 * may be done twice. While the engine lacks some of that state, since its disk is full, nothing is done. Each key
 * leaves, and is taken, only if an operation that the node's own map has in COPY moves it there and the node may hold
 * it: both ends look (residency.c counts what they refuse). A witness has no key to send, and is sent none. */
#include "server/node/placement/rebind.h"

#include <assert.h>

#include "base/buffer.h"
#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "server/node/ledger/moved_rows.h"
#include "server/node/residency.h"
#include "server/node/meta_change.h"
#include "server/node/core.h"
#include "server/node/placement/copy_feeds.h"
#include "server/node/placement/move_room.h"
#include "server/node/placement/mover.h"
#include "server/node/placement/moves.h"
#include "server/node/placement/old_fences.h"
#include "server/node/reply.h"
#include "server/replica/feed/move.h"
#include "server/replica/recovery/rebuild.h"
#include "wire/command_copy.h"

enum {
	ANSWER_MS = 1000,	/* to a batch, or until what was proposed is applied: then again */
	REPORT_MS = 1000,	/* an unanswered report is sent again */
	TRIES_AT_ONCE = 3,	/* nodes asked one after the other before the mover's next round */
	ROWS_LOOKED_AT = 16384, /* of a shard in one round */
};
#define CLOCK_AHEAD_US ((uint64_t)366 * 86400 * 1000000) /* of who wrote a key that is taken over, at most */

/* The mover's runs pace the attempts, so there is no back-off. */
static const struct shard_call_rules call_rules = { .hint_from_refusals = true };

/* All versions to come where keys are taken over are above this one: a node elsewhere has no power over them. */
static bool far_ahead(const struct node *node, uint64_t version)
{
	return hlc_wall_us(version) > node_time(node).wall_us + CLOCK_AHEAD_US;
}

static void rebind_forget(struct hosted *hosted)
{
	buffer_unref(hosted->rebind->after);
	buffer_unref(hosted->rebind->next);
	*hosted->rebind = (struct rebind){ .call.rules = &call_rules };
}

/* --- which rows ---------------------------------------------------------------------------------------- */

struct gathered {
	struct packer rows;
	unsigned count;
	uint64_t shard;	     /* COPY: that all of them go to */
	bool ended;	     /* there are no others */
	bool stuck;	     /* COPY: one cannot go anywhere */
	bool records;	     /* they are of sessions */
	struct buffer *last; /* key up to which all were looked at; NULL: none was */
};

/* What is around an exact key only its owner knows: here meta's rule, that a binding tightens, is kept. */
static bool loosens(const struct cluster_map *map, const struct map_operation *operation, struct bytes key)
{
	const struct map_binding *binding = operation->batch_size > 0 ? map_binding_pending_of(map, key) : NULL;
	struct flaw flaw;

	if (!(binding != NULL ? binding->exact : operation->exact) || operation->binding_policy == 0)
		return false;
	for (size_t size = key.size + 1; size-- > 0;) {
		const struct map_binding *around = map_binding_by_prefix(map, bytes_of(key.data, size));

		if (around != NULL && map_binding_in_force(map, around))
			return around->policy != operation->binding_policy &&
			       !placement_tightens(map, map_policy_find(map, operation->binding_policy),
				       map_policy_find(map, around->policy), &flaw);
	}
	return false;
}

enum map_move rebind_route(const struct cluster_map *map, const struct map_operation *operation,
	const struct map_shard *source, struct bytes key, const struct map_shard **to)
{
	enum map_move move = map_operation_moves_from(map, operation, source, key, to);

	/* The log also names keys of writes that the source rejected. Their absence here means nothing. */
	if (map_operation_copies_online(operation) && !map_lives_in(map, source, key))
		return MOVE_STAYS;
	return move != MOVE_STAYS && (*to == NULL || loosens(map, operation, key)) ? MOVE_NOWHERE : move;
}

/* False: the row is of the next batch. */
static bool take_leaving(const struct cluster_map *map, const struct map_operation *operation,
	const struct map_shard *shard, struct gathered *gathered, const struct command_row *row)
{
	const struct map_shard *to;
	enum map_move move = rebind_route(map, operation, shard, row->key, &to);

	if (move == MOVE_STAYS || key_is_feed_row(row->key))
		return true;
	if (move == MOVE_NOWHERE) {
		gathered->stuck = true;
		return false;
	}
	if (gathered->count == COMMAND_ROWS_MAX || (gathered->count > 0 && gathered->shard != to->id) ||
		!command_row_add(COMMAND_ADOPT, &gathered->rows, row))
		return false;
	gathered->shard = to->id;
	gathered->count++;
	return true;
}

static bool take_counted(const struct cluster_map *map, const struct map_operation *operation,
	struct gathered *gathered, const struct command_row *row)
{
	gathered->count += key_owner(row->key).size > 0 && map_operation_has(map, operation, row->key);
	return true;
}

static enum status looked_at(struct gathered *gathered, struct bytes key)
{
	buffer_unref(gathered->last);
	gathered->last = buffer_copy(key);
	return gathered->last == NULL ? STATUS_NO_MEMORY : STATUS_OK;
}

/* Rows of the operation's that this shard is to count or to hand over, behind where the last round ended.
 * The packed ones last until the next call. Not OK: the engine could not be read. */
static enum status gather(struct node *node, const struct cluster_map *map, struct hosted *hosted,
	const struct map_shard *shard, const struct map_operation *operation, struct gathered *gathered)
{
	struct engine_iter *iter = NULL;
	const struct bytes prefix = bytes_of(operation->prefix, operation->prefix_size);
	const struct bytes after = buffer_bytes(hosted->rebind->after);
	struct bytes key, value;
	enum status status = engine_iter_open(
		driver_engine(hosted->driver), ENGINE_SPACE_KEYS, feed_scan_prefix(prefix, after), after, &iter);

	*gathered = (struct gathered){ 0 };
	pack_init(&gathered->rows, rebind_state(node)->rows, COMMAND_ROWS_BYTES_MAX);
	for (unsigned looked = 0; status == STATUS_OK && looked < ROWS_LOOKED_AT; looked++) {
		struct stored_value stored;
		struct command_row row;
		bool taken;

		status = engine_iter_next(iter, &key, &value);
		if (status == STATUS_OK)
			status = stored_value_decode(value, &stored);
		if (status != STATUS_OK)
			break;
		row = (struct command_row){ stored.version, key, stored.value, stored.expires_us, stored.large };
		taken = operation->phase == PHASE_FENCE ? take_counted(map, operation, gathered, &row)
							: take_leaving(map, operation, shard, gathered, &row);
		if (!taken)
			break;
		status = looked_at(gathered, key);
	}
	if (iter != NULL)
		engine_iter_close(iter);
	/* Unacknowledged changes count as keys: no shard would serve them afterwards. */
	if (status == STATUS_END && feed_scan_follows(hosted->driver, prefix, after))
		status = looked_at(gathered, bytes_text(FEED_KEY_MAGIC));
	gathered->ended = status == STATUS_END;
	return status == STATUS_END ? STATUS_OK : status;
}

/* The session records of a shard whose hashes go, all of them: which key each is of nobody knows. Behind the fence none
 * of a key that goes is added. */
static enum status gather_records(
	struct node *node, struct hosted *hosted, const struct map_operation *operation, struct gathered *gathered)
{
	struct engine_iter *iter = NULL;
	struct bytes key, row;
	enum status status = engine_iter_open(driver_engine(hosted->driver), ENGINE_SPACE_SESSIONS, bytes_of(NULL, 0),
		buffer_bytes(hosted->rebind->after), &iter);

	*gathered = (struct gathered){ .records = true, .shard = operation->shard_to };
	pack_init(&gathered->rows, rebind_state(node)->rows, COMMAND_ROWS_BYTES);
	while (status == STATUS_OK) {
		struct session_result result = { 0 };
		struct command_record record;

		status = engine_iter_next(iter, &key, &row);
		if (status == STATUS_OK)
			status = driver_session_decode(row, &result);
		if (status != STATUS_OK)
			break;
		record = (struct command_record){ result.client, result.sequence, result.version, result.status,
			result.part, result.masked_sum };
		if (!command_record_add(&gathered->rows, &record))
			break;
		status = looked_at(gathered, key);
	}
	if (iter != NULL)
		engine_iter_close(iter);
	gathered->ended = status == STATUS_END;
	return status == STATUS_END ? STATUS_OK : status;
}

static void go_on_behind(struct rebind *rebind, struct gathered *gathered)
{
	if (gathered->last == NULL)
		return;
	buffer_unref(rebind->after);
	rebind->after = gathered->last;
	gathered->last = NULL;
}

/* --- what is said and proposed ------------------------------------------------------------------------- */

/* found: FENCE: keys behind it; else: those that are stuck. */
static void report(struct node *node, struct hosted *hosted, const struct map_operation *operation, uint64_t found)
{
	struct change change = change_report_step((struct change_move){ .shard = hosted->group,
		.operation = operation->id,
		.phase = operation->phase,
		.keys_found = found,
		.version = operation->phase == PHASE_FENCE ? driver_version_max(hosted->driver) : 0 });

	if (!period_elapsed(node_now_ns(node), hosted->rebind->reported_ns, REPORT_MS * MS_NS))
		return;
	hosted->rebind->reported_ns = node_now_ns(node);
	meta_send_change(node, &change);
}

/* It is applied when rebind_applied hears of it; until then, and a while after it may have been lost, nothing else is
 * proposed. */
static void propose(
	struct node *node, struct hosted *hosted, const struct map_operation *operation, struct command *command)
{
	uint64_t token;

	if (pending_take(node, &pending_unobserved, &token) == NULL)
		return;
	command->operation = operation->id;
	command->map_epoch = node_map_in_force(node)->epoch;
	hosted->rebind->sent_ns = node_now_ns(node);
	driver_propose(hosted->driver, command, 0, token, node_time(node));
	node_touch(node, hosted);
}

static void rebind_applied(struct node *node, struct hosted *hosted, const struct command *command)
{
	(void)node;
	if (command_has_trait(command->kind, COMMAND_WAKES_MOVER) && command->operation == hosted->rebind->operation &&
		command->kind != COMMAND_ADOPT)
		hosted->rebind->sent_ns = 0;
}

/* --- FENCE --------------------------------------------------------------------------------------------- */

/* The fence is in the log before the count, so no write can come between. A part of the rows at a time: an exact key is
 * known by its hash only, so all of them are looked at. */
static void count(
	struct node *node, struct hosted *hosted, const struct map_shard *shard, const struct map_operation *operation)
{
	struct rebind *rebind = hosted->rebind;
	struct gathered gathered = { 0 };

	if (!driver_fence_of(hosted->driver, operation->id))
		return;
	if (!rebind->ended && gather(node, node_map_in_force(node), hosted, shard, operation, &gathered) == STATUS_OK) {
		go_on_behind(rebind, &gathered);
		rebind->counted += gathered.count;
		rebind->ended = gathered.ended || rebind->counted >= FENCE_SCAN_ROWS;
	}
	buffer_unref(gathered.last);
	if (rebind->ended)
		report(node, hosted, operation, rebind->counted);
}

/* --- COPY: who hands over ------------------------------------------------------------------------------ */

static void hand_over(
	struct node *node, struct hosted *hosted, const struct map_operation *operation, struct gathered *gathered)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, gathered->shard);
	struct rebind *rebind = hosted->rebind;
	struct message message = { .kind = MESSAGE_ADOPT };
	struct leader_hint *hint = leader_hint_of(&rebind->hint, 1, shard->id);
	const uint64_t to = shard_call_route(node, &rebind->call, hint, shard);

	if (to == 0 || !shard_call_record_rows(node, &rebind->call, hint, shard, to, hosted, operation->id))
		return;
	message.adopt = (struct message_adopt){ .operation = operation->id,
		.source = hosted->group,
		.shard = shard->id,
		.map_epoch = map->epoch,
		.version = driver_version_max(hosted->driver),
		.number = ++rebind_state(node)->last_batch,
		.records = gathered->records,
		.evicted = gathered->records && driver_evicted_ever(hosted->driver),
		.rows = pack_result(&gathered->rows) };
	rebind->number = message.adopt.number;
	rebind->sent_ns = node_now_ns(node);
	rebind->last = gathered->ended;
	rebind->records = gathered->records;
	buffer_unref(rebind->next);
	rebind->next = gathered->last;
	gathered->last = NULL;
	shard_call_send(node, &rebind->call, to, &message);
}

/* What is applied here has all that lay behind the fence when the phase began. That it has the fence is not enough:
 * keys may have come behind it since, of an operation inside this one, and who begins to lead, or leads no more and
 * does not know it yet, may lack them. So the fence is proposed once more. */
static bool fenced_anew(struct node *node, struct hosted *hosted, const struct map_operation *operation)
{
	struct command fence;

	for (uint32_t i = 0; driver_fence_at(hosted->driver, i, &fence); i++) {
		if (fence.operation != operation->id)
			continue;
		if (fence.map_epoch >= operation->phase_epoch)
			return true;
		if (period_elapsed(node_now_ns(node), hosted->rebind->sent_ns, ANSWER_MS * MS_NS))
			propose(node, hosted, operation, &fence);
		return false;
	}
	return false; /* not applied here yet */
}

static void copy(
	struct node *node, struct hosted *hosted, const struct map_shard *shard, const struct map_operation *operation)
{
	struct rebind *rebind = hosted->rebind;
	struct gathered gathered = { 0 };
	enum status status = STATUS_OK;

	if (!fenced_anew(node, hosted, operation))
		return;
	if (rebind->number != 0) {
		if (!period_elapsed(node_now_ns(node), rebind->sent_ns, ANSWER_MS * MS_NS) ||
			shard_call_is_delivering(node, &rebind->call))
			return;
		rebind->number = 0;
		shard_call_timed_out(&rebind->call, &rebind->hint);
	}
	if (rebind->refused) {
		report(node, hosted, operation, 1);
		return;
	}
	if (operation_of_range(operation->kind) && !rebind->inherited)
		status = gather_records(node, hosted, operation, &gathered);
	else if (!rebind->ended)
		status = gather(node, node_map_in_force(node), hosted, shard, operation, &gathered);
	if (status != STATUS_OK) {
		buffer_unref(gathered.last);
		return; /* another copy may lead soon, or this one is mended: later */
	}
	if (gathered.count > 0 || gathered.records) {
		hand_over(node, hosted, operation, &gathered);
	} else {
		go_on_behind(rebind, &gathered);
		rebind->ended = rebind->ended || gathered.ended;
		if (rebind->ended || gathered.stuck)
			report(node, hosted, operation, gathered.stuck);
	}
	buffer_unref(gathered.last);
}

static void rebind_adopted(struct node *node, uint64_t from, const struct message *message)
{
	const struct message_adopt_reply *reply = &message->adopt_reply;
	struct hosted *hosted = node_hosted(node, reply->source);
	struct rebind *rebind = hosted == NULL ? NULL : hosted->rebind;

	if (hosted != NULL)
		copy_acknowledged(node, hosted, from, reply);
	if (rebind == NULL || rebind->number == 0 || rebind->number != reply->number || rebind->call.node != from)
		return;
	rebind->number = 0;
	if (reply->status == STATUS_OK) {
		buffer_unref(rebind->after);
		rebind->after = rebind->next;
		rebind->next = NULL;
		rebind->inherited = rebind->inherited || (rebind->records && rebind->last);
		rebind->ended = rebind->last && !rebind->records;
		if (rebind->records && rebind->last) { /* now the keys */
			buffer_unref(rebind->after);
			rebind->after = NULL;
		}
		shard_call_succeeded(&rebind->call, &rebind->hint, from);
		node_reconcile_now(node);
		return;
	}
	rebind->refused = reply->status == STATUS_INVALID;
	shard_call_refused(&rebind->call, &rebind->hint, from, reply->status, reply->leader_node);
	if (reply->status == STATUS_NOT_LEADER && rebind->call.refusals + rebind->call.timeouts < TRIES_AT_ONCE)
		node_reconcile_now(node);
}

/* --- COPY: who takes ----------------------------------------------------------------------------------- */

static void answer(
	struct node *node, uint64_t to, uint64_t source, uint64_t number, enum status status, uint64_t leader_node)
{
	struct message message = { .kind = MESSAGE_ADOPT_REPLY };

	message.adopt_reply = (struct message_adopt_reply){
		.source = source, .number = number, .leader_node = leader_node, .status = (uint32_t)status
	};
	shard_message_send(node, to, &message);
}

static enum status check_records(const struct node *node, struct bytes packed)
{
	struct unpacker records;
	struct command_record record;

	unpack_init(&records, packed);
	while (command_record_next(&records, &record))
		if (far_ahead(node, record.version) || !status_known(record.status))
			return STATUS_INVALID;
	return records.bad || packed.size > COMMAND_ROWS_BYTES ? STATUS_INVALID : STATUS_OK;
}

/* Returns OK if the map expects this batch now. `import` is NULL for an offline copy. */
static enum status check_expected(const struct map_operation *operation, const struct map_shard *source,
	const struct map_shard *shard, const struct import_batch *import)
{
	if ((import != NULL) != map_operation_copies_online(operation))
		return STATUS_STALE_MAP;
	if (import == NULL) /* Once the source has reported, all of its keys are here. */
		return map_operation_awaits(operation, source->id) ? STATUS_OK : STATUS_STALE_MAP;
	if (!map_operation_has_source(operation, source) || !map_operation_has_target(operation, shard))
		return STATUS_RESIDENCY_REFUSED;
	if (import->source != source->id)
		return STATUS_INVALID;
	return operation->stage == STAGE_RESET || import->stage_epoch < operation->copy_epoch ? STATUS_STALE_MAP
											      : STATUS_OK;
}

/* What the sender says, by our own map: it holds the source, and every key goes from there to this shard. */
static enum status judge(const struct node *node, uint64_t from, const struct message_adopt *adopt,
	const struct import_batch *import, const struct map_shard *shard)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_operation *operation = map_operation_find(map, adopt->operation);
	const struct map_shard *source = map_shard_find(map, adopt->source);
	struct unpacker rows;
	struct command_row row;
	unsigned count = 0;

	if (operation == NULL || !operation_moves_keys(operation->kind) || operation->state != OPERATION_RUNNING ||
		operation->phase != PHASE_COPY)
		return map->epoch < adopt->map_epoch ? STATUS_BUSY : STATUS_STALE_MAP;
	if (source == NULL || !shard_has_copy_on(source, from))
		return STATUS_RESIDENCY_REFUSED;
	enum status status = check_expected(operation, source, shard, import);
	if (status == STATUS_OK && import != NULL)
		status = check_records(node, import->records);
	if (status != STATUS_OK)
		return status;
	if (far_ahead(node, adopt->version))
		return STATUS_INVALID;
	unpack_init(&rows, import != NULL ? import->rows : adopt->rows);
	if (adopt->records && import == NULL) {
		if (!operation_of_range(operation->kind) || operation->shard_from != source->id ||
			operation->shard_to != shard->id)
			return STATUS_RESIDENCY_REFUSED;
		return check_records(node, adopt->rows);
	}
	for (; command_row_next(COMMAND_ADOPT, &rows, &row); count++) {
		const struct map_shard *to;

		if (row.version > adopt->version)
			return STATUS_INVALID;
		if (key_is_feed_row(row.key))
			status = copy_feeds_check(node, operation, source, shard, &row);
		else if (rebind_route(map, operation, source, row.key, &to) != MOVE_GOES || to != shard)
			status = STATUS_RESIDENCY_REFUSED;
		if (status != STATUS_OK)
			return status;
	}
	return rows.bad || count > COMMAND_ROWS_MAX ? STATUS_INVALID : STATUS_OK;
}

/* Asks meta to abort the move if a copy of this shard has no room for it. A handover adds too little to be stopped. */
static bool check_room(struct node *node, struct hosted *hosted, const struct map_operation *operation, bool has_keys)
{
	struct change change = { .kind = CHANGE_MOVE_REPORT,
		.move.shard = hosted->group,
		.move.operation = operation->id,
		.move.phase = operation->phase,
		.move.phase_epoch = operation->phase_epoch,
		.move.outcome = COPY_NO_ROOM,
		.move.full_node =
			operation->stage == STAGE_STREAM ? move_room_lacking_node(node, hosted, has_keys) : 0 };

	if (change.move.full_node == 0)
		return true;
	if (period_elapsed(node_now_ns(node), hosted->rebind->reported_ns, REPORT_MS * MS_NS)) {
		hosted->rebind->reported_ns = node_now_ns(node);
		meta_send_change(node, &change);
	}
	return false;
}

PRIVATE_PART(paced_operation_of, uint64_t, struct pending, own) /* See copy_acks_operation(). */

/* The slot's `connection` is a node, `group` the shard that it leads, and `request` the batch. */
static void batch_proposed(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	if (outcome->status != STATUS_OK ||
		!copy_acks_hold(node, pending, *paced_operation_of(pending), hosted->group, outcome->index))
		answer(node, pending->connection, pending->group, pending->request, outcome->status,
			outcome->status == STATUS_NOT_LEADER ? gateway_leader_node(node, hosted, outcome->leader) : 0);
	pending_release(node, pending);
}

static const struct pending_type batch_type = { .kind = PENDING_INTERNAL, .proposed = batch_proposed };

static void rebind_adopt(struct node *node, uint64_t from, const struct message *message)
{
	const struct message_adopt *adopt = &message->adopt;
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), adopt->shard);
	struct hosted *hosted = node_hosted(node, adopt->shard);
	struct command command = { .kind = COMMAND_ADOPT,
		.operation = adopt->operation,
		.map_epoch = node_map_in_force(node)->epoch,
		.version = adopt->version,
		.value = adopt->rows };
	struct pending *pending = NULL;
	struct import_batch import = { 0 };
	enum status status;
	uint64_t token;

	if (shard == NULL || hosted == NULL || hosted->doomed || !driver_leads(hosted->driver)) {
		answer(node, from, adopt->source, adopt->number, STATUS_NOT_LEADER,
			hosted == NULL ? 0 : driver_leader_node(hosted->driver));
		return;
	}
	if (adopt->online && !import_batch_decode(adopt->rows, &import))
		status = STATUS_INVALID;
	else
		status = judge(node, from, adopt, adopt->online ? &import : NULL, shard);
	const bool empty = adopt->online && import.rows.size == 0;
	if (!residency_adopt_receive(node, shard->policy, status))
		status = STATUS_RESIDENCY_REFUSED;
	if (status == STATUS_OK && residency_pauses_writes(node, hosted))
		status = STATUS_BUSY;
	if (status == STATUS_OK && driver_is_suspended(hosted->driver)) /* Its fence would cover the new keys too. */
		status = STATUS_BUSY;
	if (status == STATUS_OK &&
		!check_room(node, hosted, map_operation_find(node_map_in_force(node), adopt->operation), !empty))
		status = STATUS_BUSY;
	if (status == STATUS_OK && !empty &&
		!shard_call_record_arrival(
			node, hosted, adopt->operation, map_shard_find(node_map_in_force(node), adopt->source), from))
		status = STATUS_BUSY;
	if (status == STATUS_OK)
		pending = pending_take(node, &batch_type, &token);
	if (pending == NULL) {
		answer(node, from, adopt->source, adopt->number, status == STATUS_OK ? STATUS_BUSY : status, 0);
		return;
	}
	pending->connection = from;
	pending->request = adopt->number;
	pending->group = adopt->source;
	*paced_operation_of(pending) = copy_acks_operation(node, adopt->operation, &import);
	if (adopt->online) {
		command.kind = COMMAND_IMPORT;
		command.range =
			map_operation_find(node_map_in_force(node), adopt->operation)->kind != OPERATION_BINDING;
		command.retry = adopt->evicted;
		command.operation_floor = moves_operation_floor(node_map_in_force(node));
	} else if (adopt->records) {
		command.kind = COMMAND_INHERIT;
		command.retry = adopt->evicted;
	} else { /* of another policy: the records stay where they are */
		command.retry =
			map_operation_find(node_map_in_force(node), adopt->operation)->kind == OPERATION_BINDING;
	}
	/* Reads after the switch must wait for the closing batch, and thereby for all earlier ones. */
	if (adopt->online && !import.closes)
		moves_propose_unread(node, hosted, &command, token);
	else
		driver_propose(hosted->driver, &command, 0, token, node_time(node));
	node_touch(node, hosted);
}

/* --- CLOSE --------------------------------------------------------------------------------------------- */

static void close_copies(struct node *node, struct hosted *hosted, const struct map_operation *operation)
{
	struct command close = { .kind = COMMAND_CLOSE,
		.version = operation->version,
		.retry = operation->phase == PHASE_CLOSE && operation->kind == OPERATION_BINDING };

	if (far_ahead(node, operation->version))
		report(node, hosted, operation, 1);
	else if (driver_closed_at(hosted->driver, operation->phase_epoch, close.version, close.retry))
		report(node, hosted, operation, 0);
	else if (period_elapsed(node_now_ns(node), hosted->rebind->sent_ns, ANSWER_MS * MS_NS))
		propose(node, hosted, operation, &close);
}

/* --- a shard's step ------------------------------------------------------------------------------------ */

/* The shard has a step of it to do. Fences first: to count is quick, and others may wait for whom copies. */
static const struct map_operation *operation_awaiting(const struct cluster_map *map, const struct map_shard *shard)
{
	const struct map_operation *moves = NULL;

	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *at = &map->operations[i];

		if (!operation_moves_keys(at->kind) || at->phase == PHASE_WAIT || !map_operation_awaits(at, shard->id))
			continue;
		if (at->phase >= PHASE_PURGE || map_operation_copies_online(at))
			continue; /* moves.c runs these. */
		if (at->phase == PHASE_FENCE)
			return at;
		if (moves == NULL)
			moves = at;
	}
	return moves;
}

bool rebind_run(struct node *node, struct hosted *hosted, const struct map_shard *shard)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_operation *operation = operation_awaiting(map, shard);
	struct rebind *rebind = hosted->rebind;
	uint64_t term = group_status(driver_group(hosted->driver), node_now_ns(node)).term;

	if (operation == NULL || rebind->operation != operation->id || rebind->phase != operation->phase ||
		rebind->term != term)
		rebind_forget(hosted);
	if (operation == NULL)
		return old_fences_settled(node, hosted);
	if (!driver_rows_whole(hosted->driver))
		return false; /* a fence may be known here, and the last rows behind it are not there yet */
	rebind->operation = operation->id;
	rebind->phase = operation->phase;
	rebind->term = term;
	switch ((enum operation_phase)operation->phase) {
	case PHASE_BIRTH:
		if (driver_takes_writes(hosted->driver))
			report(node, hosted, operation, 0);
		break;
	case PHASE_FENCE:
		count(node, hosted, shard, operation);
		break;
	case PHASE_COPY:
		copy(node, hosted, shard, operation);
		break;
	case PHASE_CLOSE:
	case PHASE_SEAL:
		close_copies(node, hosted, operation);
		break;
	case PHASE_PURGE:
	case PHASE_ABORT:
	case PHASE_NONE:
	case PHASE_WAIT:
		break;
	}
	node_touch(node, hosted); /* its rows may have been found damaged, and nothing else may look here for long */
	return false;
}

static enum status rebind_open(struct node *node, const char **why)
{
	(void)why;
	rebind_state(node)->last_batch =
		node_boot(node); /* Replies to an earlier process must not match our batches. */
	return STATUS_OK;
}

static bool rebind_received(struct node *node, uint64_t from, const struct message *message)
{
	if (message->kind == MESSAGE_ADOPT)
		rebind_adopt(node, from, message);
	else if (message->kind == MESSAGE_ADOPT_REPLY)
		rebind_adopted(node, from, message);
	else
		return false;
	return true;
}

const struct service rebind_service = {
	.state_size = sizeof(struct rebinds),
	.replica_size = sizeof(struct rebind),
	.open = rebind_open,
	.received = rebind_received,
	.replica_close = rebind_forget,
	.fenced = rebind_applied,
};
