/* Keeps a subject's requests in its home if that policy has owners. The directory and the other homes have nodes
 * outside that policy's places, so their word is not enough to send a key elsewhere: each owned home must first say
 * that it does not hold the subject. This is rule SO3 (subject_flow.c). SO5 (policy/consent/own_home.c) is the
 * exception for a home that does not answer, and SO7 that for a read in the caller's own home.
 *
 * An operation has one request open at a time. It asks the farthest home itself, and separate operations, called
 * rechecks, ask the others meanwhile. They leave their answers in a struct owned_check. */
#include <assert.h>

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
/* How long the answers to rechecks count for further operations. */
static const uint64_t CHECK_VALID_NS = 4000 * MS_NS;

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

static uint32_t owned_besides(const struct operation_machine *operation, uint64_t home)
{
	const struct map_binding *binding = operation->subject.subject.binding;
	uint32_t owned = 0;

	for (unsigned i = 0; i < binding->among_count; i++)
		if (binding->among[i] != home && must_ask(operation, binding->among[i]))
			owned |= (uint32_t)1 << i;
	return owned;
}

uint32_t subject_owned_left(const struct operation_machine *operation)
{
	const struct subject_flow *flow = &operation->subject;

	return flow->owned_asked == UINT32_MAX ? 0
					       : owned_besides(operation, flow->candidate.home) & ~flow->owned_asked;
}

/* Makes the first of these homes the `visited` one, and returns its bit. */
static uint32_t visit_first(struct subject_flow *flow, uint32_t homes)
{
	assert(homes != 0);
	const int first = __builtin_ctz(homes);

	flow->visited = flow->subject.binding->among[first];
	return (uint32_t)1 << first;
}

/* 0 if the binding no longer has that home. */
static uint32_t visited_bit(const struct subject_flow *flow)
{
	for (unsigned i = 0; i < flow->subject.binding->among_count; i++)
		if (flow->subject.binding->among[i] == flow->visited)
			return (uint32_t)1 << i;
	return 0;
}

/* A front end's request comes from its user's place. */
static const struct place *caller_of(const struct operation_machine *operation)
{
	const struct place *user = operation->subject.asked.written_for;

	return user != NULL ? user : &operation->router->place;
}

bool subject_may_skip_owned(const struct operation_machine *operation)
{
	const struct subject_flow *flow = &operation->subject;
	const struct cluster_map *map = router_map(operation->router);
	const struct policy *home = map_policy_find(map, flow->candidate.home);
	const struct policy *silent = map_policy_find(map, flow->visited);

	return home != NULL && silent != NULL &&
	       home_is_usable_without(map, flow->subject.binding, home, silent, caller_of(operation));
}

static struct route *visited_route(const struct operation_machine *operation)
{
	const struct subject_flow *flow = &operation->subject;
	const struct map_shard *shard =
		router_shard_at(router_map(operation->router), flow->visited, flow->subject.hash.low);

	return shard != NULL ? router_route_of(operation->router, shard->id) : NULL;
}

/* A home's shards usually share their fate, so a caller's wait or a first silence counts for all of them. A recheck of
 * a silent shard counts only for those that have not answered since, or one lost shard would keep the others skipped.
 * Their silence may have run out while the recheck waited. */
void subject_note_owned(struct operation_machine *operation, bool answered, uint64_t now_ns)
{
	const struct subject_flow *flow = &operation->subject;
	struct route *visited = visited_route(operation);
	uint32_t count;
	const struct map_shard *shards = map_shards_of(router_map(operation->router), flow->visited, &count);

	if (visited == NULL)
		return;
	const bool for_all = flow->asked.task != SUBJECT_TASK_RECHECK || visited->silent_until_ns == 0;

	visited->silent_until_ns = answered ? 0 : now_ns + SILENCE_VALID_NS;
	for (uint32_t i = 0; i < count && !answered; i++) {
		struct route *route = router_route_of(operation->router, shards[i].id);

		if (for_all || route->silent_until_ns != 0)
			route->silent_until_ns = visited->silent_until_ns;
	}
}

