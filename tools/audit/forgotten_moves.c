/* See forgotten_moves.h. */
#include "tools/audit/forgotten_moves.h"

#include "base/array.h"
#include "base/time_units.h"
#include "policy/ledger/backup.h"

enum { MOVE_DAYS_MAX = 30 };

/* 0 if it is unknown. */
static uint64_t policy_of_shard(const struct forgotten_moves *moves, uint64_t shard)
{
	for (size_t i = moves->shard_count; i-- > 0;)
		if (moves->shards[i].shard == shard)
			return moves->shards[i].policy;
	return 0;
}

/* A ledger has only the start of a move. It had ended when the map's newest operation began, but that bound rises for
 * ever, so a move is also assumed to take at most MOVE_DAYS_MAX. */
static uint64_t move_end_us(const struct cluster_map *map, uint64_t start_us)
{
	const uint64_t newest_us = map->operation_count > 0 ? map->operations[map->operation_count - 1].started_us : 0;
	const uint64_t limit_us = start_us + MOVE_DAYS_MAX * DAY_S * SECOND_US;

	return newest_us > start_us && newest_us < limit_us ? newest_us : limit_us;
}

static void add_move(struct forgotten_moves *moves, struct forgotten_move move)
{
	for (size_t i = 0; i < moves->count; i++) {
		struct forgotten_move *known = &moves->at[i];

		if (known->source != move.source || known->target != move.target)
			continue;
		if (known->until_us < move.until_us)
			known->until_us = move.until_us;
		return;
	}
	if (!ARRAY_APPEND(moves->at, moves->count, move))
		abort();
}

/* Splits and merges have the same records, within one policy. So have subject moves, without an operation. */
void forgotten_moves_add(
	struct forgotten_moves *moves, const struct cluster_map *map, const struct ledger_record *record)
{
	const bool sent = record->kind == LEDGER_KEYS_SENT;

	if (record->kind == LEDGER_CREATED && !ARRAY_APPEND(moves->shards, moves->shard_count,
						      (struct shard_policy){ record->shard, record->policy }))
		abort();
	if ((!sent && record->kind != LEDGER_KEYS_TAKEN) || ledger_record_is_backup(record) || record->last == 0 ||
		map_operation_find(map, record->last) != NULL)
		return;
	const uint64_t own = policy_of_shard(moves, record->shard);

	if (own != 0 && own != record->policy)
		add_move(moves, (struct forgotten_move){ .source = sent ? own : record->policy,
					.target = sent ? record->policy : own,
					.until_us = move_end_us(map, record->time_us) });
}

void forgotten_moves_clear(struct forgotten_moves *moves)
{
	free(moves->at);
	free(moves->shards);
	*moves = (struct forgotten_moves){ 0 };
}
