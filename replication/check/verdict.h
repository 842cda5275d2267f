/* The decisions of a copy check (docs/internals/copy-check.md): which copies differ, what a group remembers of that,
 * and when its next check is due. Pure. */
#ifndef DOMICILE_REPLICATION_CHECK_VERDICT_H
#define DOMICILE_REPLICATION_CHECK_VERDICT_H

#include "wire/copy_check_step.h"

/* Fills in the copies of `result`. reports[i] is the last report of members->at[i]. `undecided` is the history's. */
void copy_check_compare(const struct membership *members, const struct copy_report reports[],
	const struct copy_check_result *undecided, struct copy_check_result *result);

/* The result in which the copy on `node` and its equals win, and all other members differ. False if `undecided` has no
 * complete reading of a current member on that node. */
bool copy_check_choose(const struct membership *members, const struct copy_check_result *undecided, uint64_t node,
	struct copy_check_result *choice) MUST;

/* Applies the END or CHOOSE at that log index. False: the step is a duplicate or is out of date, and has no effect. */
bool copy_check_record(struct copy_check_history *history, const struct copy_check_step *step, uint64_t index) MUST;

/* Turns the history of a shard into that of the shard which is split off it. */
void copy_check_inherit(struct copy_check_history *history, uint64_t child);

const struct copy_result *copy_check_find(const struct copy_check_result *result, uint64_t replica); /* Or NULL. */

/* `interval_us` is the longest time that may pass between complete checks, and is not 0. */
bool copy_check_due(const struct copy_check_history *history, uint64_t now_us, uint64_t interval_us);
bool copy_check_overdue(const struct copy_check_history *history, uint64_t now_us, uint64_t interval_us);
/* The pause after a check that was not clean. */
static inline uint64_t copy_check_retry_us(uint64_t interval_us)
{
	return interval_us / 16;
}

#endif
