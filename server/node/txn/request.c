/* A client's transaction steps at the gateway. They take the path of any write; this file has the differences. */
#include "policy/subject/alias.h"
#include "replication/group/hlc.h"
#include "server/metrics/metrics.h"
#include "server/node/residency.h"
#include "server/node/gateway/write.h"
#include "server/node/health/disk_space.h"
#include "server/node/health/probes.h"
#include "server/node/txn/turns.h"
#include "server/node/txn/txn.h"
#include "wire/txn_range.h"

enum { COMMIT_AHEAD_MAX_US = 250 * 1000 };

static enum status refuse(const char **why, enum status status, const char *text)
{
	*why = text;
	return status;
}

/* Routing has checked that a directory entry is put only behind the expectation that it is absent. */
static bool creates_one_entry(const struct cluster_map *map, const struct message_request *ask)
{
	struct txn_part part;

	return map_feature(map, FEATURE_TXN_CREATION) && txn_part_at(ask->value, 0, &part) && part.kind == TXN_EXPECT &&
	       txn_part_at(ask->value, 1, &part) && part.kind == TXN_PUT && !txn_part_at(ask->value, 2, &part);
}

static enum status check_prepare(
	const struct cluster_map *map, const struct message_request *ask, const struct txn_step *step, const char **why)
{
	struct unpacker items;
	struct txn_participant participant;
	struct txn_part part;
	struct subject subject;
	const enum status early = map->epoch < ask->map_epoch ? STATUS_BUSY : STATUS_INVALID;

	/* Recovery takes a shard that the map lacks for one that was removed. */
	unpack_init(&items, step->list);
	while (txn_participant_next(&items, &participant))
		if (participant.shard >= map->id_next)
			return map->epoch < ask->map_epoch
				       ? refuse(why, STATUS_BUSY,
						 "this node has not received the client's cluster map yet; retry "
						 "shortly")
				       : refuse(why, STATUS_INVALID,
						 "the transaction names a shard that does not exist");
	unpack_init(&items, ask->value);
	while (txn_part_next(&items, &part))
		if (part.kind != TXN_EXPECT && part.key.size > 0 &&
			memchr(part.key.data, SUBJECT_RESERVED_BYTE, part.key.size) != NULL &&
			subject_of_key(map, part.key, &subject) == SUBJECT_KEY_RESERVED &&
			!alias_index_of_key(map, part.key, &subject) && !creates_one_entry(map, ask))
			return refuse(why, early,
				"a transaction across shards can write only one new directory entry, from feature "
				"level 5 on");
	if (step->creates_subject && !map_feature(map, FEATURE_TXN_CREATION))
		return refuse(why, early, "a transaction creates a subject only from feature level 5 on");
	return STATUS_OK;
}

static enum status check_level_5_part(
	const struct cluster_map *map, const struct message_request *ask, const struct txn_part *part, const char **why)
{
	struct subject subject;

	if (!map_feature(map, part->is_range ? FEATURE_TXN_RANGES : FEATURE_TXN_ADD))
		return refuse(why, map->epoch < ask->map_epoch ? STATUS_BUSY : STATUS_INVALID, txn_needs_level_5);
	if (ask->restore_version != 0 || txn_step_kind(ask->txn_step) > TXN_STEP_LOCK ||
		subject_of_key(map, part->key, &subject) == SUBJECT_KEY_RESERVED)
		return refuse(why, STATUS_INVALID, "this request or key takes no addition or range");
	if (!part->is_range || map_prefix_is_together(map, part->key))
		return STATUS_OK;
	return refuse(why,
		map->epoch == ask->map_epoch  ? STATUS_INVALID
		: map->epoch < ask->map_epoch ? STATUS_BUSY
					      : STATUS_STALE_MAP,
		txn_range_too_wide);
}

static enum status check_parts(const struct cluster_map *map, const struct message_request *ask, const char **why)
{
	enum status status = STATUS_OK;
	struct unpacker parts;
	struct txn_part part;

	for (unpack_init(&parts, ask->value); status == STATUS_OK && txn_part_next(&parts, &part);)
		if (part.kind == TXN_ADD || part.is_range)
			status = check_level_5_part(map, ask, &part, why);
	return status;
}

/* The parts are well-formed, and the cluster has FEATURE_TRANSACTIONS if there is a step. */
static enum status check_step(const struct node *node, const struct message_request *ask, const char **why)
{
	const struct cluster_map *map = node_map_in_force(node);
	const enum status status = check_parts(map, ask, why);

