/* The set of a node's access logs, their states according to the map, and their buffers. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/time_units.h"
#include "server/metrics/metrics.h"
#include "server/node/access_log/internal.h"
#include "server/node/health/damage.h"
#include "server/node/residency.h"

static uint32_t position_of(const struct access_logs *logs, uint64_t policy)
{
	uint32_t low = 0;

	for (uint32_t high = logs->count; low < high;) {
		const uint32_t middle = low + (high - low) / 2;

		if (logs->logs[middle]->policy < policy)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct policy_log *logs_find(const struct access_logs *logs, uint64_t policy)
{
	const uint32_t position = position_of(logs, policy);

	return position < logs->count && logs->logs[position]->policy == policy ? logs->logs[position] : NULL;
}

static struct policy_log *add_log(struct node *node, uint64_t policy)
{
	struct access_logs *logs = access_logs_state(node);
	struct policy_log *log = calloc(1, sizeof(*log));

	if (log == NULL || !ARRAY_MAKE_ROOM(logs->logs, logs->count) ||
		(log->store = log_store_new(node_data_path(node), node_data_keys(node), policy)) == NULL) {
		free(log);
		return NULL;
	}
	log->policy = policy;
	log->keep_s = ACCESS_LOG_KEEP_S_DEFAULT;
	log->size_mib = ACCESS_LOG_MIB_DEFAULT;
	log->state = LOG_OFF;
	list_init(&log->chunks);
	const uint32_t position = position_of(logs, policy);
	memmove(logs->logs + position + 1, logs->logs + position,
		(logs->count++ - position) * sizeof(struct policy_log *));
	logs->logs[position] = log;
	return log;
}

static void free_log(struct policy_log *log)
{
	LIST_EACH_SAFE(link, &log->chunks)
	free(LIST_ENTRY(link, struct log_chunk, link));
	log_store_free(log->store);
	free(log);
}

/* Only while no job runs. */
static void free_ended_logs(struct node *node)
{
	struct access_logs *logs = access_logs_state(node);
	uint32_t kept = 0;

	if (logs->fetch_count > 0) /* A fetch points to a store. */
		return;
	for (uint32_t i = 0; i < logs->count; i++) {
		if (log_may_be_freed(node, logs->logs[i]))
			free_log(logs->logs[i]);
		else
			logs->logs[kept++] = logs->logs[i];
	}
	logs->count = kept;
}

/* Checkpoints outlast the last log, and must still be encrypted again when the node's key changes. */
static bool needs_ticks(const struct access_logs *logs)
{
	return logs->count > 0 || log_store_size(logs->anchoring.store) > 0;
}

struct policy_log *logs_find_or_add(struct node *node, uint64_t policy)
{
	struct policy_log *log = logs_find(access_logs_state(node), policy);

	return log != NULL ? log : add_log(node, policy);
}

void logs_wake(struct node *node, uint64_t at_ns)
{
	if (at_ns >= access_logs_state(node)->wake_ns)
		return;
	access_logs_state(node)->wake_ns = at_ns;
	node_flush_wanted(node); /* Makes the event loop read the deadline again. */
}

/* Half of erase_within after the policy changed. A node that learns of the change later still gets a short time. */
static uint64_t eviction_us(const struct node *node, const struct policy *policy)
{
	enum { GRACE_US_MAX = 60 * 1000 * 1000 };
	const uint64_t half_us = (uint64_t)policy->erase_within_s * 1000000 / 2;
	const uint64_t earliest_us = node_time(node).wall_us + (half_us < GRACE_US_MAX ? half_us : GRACE_US_MAX);

	return policy->changed_us + half_us > earliest_us ? policy->changed_us + half_us : earliest_us;
}

/* `policy` is NULL if it was deleted. A log that is switched off keeps its last limits. */
static void follow_policy(
	struct node *node, struct policy_log *log, const struct policy *policy, const struct site *site)
{
	const uint8_t before = log->state;

