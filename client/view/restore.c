/* See restore.h. */
#include "client/view/restore.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "client/view/json.h"
#include "policy/map/restore_waiting.h"
#include "policy/restore/unread.h"

const char *restore_label(const struct restore_source *source, char out[RESTORE_LABEL_MAX])
{
	char cluster[16];

	hex_encode(cluster, sizeof(cluster), bytes_of(source->cluster, 4));
	snprintf(out, RESTORE_LABEL_MAX, "%.8s-%" PRIu64, cluster, source->backup);
	return out;
}

bool restore_is_listed(const struct restore_table *table, const struct restore_record *record, uint64_t now_us)
{
	const struct restore_task *tasks = restore_tasks_of(table, record);

	for (uint32_t i = 0; i < record->task_count; i++)
		if (tasks[i].progress.ended_us + UINT64_C(1000000) * RESTORE_KEPT_S >= now_us)
			return true;
	return !restore_record_ended(table, record);
}

/* A version can be ahead of the clock, but no state is later than the start of its restore. */
static uint64_t as_of_us(const struct restore_source *source, const struct restore_progress *progress)
{
	const uint64_t version_us = backup_cut_us(source->version);

	return progress->started_us != 0 && progress->started_us < version_us ? progress->started_us : version_us;
}

static json_t *cluster_id_json(const uint8_t cluster[LINEAGE_ID_SIZE])
{
	char text[2 * LINEAGE_ID_SIZE + 1];

	hex_encode(text, sizeof(text), bytes_of(cluster, LINEAGE_ID_SIZE));
	return json_string(text);
}

json_t *restore_unread_targets_json(const struct restore_progress *progress)
{
	json_t *targets = json_array();

	for (const char *name = restore_unread_names(progress); name != NULL && *name != '\0';) {
		const size_t size = strcspn(name, " ");

		json_array_append_new(targets, json_stringn(name, size));
		name += size + strspn(name + size, " ");
	}
	return targets;
}

json_t *restore_item(const struct cluster_map *map, uint64_t node_id, const struct restore_request *request,
	const struct restore_progress *progress)
{
	static const char *const states[] = { "", "queued", "running", "complete", "failed", "cancelled" };
	static const char *const scopes[] = {
		[RESTORE_ALL] = "all", [RESTORE_PREFIX] = "prefix", [RESTORE_SUBJECT] = "subject"
	};
	static const char *const counts[RESTORE_COUNTS] = { "written", "replaced", "unchanged", "differing", "expired",
		"excluded", "refused", "subjects", "bytes" };
	const struct restore_source *source = &request->source;
	const struct map_node *node = map_node_find(map, node_id);
	const bool incomplete = progress->state == RESTORE_COMPLETE && restore_held_back(progress);
	char label[RESTORE_LABEL_MAX];
	json_t *item = json_object();

	set(item, "id", json_id(request->id));
	set(item, "policy", json_string(source->policy));
	set(item, "backup", json_string(restore_label(source, label)));
	set(item, "target", json_string(source->target));
	set(item, "scope", json_string(scopes[request->selection.scope]));
	set(item, "from_cluster", cluster_id_json(source->cluster));
	set(item, "into_cluster", cluster_id_json(map->cluster));
	set(item, "as_of", json_time_us(as_of_us(source, progress)));
	set(item, "node", node != NULL ? json_string(node->place.text) : json_null());
	set(item, "state", json_string(states[incomplete ? RESTORE_FAILED : progress->state]));
	set(item, "waiting", json_boolean(restore_held_back(progress)));
	set(item, "dry_run", json_boolean(request->mode != RESTORE_WRITE));
	set(item, "started", json_time_us(progress->started_us));
	set(item, "ended", json_time_us(progress->ended_us));
	set(item, "percent",
		json_integer(progress->total > 0 ? (json_int_t)(100 * progress->done / progress->total) : 0));
	for (unsigned i = 0; i < RESTORE_COUNTS; i++) {
		set(item, counts[i], json_integer((json_int_t)progress->counts[i]));
	}
	set(item, "unread_targets", restore_unread_targets_json(progress));
	set(item, "cause", progress->cause[0] != '\0' ? json_string(progress->cause) : json_null());
	return item;
}

/* Skips the jobs that only verify or compare. False after the last one. */
static bool next_job(struct unpacker *jobs, struct restore_request *request, struct restore_progress *progress)
{
	while (!jobs->bad && !unpack_end(jobs)) {
		restore_request_decode(jobs, request);
		restore_progress_decode(jobs, progress);
		(void)unpack_bytes(jobs, jobs->size);
		if (!jobs->bad && request->mode == RESTORE_WRITE)
			return true;
	}
	return false;
}

static void add_jobs(json_t *items, const struct cluster_map *map, const struct statuses *statuses, uint64_t node)
{
	struct buffer *encoded = statuses_encoded(statuses, node, "restore_jobs");
	struct restore_request request;
	struct restore_progress progress;
	struct unpacker jobs;

	for (unpack_init(&jobs, buffer_bytes(encoded)); next_job(&jobs, &request, &progress);)
		json_array_append_new(items, restore_item(map, node, &request, &progress));
	buffer_unref(encoded);
}

/* Only the record ends a part, so until then its node's result counts as progress. */
static struct restore_progress progress_of(
	const struct statuses *statuses, uint64_t id, const struct restore_task *task)
{
	if (restore_has_ended(&task->progress))
		return task->progress;
	struct buffer *encoded = statuses_encoded(statuses, task->node, "restore_jobs");
	struct restore_progress known = task->progress, progress;
	struct restore_request request;
	struct unpacker jobs;

	if (encoded == NULL)
		snprintf(known.cause, sizeof(known.cause), "its node does not report, so its progress is unknown");
	for (unpack_init(&jobs, buffer_bytes(encoded)); next_job(&jobs, &request, &progress);)
		if (request.id == id && strcmp(request.source.policy, task->source.policy) == 0)
			known = progress;
	buffer_unref(encoded);
	if (restore_has_ended(&known)) {
		known.state = RESTORE_RUNNING;
		known.ended_us = 0;
	}
	return known;
}

json_t *restore_items(const struct cluster_map *map, const struct statuses *statuses)
{
	const struct restore_table *table = map->restores;
	json_t *items = json_array();

	for (uint32_t i = 0; !map_feature(map, FEATURE_RESTORE_PLAN) && i < map->node_count; i++)
		add_jobs(items, map, statuses, map->nodes[i].id);
	for (uint32_t at = 0; at < table->count; at++) {
		const struct restore_record *record = &table->records[at];
		const struct restore_task *tasks = restore_tasks_of(table, record);
		const bool listed = restore_is_listed(table, record, clock_wall_us());

		for (uint32_t i = 0; listed && i < record->task_count; i++) {
			struct restore_request request = restore_task_request(record, &tasks[i]);
			const struct restore_progress progress = progress_of(statuses, request.id, &tasks[i]);

			request.mode = RESTORE_WRITE; /* The record's mode is only its stage. */
			json_array_append_new(items, restore_item(map, tasks[i].node, &request, &progress));
		}
	}
	return items;
}
