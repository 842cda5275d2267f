/* Carries queries about transactions between shards, for server/replica/txn/intents_recover.c. They hold only IDs and
 * versions, so they may go to any place. */
#include <stdlib.h>

#include "base/array.h"
#include "base/time_units.h"
#include "policy/map/awaited.h"
#include "server/node/core.h"
#include "server/node/txn/txn.h"

enum { FIRST_RUN_MS = 100, RUN_GAP_MS = 10 };

static void wake_by(struct node *node, uint64_t at_ns)
{
	if (at_ns < txns_state(node)->wake_ns)
		txns_state(node)->wake_ns = at_ns;
}

/* A new leader has a turn too. */
static void txn_notice(struct node *node, struct hosted *hosted)
{
	if (driver_has_txn_records(hosted->driver) && driver_leads(hosted->driver))
		wake_by(node, node_now_ns(node) + (uint64_t)FIRST_RUN_MS * MS_NS);
}

/* --- asking ------------------------------------------------------------------------------------------------- */

struct question {
	uint64_t shard;
	size_t number; /* Makes the order total, and so the same with every qsort(). */
	struct txn_item item;
	uint8_t kind;
};
struct questions {
	const struct node *node;
	struct question *at;
	size_t count, capacity;
};

/* Without memory, it is asked in a later round. */
static void collect(void *arg, uint64_t shard, uint8_t kind, const struct txn_item *item)
{
	struct questions *questions = arg;

	if (!ARRAY_RESERVE(questions->at, questions->capacity, questions->count, 1))
		return;
	questions->at[questions->count] = (struct question){ shard, questions->count, *item, kind };
	questions->count++;
}

static bool is_awaited(void *arg, uint64_t policy)
{
	const struct questions *questions = arg;

	return policy_is_awaited(node_map_in_force(questions->node), policy);
}

static int compare_questions(const void *a, const void *b)
{
	const struct question *left = a, *right = b;

	if (left->shard != right->shard)
		return left->shard < right->shard ? -1 : 1;
	if (left->kind != right->kind)
		return left->kind - right->kind;
	return (left->number > right->number) - (left->number < right->number);
}

/* Any replica answers and names its leader, but only the leader can prevent. */
static void send_query(struct node *node, struct hosted *hosted, const struct question *questions, size_t count)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, questions->shard);
	uint8_t items[TXN_ITEMS_MAX * TXN_ITEM_SIZE];
	struct packer packer;

	pack_init(&packer, items, sizeof(items));
	for (size_t i = 0; i < count; i++) {
		struct txn_item item = questions[i].item;

		if (shard == NULL) /* T7: it held neither a piece nor a commit's record when its keys left. */
			item.state = questions->kind == TXN_QUERY_RESOLVED ? TXN_RESOLVED : TXN_ABORTED;
		txn_item_pack(&item, &packer);
	}
	if (shard != NULL)
		shard_message_send(node,
			shard_query_route(
				node, txns_state(node)->hints, TXN_LEADER_HINTS, shard, &txns_state(node)->turn),
			&(struct message){ .kind = MESSAGE_TXN_QUERY,
				.txn_query = { questions->kind, hosted->group, shard->id, 0, pack_result(&packer) } });
	else if (questions->shard < map->id_next)
		(void)driver_txn_answered(hosted->driver, questions->shard, pack_result(&packer));
}

static void maintain(struct node *node, struct hosted *hosted, struct questions *questions)
{
	questions->count = 0;
	wake_by(node, driver_txn_maintain(hosted->driver, node_time(node), collect, is_awaited, questions,
			      &txns_state(node)->recovered));
	if (questions->count > 1)
		qsort(questions->at, questions->count, sizeof(*questions->at), compare_questions);
	for (size_t first = 0, end = 0; first < questions->count; first = end) {
		const struct question *head = &questions->at[first];

		while (end < questions->count && end - first < TXN_ITEMS_MAX &&
			questions->at[end].shard == head->shard && questions->at[end].kind == head->kind)
			end++;
		send_query(node, hosted, head, end - first);
	}
	node_touch(node, hosted);
}