	log->enabled = policy != NULL && policy->access_log_keep_s > 0;
	if (log->enabled) {
		log->keep_s = policy->access_log_keep_s;
		log->size_mib = policy->access_log_mib;
	}
	if (policy == NULL && before == LOG_AWAY) {
		log->forwarding.abandoned = true;
		logs_wake(node, node_now_ns(node));
		return;
	}
	log->state = log->enabled ? LOG_OPEN : LOG_OFF;
	if (policy != NULL && !residency_allows_disk(policy, site, node_encrypts(node)))
		log->state = LOG_AWAY;
	if (log->state != before) {
		log->forwarding = (struct log_forwarding){ .evict_at_us = UINT64_MAX };
		log->ready = false;
		logs_wake(node, node_now_ns(node));
	}
	if (log->state == LOG_AWAY && eviction_us(node, policy) < log->forwarding.evict_at_us)
		log->forwarding.evict_at_us = eviction_us(node, policy);
	if (log->state == LOG_OPEN && before == LOG_OFF && log->stored.state != 0)
		policy_log_append_gap(node, log, GAP_OFF, log->stored.time_us, node_time(node).wall_us);
}

static void mark_subjects(const struct access_logs *logs, const struct map_binding *binding)
{
	for (unsigned i = 0; i <= binding->among_count; i++) {
		struct policy_log *log =
			logs_find(logs, i < binding->among_count ? binding->among[i] : binding->directory);

		if (log != NULL)
			log->has_subjects = true;
	}
}

bool logs_follow_map(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct access_logs *logs = access_logs_state(node);

	if (map->epoch == logs->map_epoch)
		return true;
	struct site site; /* node->site follows the map only at the end of the iteration. */
	if (!map_site(map, &node_options(node)->place, &site))
		site = (struct site){ .place = node_options(node)->place };
	for (uint32_t i = 0; i < map->policy_count; i++) {
		const struct policy *policy = &map->policies[i];

		if (policy->access_log_keep_s > 0 && logs_find_or_add(node, policy->id) == NULL)
			return false;
	}
	for (uint32_t i = 0; i < logs->count; i++) {
		struct policy_log *log = logs->logs[i];

		if (map->epoch >= log->stored.map_epoch) /* After a restart, older maps are replayed first. */
			follow_policy(node, log, map_policy_find(map, log->policy), &site);
	}
	for (uint32_t i = 0; i < map->binding_count && logs->count > 0; i++)
		if (map->bindings[i].subject != SUBJECT_NONE)
			mark_subjects(logs, &map->bindings[i]);
	logs->map_epoch = map->epoch;
	return true;
}

struct policy_log *logs_for_forwarded(struct node *node, uint64_t policy)
{
	if (!logs_follow_map(node) || !residency_hold(node, policy, false))
		return NULL;
	struct policy_log *log = logs_find_or_add(node, policy);
	return log != NULL && log->state != LOG_AWAY ? log : NULL;
}

bool policy_log_is_full(const struct policy_log *log)
{
	return log->chunk_count >= LOG_BUFFER_MAX / CHUNK_SIZE;
}

bool policy_log_is_half_full(const struct policy_log *log)
{
	return log->chunk_count >= LOG_BUFFER_MAX / CHUNK_SIZE / 2;
}

void policy_log_drop(struct node *node, struct policy_log *log, uint64_t time_ms)
{
	if (log->dropped_from_ms == 0 || time_ms < log->dropped_from_ms)
		log->dropped_from_ms = time_ms;
	if (time_ms > log->dropped_ms)
		log->dropped_ms = time_ms;
	access_logs_state(node)->dropped++;
}

static bool chunk_add(
	struct node *node, struct policy_log *log, struct log_chunk *chunk, const struct log_record *record)
{
	const uint64_t from_ms = record->gap != GAP_NONE ? record->gap_from_ms : record->time_ms;

	if (chunk->sealed || !log_encoder_add(&chunk->encoder, record))
		return false;
	if (log->forwarding.copying)
		return true;
	if (from_ms < chunk->oldest_ms)
		chunk->oldest_ms = from_ms;
	unforwarded_note_record(node, log);
	return true;
}

