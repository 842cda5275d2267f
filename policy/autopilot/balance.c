/* Moves copies from full or busy nodes to empty or idle ones.
 *
 * Why this ends: a move for load strictly lowers the sum of the nodes' squared rates. A move for bytes strictly lowers
 * the sum of their squared sizes, each divided by the node's capacity, and never raises the first sum. A move must also
 * close a gap by a margin, so that noise in the measurements does not reverse it. */
#include "policy/autopilot/internal.h"

enum {
	WINDOW = 256,	    /* Shards examined per search; a large map is covered over several ticks. */
	MOVES_PER_TICK = 4, /* Each takes a search. */
	/* The smallest gaps that are acted on, in percent of the fuller node. */
	BYTES_GAP_PERCENT = 10,
	SPLIT_GAP_PERCENT = 15,
	RATE_GAP_PERCENT = 30,
};

struct candidate_move {
	uint8_t kind; /* 0: none. */
	double gain;
	uint64_t gap; /* Bytes between the nodes, weighed by their capacities. */
	uint32_t shard;
	unsigned replica;
	uint16_t from, to;
};

struct search {
	struct candidate_move move;  /* The best one that may start now. */
	struct candidate_move split; /* A shard whose halves could move, although it is too large itself. */
	bool pending;		     /* A useful move exists, even if it has to wait. */
};

static uint64_t gap_between(uint64_t from, uint64_t to, unsigned percent, uint64_t least)
{
	const uint64_t gap = from > to ? from - to : 0;
	return gap >= least && gap * 100 > from * percent ? gap : 0;
}

/* A move must leave a margin of the gap, or the two nodes would merely trade places. The margin is half the smallest
 * gap that is acted on, so the measurements must be off by all of such a gap before the same move pays in reverse. */
static bool fits(uint64_t amount, uint64_t gap, uint64_t from, unsigned percent)
{
	return amount + from * percent / 200 < gap;
}

/* What moving a copy would achieve by the numbers alone: a kind of move, DECISION_SPLIT_BALANCE, or 0. */
static uint8_t benefit(
	const struct controller *controller, const struct shard_record *record, struct candidate_move *move)
{
	const struct controller_settings *settings = &controller->settings;
	const struct node_totals *from = &controller->totals[move->from], *to = &controller->totals[move->to];
	const struct weighed sizes = controller_weigh(controller, move->from, from->bytes, move->to, to->bytes);
	const uint64_t rate = record->warm ? record->rate : 0, bytes = record->bytes;
	const uint64_t rate_gap = gap_between(from->rate, to->rate, RATE_GAP_PERCENT, settings->split_rate / 5);
	const uint64_t gap = gap_between(sizes.first, sizes.second, BYTES_GAP_PERCENT, settings->balance_gap);
	move->gap = gap;
	if (rate > 0 && fits(rate, rate_gap, from->rate, RATE_GAP_PERCENT)) {
		move->gain = (double)rate * (double)(rate_gap - rate);
		return DECISION_BALANCE_LOAD;
	}
	const bool negligible = bytes * from->replicas * 16 < from->bytes; /* Beside the average replica there. */
	if (gap == 0 || negligible || (rate > 0 && to->rate + rate > from->rate))
		return 0;
	if (fits(bytes, gap, sizes.first, BYTES_GAP_PERCENT) &&
		controller_has_room(controller, move->to, record->footprint, MOVE_OPTIONAL)) {
		move->gain = (double)bytes * (double)(gap - bytes);
		return DECISION_BALANCE_BYTES;
	}
	move->gain = (double)gap / (double)bytes;
	const bool worthwhile = gap * 100 > sizes.first * SPLIT_GAP_PERCENT && bytes >= 2 * settings->merge_size;
	return worthwhile ? DECISION_SPLIT_BALANCE : 0;
}

static bool outranks(const struct candidate_move *a, const struct candidate_move *b)
{
	if (b->kind == 0 || a->kind != b->kind)
		return b->kind == 0 || a->kind == DECISION_BALANCE_LOAD;
	return a->gain > b->gain;
}

