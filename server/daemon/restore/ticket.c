/* See ticket.h. Each step goes to all nodes at once, and only to those that have completed the earlier ones. */
#include "server/daemon/restore/ticket.h"

#include "base/array.h"
#include "base/time_units.h"
#include "policy/map/reach.h"
#include "policy/erasure/request.h"
#include "policy/placement/placement.h"
#include "policy/quorum.h"
#include "server/node/restore/restore.h"

enum { POLL_MS = 5, WAIT_S = 60, START_SIZE = 16, REGISTRATION_SIZE = 8 };

static bool is_left_out(const struct ticket_round *round, size_t node)
{
	return round->ticket.outage.faults[node] != NODE_FAULT_NONE;
}

static void leave_out_unless(struct ticket_round *round, uint32_t node, bool answered)
{
	if (!answered)
		round->ticket.outage.faults[node] = NODE_FAULT_UNREACHABLE;
}

/* The body of both verbs is an ID, followed by `size` bytes of the node's earlier answer, or by zeros if there are no
 * earlier calls. Only the nodes that are still storing get a flush again. */
static struct restore_calls ask_nodes(
	const struct ticket_round *round, bool flushes, const struct restore_calls *earlier, size_t size)
{
	static const uint8_t zeros[START_SIZE];
	struct restore_calls calls = { 0 };

	for (uint32_t i = 0; i < round->map->node_count; i++) {
		const bool asked = flushes ? round->storing[i] : !is_left_out(round, i);
		uint8_t body[sizeof(uint64_t) + START_SIZE];
		struct packer packer;

		pack_init(&packer, body, sizeof(body));
		pack_u64(&packer, flushes ? round->target : round->ticket.id);
		pack_raw(&packer, asked && earlier->count > 0 ? earlier->at[i].value.data : zeros, size);
		restore_calls_ask(round->port, &calls, asked ? round->map->nodes[i].id : 0,
			flushes ? ERASE_VERB_FLUSH : RESTORE_VERB_TICKET, pack_result(&packer));
	}
	return calls;
}

static bool answers_with(const struct restore_reply *reply, size_t size)
{
	return reply->status == STATUS_OK && reply->value.size == size;
}

static void send_flushes(struct ticket_round *round)
{
	const struct restore_calls calls = ask_nodes(round, true, &round->calls, START_SIZE);

	restore_calls_clear(round->port, &round->calls);
	round->calls = calls;
	round->stage = ROUND_FLUSHING;
}

/* A node answers with the start of its work while it is still storing, and with nothing once it is done. Returns
 * whether any is to be asked again. */
static bool take_flushes(struct ticket_round *round)
{
	const struct restore_moment *moment = &round->port->moment;
	bool any = false;

	for (uint32_t i = 0; i < round->calls.count; i++) {
		const struct restore_reply *reply = &round->calls.at[i];

		if (!round->storing[i])
			continue;
		round->storing[i] =
			answers_with(reply, START_SIZE) && !moment->stop && moment->now_ns < round->flush_end_ns;
		any |= round->storing[i];
		leave_out_unless(round, i, round->storing[i] || answers_with(reply, 0));
		if (!round->storing[i] && (answers_with(reply, START_SIZE) || reply->status == STATUS_INVALID))
			round->flushed = backup_fail(round->error, STATUS_IO,
				"%s cannot store exclusions in the target: %s", round->map->nodes[i].place.text,
				reply->status == STATUS_OK ? "timed out" : reply->message);
	}
	return any;
}

/* `collected` is by position in the map. */
static void mark_led_shards(const struct cluster_map *map, struct bytes answer, bool *collected)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, answer);
	(void)unpack_u64(&unpacker);
	for (size_t left = (answer.size - REGISTRATION_SIZE) / (2 * sizeof(uint64_t)); left > 0; left--) {
		const struct map_shard *shard = map_shard_find(map, unpack_u64(&unpacker));
		const uint64_t range_epoch = unpack_u64(&unpacker);

		if (shard != NULL && shard->range_epoch == range_epoch)
			collected[shard - map->shards] = true;
	}
}

/* Below level 3 a node does not say what it leads. Members that could elect a leader have every committed entry. */
static bool quorum_answered(const struct ticket_round *round, const struct map_shard *shard)
{
	const struct cluster_map *map = round->map;
	struct membership members;
	member_set answered = 0;

	if (!placement_membership(
		    map, map_policy_find(map, shard->policy), shard->replicas, shard->member_count, &members))
		return false;
	for (unsigned i = 0; i < members.count; i++)
		answered |=
			(member_set)!is_left_out(round, (size_t)(map_node_find(map, members.at[i].node) - map->nodes))
			<< i;
	return quorum_elects(&members, answered);
}

/* A closed policy has been given up, and would hold back the other homes of its bindings for good. */
static bool needs_leader(const struct ticket_round *round, const struct map_shard *shard)
{
	const struct cluster_map *map = round->map;

	return !policy_is_closed(map, map_policy_find(map, shard->policy)) &&
	       (map_feature(map, FEATURE_RESTORE_FENCE) || !quorum_answered(round, shard));
}

static enum status list_uncollected(struct ticket_round *round)
{
	struct restore_ticket *ticket = &round->ticket;
	const struct cluster_map *map = round->map;
	bool *collected = calloc((size_t)map->shard_count + 1, sizeof(*collected));
	bool stored = collected != NULL;