	if (status != STATUS_OK || ask->txn_step.size == 0)
		return status;
	const bool writes = txn_write_count(ask->value) > 0;
	struct txn_step step;

	if (!txn_step_decode(ask->txn_step, &step) || step.kind > TXN_STEP_ABORT || ask->client == 0 ||
		ask->restore_version != 0 || (writes && (step.kind != TXN_STEP_PREPARE || step.under_lock)))
		return refuse(why, STATUS_INVALID, "the transaction step is malformed");
	if (step.kind != TXN_STEP_PREPARE)
		return STATUS_OK;
	if (step.under_lock && !map_feature(map, FEATURE_TXN_RANGES))
		return refuse(why, map->epoch < ask->map_epoch ? STATUS_BUSY : STATUS_INVALID, txn_needs_level_5);
	const struct hosted *hosted = node_hosted(node, ask->shard);
	if (hosted != NULL && driver_txn_would_stall(hosted->driver, &step, node_now_ns(node)))
		return refuse(why, STATUS_QUORUM_UNAVAILABLE,
			"an earlier transaction is waiting for one of these shards; run domctl doctor");
	return check_prepare(map, ask, &step, why);
}

const struct request_handler HANDLER_OF(OPERATION_TXN) = { .check = check_step, .serve = gateway_serve_write };

static bool releases_locks(const struct node *node, const struct message_request *ask)
{
	const struct hosted *hosted = node_hosted(node, ask->shard);
	struct txn_step step;

	return txn_step_resolves(txn_step_kind(ask->txn_step)) && hosted != NULL &&
	       txn_step_decode(ask->txn_step, &step) && driver_holds_piece(hosted->driver, &step);
}

/* A step that writes nothing needs only a reader's place. One that resolves a piece held here has no rate limit. Not
 * inlined, so that other requests do not pay for its stack frame. */
static __attribute__((noinline)) void classify_step(struct node *node, struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	const struct peer_identity *who = request->who;
	const struct policy *policy = map_policy_find(node_map_in_force(node), ask->policy);

	request->as_reader = policy != NULL && txn_write_count(ask->value) == 0 &&
			     !residency_reader(node, policy, &who->place, who->role == PEER_NODE, true, NULL, 0);
	request->rate_exempt |= releases_locks(node, ask);
}

bool txn_classify_step(const struct node *node, struct client_request *request)
{
	(void)node;
	if (request->message->ask.txn_step.size == 0)
		return true;
	if (request->loop != NULL)
		classify_step(request->loop, request);
	return request->loop != NULL;
}

/* Bytes that a PREPARE or LOCK will hold; 0 for any other write. */
static uint32_t piece_size(const struct command *command)
{
	const uint8_t step = txn_step_kind(command->txn_step);

	return step == TXN_STEP_PREPARE || step == TXN_STEP_LOCK
		       ? (uint32_t)(command->value.size + command->txn_step.size)
		       : 0;
}

/* False: this node or another replica has no memory for the piece now. */
static bool has_room(struct node *node, const struct hosted *hosted, const struct command *command)
{
	struct txn_memory *memory = &txns_state(node)->memory;
	const uint32_t size = piece_size(command);
	struct txn_step step;

	if (size == 0 || !txn_step_decode(command->txn_step, &step) || driver_holds_piece(hosted->driver, &step))
		return true;
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	enum txn_room room = txn_memory_room(memory->held + memory->proposed + size, node_options(node)->memory_size);
	for (unsigned i = 0; i < membership->count; i++) {
		const enum txn_room there = probes_txn_room(node, membership->at[i].node);

		/* A member with a full disk stores no new pieces, and may never learn that its old ones are resolved.
		 */
		if (there > room && membership->at[i].role_new != ROLE_WITNESS &&
			!probes_disk_full(node, membership->at[i].node))
			room = there;
	}
	return txn_memory_admits(memory, &step, size, room, node_now_ns(node));
}

bool txn_check_memory(struct node *node, struct client_write *write)
{
	if (write->command.txn_step.size == 0 || has_room(node, write->hosted, &write->command))
		return true;
	return turns_refuse(node, write->request, BUSY_MEMORY,
		"other transactions are using a node's memory for intents; retry shortly, or raise `memory`");
}

static void resolve_proposed(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	const struct driver_outcome repeated = { .status = STATUS_OK, .duplicate = true };

	/* NOT_HOME: a repeated COMMIT, after the subject has left. */
	gateway_answer_write(node, hosted, pending, outcome->status == STATUS_NOT_HOME ? &repeated : outcome);
}

static const struct pending_type resolve_type = { .kind = PENDING_WRITE, .proposed = resolve_proposed };