/* True if the `visited` home was silent a moment ago, and may be skipped. */
static bool skips_unasked(struct operation_machine *operation, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	struct route *route = visited_route(operation);

	if (route == NULL || now_ns >= route->silent_until_ns || !subject_may_skip_owned(operation))
		return false;
	if (now_ns >= route->recheck_ns) {
		route->recheck_ns = now_ns + RECHECK_PERIOD_NS;
		flow->rechecks |= visited_bit(flow);
	}
	return true;
}

/* --- questions in the background ---------------------------------------------------------------------------- */

/* A check's bits hold only for one list of homes. */
static struct hash128 check_key(const struct subject_flow *flow)
{
	return (struct hash128){ .low = flow->cache_key.low, .high = flow->cache_key.high ^ flow->homes_digest };
}

static struct owned_check *find_check(struct operation_machine *operation)
{
	return hash_slots_find(&router_subjects(operation->router)->checks, check_key(&operation->subject));
}

static bool is_about(const struct owned_check *check, const struct subject_place *place)
{
	return check->home == place->home && check->id == place->id;
}

static bool is_current(const struct owned_check *check, const struct subject_flow *flow, uint64_t now_ns)
{
	return check != NULL && is_about(check, &flow->candidate) && now_ns < check->began_ns + CHECK_VALID_NS;
}

static void note_recheck(struct operation_machine *operation, uint32_t home_bit, uint64_t now_ns)
{
	const struct subject_flow *flow = &operation->subject;
	struct owned_check *check = hash_slots_take(&router_subjects(operation->router)->checks, check_key(flow));

	if (!is_current(check, flow, now_ns))
		*check = (struct owned_check){
			.head = check->head, .home = flow->candidate.home, .id = flow->candidate.id, .began_ns = now_ns
		};
	check->asking |= home_bit;
	check->asked_ns = now_ns;
}

bool operation_takes_recheck(struct operation_machine *operation, uint64_t now_ns, struct operation_spec *spec,
	uint8_t key[SUBJECT_ROW_KEY_MAX])
{
	struct subject_flow *flow = &operation->subject;

	if (operation->step == STEP_NONE || flow->rechecks == 0 || flow->map_epoch != router_epoch(operation->router))
		return false;
	const int first = __builtin_ctz(flow->rechecks);

	*spec = (struct operation_spec){ .operation = OPERATION_GET,
		.level = READ_STRONG,
		.task = SUBJECT_TASK_RECHECK,
		.key = subject_row_key(&flow->subject, SUBJECT_ROW_MARKER, key),
		.policy = flow->subject.binding->among[first],
		.deadline_ns = now_ns + RECHECK_TIMEOUT_NS };
	flow->rechecks &= flow->rechecks - 1;
	note_recheck(operation, (uint32_t)1 << first, now_ns);
	return true;
}

/* SO6: an unchecked place becomes a checked one with the last denial, and gives way to a home that holds the subject.
 */
void subject_note_recheck(
	struct operation_machine *operation, bool answered, const struct subject_place *held, uint64_t now_ns)
{
	const uint32_t home_bit = visited_bit(&operation->subject);
	struct owned_check *check = find_check(operation);
	struct subject_slot *slot = subject_cached(operation, false);

	assert(answered || held == NULL);
	subject_note_owned(operation, answered, now_ns);
	if (check == NULL || operation->started_ns < check->began_ns)
		return;
	check->denied = answered && held == NULL ? check->denied | home_bit : check->denied & ~home_bit;
	check->contradicted |= held != NULL;
	if (slot == NULL || !slot->place.unchecked || !is_about(check, &slot->place))
		return;
	if (held != NULL)
		slot->place = *held;
	slot->place.unchecked = check->contradicted || (owned_besides(operation, check->home) & ~check->denied) != 0;
}

