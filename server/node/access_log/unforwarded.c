/* A node outside a policy's places may not store its records, so they wait in memory until another node has them. The
 * file UNFORWARDED says since when some may be waiting, and the next start forwards a gap for that period. It holds
 * only IDs and times, and exists only while needed. unforwarded_run() runs on the block pool, the rest on the event
 * loop. */
#include "base/log.h"
#include "base/time_units.h"
#include "server/node/access_log/internal.h"
#include "storage/small_file.h"

/* For each such log: u64 policy, u64 epoch of the map that it follows, u64 Unix time in milliseconds. */
static const struct small_file unforwarded_file = { "UNFORWARDED", "UNFORWARDED.new", "DOMIUNF\n", 1 };

/* Times are rounded down to this, and an entry outlives the last record by as much, so that steady traffic neither
 * rewrites the file for each record nor finds it absent. */
enum { RESOLUTION_MS = 10000, ENTRY_SIZE = 3 * sizeof(uint64_t) };

void unforwarded_note_record(struct node *node, struct policy_log *log)
{
	if (log->state != LOG_AWAY)
		return;
	if (node_now_ns(node) >= log->unforwarded.linger_ns)
		logs_wake(node, node_now_ns(node));
	log->unforwarded.linger_ns = node_now_ns(node) + RESOLUTION_MS * MS_NS;
}

/* 0 if the log needs no entry. If the node has moved inside, an entry stays until the log itself would show a crash. */
static uint64_t waiting_since_ms(const struct node *node, const struct policy_log *log)
{
	uint64_t since_ms = log->dropped_ms != 0 ? log->dropped_from_ms : UINT64_MAX;

	if (log->state != LOG_AWAY && (log->unforwarded.stored_ms == 0 || log->ready))
		return 0;
	if (node_now_ns(node) < log->unforwarded.linger_ns && node_time(node).wall_us / 1000 < since_ms)
		since_ms = node_time(node).wall_us / 1000;
	LIST_EACH_SAFE(link, &log->chunks)
	{
		const struct log_chunk *chunk = LIST_ENTRY(link, struct log_chunk, link);

		if (chunk->oldest_ms < since_ms)
			since_ms = chunk->oldest_ms;
	}
	if (since_ms == UINT64_MAX)
		return 0;
	return since_ms < RESOLUTION_MS ? 1 : since_ms - since_ms % RESOLUTION_MS;
}

struct buffer *unforwarded_plan(const struct node *node)
{
	const struct access_logs *logs = access_logs_state(node);
	struct packer packer;
	bool changed = false;

	if (logs->count == 0 || !map_feature(node_map_in_force(node), FEATURE_UNFORWARDED))
		return NULL;
	for (uint32_t i = 0; i < logs->count; i++) {
		struct policy_log *log = logs->logs[i];

		log->unforwarded.planned_ms = waiting_since_ms(node, log);
		changed |= log->unforwarded.planned_ms != log->unforwarded.stored_ms;
	}
	struct buffer *content = changed ? buffer_new((size_t)logs->count * ENTRY_SIZE) : NULL;
	if (content == NULL)
		return NULL;
	pack_init(&packer, content->data, content->size);
	for (uint32_t i = 0; i < logs->count; i++) {
		const struct policy_log *log = logs->logs[i];

		if (log->unforwarded.planned_ms == 0)
			continue;
		pack_u64(&packer, log->policy);
		pack_u64(&packer, logs->map_epoch > log->stored.map_epoch ? logs->map_epoch : log->stored.map_epoch);
		pack_u64(&packer, log->unforwarded.planned_ms);
	}
	content->size = packer.size;
	return content;
}

enum status unforwarded_run(const char *data, const struct buffer *content)
{
	if (content->size > 0)
		return small_file_store(&unforwarded_file, data, buffer_bytes(content));
	const enum status status = small_file_remove(&unforwarded_file, data);
	return status == STATUS_OK || status == STATUS_NOT_FOUND ? disk_sync_dir(data) : status;
}

void unforwarded_finish(struct node *node, struct buffer *content, enum status status)
{
	struct access_logs *logs = access_logs_state(node);

	buffer_unref(content);
	if (status != STATUS_OK && !logs->unforwarded_failing)
		log_error("cannot write UNFORWARDED in the data directory", LOG_S("status", status_name(status)),
			LOG_S("effect", "a restart may lose access records without leaving a gap"));
	logs->unforwarded_failing = status != STATUS_OK;
	for (uint32_t i = 0; i < logs->count && status == STATUS_OK; i++)
		logs->logs[i]->unforwarded.stored_ms = logs->logs[i]->unforwarded.planned_ms;
}

static enum status load_entry(struct node *node, struct unpacker *entries)
{
	const uint64_t policy = unpack_u64(entries);
	const uint64_t map_epoch = unpack_u64(entries);
	const uint64_t since_ms = unpack_u64(entries);
	const uint64_t now_us = node_time(node).wall_us;

	if (entries->bad || policy == CHECKPOINT_LOG || since_ms == 0)
		return STATUS_CORRUPT;
	struct policy_log *log = logs_find_or_add(node, policy);
	if (log == NULL)
		return STATUS_NO_MEMORY;
	if (log->stored.state == 0) { /* It stays outside while older maps are replayed. */
		log->state = LOG_AWAY;
		log->enabled = true;
		log->stored.map_epoch = map_epoch;
		log->forwarding.evict_at_us = UINT64_MAX;
	}
	log->unforwarded.stored_ms = since_ms;
	/* The clock may have been set back. */
	const uint64_t from_us = since_ms < now_us / 1000 ? since_ms * 1000 : now_us;
	const uint64_t until_us = since_ms < now_us / 1000 ? now_us : (since_ms + RESOLUTION_MS) * 1000;
	policy_log_append_gap(node, log, GAP_CRASH, from_us, until_us);
	return STATUS_OK;
}

enum status unforwarded_load(struct node *node)
{
	struct buffer *content = NULL;
	struct unpacker entries;
	enum status status = small_file_load(&unforwarded_file, node_data_path(node), &content);

	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	unpack_init(&entries, buffer_bytes(content));
	while (status == STATUS_OK && entries.at < entries.size)
		status = load_entry(node, &entries);
	buffer_unref(content);
	return status;
}

void unforwarded_close(struct node *node)
{
	const struct access_logs *logs = access_logs_state(node);

	for (uint32_t i = 0; i < logs->count; i++)
		logs->logs[i]->unforwarded.linger_ns = 0;
	struct buffer *content = unforwarded_plan(node);
	if (content != NULL)
		unforwarded_finish(node, content, unforwarded_run(node_data_path(node), content));
}
