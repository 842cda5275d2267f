/* Keeps a subject's requests in its home if that policy has owners. The directory and the other homes have nodes
 * outside that policy's places, so their word is not enough to send a key elsewhere: each owned home must first say
 * that it does not hold the subject. This is rule SO3 (subject_flow.c). SO5 (policy/consent/own_home.c) is the
 * exception for a home that does not answer. */
#include "base/time_units.h"
#include "client/routing/router_internal.h"
#include "client/routing/subject_flow.h"
#include "policy/consent/own_home.h"

/* Operations that skip a silent home have it asked at most this often, without waiting for the answer. The period
 * counts from a recheck's start: counted from its failure, the next one could end after the silence. */
static const uint64_t RECHECK_PERIOD_NS = 500 * MS_NS;
/* A recheck gives up after a quarter of this, so it ends before the silence that it is to prolong. */
static const uint64_t RECHECK_TIMEOUT_NS = 4000 * MS_NS;
/* How long a home counts as silent after a question that it did not answer. This bounds how long a directory that
 * lies can mislead a client once the home is back (SO6). */
static const uint64_t SILENCE_VALID_NS = 2000 * MS_NS;

static bool must_ask(const struct operation_machine *operation, uint64_t home)
{
	const struct policy *policy = map_policy_find(router_map(operation->router), home);
	char why[ROUTER_WHY_MAX];

	return policy != NULL && policy->owners.count > 0 && subject_may_ask(operation, home, why) == STATUS_OK;
}

enum status subject_may_ask(const struct operation_machine *operation, uint64_t home, char why[ROUTER_WHY_MAX])
{
	if (router_may_access(operation->router, home, false, why) == STATUS_OK)
		return STATUS_OK;
	return router_may_access(operation->router, home, true, why);
}

uint64_t subject_next_owned_home(struct operation_machine *operation, uint64_t candidate)
{
	struct subject_flow *flow = &operation->subject;
	const struct map_binding *binding = flow->subject.binding;

	for (unsigned i = 0; i < binding->among_count; i++) {
		if (flow->owned_asked >> i & 1 || binding->among[i] == candidate ||
			!must_ask(operation, binding->among[i]))
			continue;
		flow->owned_asked |= (uint32_t)1 << i;
		return binding->among[i];
	}
	return 0;
}

bool subject_may_skip_owned(const struct operation_machine *operation)
{
	const struct subject_flow *flow = &operation->subject;
	const struct cluster_map *map = router_map(operation->router);
	const struct policy *home = map_policy_find(map, flow->candidate.home);
	const struct policy *silent = map_policy_find(map, flow->visited);
	/* A front end's request comes from its user's place. */
	const struct place *caller = flow->asked.written_for ? flow->asked.written_for : &operation->router->place;

	return home != NULL && silent != NULL &&
	       home_is_usable_without(map, flow->subject.binding, home, silent, caller);
}

static struct route *visited_route(const struct operation_machine *operation)
{
	const struct subject_flow *flow = &operation->subject;
	const struct map_shard *shard =
		router_shard_at(router_map(operation->router), flow->visited, flow->subject.hash.low);

	return shard != NULL ? router_route_of(operation->router, shard->id) : NULL;
}

/* A home's shards usually share their fate, so a caller's wait counts for all of them. A recheck counts only for those
 * that have not answered since, or one lost shard would keep the others skipped. Their silence may have run out while
 * the recheck waited. */
void subject_note_owned(struct operation_machine *operation, bool answered, uint64_t now_ns)
{
	const struct subject_flow *flow = &operation->subject;
	struct route *visited = visited_route(operation);
	uint32_t count;
	const struct map_shard *shards = map_shards_of(router_map(operation->router), flow->visited, &count);

	if (visited == NULL)
		return;
	visited->silent_until_ns = answered ? 0 : now_ns + SILENCE_VALID_NS;
	for (uint32_t i = 0; i < count && !answered; i++) {
		struct route *route = router_route_of(operation->router, shards[i].id);

		if (flow->asked.task != SUBJECT_TASK_RECHECK || route->silent_until_ns != 0)
			route->silent_until_ns = visited->silent_until_ns;
	}
}

bool subject_skips_owned_unasked(struct operation_machine *operation, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	struct route *route = visited_route(operation);

	if (route == NULL || now_ns >= route->silent_until_ns || !subject_may_skip_owned(operation))
		return false;
	if (now_ns >= route->recheck_ns && flow->recheck == 0) {
		route->recheck_ns = now_ns + RECHECK_PERIOD_NS;
		flow->recheck = flow->visited;
	}
	return true;
}

bool operation_takes_recheck(struct operation_machine *operation, uint64_t now_ns, struct operation_spec *spec,
	uint8_t key[SUBJECT_ROW_KEY_MAX])
{
	struct subject_flow *flow = &operation->subject;

	if (operation->step == STEP_NONE || flow->recheck == 0 || flow->map_epoch != router_epoch(operation->router))
		return false;
	*spec = (struct operation_spec){ .operation = OPERATION_GET,
		.level = READ_STRONG,
		.task = SUBJECT_TASK_RECHECK,
		.key = subject_row_key(&flow->subject, SUBJECT_ROW_MARKER, key),
		.policy = flow->recheck,
		.deadline_ns = now_ns + RECHECK_TIMEOUT_NS };
	flow->recheck = 0;
	return true;
}
