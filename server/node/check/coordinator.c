/* Leads one check of a group's copies. The leader proposes a step, waits until every copy has read that slice or has
 * been given up, and then proposes the next step or the result. It takes the check's position from its own copy, so a
 * new leader continues where the last one stopped. Runs on the event loop. */
#include <assert.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/time_units.h"
#include "policy/quorum.h"
#include "replication/check/verdict.h"
#include "server/node/check/internal.h"
#include "server/replica/check/copy_check.h"

enum {
	SLICE_SIZE_DEFAULT = 16 << 20, /* Bytes. */
	ASK_MS = 500,		       /* Copies report by themselves, so asking only makes up for lost reports. */
	RETRY_MS = 250,		       /* After a refused proposal or an interrupted slice. */
	SILENT_MS = 5000,	       /* A copy is given up if it does not answer for this long, */
	SLOW_MS = 60000,	       /* needs this long for one slice, */
	INTERRUPTIONS_MAX = 40,	       /* or gives up so many slices in a row. */
};

static const struct membership *members_of(const struct hosted *hosted)
{
	return group_membership(driver_group(hosted->driver));
}

bool check_can_lead(const struct node *node, const struct hosted *hosted)
{
	return map_feature(node_map_in_force(node), FEATURE_COPY_CHECK) && !hosted->doomed && !hosted->gone &&
	       driver_leads(hosted->driver) && driver_rows_whole(hosted->driver) &&
	       group_can_commit(driver_group(hosted->driver), members_of(hosted), node_now_ns(node));
}

struct coordinator *coordinator_start(struct node *node, struct hosted *hosted, uint64_t after)
{
	struct coordinator *coordinator = hosted->copy_check->coordinator;

	if (coordinator == NULL) {
		coordinator = calloc(1, sizeof(*coordinator));
		if (coordinator == NULL)
			return NULL;
		coordinator->hosted = hosted;
		coordinator->advanced_ns = node_now_ns(node);
		list_init(&coordinator->link);
		list_push_back(&copy_checks_state(node)->coordinators, &coordinator->link);
		hosted->copy_check->coordinator = coordinator;
	}
	if (after > coordinator->after)
		coordinator->after = after;
	node_wake(node, SERVICE_ID(copy_checks), 0);
	return coordinator;
}

void coordinator_drop(struct hosted *hosted)
{
	struct coordinator *coordinator = hosted->copy_check->coordinator;

	if (coordinator == NULL)
		return;
	list_remove(&coordinator->link);
	free(coordinator);
	hosted->copy_check->coordinator = NULL;
}

/* --- proposing ---------------------------------------------------------------------------------------------- */

static void step_proposed(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	struct coordinator *coordinator = hosted != NULL ? hosted->copy_check->coordinator : NULL;

	pending_release(node, pending);
	if (coordinator == NULL)
		return;
	coordinator->proposing = false;
	if (outcome->status != STATUS_OK)
		coordinator->retry_ns = node_now_ns(node) + RETRY_MS * MS_NS;
	node_wake(node, SERVICE_ID(copy_checks), 0);
}

static const struct pending_type step_type = { .kind = PENDING_INTERNAL, .proposed = step_proposed };

bool check_propose_step(
	struct node *node, struct hosted *hosted, const struct copy_check_step *step, const struct pending_type *type)
{
	uint8_t encoded[COPY_CHECK_STEP_SIZE_MAX];
	struct packer packer = { .data = encoded, .capacity = sizeof(encoded) };
	uint64_t token;

	assert(check_can_lead(node, hosted));
	if (pending_take(node, type, &token) == NULL)
		return false;
	copy_check_step_encode(step, &packer);
	assert(!packer.overflow);
	driver_propose_check(
		hosted->driver, pack_result(&packer), node_map_in_force(node)->epoch, token, node_time(node));
	node_touch(node, hosted);
	return true;
}

static void coordinator_propose(struct node *node, struct coordinator *coordinator, const struct copy_check_step *step)
{
	assert(!coordinator->proposing);
	coordinator->proposing = check_propose_step(node, coordinator->hosted, step, &step_type);
}

