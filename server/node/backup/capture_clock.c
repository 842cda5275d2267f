/* Stores a clock mark in each stream that this node writes when its clock steps, or when a shard's versions are ahead
 * of it. A restore refuses the times that a mark covers. Runs on the event loop. */
#include <assert.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "server/node/backup/capture_internal.h"
#include "storage/backup/clock_marks.h"

enum { MARK_PERIOD_MS = 5000 };

struct mark_job {
	struct capture_clock *clock;
	struct backup_access *access;
	struct backup_stream_id stream;
	struct backup_salt salt;
	struct clock_doubt doubt;
	enum status status;
};

static void put(void *arg)
{
	struct mark_job *job = arg;
	struct backup_error error;

	job->status = backup_clock_mark_put(
		job->access->store, &job->access->catalog, &job->salt, &job->stream, job->doubt, &error);
	if (job->status != STATUS_OK)
		log_debug("cannot store a clock mark", LOG_S("cause", error.text));
}

static void put_done(void *arg)
{
	struct mark_job *job = arg;

	job->clock->uploads--;
	job->clock->unstored |= job->status != STATUS_OK;
	backup_access_close(job->access);
	free(job);
}

static void start_mark(struct node *node, const struct backup_stream *stream, struct capture_clock *clock)
{
	struct mark_job *job = calloc(1, sizeof(*job));
	struct backup_error error;

	if (job == NULL || capture_target_open(node, stream, &job->access, &job->stream, &error) != STATUS_OK) {
		clock->unstored = true;
		free(job);
		return;
	}
	job->clock = clock;
	job->doubt = clock->doubt;
	job->salt = backup_access_salt(node);
	clock->uploads++;
	backup_access_run(job->access, put, put_done, job);
}

/* False if the node leads no shard of the stream. */
static bool highest_version(const struct node *node, const struct backup_stream *stream, uint64_t *version)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(node_map_in_force(node), stream->policy, &count);
	bool leads = false;

	*version = 0;
	for (uint32_t i = 0; stream->id != 0 && i < count; i++) {
		const struct hosted *hosted = node_hosted(node, shards[i].id);

		if (hosted == NULL || hosted->capture == NULL)
			continue;
		leads = true;
		if (driver_version_max(hosted->driver) > *version)
			*version = driver_version_max(hosted->driver);
	}
	return leads;
}

static void note(struct capture_clock *clock, struct clock_doubt doubt)
{
	const struct clock_doubt before = clock->doubt;

	clock_doubt_join(&clock->doubt, doubt);
	clock->unstored |= clock->doubt.from_us != before.from_us || clock->doubt.through_us != before.through_us;
}

struct capture_clock *capture_clock_of(
	struct capture_clock clocks[BACKUP_TARGETS_MAX], const struct backup_state *state, uint64_t target)
{
	struct capture_clock *unused = NULL;

	for (struct capture_clock *clock = clocks; clock < clocks + BACKUP_TARGETS_MAX; clock++) {
		if (clock->target == target)
			return clock;
		if (backup_target_find(state, clock->target) == NULL && (unused == NULL || unused->uploads > 0))
			unused = clock;
	}
	assert(unused != NULL);
	*unused = (struct capture_clock){ .target = target, .uploads = unused->uploads };
	return unused;
}

/* A doubt that has been stored is kept until it is over, so that a version that stays ahead makes no new mark. */
static void run_target(struct node *node, const struct backup_target *target, struct clock_doubt step)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;
	struct capture_clock *clock = capture_clock_of(backup_capture_state(node)->clocks, state, target->id);
	const struct backup_stream *end = state->streams + state->stream_count;
	uint64_t version;

	if (!clock->unstored && clock->uploads == 0 && node_time(node).wall_us > clock->doubt.through_us)
		clock->doubt = (struct clock_doubt){ 0 };
	note(clock, step);
	if (clock->uploads > 0 || (step.through_us == 0 && node_now_ns(node) < clock->due_ns))
		return;
	clock->due_ns = node_now_ns(node) + MARK_PERIOD_MS * MS_NS;
	uint64_t streams = 0;

	for (const struct backup_stream *stream = state->streams; stream < end; stream++) {
		if (stream->target != target->id || !highest_version(node, stream, &version))
			continue;
		streams = hash64_seeded(bytes_of(&stream->id, sizeof(stream->id)), streams);
		note(clock, clock_doubt_of_version(hlc_wall_us(version), node_time(node).wall_us));
	}
	if (clock->doubt.through_us == 0 || (!clock->unstored && streams == clock->streams))
		return;
	clock->unstored = false;
	clock->streams = streams;
	for (const struct backup_stream *stream = state->streams; stream < end; stream++)
		if (stream->target == target->id && highest_version(node, stream, &version))
			start_mark(node, stream, clock);
}

void capture_clock_run(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct clock_doubt step = clock_doubt_of_step(&backup_capture_state(node)->reading,
		(struct clock_pair){ node_now_ns(node) / 1000, node_time(node).wall_us });

	for (uint32_t i = 0; map_feature(map, FEATURE_TIME_MARKS) && i < map->backup.target_count; i++)
		run_target(node, &map->backup.targets[i], step);
}
