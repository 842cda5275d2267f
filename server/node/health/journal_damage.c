/* See journal_damage.h. */
#include "server/node/health/journal_damage.h"

#include "base/log.h"
#include "base/time_units.h"
#include "server/node/core.h"
#include "server/node/health/damage.h"
#include "server/node/health/disk_loss.h"

static const uint64_t RENEW_PERIOD_MIN_NS = 300 * SECOND_NS;

struct journal_damage {
	uint64_t renewed_ns;	      /* The start, or when the segments were last told to be replaced. */
	uint64_t damaged, unreadable; /* The journal's counts at the last report. */
	bool replacing_files;	      /* The journal had damaged files at the last tick, or has had since. */
	bool repairing;		      /* damage_repaired() is due. Also after a start, for the previous process. */
	bool state_lost;	      /* The repair includes the replicas' polls. */
};

static void report(struct node *node, enum damage_cause cause, bool repaired, const char *detail)
{
	damage_found(node,
		&(struct damage){ .part = DAMAGE_JOURNAL, .cause = cause, .repaired = repaired, .detail = detail });
}

static void report_new_damage(struct node *node, const struct journal_stats *stats, bool unknown_loss)
{
	struct journal_damage *state = journal_damage_state(node);

	if (stats->damaged == state->damaged)
		return;
	const enum damage_cause cause = stats->unreadable > state->unreadable ? DAMAGE_UNREADABLE : DAMAGE_CORRUPT;

	log_warn("the journal is damaged", LOG_U("records", stats->damaged - state->damaged),
		LOG_S("cause", cause == DAMAGE_UNREADABLE ? "read error" : "wrong or missing bytes"));
	report(node, cause, false,
		unknown_loss ? "records of unknown shards were lost; all replicas recover from their peers"
			     : "some blocks were lost; entries in them are fetched from peers");
	state->damaged = stats->damaged;
	state->unreadable = stats->unreadable;
	state->replacing_files = state->repairing = true;
}

static enum status journal_damage_read(struct node *node, struct start *start)
{
	const struct journal_findings *found = start->journal;

	if (found->stats.rewritten > 0) {
		log_warn("an earlier write of the journal had not reached the disk, and was repeated",
			LOG_U("bytes", found->stats.rewritten));
		report(node, DAMAGE_WRITE_FAILED, true, "blocks that were only in the page cache were written again");
	}
	report_new_damage(node, &found->stats, found->unknown_loss);
	journal_damage_state(node)->renewed_ns = node_now_ns(node);
	journal_damage_state(node)->repairing = true;
	journal_damage_state(node)->state_lost = found->unknown_loss || disk_loss_unbounded(node);
	return STATUS_OK;
}

static void journal_damage_flush_ended(struct node *node)
{
	if (journal_write_failed(node_journal(node)))
		report(node, DAMAGE_WRITE_FAILED, false, "a write or sync failed, and the node stopped");
}

void journal_damage_end_lost(struct node *node, const char *evidence)
{
	report(node, DAMAGE_CORRUPT, false, evidence);
	journal_damage_state(node)->repairing = journal_damage_state(node)->state_lost = true;
}

static void fetch_lost_entries(struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && driver_find_lost_entries(hosted->driver, node_time(node)))
			node_touch(node, hosted);
	}
}

static bool replicas_are_whole(const struct node *node)
{
	const bool state_lost = journal_damage_state(node)->state_lost;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL &&
			(driver_log_damaged(hosted->driver) || (state_lost && hosted_recovering(node, hosted))))
			return false;
	}
	return true;
}

/* Damage in an idle segment would otherwise wait for the next start, when its records are no longer in memory and other
 * nodes may have damage too. Replacing the segments reads every live entry, and writes terms and votes afresh. */
static void renew_when_due(struct node *node)
{
	struct journal_damage *state = journal_damage_state(node);
	const uint64_t period_ns = node_options(node)->settings.check_interval_us * 1000;
	const uint64_t age_ns = node_now_ns(node) - state->renewed_ns;
	uint64_t mark;

	if (period_ns == 0 || age_ns < period_ns || age_ns < RENEW_PERIOD_MIN_NS || journal_full(node_journal(node)) ||
		journal_erase(node_journal(node), &mark) != STATUS_OK)
		return;
	state->renewed_ns = node_now_ns(node);
	node_flush_wanted(node);
}

void journal_damage_tick(struct node *node)
{
	struct journal_damage *state = journal_damage_state(node);
	struct journal_stats stats;

	renew_when_due(node);
	journal_stats(node_journal(node), &stats);
	report_new_damage(node, &stats, false);
	if (journal_has_damaged_files(node_journal(node))) {
		node_flush_wanted(node);
		return;
	}
	if (state->replacing_files) /* The journal has read every live entry of those files. */
		fetch_lost_entries(node);
	state->replacing_files = false;
	if (!state->repairing || !replicas_are_whole(node))
		return;
	state->repairing = state->state_lost = false;
	damage_repaired(node, DAMAGE_JOURNAL, 0);
}

const struct service journal_damage_service = {
	.stage = SERVICE_ENGINES_OPEN,
	.state_size = sizeof(struct journal_damage),
	.start[START_JOURNAL_READ] = journal_damage_read,
	.on[NODE_FLUSH_ENDED] = journal_damage_flush_ended,
};
