/* client/attempt.c: see client/attempt.h. */
#include "client/routing/attempt.h"

#include <assert.h>

#include "base/large_key.h"
#include "base/time_units.h"
#include "client/routing/patience.h"
#include "client/routing/router_internal.h"
#include "client/routing/stall.h"

enum {
	REFUSING_MS = 1000, /* A replica that refuses strong reads for this long is not just seeing a leader change. */
	AVOID_MS = 2000,    /* It is then asked last for this long. */
	FULL_LINK_POLL_MS = 100,
};

static bool is_write(const struct operation_machine *operation)
{
	return operation_is_write(operation->spec.operation);
}

/* It is answered when there is something to tell. */
static bool waits_there(const struct operation_machine *operation)
{
	return operation_has_trait(operation->spec.operation, REQUEST_LONG_POLL);
}

/* A scan's pages differ too much to say anything of the node. */
static bool teaches(const struct operation_machine *operation)
{
	return !operation_has_trait(operation->spec.operation, REQUEST_BULK | REQUEST_LONG_POLL);
}

/* What is still unanswered took at least so long: the slow ones would else never count. */
void attempts_learn_unanswered(const struct operation_machine *operation, uint64_t now_ns)
{
	for (unsigned i = 0; i < operation->open_count && teaches(operation); i++) {
		const struct operation_attempt *open = &operation->open[i];
		patience_learn_unanswered(operation->router, open->node, is_write(operation), now_ns - open->sent_ns);
	}
}

static bool was_tried(const struct operation_machine *operation, uint64_t node)
{
	for (unsigned i = 0; i < operation->tried_count; i++)
		if (operation->tried[i] == node)
			return true;
	return false;
}

static void mark_tried(struct operation_machine *operation, uint64_t node)
{
	if (!was_tried(operation, node) && operation->tried_count < REPLICAS_MAX)
		operation->tried[operation->tried_count++] = node;
}

/* Sent there in this round and still unanswered: once more tells nothing new before the others were asked. */
static bool is_open_at(const struct operation_machine *operation, uint64_t node)
{
	if (!was_tried(operation, node))
		return false;
	for (unsigned i = 0; i < operation->open_count; i++)
		if (operation->open[i].node == node)
			return true;
	return false;
}

/* NULL unless the operation is a strong read of that shard. */
static struct refuser *refuser_of(const struct operation_machine *operation, uint64_t shard)
{
	if (is_write(operation) || operation->spec.level != READ_STRONG)
		return NULL;
	struct route *route = router_route_of(operation->router, shard);

	return route != NULL ? &route->refuser : NULL;
}

void attempt_note_refusal(const struct operation_machine *operation, uint64_t node, uint64_t now_ns)
{
	struct refuser *refuser = refuser_of(operation, operation->target.shard);

	if (refuser == NULL)
		return;
	if (refuser->node != node)
		*refuser = (struct refuser){ .node = node, .first_ns = now_ns };
	refuser->last_ns = now_ns;
}

/* A replica that has a full disk, or is cut off from the others, refuses every strong read. Asking it first would add a
 * round trip to each. */
static void put_refuser_last(
	const struct operation_machine *operation, uint64_t *nodes, unsigned count, uint64_t now_ns)
{
	const struct refuser *refuser = refuser_of(operation, operation->target.shard);

	if (refuser == NULL || refuser->last_ns - refuser->first_ns < REFUSING_MS * MS_NS ||
		now_ns - refuser->last_ns >= AVOID_MS * MS_NS)
		return;
	for (unsigned i = 0; i + 1 < count; i++) {
		if (nodes[i] == refuser->node && !router_is_suspect(operation->router, nodes[i + 1], now_ns)) {
			nodes[i] = nodes[i + 1];
			nodes[i + 1] = refuser->node;
		}
	}
}

/* The replicas that were not tried in this round, best first. A write that may have been proposed goes to the leader,
 * who knows what became of it. */
unsigned attempts_untried(struct operation_machine *operation, uint64_t now_ns, uint64_t nodes[REPLICAS_MAX])
{
	unsigned left = 0,
		 count = router_candidates(operation->router, operation->target.shard, operation->spec.operation,
			 operation_may_have_been_proposed(operation), now_ns, nodes);
	put_refuser_last(operation, nodes, count, now_ns);
	bool near = count > 2 && router_is_near(operation->router, nodes[0]);
	router_want(operation->router, nodes, near ? 2 : count, now_ns);
	operation->has_nobody = count == 0;
	for (unsigned i = 0; i < count; i++) {
		if (nodes[i] == operation->spec.only_node) {
			nodes[0] = nodes[i];
			count = 1;
		}
	}
	for (unsigned i = 0; i < count; i++)
		if (!was_tried(operation, nodes[i]))
			nodes[left++] = nodes[i];
	return left;
}

