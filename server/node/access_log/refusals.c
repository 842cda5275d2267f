/* Limits the records of refused requests. Anyone who can connect can cause them, and back pressure does not slow them,
 * so they must neither fill the buffer nor make the size limit trim other records. Those beyond the limits are
 * dropped, and an overflow gap covers them. */
#include "base/time_units.h"
#include "server/node/access_log/internal.h"

/* The budget is this fraction of the log's size, and refills once per `keep`. So within any `keep`, one process
 * spends at most twice as much on refusals. */
enum { BUDGET_DIVISOR = 8 };

static bool has_budget(const struct node *node, struct policy_log *log)
{
	struct refusal_budget *budget = &log->refusals;
	const double size = (double)((uint64_t)log->size_mib << 20) / BUDGET_DIVISOR;
	const double refill = size * ((double)(node_now_ns(node) - budget->updated_ns) / SECOND_NS) / log->keep_s;

	budget->spent = budget->spent > refill ? budget->spent - refill : 0;
	budget->updated_ns = node_now_ns(node);
	return budget->spent < size;
}

static size_t last_chunk_size(const struct policy_log *log)
{
	return log->chunk_count > 0 ? LIST_ENTRY(log->chunks.prev, struct log_chunk, link)->encoder.body.size : 0;
}

bool refusal_append(struct node *node, struct policy_log *log, const struct log_record *record)
{
	const uint32_t chunks = log->chunk_count;
	const size_t size = last_chunk_size(log);

	/* forward_received() checks the buffer once per message, and its sender retries. */
	if (!has_budget(node, log) || (record->actor.forwarder == 0 && policy_log_is_half_full(log))) {
		policy_log_drop(node, log, record->time_ms);
		return false;
	}
	policy_log_append(node, log, record);
	log->refusals.spent += (double)(log->chunk_count == chunks ? last_chunk_size(log) - size
								   : last_chunk_size(log) + LOG_BLOCK_OVERHEAD);
	return true;
}