static void examine_replica(struct controller *controller, uint32_t at, unsigned replica, struct search *search)
{
	const struct shard_record *record = &controller->shards[at];
	const struct map_node *nodes = controller->map->nodes;
	const uint16_t from = controller->replacer.nodes[replica];
	const bool ready = controller_at_rest(controller, at) && controller_cooled(controller, record->moved_us);
	for (uint16_t to = 0; to < controller->node_count; to++) {
		const struct node_totals *totals = &controller->totals[to];
		struct candidate_move move = { .shard = at, .replica = replica, .from = from, .to = to };
		move.kind = benefit(controller, record, &move);
		if (move.kind == 0 || totals->uncertain || !controller_healthy(controller, to))
			continue;
		const bool split = move.kind == DECISION_SPLIT_BALANCE;
		if (!controller_has_room(controller, to, record->footprint / (split ? 2 : 1), MOVE_OPTIONAL))
			continue;
		if (nodes[from].region != nodes[to].region)
			move.gain /= 4; /* It crosses the WAN and changes the shard's latencies. */
		struct candidate_move *best = split ? &search->split : &search->move;
		if (!outranks(&move, best) || replacer_check(&controller->replacer, replica, to) != REPLACE_AS_GOOD)
			continue;
		search->pending |= !split;
		if (ready && totals->arriving < controller->settings.moves)
			*best = move;
	}
}

static struct search search_window(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	struct search search = { 0 };
	for (uint32_t i = 0; i < WINDOW && i < map->shard_count; i++) {
		const uint32_t at = (controller->balance_cursor + i) % map->shard_count;
		const struct map_shard *shard = &map->shards[at];
		if (controller_pinned(&map->controller, shard->id, controller->wall_us))
			continue;
		replacer_select(&controller->replacer, shard);
		for (unsigned j = 0; j < shard->wanted_count; j++) {
			if (shard->wanted[j].role != ROLE_WITNESS && shard->wanted[j].node != shard->lead_wanted &&
				!controller->totals[controller->replacer.nodes[j]].uncertain)
				examine_replica(controller, at, j, &search);
		}
	}
	return search;
}

static void emit_move(struct controller *controller, const struct candidate_move *move)
{
	const struct node_totals *from = &controller->totals[move->from], *to = &controller->totals[move->to];
	const bool load = move->kind == DECISION_BALANCE_LOAD;
	controller_emit_move(controller, move->shard, move->replica, move->to,
		(struct decision){ .kind = move->kind,
			.value = load ? from->rate : from->bytes,
			.limit = load ? to->rate : to->bytes });
}

/* The last resort of a cluster with few shards, once nothing else runs or could help. */
static void split_to_balance(struct controller *controller, const struct candidate_move *split)
{
	const struct cluster_map *map = controller->map;
	if (map->shard_count > WINDOW || controller->moves > 0 || controller->resizes > 0 ||
		controller->shards[split->shard].indivisible || !controller_may_split(controller, split->shard))
		return;
	controller_emit(controller, (struct decision){ .kind = DECISION_SPLIT_BALANCE,
					    .shard = map->shards[split->shard].id,
					    .from = map->nodes[split->from].id,
					    .to = map->nodes[split->to].id,
					    .value = controller->shards[split->shard].bytes,
					    .limit = split->gap });
}

void controller_balance(struct controller *controller)
{
	if (controller->shard_count == 0)
		return;
	for (unsigned i = 0; i < MOVES_PER_TICK; i++) {
		if (controller_batch_full(controller) || controller->moves >= CONTROLLER_MOVES_MAX)
			return;
		const struct search search = search_window(controller);
		controller->balance_cursor = (controller->balance_cursor + WINDOW) % controller->shard_count;
		if (search.move.kind == 0) {
			if (search.split.kind != 0 && !search.pending)
				split_to_balance(controller, &search.split);
			return;
		}
		emit_move(controller, &search.move);
	}
}