static void propose_slice(struct node *node, struct coordinator *coordinator, enum copy_check_step_kind kind)
{
	const uint32_t size = node_options(node)->settings.check_slice_size;

	coordinator_propose(node, coordinator,
		&(struct copy_check_step){ .kind = (uint8_t)kind,
			.slice_size = size != 0 ? size : SLICE_SIZE_DEFAULT,
			.time_us = node_time(node).wall_us,
			.previous = coordinator->entry });
}

/* --- the members' reports ----------------------------------------------------------------------------------- */

static bool has_left(const struct copy_report *report)
{
	return report->state == SLICE_ABSENT || report->state == SLICE_DAMAGED;
}

static bool is_awaited(const struct copy_report *report)
{
	return report->state == SLICE_PENDING || report->state == SLICE_ERASING;
}

/* NULL for a replica that has joined the group since the check began, and so has not read its first slices. */
static struct check_member *find_member(struct coordinator *coordinator, uint64_t replica)
{
	for (unsigned i = 0; i < REPLICAS_MAX; i++)
		if (coordinator->members[i].report.replica == replica)
			return &coordinator->members[i];
	return NULL;
}

/* Starts to wait for the slice that this copy has reached, unless that is the current one. */
static void follow_position(struct node *node, struct coordinator *coordinator)
{
	const struct copy_check_position position = driver_check_position(coordinator->hosted->driver);
	const struct membership *members = members_of(coordinator->hosted);
	const uint64_t now_ns = node_now_ns(node);

	if (position.entry == coordinator->entry)
		return;
	for (unsigned i = 0; i < REPLICAS_MAX; i++) {
		struct check_member *member = &coordinator->members[i];
		const bool holds_data = i < members->count && !member_is_witness(&members->at[i]);

		if (position.index != coordinator->index)
			*member = (struct check_member){ .report.replica = holds_data ? members->at[i].replica : 0 };
		if (!has_left(&member->report))
			member->report.state = SLICE_PENDING;
		member->heard_ns = member->waited_ns = now_ns;
	}
	coordinator->index = position.index;
	coordinator->entry = position.entry;
	coordinator->ask_ns = coordinator->advanced_ns = now_ns;
}

void coordinator_take_report(struct node *node, uint64_t from, const struct copy_report *report)
{
	struct hosted *hosted = node_hosted(node, report->group);
	struct coordinator *coordinator = hosted != NULL ? hosted->copy_check->coordinator : NULL;

	if (coordinator == NULL)
		return;
	follow_position(node, coordinator);
	const struct membership *members = members_of(hosted);
	const uint64_t now_ns = node_now_ns(node);

	for (const struct member *sender = members->at; sender < members->at + members->count; sender++) {
		struct check_member *member = find_member(coordinator, sender->replica);
		/* A node that lacks the replica cannot name it. */
		const bool matches = report->replica == sender->replica || report->state == SLICE_ABSENT;

		if (sender->node != from || !matches || member == NULL || report->entry != coordinator->entry ||
			!is_awaited(&member->report))
			continue;
		member->report = *report;
		member->report.replica = sender->replica;
		member->heard_ns = now_ns;
		if (report->state == SLICE_ERASING)
			member->waited_ns = now_ns;
		if (report->state == SLICE_READ || report->state == SLICE_LAST)
			member->interruptions = 0;
		if (report->state == SLICE_INTERRUPTED && ++member->interruptions == INTERRUPTIONS_MAX)
			member->report.state = SLICE_ABSENT;
		if (report->state == SLICE_INTERRUPTED)
			coordinator->retry_ns = now_ns + RETRY_MS * MS_NS;
		if (now_ns + report->rest_ms * MS_NS > coordinator->rested_ns)
			coordinator->rested_ns = now_ns + report->rest_ms * MS_NS;
		if (!is_awaited(report))
			node_wake(node, SERVICE_ID(copy_checks), 0);
	}
}

/* Asks for the reports that are missing, and gives up the members that will send none. True if some are still missing.
 */