void policy_log_append(struct node *node, struct policy_log *log, const struct log_record *record)
{
	enum { FLUSH_CHUNKS = 16 };

	if (log->chunk_count > 0 && chunk_add(node, log, LIST_ENTRY(log->chunks.prev, struct log_chunk, link), record))
		return;
	struct log_chunk *chunk = malloc(sizeof(*chunk));
	if (chunk == NULL) {
		policy_log_drop(node, log, record->time_ms);
		return;
	}
	chunk->sealed = false;
	chunk->begun_us = node_time(node).wall_us;
	chunk->oldest_ms = UINT64_MAX;
	chunk->sender = chunk->number = 0;
	log_encoder_init(&chunk->encoder, chunk->data, sizeof(chunk->data));
	const bool added = chunk_add(node, log, chunk, record);
	assert(added);
	list_push_back(&log->chunks, &chunk->link);
	log->chunk_count++;
	logs_wake(node, node_now_ns(node) + (log->chunk_count == FLUSH_CHUNKS ? 0 : FLUSH_NS));
}

void policy_log_append_gap(
	struct node *node, struct policy_log *log, uint8_t reason, uint64_t from_us, uint64_t until_us)
{
	const struct log_record gap = { .gap = reason, .gap_from_ms = from_us / 1000, .time_ms = until_us / 1000 };

	policy_log_append(node, log, &gap);
}

/* Gaps take space too, so a flood of refusals gets one per minute. Until then, auditors see a backlog. */
static void append_overflow_gap(struct node *node, struct policy_log *log)
{
	enum { INTERVAL_S = 60 };
	const uint64_t from_us = log->dropped_from_ms * 1000;
	const uint64_t until_us = log->dropped_ms * 1000;

	if (log->dropped_ms == 0 || policy_log_is_full(log))
		return;
	log->dropped_from_ms = log->dropped_ms = 0;
	log->overflow_gap_ns = node_now_ns(node) + (uint64_t)INTERVAL_S * SECOND_NS;
	policy_log_append_gap(node, log, GAP_OVERFLOW, from_us, until_us);
}

void policy_log_release_chunk(struct policy_log *log)
{
	free(LIST_ENTRY(list_pop_front(&log->chunks), struct log_chunk, link));
	log->chunk_count--;
}

bool logs_report_damage(struct node *node, struct log_store *store, uint64_t policy)
{
	char detail[DAMAGE_DETAIL_MAX];
	enum status damage;
	uint64_t first;
	bool found = false;

	for (; (damage = log_store_take_damage(store, &first)) != STATUS_OK; found = true) {
		const enum damage_cause cause = damage == STATUS_IO ? DAMAGE_UNREADABLE : DAMAGE_CORRUPT;

		if (first == 0) {
			snprintf(detail, sizeof(detail), "a segment in access/%016" PRIx64 " has lost records", policy);
			damage_found(node, &(struct damage){ .part = DAMAGE_ACCESS_LOG,
						   .cause = cause,
						   .repaired = true,
						   .detail = detail });
		} else {
			snprintf(detail, sizeof(detail),
				"access/%016" PRIx64 "/%016" PRIx64 ".alog has lost records, or cannot be read", policy,
				first);
			damage_found_lasting(node, DAMAGE_ACCESS_LOG, cause, detail);
		}
	}
	return found;
}

static void wake_for_check(struct node *node)
{
	if (access_logs_state(node)->count > 0 && node_now_ns(node) >= access_logs_state(node)->check_ns)
		logs_wake(node, node_now_ns(node));
}

struct opening {
	struct node *node;
	enum status status;
};

static bool open_log(void *arg, uint64_t policy)
{
	struct opening *opening = arg;
	struct node *node = opening->node;

	if (policy == CHECKPOINT_LOG) {
		opening->status = log_store_open(access_logs_state(node)->anchoring.store);
		logs_report_damage(node, access_logs_state(node)->anchoring.store, policy);
		return opening->status == STATUS_OK;
	}
	struct policy_log *log = add_log(node, policy);
	opening->status = log == NULL ? STATUS_NO_MEMORY : log_store_open(log->store);
	if (opening->status != STATUS_OK)
		return false;
	const bool damaged = logs_report_damage(node, log->store, policy);
	log->stored = log_store_last(log->store)->header;
	log->stored_size = log_store_size(log->store);
	log->has_records = !log_store_is_empty(log->store);
	if (log->stored.state == 0)
		return true;
	log->keep_s = log->stored.keep_s;
	log->size_mib = log->stored.size_mib;
	log->state = log->stored.state == LOG_CLOSED ? LOG_OPEN : log->stored.state;
	log->enabled = log->state != LOG_OFF;
	log->forwarding.evict_at_us = UINT64_MAX;
	/* A buffer spans at most a flush, but the time of the crash is not known. Damage may hide a later start. */
	if (log->stored.state == LOG_OPEN || (damaged && log->stored.state == LOG_CLOSED))
		policy_log_append_gap(node, log, GAP_CRASH, log->stored.time_us, node_time(node).wall_us);
	return true;
}

