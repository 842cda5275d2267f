/* See restore_planner.h. */
#include "tests/sim/restore_planner.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "tests/sim/caller.h"
#include "tools/cli/errors.h"
#include "tools/restore/plan.h"

enum { TIMEOUT_MS = 10000 };

/* Set while domctl's code runs, and not while it waits for the world. */
static struct domctl {
	struct caller *caller;
	FILE *output, *real_output; /* Its standard error, and the simulator's. */
} domctl;

static struct world *world_of_domctl(void)
{
	return domctl.caller->client.world;
}

/* A node that runs, since an administrator would choose one. */
static const struct world_node *endpoint(const struct world *world)
{
	const struct world_node *node = world->nodes;

	while (node->node == NULL)
		node++;
	return node;
}

/* Until the call has ended, or until that time. A failed world has no more events, so its time jumps. */
static void run_world(const struct sim_call *call, uint64_t until_ns)
{
	const struct domctl waiting = domctl;
	struct world *world = world_of_domctl();

	stderr = waiting.real_output;
	domctl.caller = NULL;
	while ((call == NULL || !call->ended) && world->now_ns < until_ns) {
		const struct heap_node *next = heap_min(&world->events);

		if (next == NULL || next->key > until_ns || !world_step(world))
			world->now_ns = until_ns;
	}
	domctl = waiting;
	stderr = waiting.output;
}

/* --- what the linker substitutes --- */

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses these names. */
#define WRAP(name) __typeof__(name) __wrap_##name, __real_##name
WRAP(clock_boot_ns);
WRAP(clock_wall_us);
WRAP(usleep);
WRAP(client_admin);
WRAP(client_map);
WRAP(client_map_of);
WRAP(dom_call_wait);
WRAP(dom_call_wait_for);
WRAP(dom_call_status);
WRAP(dom_call_message);
WRAP(dom_call_rows);
WRAP(dom_call_value);
WRAP(dom_call_free);
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

uint64_t __wrap_clock_boot_ns(void)
{
	return domctl.caller != NULL ? world_of_domctl()->now_ns : __real_clock_boot_ns();
}

uint64_t __wrap_clock_wall_us(void)
{
	if (domctl.caller == NULL)
		return __real_clock_wall_us();
	return world_wall_us(world_of_domctl()) + (uint64_t)endpoint(world_of_domctl())->wall_error_us;
}

int __wrap_usleep(useconds_t us)
{
	if (domctl.caller == NULL)
		return __real_usleep(us);
	run_world(NULL, world_of_domctl()->now_ns + us * UINT64_C(1000));
	return 0;
}

dom_call *__wrap_client_admin(
	dom_client *client, uint64_t node, const char *verb, struct bytes body, uint32_t timeout_ms)
{
	(void)client;
	return (dom_call *)caller_ask(
		domctl.caller, node != ADMIN_ANY_NODE ? node : endpoint(world_of_domctl())->id, verb, body, timeout_ms);
}

dom_call *__wrap_client_map_of(dom_client *client, uint64_t node, uint32_t timeout_ms)
{
	(void)client;
	return (dom_call *)caller_fetch_map(domctl.caller, node, timeout_ms);
}

dom_call *__wrap_client_map(dom_client *client, uint32_t timeout_ms)
{
	return __wrap_client_map_of(client, endpoint(world_of_domctl())->id, timeout_ms);
}

static const struct sim_call *modelled(const dom_call *call)
{
	return (const struct sim_call *)call;
}

enum dom_status __wrap_dom_call_status(const dom_call *call)
{
	return modelled(call)->ended ? (enum dom_status)modelled(call)->status : DOM_CLOSED;
}

enum dom_status __wrap_dom_call_wait(dom_call *call)
{
	run_world(modelled(call), modelled(call)->deadline_ns + 1);
	return __wrap_dom_call_status(call);
}

bool __wrap_dom_call_wait_for(dom_call *call, uint32_t timeout_ms)
{
	run_world(modelled(call), world_of_domctl()->now_ns + timeout_ms * MS_NS);
	return modelled(call)->ended;
}

const char *__wrap_dom_call_message(const dom_call *call)
{
	return modelled(call)->message;
}

size_t __wrap_dom_call_rows(const dom_call *call)
{
	return __wrap_dom_call_status(call) == DOM_OK;
}

dom_bytes __wrap_dom_call_value(const dom_call *call, size_t row)
{
	const struct bytes value =
		row < __wrap_dom_call_rows(call) ? buffer_bytes(modelled(call)->value) : bytes_of(NULL, 0);

	return (dom_bytes){ value.data, value.size };
}

void __wrap_dom_call_free(dom_call *call)
{
	sim_call_free((struct sim_call *)call);
}

/* --- planning --- */

static void give_flag(struct invocation *invocation, const struct flag *flag, const char *value)
{
	if (value == NULL)
		return;
	invocation->given[invocation->given_count].flag = flag;
	invocation->given[invocation->given_count++].value = value;
}

static void take_plan(const struct restore_plan *plan, struct planned_restore *planned)
{
	assert(plan->part_count <= PLANNED_PARTS_MAX);
	planned->roster.id = plan->request.id;
	planned->roster.count = plan->part_count;
	for (uint32_t i = 0; i < plan->part_count; i++) {
		struct restore_roster_part *part = &planned->roster.parts[i];

		planned->requests[i] = restore_request_of(plan, &plan->parts[i], RESTORE_WRITE);
		part->node = restore_node_of(plan, i);
		part->version = plan->parts[i].source.version;
		memcpy(part->policy, plan->parts[i].source.policy, sizeof(part->policy));
	}
}

static int run_planner(struct restore_flags flags, struct planned_restore *planned)
{
	static const struct flag prefix = { .name = "prefix" }, policy = { .name = "policy" }, to = { .name = "to" };
	static struct invocation invocation;
	static struct restore_plan plan;

	invocation = (struct invocation){ .quiet = true, .timeout_ms = TIMEOUT_MS };
	give_flag(&invocation, &prefix, flags.prefix);
	give_flag(&invocation, &policy, flags.policy);
	give_flag(&invocation, &to, flags.to);
	plan = (struct restore_plan){ .session.invocation = &invocation };
	int code = restore_parse_flags(&invocation, &plan);

	if (code == EXIT_OK)
		code = session_refresh_upto(&plan.session, world_newest_map(world_of_domctl())->epoch);
	if (code == EXIT_OK)
		code = restore_make_plan(&plan);
	if (code == EXIT_OK)
		take_plan(&plan, planned);
	restore_plan_clear(&plan);
	return code;
}

bool restore_planner_plan(struct world *world, struct restore_flags flags, struct planned_restore *planned)
{
	char *output = NULL;
	size_t size;

	if (world->failure[0] != '\0')
		return false;
	domctl = (struct domctl){ caller_new(world, endpoint(world)->region, &world->admin, false),
		restore_must(open_memstream(&output, &size)), stderr };
	stderr = domctl.output;
	const int code = run_planner(flags, planned);

	stderr = domctl.real_output;
	domctl.caller = NULL;
	fclose(domctl.output);
	world_log(world, "domctl plans a restore: %s", output);
	if (code != EXIT_OK)
		world_fail(world, "domctl cannot plan a restore: %s", output);
	free(output);
	return world->failure[0] == '\0';
}