static bool await_reports(struct node *node, struct coordinator *coordinator)
{
	const struct membership *members = members_of(coordinator->hosted);
	const struct copy_report question = {
		.group = coordinator->hosted->group, .entry = coordinator->entry, .state = SLICE_PENDING
	};
	const uint64_t now_ns = node_now_ns(node);
	const bool asks = now_ns >= coordinator->ask_ns;
	bool missing = false;

	if (asks)
		coordinator->ask_ns = now_ns + ASK_MS * MS_NS;
	for (const struct member *peer = members->at; peer < members->at + members->count; peer++) {
		struct check_member *member = find_member(coordinator, peer->replica);
		const bool own = peer->node == node_self(node);

		if (member == NULL || !is_awaited(&member->report))
			continue;
		if (own)
			check_send_report(node, peer->node, question.group, question.entry);
		else if (!liveness_alive(node_liveness(node), peer->node, now_ns) ||
			 now_ns - member->heard_ns > SILENT_MS * MS_NS)
			member->report.state = SLICE_ABSENT;
		else if (asks)
			check_send(node, peer->node, COPY_CHECK_VERB_ASK, &question);
		if (is_awaited(&member->report) && now_ns - member->waited_ns > SLOW_MS * MS_NS)
			member->report.state = SLICE_ABSENT;
		missing |= is_awaited(&member->report);
	}
	return missing;
}

/* --- deciding ----------------------------------------------------------------------------------------------- */

static void propose_result(struct node *node, struct coordinator *coordinator, const struct copy_report reports[])
{
	const struct copy_check_position position = driver_check_position(coordinator->hosted->driver);
	struct copy_check_step step = { .kind = COPY_CHECK_END,
		.result = { .index = position.index, .began_us = position.began_us } };
	struct copy_check_history history;

	driver_check_history(coordinator->hosted->driver, &history);
	copy_check_compare(members_of(coordinator->hosted), reports, &history.undecided, &step.result);
	const enum copy_verdict verdict = copy_check_verdict(&step.result);
	const bool repeated = coordinator->counted == position.index; /* The proposal was refused. */

	coordinator->counted = position.index;
	copy_checks_state(node)->results[verdict] += !repeated;
	if (verdict == COPIES_NO_MAJORITY && !repeated)
		log_warn("the copies of a shard differ and have no majority; see `domctl doctor`",
			LOG_H("group", coordinator->hosted->group));
	coordinator_propose(node, coordinator, &step);
}

/* Every member has reported or has been given up. */
static void decide(struct node *node, struct coordinator *coordinator)
{
	const struct membership *members = members_of(coordinator->hosted);
	struct copy_report reports[REPLICAS_MAX];
	bool interrupted = false, more = false, abandoned = false;

	for (unsigned i = 0; i < members->count; i++) {
		const struct check_member *member = find_member(coordinator, members->at[i].replica);

		reports[i] = member != NULL ? member->report : (struct copy_report){ .state = SLICE_ABSENT };
		assert(!is_awaited(&reports[i]));
		interrupted |= reports[i].state == SLICE_INTERRUPTED;
		more |= reports[i].state == SLICE_READ;
		/* Without its own copy, the leader would lose the check's position at the next step. */
		abandoned |= members->at[i].node == node_self(node) && has_left(&reports[i]);
	}
	if (abandoned || (!interrupted && !more))
		propose_result(node, coordinator, reports);
	else if (node_now_ns(node) < coordinator->urgent_until_ns || node_now_ns(node) >= coordinator->rested_ns)
		propose_slice(node, coordinator, interrupted ? COPY_CHECK_REPEAT : COPY_CHECK_NEXT);
	else
		node_wake(node, SERVICE_ID(copy_checks), coordinator->rested_ns);
}

void coordinator_run(struct node *node, struct coordinator *coordinator)
{
	struct hosted *hosted = coordinator->hosted;
	struct copy_check_history history;

	driver_check_history(hosted->driver, &history);
	if (!check_can_lead(node, hosted) || (!coordinator->proposing && history.latest.index > coordinator->after)) {
		if (coordinator->rested_ns > copy_checks_state(node)->rested_ns)
			copy_checks_state(node)->rested_ns = coordinator->rested_ns; /* It delays the next check. */
		coordinator_drop(hosted);
		return;
	}
	node_wake(node, SERVICE_ID(copy_checks), node_now_ns(node) + RETRY_MS * MS_NS);
	follow_position(node, coordinator);
	if (coordinator->proposing || (coordinator->entry != 0 && await_reports(node, coordinator)) ||
		node_now_ns(node) < coordinator->retry_ns)
		return;
	if (coordinator->entry == 0)
		propose_slice(node, coordinator, COPY_CHECK_BEGIN);
	else
		decide(node, coordinator);
}