/* A commit raises the shard's versions, and with them the time by which its keys expire. A client therefore has to wait
 * until this node's clock is near the version, or leave the piece to recovery, which learns it from nodes. */
static void propose_resolve(struct node *node, struct hosted *hosted, uint64_t token, struct command *command)
{
	struct txn_step step;

	if (!txn_step_decode(command->txn_step, &step) ||
		(step.version > driver_version_max(hosted->driver) &&
			hlc_wall_us(step.version) > node_time(node).wall_us + COMMIT_AHEAD_MAX_US)) {
		pending_proposed(node, hosted, token, &(struct driver_outcome){ .status = STATUS_BUSY });
		return;
	}
	if (step.kind == TXN_STEP_COMMIT)
		txn_memory_committed(&txns_state(node)->memory, step.id);
	driver_complete_resolve(hosted->driver, &step, command);
	driver_propose(hosted->driver, command, 0, token, node_time(node));
}

bool txn_start_write(struct node *node, struct client_write *write)
{
	struct pending_txn *txn = pending_txn(write->pending);

	if (write->command.txn_step.size == 0)
		return true;
	txn->step = txn_step_kind(write->command.txn_step);
	txn->size = piece_size(&write->command);
	txns_state(node)->memory.proposed += txn->size;
	if (!txn_step_resolves(txn->step))
		return true;
	write->pending->type = &resolve_type;
	write->pending->operation = 0; /* No caller waits for it, so it is not counted. */
	propose_resolve(node, write->hosted, write->token, &write->command);
	return false;
}

void txn_released(struct node *node, struct pending *pending)
{
	const struct pending_txn *txn = pending_txn(pending);

	if (txn->size == 0)
		return;
	struct node_txns *txns = txns_state(node);

	txns->memory.proposed -= txn->size;
	if (!pending->answered)
		return;
	if (pending->status == STATUS_OK)
		txns->results[txn->step == TXN_STEP_LOCK ? TXN_RESULT_LOCKED : TXN_RESULT_PREPARED]++;
	else if (pending->status == STATUS_CONFLICT || pending->status == STATUS_TXN_ABORTED)
		txns->results[pending->status == STATUS_CONFLICT ? TXN_RESULT_CONFLICT : TXN_RESULT_ABORTED]++;
}

void txn_metrics(const struct node *node, struct metrics *metrics)
{
	static const char *const results[TXN_RESULTS] = { "prepared", "conflict", "aborted", "read_lock" };
	struct txn_counts sum = { 0 };
	uint64_t oldest_us = 0;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		if (node_hosted_at(node, i) == NULL)
			continue;
		const struct txn_counts counts = driver_txn_counts(node_hosted_at(node, i)->driver);
		sum.pieces += counts.pieces;
		sum.commits += counts.commits;
		sum.tombstones += counts.tombstones;
		const uint64_t age_us = driver_txn_age(node_hosted_at(node, i)->driver, false, node_time(node)).us;
		if (age_us > oldest_us)
			oldest_us = age_us;
	}
	metrics_family(metrics, METRIC_TXN_PIECES);
	for (unsigned i = 0; i < TXN_RESULTS; i++)
		metrics_add(metrics, (double)txns_state(node)->results[i], "result", results[i], NULL);
	metrics_family(metrics, METRIC_TXN_RECOVERIES);
	metrics_add(metrics, (double)txns_state(node)->recovered.committed, "outcome", "committed", NULL);
	metrics_add(metrics, (double)txns_state(node)->recovered.aborted, "outcome", "aborted", NULL);
	metrics_family(metrics, METRIC_TXN_LOCK_TIMEOUTS);
	metrics_add(metrics, (double)counts_state(node)->lock_timeouts, NULL);
	metrics_family(metrics, METRIC_TXN_HELD);
	metrics_add(metrics, (double)sum.pieces, "kind", "piece", NULL);
	metrics_add(metrics, (double)sum.commits, "kind", "commit", NULL);
	metrics_add(metrics, (double)sum.tombstones, "kind", "abort", NULL);
	metrics_family(metrics, METRIC_TXN_MEMORY);
	metrics_add(metrics, (double)(txns_state(node)->memory.held + txns_state(node)->memory.proposed), "kind",
		"used", NULL);
	metrics_add(metrics, (double)txn_memory_limit(node_options(node)->memory_size), "kind", "limit", NULL);
	metrics_family(metrics, METRIC_TXN_OLDEST_LOCK);
	metrics_add(metrics, (double)oldest_us / 1e6, NULL);
}
