/* See server/node/access_log/extent.h. */
#include "server/node/access_log/extent.h"

#include "server/node/access_log/internal.h"

uint32_t access_log_count(const struct node *node)
{
	return access_logs_state(node) != NULL ? access_logs_state(node)->count : 0;
}

bool access_log_extent(const struct node *node, uint32_t position, struct log_extent *extent)
{
	assert(position < access_log_count(node));
	const struct policy_log *log = access_logs_state(node)->logs[position];

	*extent = (struct log_extent){ .policy = log->policy,
		.base = log->stored.base,
		.last = log->stored.before.sequence + 1,
		.through_us = node_time(node).wall_us,
		.keep_s = log->keep_s };
	if (log->chunk_count > 0) {
		/* A buffered gap starts at the last block, whose time stays ahead after the clock was set back. */
		const uint64_t begun_us = LIST_ENTRY(list_first(&log->chunks), struct log_chunk, link)->begun_us;

		extent->through_us = begun_us < log->stored.time_us ? begun_us : log->stored.time_us;
	}
	if (log->dropped_ms != 0 && log->dropped_from_ms * 1000 < extent->through_us)
		extent->through_us = log->dropped_from_ms * 1000; /* Their gap is not recorded yet. */
	return log->stored.state != 0 && log->state != LOG_AWAY;
}

bool access_log_is_handing_over(const struct node *node, uint32_t position)
{
	assert(position < access_log_count(node));
	const struct policy_log *log = access_logs_state(node)->logs[position];

	return log->state == LOG_AWAY && (log->has_records || log->chunk_count > 0 || log->dropped_ms != 0);
}

bool access_log_is_handed_over(const struct node *node, uint32_t position)
{
	assert(position < access_log_count(node));
	const struct policy_log *log = access_logs_state(node)->logs[position];

	return log->state == LOG_AWAY && (log->stored.handed_over || log->stored.state == 0) &&
	       !log->forwarding.abandoned && !access_log_is_handing_over(node, position);
}

uint64_t access_log_handed_over_us(const struct node *node, uint32_t position)
{
	assert(access_log_is_handed_over(node, position));
	const struct policy_log *log = access_logs_state(node)->logs[position];

	return log->stored.handed_over ? log->stored.time_us : 0;
}

bool access_log_checked(const struct node *node, uint64_t *altered_us)
{
	*altered_us = 0;
	if (access_log_count(node) == 0)
		return true;
	*altered_us = access_logs_state(node)->anchoring.altered_us;
	return access_logs_state(node)->anchoring.stage == ANCHOR_CHECKED;
}