	for (uint32_t i = 0; i < round->registrations.count && stored; i++) {
		if (!is_left_out(round, i))
			mark_led_shards(map, round->registrations.at[i].value, collected);
	}
	for (uint32_t i = 0; i < map->shard_count && stored; i++) {
		const struct map_shard *shard = &map->shards[i];

		if (!collected[i] && needs_leader(round, shard))
			stored = ARRAY_APPEND(ticket->uncollected, ticket->uncollected_count,
				(struct uncollected_shard){ shard->id, shard->policy, shard->hash_first,
					shard->hash_last, !quorum_answered(round, shard) });
	}
	free(collected);
	return stored ? STATUS_OK : backup_no_memory(round->error);
}

static enum status end_round(struct ticket_round *round, enum status status)
{
	if (status == STATUS_OK && !backup_target_find(&round->map->backup, round->target)->read_only)
		status = list_uncollected(round);
	restore_calls_clear(round->port, &round->registrations);
	restore_calls_clear(round->port, &round->calls);
	round->stage = ROUND_ENDED;
	return status;
}

/* F4: a ticket is opened only where the job has read the records and the exclusions were stored. A node that has
 * restarted since it registered the ticket refuses. */
static enum status open_ticket(struct ticket_round *round)
{
	const enum status status = round->port->moment.stop ? restore_cancelled(round->error) : round->flushed;

	if (status != STATUS_OK || !map_feature(round->map, FEATURE_RESTORE_FENCE))
		return end_round(round, status);
	restore_calls_clear(round->port, &round->calls);
	round->calls = ask_nodes(round, false, &round->registrations, REGISTRATION_SIZE);
	round->stage = ROUND_OPENING;
	return STATUS_OK;
}

static enum status start_flush(struct ticket_round *round)
{
	if (backup_target_find(&round->map->backup, round->target)->read_only)
		return open_ticket(round);
	for (uint32_t i = 0; i < round->map->node_count; i++)
		round->storing[i] = !is_left_out(round, i);
	round->flush_end_ns = round->port->moment.now_ns + WAIT_S * SECOND_NS;
	send_flushes(round);
	return STATUS_OK;
}

static enum status send_reads(struct ticket_round *round)
{
	bool any = false;

	restore_calls_clear(round->port, &round->calls);
	for (uint32_t i = 0; i < round->map->node_count; i++)
		any |= round->reading[i];
	if (!any || round->port->moment.stop)
		return start_flush(round);
	for (uint32_t i = 0; i < round->map->node_count; i++)
		shard_records_ask(round->port, &round->calls, round->reading[i] ? round->map->nodes[i].id : 0,
			round->lowest_shards[i], round->positions);
	round->stage = ROUND_READING;
	return STATUS_OK;
}

/* F4. A node answers with records for as long as it has more. */
static enum status take_reads(struct ticket_round *round)
{
	for (uint32_t i = 0; i < round->calls.count; i++) {
		const struct restore_reply *reply = &round->calls.at[i];

		if (!round->reading[i])
			continue;
		leave_out_unless(round, i, reply->status == STATUS_OK);
		round->reading[i] = reply->status == STATUS_OK && reply->value.size > 0;
		const enum status status = round->reading[i]
						   ? shard_records_take(round->positions, reply->value,
							     &round->lowest_shards[i], round->exclusions, round->error)
						   : STATUS_OK;

		if (status != STATUS_OK)
			return end_round(round, status);
	}
	return send_reads(round);
}

static enum status begin_round(struct ticket_round *round)
{
	if (backup_target_find(&round->map->backup, round->target) == NULL) /* It would get no more exclusions. */
		return end_round(
			round, backup_fail(round->error, STATUS_NOT_FOUND, "the target was removed; add it again"));
	if (!map_feature(round->map, FEATURE_RESTORE_FENCE))
		return start_flush(round);
	round->registrations = ask_nodes(round, false, &round->registrations, REGISTRATION_SIZE);
	round->stage = ROUND_REGISTERING;
	return STATUS_OK;
}

enum status ticket_round_continue(struct ticket_round *round)
{
	struct restore_calls *calls = round->stage == ROUND_REGISTERING ? &round->registrations : &round->calls;

	assert(round->stage != ROUND_ENDED && round->ticket.id != 0);
	if (round->stage == ROUND_NEW)
		return begin_round(round);
	if (restore_awaits(round->port, calls))
		return STATUS_OK;
	if (calls->out_of_memory)
		return end_round(round, backup_no_memory(round->error));
	assert(calls->count == round->map->node_count);
	switch (round->stage) {
	case ROUND_REGISTERING:
		for (uint32_t i = 0; i < calls->count; i++) {
			leave_out_unless(round, i,
				calls->at[i].status == STATUS_OK && calls->at[i].value.size >= REGISTRATION_SIZE);
			round->reading[i] = !is_left_out(round, i) &&
					    map_feature(round->map, FEATURE_ERASURE_RECORDS) &&
					    restore_trusts_records_of(round->map, round->source, &round->map->nodes[i]);
		}
		return send_reads(round);
	case ROUND_READING:
		return take_reads(round);
	case ROUND_FLUSHING:
		if (!take_flushes(round))
			return open_ticket(round);
		round->poll_ns = round->port->moment.now_ns + POLL_MS * MS_NS;
		round->stage = ROUND_FLUSH_PAUSED;
		return STATUS_OK;
	case ROUND_FLUSH_PAUSED:
		if (!restore_pauses(round->port, round->poll_ns))
			send_flushes(round);
		return STATUS_OK;
	default:
		for (uint32_t i = 0; i < calls->count; i++)
			leave_out_unless(round, i, answers_with(&calls->at[i], REGISTRATION_SIZE));
		return end_round(round, STATUS_OK);
	}
}
