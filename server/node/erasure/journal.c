/* See erasure/journal.h. Each replica is flushed at most once for a rewrite, so constant writes cannot delay it. */
#include "server/node/erasure/journal.h"

#include "base/time_units.h"
#include "server/node/erasure/erasure.h"
#include "server/node/core.h"
#include "server/node/health/disk_space.h"
#include "server/replica/erasure/log_shortening.h"

enum {
	FLUSHES_MAX = 2, /* Leaves the rest of the block pool to clients' reads. */
	WAIT_MAX_MS = 5000,
};

/* A move reads the log from before its first checkpoint. NULL if the slot's log stays as it is. */
static struct hosted *shortened_at(const struct node *node, size_t slot)
{
	struct hosted *hosted = node_hosted_at(node, slot);

	if (hosted == NULL || hosted == node_meta(node) || hosted->doomed || hosted->closing ||
		hosted->move_tasks != NULL || driver_is_witness(hosted->driver))
		return NULL;
	return hosted;
}

/* Returns whether any is still running. */
static bool run_flushes(struct node *node)
{
	unsigned running = 0;

	for (size_t i = 0; i < node_hosted_slots(node) && running < FLUSHES_MAX; i++) {
		struct hosted *hosted = shortened_at(node, i);

		if (hosted == NULL)
			continue;
		if (!hosted->clean->log_seen) {
			hosted->clean->log_seen = true;
			hosted->clean->log_flush_index = driver_flush_for_rewrite(hosted->driver, node_time(node));
			if (hosted->clean->log_flush_index != 0)
				node_touch(node, hosted);
		}
		running += engine_flushed(driver_engine(hosted->driver)) < hosted->clean->log_flush_index;
	}
	return running > 0;
}

bool erase_journal_prepare(struct node *node, bool urgent)
{
	struct node_erasure *erasure = erasure_state(node);

	if (erasure->shortening_ns == 0)
		erasure->shortening_ns = node_now_ns(node);
	if (!urgent && disk_space_level(node) == DISK_HAS_SPACE &&
		node_now_ns(node) < erasure->shortening_ns + WAIT_MAX_MS * MS_NS && run_flushes(node))
		return false;
	erasure->shortening_ns = 0;
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = shortened_at(node, i);

		if (node_hosted_at(node, i) != NULL)
			node_hosted_at(node, i)->clean->log_seen = false;
		if (hosted != NULL) {
			driver_trim_for_rewrite(hosted->driver, node_time(node));
			node_touch(node, hosted);
		}
	}
	return true;
}
