/* Each feed gets its own copy of a write, so an entry of 1 MiB can become 64 MiB of rows. The limits on memory count
 * only entries. A replica therefore applies such heavy ones only between its flushes. The leader logs one at a time, so
 * that other writes do not queue behind them all. Runs on the event loop. */
#include "base/time_units.h"
#include "server/replica/feature.h"
#include "server/replica/feed/queue.h"
#include "server/replica/rows/entry_rows.h"

enum {
	HEAVY_BYTES = 8 << 20, /* Of keys and values in feeds' rows. */
	REST_MS_MAX = 500,     /* Longer than a client backs off. */
	LULL_MS = 2000,	       /* Without a heavy entry for so long, none is waiting. */
};

static bool may_be_heavy(const struct driver *driver, size_t entry_bytes)
{
	return entry_bytes * replica_feeds(driver)->count >= HEAVY_BYTES;
}

static size_t copied_bytes(const struct driver *driver, struct bytes body)
{
	const struct feed_queues *queues = replica_feeds(driver);
	struct command command;
	size_t bytes = 0;

	if (command_decode(body, &command) != STATUS_OK || !command_is_write(command.kind) ||
		!txn_step_writes(txn_step_kind(command.txn_step)) || guard_is_job_step(&command.guard))
		return 0;
	struct entry_rows rows = entry_rows_of(&command, driver_version_max(driver));

	for (struct command_row row; entry_rows_next(&rows, &row);)
		for (const struct feed_queue *queue = queues->at; queue < queues->at + queues->count; queue++)
			if (feed_queue_captures(queue) && !key_is_internal(row.key) &&
				bytes_starts_with(row.key, queue->prefix))
				bytes += row.key.size + row.value.size;
	return bytes;
}

/* The log may not have taken that entry, or may have lost it. */
static bool last_is_under_way(const struct driver *driver)
{
	const uint64_t index = replica_feeds(driver)->heavy_index, applied = driver_applied(driver);

	if (applied < index)
		return applied < group_last_position(driver_group(driver)).index;
	return driver_flushing(driver) && engine_flushed(driver_engine(driver)) < index;
}

/* Writes that were refused while the memtable was full get as much time as the heavy entry took. */
void feed_pacing_rearm(struct driver *driver, struct node_time time)
{
	struct feed_queues *queues = replica_feeds(driver);

	if (queues->heavy_index == 0 || last_is_under_way(driver))
		return;
	const uint64_t took_ns = time.now_ns - queues->heavy_ns;

	queues->heavy_index = 0;
	queues->heavy_ns = time.now_ns + (took_ns < REST_MS_MAX * MS_NS ? took_ns : REST_MS_MAX * MS_NS);
}

uint32_t feed_pacing_screen(struct driver *driver, uint32_t count, struct node_time time, enum status *refusal)
{
	struct feed_queues *queues = replica_feeds(driver);

	for (uint32_t i = 0; i < count && queues->count > 1; i++) {
		const struct bytes body = driver_queued_body(driver, i);

		if (!may_be_heavy(driver, body.size) || copied_bytes(driver, body) < HEAVY_BYTES)
			continue;
		if (i > 0)
			return i;
		if (queues->heavy_index != 0 || time.now_ns < queues->heavy_ns) {
			*refusal = STATUS_BUSY;
			return 0;
		}
		queues->heavy_index = group_last_position(driver_group(driver)).index + 1;
		queues->heavy_ns = time.now_ns;
		return 1;
	}
	return count;
}

bool feed_pacing_is_active(const struct driver *driver, uint64_t now_ns)
{
	const struct feed_queues *queues = replica_feeds(driver);

	return queues->heavy_index != 0 || (queues->heavy_ns != 0 && now_ns < queues->heavy_ns + LULL_MS * MS_NS);
}

bool feed_pacing_delays(struct driver *driver, const struct apply *apply)
{
	size_t entry_bytes = 0, bytes = 0;

	replica_feeds(driver)->awaits_flush = false;
	if (replica_feeds(driver)->count < 2 || !driver_flushing(driver))
		return false;
	for (uint32_t i = 0; i < apply->count; i++)
		entry_bytes += apply->changes[i].entry.size;
	for (uint32_t i = 0; i < apply->count && may_be_heavy(driver, entry_bytes); i++)
		if (apply->changes[i].entry.kind == ENTRY_COMMAND)
			bytes += copied_bytes(driver, buffer_bytes(apply->changes[i].body));
	replica_feeds(driver)->awaits_flush = bytes >= HEAVY_BYTES;
	return replica_feeds(driver)->awaits_flush;
}

bool feed_pacing_pauses(const struct driver *driver)
{
	return replica_feeds(driver)->awaits_flush && driver_flushing(driver);
}