void subject_recheck_finished(struct operation_machine *operation)
{
	const struct subject_flow *flow = &operation->subject;
	struct owned_check *check = find_check(operation);

	if (check != NULL && operation->started_ns >= check->began_ns &&
		flow->map_epoch == router_epoch(operation->router))
		check->asking &= ~visited_bit(flow);
}

/* --- the next step ------------------------------------------------------------------------------------------ */

/* SO7: a read does not wait for the owned homes if SO5 would let it skip each of them, and the candidate has a copy in
 * the caller's region. Its key goes there only once that home has shown an open marker. No write takes this way, and
 * no read once an owned home has said that it holds the subject. */
static bool may_read_at_own_home(struct operation_machine *operation, uint32_t left)
{
	struct subject_flow *flow = &operation->subject;
	const struct cluster_map *map = router_map(operation->router);
	const struct policy *home = map_policy_find(map, flow->candidate.home);

	if (operation_is_write(flow->asked.operation) || flow->waits_for_owned ||
		router_restore_version(operation->router) != 0 || home == NULL ||
		!home_is_local(map, home, caller_of(operation)))
		return false;
	while (left != 0) {
		left &= ~visit_first(flow, left);
		if (!subject_may_skip_owned(operation))
			return false;
	}
	return true;
}

/* Passes over the homes that are known to be silent, or whose recheck has been open for as long as this operation
 * would have waited itself. */
static void skip_silent(struct operation_machine *operation, uint32_t overdue, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;

	for (uint32_t left = subject_owned_left(operation); left != 0;) {
		const uint32_t home_bit = visit_first(flow, left);

		left &= ~home_bit;
		if ((overdue & home_bit) != 0 && subject_may_skip_owned(operation))
			subject_note_owned(operation, false, now_ns);
		if (skips_unasked(operation, now_ns)) {
			flow->owned_asked |= home_bit;
			flow->owned_skipped = true;
		}
	}
}

/* The others have then usually answered by the time that this one has. */
static uint32_t visit_farthest(struct operation_machine *operation, uint32_t homes, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	uint32_t farthest = 0, farthest_us = 0;

	while (homes != 0) {
		const uint32_t home_bit = visit_first(flow, homes);
		const uint32_t us = subject_distance_us(operation, flow->visited, now_ns);

		homes &= ~home_bit;
		if (farthest == 0 || us > farthest_us) {
			farthest = home_bit;
			farthest_us = us;
		}
	}
	return visit_first(flow, farthest);
}

enum subject_step subject_next_owned_step(struct operation_machine *operation, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;

	if (subject_owned_left(operation) == 0)
		return STEP_REQUEST;
	const struct owned_check *found = find_check(operation);
	const struct owned_check check = is_current(found, flow, now_ns) ? *found : (struct owned_check){ 0 };
	const uint32_t overdue = now_ns >= check.asked_ns + subject_stall_ns(flow, now_ns) ? check.asking : 0;

	flow->owned_asked |= check.denied;
	flow->waits_for_owned |= check.contradicted;
	skip_silent(operation, overdue, now_ns);
	const uint32_t left = subject_owned_left(operation), unasked = left & ~check.asking;

	if (left == 0)
		return STEP_REQUEST;
	flow->rechecks |= unasked;
	if (may_read_at_own_home(operation, left)) {
		flow->visited = flow->candidate.home;
		flow->owned_skipped |= flow->candidate_open;
		return flow->candidate_open ? STEP_REQUEST : STEP_ASK_OWN; /* SO7 */
	}
	if ((left & (unasked | overdue)) == 0) {
		(void)visit_first(flow, left);
		return STEP_AWAIT_OWNED;
	}
	const uint32_t home_bit = visit_farthest(operation, left & (unasked | overdue), now_ns);

	flow->rechecks &= ~home_bit;
	flow->owned_asked |= home_bit;
	return STEP_ASK_OWNED;
}
