/* Archives each version of the rules, for restores to a point in time. For each target, the node that leads the first
 * shard of its first stream does it. Object names come from the map, so a new leader only repeats a write. See
 * control.h. */
#include <stdlib.h>

#include "base/log.h"
#include "server/node/backup/access.h"
#include "server/node/backup/control.h"
#include "server/node/node_internal.h"
#include "storage/backup/object.h"
#include "storage/backup/rules.h"

enum { RETRY_MS = 1000, QUEUED_BYTES_MAX = 64 << 20 };

struct rules_job {
	struct rules_job *next;
	struct node *node; /* NULL once the node has closed. */
	uint64_t target;
	struct backup_name name;
	struct buffer *rules;
	struct backup_access *access; /* Not NULL while the job runs. */
	struct backup_salt salt;
	enum status status;
	struct backup_error error;
};

static void free_job(struct rules_job *job)
{
	buffer_unref(job->rules);
	free(job);
}

static struct rules_job *pop(struct backup_rules_archive *archive)
{
	struct rules_job *job = archive->queue;

	archive->queue = job->next;
	job->next = NULL;
	return job;
}

static void push(struct backup_rules_archive *archive, struct rules_job *job)
{
	struct rules_job **end = &archive->queue;

	while (*end != NULL)
		end = &(*end)->next;
	*end = job;
}

void backup_rules_archive_close(struct backup_rules_archive *archive)
{
	while (archive->queue != NULL) {
		struct rules_job *job = pop(archive);

		job->node = NULL;
		if (job->access == NULL)
			free_job(job);
	}
}

static bool is_responsible(const struct node *node, const struct cluster_map *map, uint64_t target)
{
	for (uint32_t i = 0; i < map->backup.stream_count; i++) {
		const struct backup_stream *stream = &map->backup.streams[i];
		uint32_t count;

		if (stream->target != target || stream->id == 0)
			continue;
		const struct map_shard *first = map_shards_of(map, stream->policy, &count);
		const struct hosted *hosted = first == NULL ? NULL : node_hosted(node, first->id);

		return hosted != NULL && driver_leads(hosted->driver);
	}
	return false;
}

static bool enqueue(struct node *node, const struct cluster_map *map, uint64_t target)
{
	struct backup_rules_archive *archive = &node->backup->control->rules;
	size_t queued = 0;

	for (const struct rules_job *at = archive->queue; at != NULL; at = at->next)
		queued += at->target == target ? at->rules->size : 0;
	struct rules_job *job = queued < QUEUED_BYTES_MAX ? calloc(1, sizeof(*job)) : NULL;

	if (job == NULL)
		return false;
	job->rules = backup_rules_encode(map);
	if (job->rules == NULL) {
		free(job);
		return false;
	}
	job->node = node;
	job->target = target;
	job->name =
		backup_name_rules(map->cluster, map->backup.rules_us << BACKUP_VERSION_SHIFT, map->backup.rules_epoch);
	push(archive, job);
	return true;
}

static void write_rules(void *arg)
{
	struct rules_job *job = arg;

	job->status = backup_blob_put(job->access->store, job->name.text, &job->access->catalog, &job->salt,
		buffer_bytes(job->rules), &job->error);
}

/* The job goes to the back, so that one failing target does not hold up the others. */
static void retry_later(struct node *node, struct backup_rules_archive *archive)
{
	log_debug("cannot archive the rules", LOG_S("error", archive->queue->error.text));
	push(archive, pop(archive));
	archive->retry_ns = node->time.now_ns + RETRY_MS * BACKUP_MS_NS;
}

static void rules_written(void *arg)
{
	struct rules_job *job = arg;
	struct node *node = job->node;

	backup_access_close(job->access);
	job->access = NULL;
	if (node == NULL) {
		free_job(job);
		return;
	}
	if (job->status == STATUS_OK)
		free_job(pop(&node->backup->control->rules));
	else
		retry_later(node, &node->backup->control->rules);
	backup_wake(node, BACKUP_PART_CONTROL, 0);
}

static void start_next(struct node *node, const struct cluster_map *map, struct backup_rules_archive *archive)
{
	while (archive->queue != NULL && archive->queue->access == NULL && archive->retry_ns <= node->time.now_ns) {
		struct rules_job *job = archive->queue;
		const struct backup_target *target = backup_target_find(&map->backup, job->target);

		if (target == NULL) {
			free_job(pop(archive));
		} else if (backup_access_open(node, target->name, NULL, &job->access, &job->error) != STATUS_OK) {
			job->access = NULL;
			retry_later(node, archive);
		} else {
			job->salt = backup_access_salt(node);
			backup_access_run(job->access, write_rules, rules_written, job);
		}
	}
}

void backup_rules_archive_run(struct node *node)
{
	struct backup_rules_archive *archive = &node->backup->control->rules;
	const struct cluster_map *map = node_map_in_force(node);

	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];
		const bool queued =
			archive->queued[i].target == target->id && archive->queued[i].epoch == map->backup.rules_epoch;

		if (queued || !target->archive || !is_responsible(node, map, target->id) ||
			!enqueue(node, map, target->id))
			continue;
		archive->queued[i].target = target->id;
		archive->queued[i].epoch = map->backup.rules_epoch;
	}
	start_next(node, map, archive);
}