static enum status access_log_open(struct node *node, const char **why)
{
	struct opening opening = { node, STATUS_OK };
	struct access_logs *logs = access_logs_state(node);

	*why = "out of memory";
	list_init(&logs->fetches);
	logs->message_number = node_boot(node) >> 1;
	logs->check_ns = node_now_ns(node) + SECOND_NS; /* The open reads only the newest segments. */
	logs->anchoring.stale = true;
	logs->anchoring.store = log_store_new(node_data_path(node), node_data_keys(node), CHECKPOINT_LOG);
	logs->current = request_scratch_new();
	if (logs->anchoring.store == NULL || logs->current == NULL)
		return STATUS_NO_MEMORY;
	*why = "the access logs could not be opened; check the permissions of access/ in the data directory";
	enum status status = log_store_list(node_data_path(node), open_log, &opening);
	if (status == STATUS_OK)
		status = opening.status;
	if (status == STATUS_OK) {
		*why = "cannot read UNFORWARDED in the data directory; if you delete it, audits will not show that "
		       "this node may have lost access records";
		status = unforwarded_load(node);
	}
	logs->wake_ns = needs_ticks(logs) ? node_now_ns(node) : UINT64_MAX;
	return status;
}

static void access_log_close(struct node *node)
{
	struct access_logs *logs = access_logs_state(node);

	logs->wake_ns = 0; /* Keeps logs_wake() from calling the event loop, which has stopped. */
	for (uint32_t i = 0; i < logs->count; i++)
		append_overflow_gap(node, logs->logs[i]);
	writer_close(node);
	for (uint32_t i = 0; i < logs->count; i++)
		free_log(logs->logs[i]);
	LIST_EACH_SAFE(link, &logs->fetches)
	free(LIST_ENTRY(link, struct log_fetch, link));
	log_store_free(logs->anchoring.store);
	free(logs->current);
	free(logs->logs);
}

static void access_log_run(struct node *node)
{
	struct access_logs *logs = access_logs_state(node);

	if (!logs_follow_map(node) || logs->busy || logs->wake_ns > node_now_ns(node))
		return;
	free_ended_logs(node);
	logs->wake_ns = needs_ticks(logs) ? node_now_ns(node) + SECOND_NS : UINT64_MAX;
	for (uint32_t i = 0; i < logs->count; i++) {
		struct policy_log *log = logs->logs[i];

		if (node_now_ns(node) >= log->overflow_gap_ns)
			append_overflow_gap(node, log);
		if (log->state == LOG_AWAY)
			forward_tick(node, log);
	}
	anchor_tick(node);
	writer_start(node);
}

static uint64_t access_log_deadline(const struct node *node)
{
	return access_logs_state(node)->busy ? UINT64_MAX : access_logs_state(node)->wake_ns;
}

static void access_log_metrics(const struct node *node, struct metrics *metrics)
{
	static const struct access_logs none;
	const struct access_logs *logs = access_logs_state(node) != NULL ? access_logs_state(node) : &none;
	uint64_t size = 0;

	for (uint32_t i = 0; i < logs->count; i++)
		size += logs->logs[i]->stored_size;
	metrics_family(metrics, METRIC_ACCESS_LOG_RECORDS);
	metrics_add(metrics, (double)logs->records, NULL);
	metrics_family(metrics, METRIC_ACCESS_LOG_BUSY);
	metrics_add(metrics, (double)logs->deferred, NULL);
	metrics_family(metrics, METRIC_ACCESS_LOG_DROPPED);
	metrics_add(metrics, (double)logs->dropped, NULL);
	metrics_family(metrics, METRIC_ACCESS_LOG_SIZE);
	metrics_add(metrics, (double)size, NULL);
}

const struct service access_logs_service = {
	.stage = SERVICE_ENGINES_OPEN,
	.state_size = sizeof(struct access_logs),
	.open = access_log_open,
	.close = access_log_close,
	.tick = wake_for_check,
	.run = access_log_run,
	.deadline = access_log_deadline,
	.metrics = access_log_metrics,
};
