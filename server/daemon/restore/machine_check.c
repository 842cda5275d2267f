/* See machine_check.h. The rules are in ticket.c, writer.c, probe.c and records.c. */
#include "server/daemon/restore/machine_check.h"

#include "policy/restore/unfilled.h"
#include "server/daemon/restore/machine.h"
#include "server/daemon/restore/writer_internal.h"

static void check_target_records(const struct target_records *records)
{
	const struct cluster_map *map = records->map;
	const struct restore_request *request = records->request;

	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		if (records->readers[i] == 0 || strcmp(map->backup.targets[i].name, request->source.target) == 0)
			continue;
		/* E16 */
		assert(restore_trusts_records_of(map, &request->source, map_node_find(map, records->readers[i])));
	}
	/* Only a job that writes changes the cluster, and it imports only the records of ancestors and of a lost
	 * policy. */
	assert(records->step == NULL || request->mode == RESTORE_WRITE);
	assert(records->step == NULL || map->lineage.count > 0 || policy_is_lost(map, request->source.policy));
}

static void check_round_at_node(const struct ticket_round *round, uint32_t node)
{
	const bool is_left_out = round->ticket.outage.faults[node] != NODE_FAULT_NONE;

	/* F4: a node that has missed a step takes no later one. */
	assert(!is_left_out || !round->reading[node]);
	assert(!is_left_out || !round->storing[node]);
	/* E16 */
	assert(!round->reading[node] || restore_trusts_records_of(round->map, round->source, &round->map->nodes[node]));
	if (round->stage != ROUND_OPENING || round->calls.out_of_memory)
		return;
	/* F4: the ticket is opened only where the job has read all records, and the exclusions are stored. */
	assert(!round->reading[node]);
	assert(!round->storing[node]);
	assert(!is_left_out || round->calls.at[node].call == NULL);
}

static void check_round(const struct restore_writer *writer)
{
	const struct ticket_round *round = &writer->refresh.round;

	/* F6: the ticket follows the map, and no row that was judged before it joins a batch with it. */
	assert(writer->refresh.ticket);
	assert(!writer->refresh.map && !writer->refresh.exclusions);
	assert(round->map == writer->map);
	assert(writer->open_bytes == 0);
	assert(round->stage != ROUND_OPENING || round->flushed == STATUS_OK); /* F4 */
	for (uint32_t i = 0; i < round->map->node_count; i++)
		check_round_at_node(round, i);
}

/* F7, F8: a subject's keys pass a home that has missed their ticket only after a probe has succeeded. */
static void check_homes(const struct restore_writer *writer, const struct restore_batch *batch)
{
	struct restore_cursor rows = restore_batch_rows(batch);
	struct restore_row row;

	if (writer->confirmed_ticket != 0 || writer->request->skips_lost_exclusions || !restore_batch_next(&rows, &row))
		return;
	const struct map_binding *binding = map_binding_of(writer->map, key_owner(row.key));

	for (size_t i = 0; binding != NULL && i < writer->ticket.uncollected_count; i++) {
		const struct uncollected_shard *shard = &writer->ticket.uncollected[i];

		if (shard->hash_first <= batch->route.hash.low && batch->route.hash.low <= shard->hash_last)
			assert(!subject_may_live_in(binding, shard->policy));
	}
}

static void check_batch(const struct restore_writer *writer, const struct restore_batch *batch)
{
	const struct restore_route *route = &batch->route;

	assert(batch->ticket != 0);		  /* F2 */
	assert(route->probe != PROBE_IMPOSSIBLE); /* F7 */
	if (route->shard == 0 && route->probe == PROBE_NONE && restore_judged_ticket(batch) == writer->ticket.id)
		check_homes(writer, batch);
}

static void check_open_batches(const struct restore_writer *writer)
{
	size_t bytes = 0;

	for (size_t slot = 0; slot < writer->open_count; slot++) {
		const struct restore_batch *batch = writer->open[slot];

		if (batch == NULL)
			continue;
		check_batch(writer, batch);
		assert(batch->ticket == writer->ticket.id); /* F1: its rows are judged by this ticket's exclusions. */
		bytes += batch->parts.size;
	}
	assert(bytes == writer->open_bytes); /* Otherwise a flush would leave rows behind a checkpoint. */
}

static void check_sent_batches(const struct restore_writer *writer)
{
	size_t count = 0;

	for (const struct list *at = writer->sent.next; at != &writer->sent; at = at->next, count++) {
		const struct restore_batch *batch = LIST_ENTRY(at, struct restore_batch, link);

		check_batch(writer, batch);
		if (batch->reads || batch->alias != NULL)
			continue;
		assert(writer->request->mode == RESTORE_WRITE); /* RP2 */
		assert(batch->route.probe == PROBE_NONE);	/* F7 */
	}
	assert(count == writer->sent_count);
}

static void check_writer(const struct restore_writer *writer)
{
	if (writer->refresh.round.port != NULL)
		check_round(writer);
	check_open_batches(writer);
	check_sent_batches(writer);
	/* F4: a node finds a shard's position by a binary search, and sends the records after it. */
	for (size_t i = 1; i < writer->positions.count; i++)
		assert(writer->positions.at[i - 1].shard < writer->positions.at[i].shard);
}

void restore_machine_check(const struct restore_machine *run)
{
	if (run->records.map != NULL)
		check_target_records(&run->records);
	if (run->writer == NULL)
		return;
	assert(run->request->mode != RESTORE_CHECK); /* RP2 */
	assert(run->records.stage == TARGETS_ENDED); /* The other targets' erasures precede the first row. */
	check_writer(run->writer);
	/* The checkpoint of the next step counts only durable rows. */
	if (run->stage == RUN_CHECKPOINTING && !restore_writer_is_busy(run->writer))
		assert(run->writer->sent_count == 0 && run->writer->open_bytes == 0);
}
