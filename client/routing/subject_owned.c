/* Keeps a subject's requests in its home if that policy has owners. The directory and the other homes have nodes
 * outside that policy's places, so their word is not enough to send a key elsewhere: each owned home must first say
 * that it does not hold the subject. This is rule O3 in docs/internals/subjects.md. */
#include "client/routing/subject_flow.h"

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