/* The leader, if this client knows it, may send there, and has no answer outstanding from there. */
uint64_t attempt_leader(const struct operation_machine *operation, uint64_t now_ns)
{
	uint64_t leader = router_leader_guess(operation->router, operation->target.shard);
	if (leader == 0 || was_tried(operation, leader) ||
		!router_may_send(operation->router, operation->target.policy, leader) ||
		router_is_suspect(operation->router, leader, now_ns))
		return 0;
	return leader;
}

/* Where to send now, and where a read would go next; 0: none is left in this round. */
uint64_t attempt_choose(struct operation_machine *operation, uint64_t now_ns, uint64_t *next)
{
	uint64_t hint = operation->hint, nodes[REPLICAS_MAX];
	operation->hint = 0;
	*next = 0;
	if (hint != 0 && operation->hints_left > 0 && !is_open_at(operation, hint)) {
		operation->hints_left--;
		if (router_may_send(operation->router, operation->target.policy, hint))
			return hint;
	}
	unsigned count = attempts_untried(operation, now_ns, nodes);
	*next = count > 1 ? nodes[1] : 0;
	return count > 0 ? nodes[0] : 0;
}

struct operation_attempt *attempt_find(struct operation_machine *operation, uint32_t number)
{
	for (unsigned i = 0; i < operation->open_count; i++)
		if (operation->open[i].number == number)
			return &operation->open[i];
	return NULL;
}

/* When another is asked beside this attempt, if nothing comes before; 0: none. */
static uint64_t plan_second(
	const struct operation_machine *operation, uint64_t node, uint64_t next, bool second, uint64_t now_ns)
{
	const struct operation_spec *spec = &operation->spec;
	if (waits_there(operation) || operation_has_trait(spec->operation, REQUEST_OF_FEED) ||
		operation->seconds == OPERATION_SECONDS_MAX || operation->open_count == OPERATION_OPEN_MAX)
		return 0;
	if (!is_write(operation)) {
		next = next != 0 ? next : attempt_leader(operation, now_ns);
		return next == 0 ? 0
				 : now_ns + patience_read_ns(operation->router, operation->target.shard, node, next,
						    operation_has_trait(spec->operation, REQUEST_BULK));
	}
	uint64_t leader = second ? 0 : attempt_leader(operation, now_ns);
	return leader == 0 ? 0 : now_ns + patience_write_ns(operation->router, operation->target.shard, node, leader);
}

/* A second question came to nothing: the first one is still on its way. */
bool attempt_falls_back(struct operation_machine *operation, const struct operation_attempt *ended, uint64_t now_ns)
{
	const struct operation_attempt *first = NULL;
	for (unsigned i = 0; ended->second && i < operation->open_count; i++)
		if (operation->open[i].silent_ns > now_ns && (!first || operation->open[i].number > first->number))
			first = &operation->open[i];
	if (!first)
		return false;
	operation->attempt_current = first->number;
	operation->second_ns = 0;
	return true;
}

struct operation_attempt *attempt_push(
	struct operation_machine *operation, uint64_t node, uint64_t next, bool second, uint64_t now_ns)
{
	uint64_t silence_ns = patience_silence_ns(operation->router, node,
		is_write(operation) || operation_has_trait(operation->spec.operation, REQUEST_OF_FEED));
	if (operation->spec.operation == OPERATION_FEED_READ)
		silence_ns += (uint64_t)operation->spec.staleness_max_ms * 1000000;
	else if (waits_there(operation))
		silence_ns += (uint64_t)CHANGES_WAIT_MS * 1000000;
	assert(operation->open_count < OPERATION_OPEN_MAX);
	mark_tried(operation, node);
	router_node_tried(operation->router, node, now_ns);
	operation->attempt_current = ++operation->attempt_last;
	struct operation_attempt *attempt = &operation->open[operation->open_count++];
	*attempt = (struct operation_attempt){ .number = operation->attempt_current,
		.second = second,
		.retry = operation->maybe_proposed || operation->open_count > 1,
		.node = node,
		.shard = operation->target.shard,
		.sent_ns = now_ns,
		.silent_ns = now_ns + silence_ns };
	operation->second_ns = plan_second(operation, node, next, second, now_ns);
	return attempt;
}

/* A page, or a chunk of a large value. */
static bool is_bulk(const struct operation_machine *operation)
{
	return operation_has_trait(operation->spec.operation, REQUEST_BULK | REQUEST_LONG_POLL) ||
	       key_is_internal(operation->spec.key);
}

