/* See capture_history.h. No backup waits for the file CAPTURES, which is written at the tick after a change of leader.
 * A stale file is harmless: a replica can only have captured in a term that it led, and the journal has its term. So a
 * start trusts a record only if its settled term is still the replica's. */
#include "server/node/backup/capture_history.h"

#include "server/node/core.h"
#include "server/node/node_job.h"
#include "storage/small_file.h"

static const struct small_file captures_file = { "CAPTURES", "CAPTURES.new", "DOMICAP\n", 1 };

struct capture_histories {
	struct pool_job job;
	const char *data;	/* These two are the job's arguments. */
	struct buffer *content; /* NULL unless it is running. */
	bool dirty;		/* The file is out of date. */
};

void capture_record_codec(struct codec codec, struct capture_record *record)
{
	codec_u64(codec, &record->replica);
	codec_u64(codec, &record->settled_term);
	codec_u64(codec, &record->times.earlier_us);
	codec_u64(codec, &record->times.from_us);
	codec_u64(codec, &record->times.to_us);
}

static uint64_t term_of(const struct node *node, const struct hosted *hosted)
{
	return group_status(driver_group(hosted->driver), node_now_ns(node)).term;
}

/* A check is dated by the shard's versions, which may be ahead of the clock. */
static void extend_to_now(const struct node *node, const struct hosted *hosted)
{
	struct capture_times *times = &hosted->captured->times;
	const uint64_t wall_us = node_time(node).wall_us, shard_us = backup_cut_us(driver_version_max(hosted->driver));

	if (times->to_us < wall_us)
		times->to_us = wall_us;
	if (times->to_us < shard_us)
		times->to_us = shard_us;
}

void capture_history_note(struct node *node, struct hosted *hosted)
{
	struct capture_history *history = hosted->captured;

	if (history->term != term_of(node, hosted)) {
		history->term = term_of(node, hosted);
		history->times.earlier_us = history->times.to_us;
		history->times.from_us = node_time(node).wall_us;
		capture_history_state(node)->dirty = true;
	}
	extend_to_now(node, hosted);
}

/* Without a record, a replica may have captured at any time before. That also covers the parent of a split. */
static void replica_opened(struct node *node, struct hosted *hosted)
{
	hosted->captured->times.to_us = node_time(node).wall_us;
}

static void adopt(struct node *node, const struct capture_record *record)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || driver_replica_id(hosted->driver) != record->replica)
			continue;
		*hosted->captured = (struct capture_history){ record->times, record->settled_term, 0 };
		if (record->settled_term != term_of(node, hosted))
			extend_to_now(node, hosted);
		return;
	}
}

/* health/file_check.c reports and repairs damage. */
static void load(struct node *node)
{
	struct buffer *content;
	struct unpacker unpacker;

	if (small_file_load(&captures_file, node_data_path(node), &content) != STATUS_OK)
		return;
	for (unpack_init(&unpacker, buffer_bytes(content)); !unpacker.bad && !unpack_end(&unpacker);) {
		struct capture_record record = { 0 };

		capture_record_codec(codec_reader(&unpacker), &record);
		if (!unpacker.bad)
			adopt(node, &record);
	}
	buffer_unref(content);
}

static void encode(const struct node *node, struct packer *packer)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL)
			capture_record_codec(codec_writer(packer),
				&(struct capture_record){ driver_replica_id(hosted->driver),
					hosted->captured->settled_term, hosted->captured->times });
	}
}

static enum status store_run(void *arg)
{
	const struct capture_histories *histories = arg;

	return small_file_store(&captures_file, histories->data, buffer_bytes(histories->content));
}

static void store_done(void *arg)
{
	struct capture_histories *histories = arg;

	buffer_unref(histories->content);
	histories->content = NULL;
	histories->dirty |= histories->job.status != STATUS_OK;
}

static void store(struct node *node)
{
	static const struct pool_job_type type = { .run = store_run, .done = store_done };
	struct capture_histories *histories = capture_history_state(node);
	struct packer packer;

	pack_init(&packer, NULL, 0);
	encode(node, &packer);
	histories->content = buffer_new(packer.size);
	if (histories->content == NULL)
		return;
	pack_init(&packer, histories->content->data, histories->content->size);
	encode(node, &packer);
	histories->data = node_data_path(node);
	histories->dirty = false;
	node_job_start(&histories->job, node, NULL, &type, histories);
}

static void tick(struct node *node)
{
	struct capture_histories *histories = capture_history_state(node);
	const struct cluster_map *map = node_map_in_force(node);

	if (!node_running(node) || !map_feature(map, FEATURE_COPY_CHECK))
		return;
	for (size_t i = 0; map->backup.target_count > 0 && i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);
		const uint64_t leader = hosted != NULL ? driver_leader_node(hosted->driver) : 0;

		if (leader == 0 || leader == node_self(node) || hosted->captured->settled_term == term_of(node, hosted))
			continue;
		hosted->captured->settled_term = term_of(node, hosted);
		histories->dirty = true;
	}
	if (histories->dirty && !pool_job_running(&histories->job))
		store(node);
}

const struct service capture_history_service = {
	.state_size = sizeof(struct capture_histories),
	.replica_size = sizeof(struct capture_history),
	.replica_open = replica_opened,
	.tick = tick,
	.on[NODE_STARTED] = load,
};
