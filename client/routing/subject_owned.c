/* Keeps a subject's requests in its home if that policy has owners. The directory and the other homes have nodes
 * outside that policy's places, so their word is not enough to send a key elsewhere: each owned home must first say
 * that it does not hold the subject. This is rule SO3 in docs/internals/subjects.md. SO5 is the exception for a home
 * that does not answer. */
#include "client/routing/router_internal.h"
#include "client/routing/subject_flow.h"
#include "policy/consent/own_home.h"

/* While an owned home is silent, one operation per period waits for it. */
static const uint64_t SILENT_PERIOD_NS = 2000 * (uint64_t)1000000;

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

void subject_note_owned(struct operation_machine *operation, bool answered, uint64_t now_ns)
{
	struct route *route = visited_route(operation);

	if (route != NULL)
		route->silent_until_ns = answered ? 0 : now_ns + SILENT_PERIOD_NS;
}

bool subject_skips_owned_unasked(struct operation_machine *operation, uint64_t now_ns)
{
	struct route *route = visited_route(operation);

	if (route == NULL || route->silent_until_ns == 0)
		return false;
	if (now_ns < route->silent_until_ns)
		return subject_may_skip_owned(operation);
	route->silent_until_ns = now_ns + SILENT_PERIOD_NS;
	return false;
}
