/* Ends the access log of a deleted policy. A checkpoint names every log and has a size limit, so logs must not pile up.
 *
 * A log has expired once its last block is older than `keep`. That block is anchored, so changing the files cannot make
 * a log expire early. Checkpoints then leave the log out, and its files go once meta has such a checkpoint. */
#include "base/time_units.h"
#include "server/node/access_log/internal.h"

/* The files stay for this fraction of `keep`, for auditors who have fetched an earlier checkpoint. */
enum { GRACE_DIVISOR = 8 };

/* IDs are never reused, so a map that is merely old has not reached the policy's. */
static bool is_deleted(const struct node *node, uint64_t policy)
{
	const struct cluster_map *map = node_map_in_force(node);

	return policy < map->id_next && map_policy_find(map, policy) == NULL;
}

static bool is_finished(const struct node *node, const struct policy_log *log)
{
	return log->state != LOG_OPEN && log->stored.state == log->state && log->chunk_count == 0 &&
	       is_deleted(node, log->policy);
}

static uint64_t keep_us(const struct policy_log *log)
{
	return log->keep_s * SECOND_US;
}

bool log_awaits_expiry(const struct node *node, const struct policy_log *log)
{
	return log->omitted_from != 0 || (is_finished(node, log) && log_store_has_only_empty_blocks(log->store));
}

void log_update_expiry(struct node *node, struct policy_log *log)
{
	struct log_anchoring *anchoring = &access_logs_state(node)->anchoring;
	const bool has_expired = anchoring->stage == ANCHOR_CHECKED && is_finished(node, log) &&
				 log_awaits_expiry(node, log) &&
				 log->stored.time_us + keep_us(log) <= node_time(node).wall_us;

	if (has_expired == (log->omitted_from != 0))
		return;
	log->omitted_from = has_expired ? log_store_last(anchoring->store)->after.sequence + 1 : 0;
	anchoring->stale = true;
}

bool log_may_be_removed(const struct node *node, const struct policy_log *log)
{
	return log->omitted_from != 0 && access_logs_state(node)->anchoring.kept.at.sequence >= log->omitted_from &&
	       log->stored.time_us + keep_us(log) + keep_us(log) / GRACE_DIVISOR <= node_time(node).wall_us;
}

bool log_may_be_freed(const struct node *node, const struct policy_log *log)
{
	const bool is_stored = log->stored.state != 0 || log->unforwarded.stored_ms != 0;
	const bool expects_records = log->chunk_count > 0 || log->dropped_ms != 0 || log->open_requests > 0;

	return !is_stored && !expects_records && is_deleted(node, log->policy);
}
