/* See verdict.h. */
#include "replication/check/verdict.h"

#include <assert.h>

#include "base/time_units.h"
#include "policy/quorum.h"

/* Gives equal copies equal numbers, from 1 in the order of the members. */
static uint8_t variant_of(const struct copy_report *report, const struct copy_report *variants[], uint8_t *count)
{
	for (uint8_t i = 0; i < *count; i++)
		if (variants[i]->digest == report->digest && variants[i]->rows == report->rows)
			return i + 1;
	variants[*count] = report;
	return ++*count;
}

static const struct copy_result *find_member(const struct copy_check_result *result, const struct member *member)
{
	for (const struct copy_result *copy = result->copies; copy < result->copies + result->count; copy++)
		if (copy->node == member->node && (copy->replica == member->replica || copy->replica == 0))
			return copy;
	return NULL;
}

/* A snapshot only repeats its source, so a copy that was added or repaired since the tie must not break it. */
static bool was_recopied(const struct copy_check_result *undecided, const struct member *member)
{
	const struct copy_result *before = find_member(undecided, member);

	return undecided->index != 0 && (before == NULL || before->recopied || before->state == COPY_DAMAGED);
}

/* A copy is replaced only if more than half of the copies agree against it. A voter that was not read counts towards
 * the total. A learner that was not read does not, since it may still be empty. */
void copy_check_compare(const struct membership *members, const struct copy_report reports[],
	const struct copy_check_result *undecided, struct copy_check_result *result)
{
	const struct copy_report *variants[REPLICAS_MAX];
	unsigned votes[1 + REPLICAS_MAX] = { 0 }, read = 0, total = 0;
	uint8_t variant_count = 0, majority = 0;

	result->count = 0;
	for (unsigned i = 0; i < members->count; i++) {
		const struct member *member = &members->at[i];

		if (member_is_witness(member))
			continue;
		struct copy_result *copy = &result->copies[result->count++];

		*copy = (struct copy_result){ .node = member->node,
			.replica = member->replica,
			.rows = reports[i].rows,
			.recopied = was_recopied(undecided, member),
			.state = reports[i].state == SLICE_DAMAGED ? COPY_DAMAGED : COPY_ABSENT };
		if (reports[i].state == SLICE_LAST) {
			assert(reports[i].replica == member->replica);
			copy->variant = variant_of(&reports[i], variants, &variant_count);
			votes[copy->variant] += !copy->recopied;
			read++;
		}
		total += copy->variant != 0 || membership_is_voter(members, member->replica);
	}
	for (uint8_t variant = 1; variant <= variant_count; variant++)
		if (2 * (variant_count == 1 ? read : votes[variant]) > total)
			majority = variant;
	for (struct copy_result *copy = result->copies; copy < result->copies + result->count; copy++)
		if (copy->variant != 0)
			copy->state = majority == 0		  ? COPY_UNDECIDED
				      : copy->variant == majority ? COPY_AGREES
								  : COPY_DIFFERS;
}

const struct copy_result *copy_check_find(const struct copy_check_result *result, uint64_t replica)
{
	for (unsigned i = 0; i < result->count; i++)
		if (result->copies[i].replica == replica)
			return &result->copies[i];
	return NULL;
}

/* A member that was not compared is replaced too, or it could lead and spread the rows that the operator rejected. */
bool copy_check_choose(const struct membership *members, const struct copy_check_result *undecided, uint64_t node,
	struct copy_check_result *choice)
{
	uint8_t kept = 0;

	*choice = (struct copy_check_result){ .index = undecided->index, .began_us = undecided->began_us };
	for (const struct member *member = members->at; member < members->at + members->count; member++) {
		const struct copy_result *known = find_member(undecided, member);

		if (member_is_witness(member))
			continue;
		struct copy_result *copy = &choice->copies[choice->count++];

		*copy = known != NULL ? *known : (struct copy_result){ .node = member->node };
		copy->replica = member->replica;
		if (known != NULL && member->node == node)
			kept = known->variant;
	}
	for (struct copy_result *copy = choice->copies; copy < choice->copies + choice->count; copy++)
		copy->state = copy->variant == kept ? COPY_AGREES : COPY_DIFFERS;
	return kept != 0;
}

bool copy_check_record(struct copy_check_history *history, const struct copy_check_step *step, uint64_t index)
{
	const struct copy_check_result *result = &step->result;
	bool has_majority = false, read_all = true;

	assert(step->kind == COPY_CHECK_END || step->kind == COPY_CHECK_CHOOSE);
	assert(index > history->result_index);
	/* A check that began before the last result has read copies which that result may have condemned. Obeying both
	 * could leave no copy. */
	if (step->kind == COPY_CHECK_END ? result->index < history->result_index
					 : result->index != history->undecided.index)
		return false;
	for (const struct copy_result *copy = result->copies; copy < result->copies + result->count; copy++) {
		has_majority |= copy->state == COPY_AGREES;
		read_all &= copy->variant != 0;
	}
	const uint64_t latest = result->index > history->latest.index ? result->index : history->latest.index;

	history->latest = *result;
	history->result_index = index;
	history->latest.index = latest; /* A choice may concern an older check than the latest. */
	if (has_majority)
		history->undecided = (struct copy_check_result){ 0 };
	else if (copy_check_verdict(result) == COPIES_NO_MAJORITY)
		history->undecided = *result;
	if (has_majority && read_all)
		history->checked_us = result->began_us;
	return true;
}

/* The child's replicas are new, but each has the rows of the parent's on its node. */
void copy_check_inherit(struct copy_check_history *history, uint64_t child)
{
	history->group = child;
	history->result_index = 0;
	history->latest = (struct copy_check_result){ 0 };
	for (unsigned i = 0; i < history->undecided.count; i++)
		history->undecided.copies[i].replica = 0;
}

/* Starting after half of the interval leaves the other half for a slow check, and for a copy that is down. A differing
 * copy may have sent snapshots during the check, so the next check follows soon. */
static uint64_t pause_after_us(const struct copy_check_result *result, uint64_t interval_us)
{
	const uint64_t soon_us = UINT64_C(600) * SECOND_US, retry_us = copy_check_retry_us(interval_us);

	for (unsigned i = 0; i < result->count; i++)
		if (result->copies[i].state == COPY_DIFFERS && soon_us < retry_us)
			return soon_us;
	return copy_check_verdict(result) == COPIES_CLEAN ? interval_us / 2 : retry_us;
}

bool copy_check_due(const struct copy_check_history *history, uint64_t now_us, uint64_t interval_us)
{
	const uint64_t began_us = history->latest.began_us;

	assert(interval_us != 0);
	if (began_us > now_us) /* By more than a little: the clock was wrong then, and must not postpone this check. */
		return began_us - now_us >= copy_check_retry_us(interval_us);
	return history->latest.index == 0 || now_us - began_us >= pause_after_us(&history->latest, interval_us);
}

bool copy_check_overdue(const struct copy_check_history *history, uint64_t now_us, uint64_t interval_us)
{
	const uint64_t since_us = history->checked_us != 0 ? history->checked_us : history->first_us;

	assert(interval_us != 0);
	return since_us != 0 && now_us > since_us && now_us - since_us > interval_us;
}
