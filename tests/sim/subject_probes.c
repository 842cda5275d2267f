/* Sends scans across subjects, and watches, to single replicas, and compares the answers with the logs. */
#include <inttypes.h>

#include "tests/sim/subjects_internal.h"

static uint64_t draw(const struct subjects *run, uint64_t below)
{
	return prng_below(&run->world->lives, below);
}

static void note_open_subjects(const struct subjects *run, const struct map_shard *shard, struct probe *probe)
{
	probe->home = subject_home_number(run, shard->policy);
	for (unsigned i = 0; probe->home >= 0 && i < SUBJECTS; i++) {
		const struct subject_truth *truth = &run->truth[i];

		if (!map_shard_has(shard, truth->hash.low) || truth->markers[probe->home].state != SUBJECT_OPEN)
			continue;
		probe->open_versions[i] = truth->marker_versions[probe->home];
		if (probe->after_index != 0 && draw(run, 4) == 0)
			probe->watched = truth;
	}
}

void subject_probe_send(struct subjects *run)
{
	struct world *world = run->world;
	const struct cluster_map *map = world_newest_map(world);
	const struct world_node *node = &world->nodes[draw(run, world->node_count)];
	char prefix[SUBJECT_TEXT_MAX];

	if (map == NULL || map->shard_count == 0)
		return;
	const struct map_shard *shard = &map->shards[draw(run, map->shard_count)];
	const uint64_t index = subject_log_of(run, shard->id)->index, back = draw(run, 12);
	struct message message = { .kind = MESSAGE_REQUEST, .request = ++run->probe_count };
	struct probe *probe = &run->probes[message.request % PROBES];

	*probe = (struct probe){ .request = message.request,
		.group = shard->id,
		.sent_ns = world->now_ns,
		.after_index = draw(run, 2) == 0 && index > back ? index - back : 0 };
	note_open_subjects(run, shard, probe);
	message.ask =
		(struct message_request){ .operation = probe->after_index != 0 ? OPERATION_CHANGES : OPERATION_SCAN,
			.level = READ_STRONG,
			.map_epoch = map->epoch,
			.policy = shard->policy,
			.shard = shard->id,
			.session_index = probe->after_index,
			.limit = SCAN_ROWS_MAX,
			.key = bytes_text(SUBJECT_PREFIX) };
	if (probe->watched != NULL) {
		message.ask.key = subject_key_text((unsigned)(probe->watched - run->truth), "", prefix);
		message.ask.subject.id = probe->watched->markers[probe->home].id;
		message.ask.subject.generation = probe->watched->markers[probe->home].generation;
	}
	world_request(world, OBSERVER_CLIENT, node->region, &node->who, node->slot, &message);
}

static void add_read(struct subjects *run, const struct probe *probe, unsigned subject, unsigned key, uint64_t value)
{
	struct history_operation *read = subject_history_add(run, subject, key, HISTORY_READ);

	read->client = OBSERVER_CLIENT;
	read->invoked = probe->sent_ns;
	read->seen = value;
}

/* Each row is a strong read of its key. So is each missing row of a subject that was open there all along. */
static void check_scan(struct subjects *run, const struct probe *probe, const struct message_reply *reply)
{
	const struct followed_log *log = subject_log_of(run, probe->group);
	uint64_t values[SUBJECTS][SUBJECT_KEYS] = { 0 };

	for (const struct reply_row *row = reply->rows; row < reply->rows + reply->row_count; row++) {
		const char *end = (const char *)row->key.data + row->key.size;

		if (end[-2] == 'k')
			values[subject_named_in(row->key)][end[-1] - '0'] = subject_load_check_row(run, row);
	}
	for (unsigned i = 0; i < SUBJECTS; i++) {
		const bool stayed = !reply->more && probe->open_versions[i] != 0 &&
				    probe->open_versions[i] == run->truth[i].marker_versions[probe->home];

		for (unsigned key = 0; key < SUBJECT_KEYS; key++)
			if (stayed || values[i][key] != HISTORY_ABSENT)
				add_read(run, probe, i, key, values[i][key]);
	}
	for (const struct followed_entry *entry = log->recent; entry < log->recent + RECENT; entry++)
		if (entry->visibility == ARRIVAL && entry->index <= reply->index && entry->index > reply->version)
			world_fail(run->world, "a scan of shard %" PRIx64 " was not told that a subject arrived",
				probe->group);
}

static void check_watch(struct subjects *run, const struct probe *probe, const struct message_reply *reply)
{
	const struct followed_log *log = subject_log_of(run, probe->group);

	world_log(run->world, "watch of shard %" PRIx64 ": %u rows after index %" PRIu64 " up to %" PRIu64,
		probe->group, reply->row_count, probe->after_index, reply->index);
	for (const struct followed_entry *entry = log->recent; entry < log->recent + RECENT; entry++) {
		if (entry->index <= probe->after_index || entry->index > reply->index)
			continue;
		if ((entry->visibility == ARRIVAL || entry->visibility == DEPARTURE) &&
			(probe->watched == NULL || probe->watched == entry->subject))
			world_fail(run->world,
				"a watch of shard %" PRIx64 " got no gap where a subject left or arrived",
				probe->group);
		for (uint32_t i = 0; entry->visibility == HIDDEN && i < reply->row_count; i++)
			if (reply->rows[i].version == entry->version)
				world_fail(run->world, "a watch of shard %" PRIx64 " reported a copied or leftover row",
					probe->group);
	}
	run->world->stats.told += reply->row_count;
}

void subject_probe_replied(struct subjects *run, const struct message *message)
{
	const struct probe *probe = &run->probes[message->request % PROBES];

	run->world->stats.gaps += message->reply.status == STATUS_END;
	if (message->reply.status == STATUS_INVALID)
		world_fail(run->world, "a scan or watch was refused as invalid");
	if (probe->request != message->request || message->reply.status != STATUS_OK)
		return;
	for (uint32_t i = 0; i < message->reply.row_count; i++) {
		if (subject_named_in(message->reply.rows[i].key) < 0) {
			world_fail(run->world, "a scan or watch returned a reserved row");
			return;
		}
	}
	if (probe->after_index != 0)
		check_watch(run, probe, &message->reply);
	else
		check_scan(run, probe, &message->reply);
}