void txn_run(struct node *node)
{
	const uint64_t earliest_ns = node_now_ns(node) + (uint64_t)RUN_GAP_MS * MS_NS;
	struct questions questions = { .node = node };

	if (txns_state(node)->wake_ns > node_now_ns(node) || node_failed(node))
		return;
	txns_state(node)->wake_ns = UINT64_MAX;
	for (size_t i = 0; i < node_hosted_slots(node); i++)
		if (node_hosted_at(node, i) != NULL && driver_has_txn_records(node_hosted_at(node, i)->driver))
			maintain(node, node_hosted_at(node, i), &questions);
	free(questions.at);
	if (txns_state(node)->wake_ns < earliest_ns)
		txns_state(node)->wake_ns = earliest_ns;
}

/* --- answering ---------------------------------------------------------------------------------------------- */

static void answer(struct node *node, uint64_t to, struct hosted *hosted, const struct message_txn_query *query)
{
	uint8_t items[TXN_ITEMS_MAX * TXN_ITEM_SIZE];
	struct message reply = { .kind = MESSAGE_TXN_ANSWER, .txn_query = *query };
	struct packer packer;

	if (driver_is_witness(hosted->driver) || !driver_rows_whole(hosted->driver) || driver_diverged(hosted->driver))
		return;
	pack_init(&packer, items, sizeof(items));
	driver_txn_asked(hosted->driver, query, node_time(node), &packer);
	node_touch(node, hosted);
	reply.txn_query.leader_node = driver_leader_node(hosted->driver);
	reply.txn_query.items = pack_result(&packer);
	shard_message_send(node, to, &reply);
}

/* Only a node with a copy of a shard may speak for it. */
void txn_received(struct node *node, uint64_t from, const struct message *message)
{
	const struct message_txn_query *query = &message->txn_query;
	const bool asks = message->kind == MESSAGE_TXN_QUERY;
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *sender = map_shard_find(map, asks ? query->source : query->shard);
	struct hosted *hosted = node_hosted(node, asks ? query->shard : query->source);

	if (hosted == NULL || hosted == node_meta(node) || sender == NULL || !map_feature(map, FEATURE_TRANSACTIONS) ||
		(from != node_self(node) && !shard_has_copy_on(sender, from))) {
		node_count_dropped(node);
	} else if (asks) {
		answer(node, from, hosted, query);
	} else {
		*leader_hint_of(txns_state(node)->hints, TXN_LEADER_HINTS, query->shard) =
			(struct leader_hint){ .shard = query->shard, .node = query->leader_node };
		if (driver_txn_answered(hosted->driver, query->shard, query->items))
			wake_by(node, node_now_ns(node) + (uint64_t)RUN_GAP_MS * MS_NS);
	}
}

static uint64_t txn_deadline(const struct node *node)
{
	return txns_state(node)->wake_ns;
}

static bool take_message(struct node *node, uint64_t from, const struct message *message)
{
	if (message->kind != MESSAGE_TXN_QUERY && message->kind != MESSAGE_TXN_ANSWER)
		return false;
	txn_received(node, from, message);
	return true;
}

static void txns_configure(const struct node *node, struct driver_options *options)
{
	options->txn_memory = &txns_state(node)->memory.held;
}

static void txns_health(struct node *node, struct message_health_reply *reply)
{
	reply->txn_room = (uint8_t)txn_memory_room(txns_state(node)->memory.held, node_options(node)->memory_size);
}

const struct service txns_service = {
	.state_size = sizeof(struct node_txns),
	.run = txn_run,
	.deadline = txn_deadline,
	.received = take_message,
	.replica_turned = txn_notice,
	.configure = txns_configure,
	.health = txns_health,
};