static bool would_crowd_link(const struct operation_machine *operation, uint64_t now_ns)
{
	const struct downlink *link = &operation->router->downlink;

	return downlink_is_full(link, now_ns) && downlink_expects_large_reply(link, is_bulk(operation));
}

bool attempt_spend_hedge(const struct operation_machine *operation, uint64_t now_ns)
{
	struct downlink *link = &operation->router->downlink;

	if (would_crowd_link(operation, now_ns) || !downlink_can_spend(link, is_bulk(operation)) ||
		!patience_spend_hedge(operation->router))
		return false;
	downlink_spend(link, is_bulk(operation));
	return true;
}

void attempt_excuse(struct operation_machine *operation, uint32_t number, const struct request_progress *request,
	const struct link_progress *link, bool moves_deadline)
{
	struct operation_attempt *attempt = attempt_find(operation, number);
	const uint64_t excused_ns = progress_excused_ns(request, link);

	if (attempt == NULL || excused_ns <= attempt->excused_ns)
		return;
	const uint64_t more_ns = excused_ns - attempt->excused_ns;

	attempt->excused_ns = excused_ns;
	attempt->silent_ns += more_ns;
	/* A full link delivers in bursts and loses packets, and such a pause would look like a slow node. */
	if (excused_ns >= DOWNLINK_FULL_MS * MS_NS || (link->frame_ns != 0 && link->overtaken_ns <= request->moved_ns))
		operation->second_ns = 0;
	if (number != operation->attempt_current)
		return;
	if (operation->second_ns != 0)
		operation->second_ns += more_ns;
	if (!moves_deadline && !operation_has_trait(operation->spec.operation, REQUEST_LONG_POLL | REQUEST_OF_FEED))
		return;
	operation->spec.deadline_ns += more_ns;
	if (operation->step != 0)
		operation->subject.asked.deadline_ns += more_ns;
}

/* Other connections can starve one for seconds on a full link. A read is then retried only within the budget. On a link
 * with room a duplicate harms nobody, so an empty budget does not keep the read at a dead node. */
static void charge_retry(struct operation_machine *operation, struct operation_attempt *silent, uint64_t now_ns)
{
	struct downlink *link = &operation->router->downlink;

	if (downlink_can_spend(link, is_bulk(operation)))
		downlink_spend(link, is_bulk(operation));
	else if (would_crowd_link(operation, now_ns))
		silent->silent_ns = now_ns + FULL_LINK_POLL_MS * MS_NS;
}

void attempts_review(struct operation_machine *operation, uint64_t now_ns)
{
	struct operation_attempt *current = attempt_find(operation, operation->attempt_current);

	if (current == NULL)
		return;
	if (!is_write(operation) && current->silent_ns <= now_ns && now_ns < operation->spec.deadline_ns)
		charge_retry(operation, current, now_ns);
	if (!is_write(operation) && operation->second_ns != 0) {
		const uint64_t worth_ns =
			current->sent_ns + downlink_duplicate_ns(&operation->router->downlink, is_bulk(operation));

		operation->second_ns = worth_ns > operation->second_ns ? worth_ns : operation->second_ns;
	}
	if (operation->second_ns != 0 && operation->second_ns < current->silent_ns)
		operation->until_ns = operation->second_ns;
	else
		operation->until_ns = current->silent_ns;
	if (operation->until_ns > operation->spec.deadline_ns)
		operation->until_ns = operation->spec.deadline_ns;
}

static uint64_t reply_size(const struct message_reply *reply)
{
	uint64_t size = reply->detail.size;

	for (uint32_t i = 0; i < reply->row_count; i++)
		size += reply->rows[i].key.size + reply->rows[i].value.size;
	return size;
}

void attempt_answered(const struct operation_machine *operation, const struct operation_attempt *attempt,
	const struct message_reply *reply, uint64_t now_ns)
{
	struct refuser *refuser = refuser_of(operation, attempt->shard);

	if (!is_write(operation))
		downlink_earn(&operation->router->downlink, is_bulk(operation), reply_size(reply));
	if (refuser != NULL && refuser->node == attempt->node)
		*refuser = (struct refuser){ 0 };
	if (teaches(operation))
		patience_learn(operation->router, attempt->node, is_write(operation), now_ns - attempt->sent_ns);
	attempts_learn_unanswered(operation, now_ns);
	stall_note_answer(operation, attempt->shard, now_ns);
}

/* Takes the attempt off the unanswered ones. False: it is not among them (it was answered before). */
bool attempt_close(struct operation_machine *operation, uint32_t attempt, struct operation_attempt *closed)
{
	struct operation_attempt *open = attempt_find(operation, attempt);
	if (!open)
		return false;
	*closed = *open;
	*open = operation->open[--operation->open_count];
	return true;
}
