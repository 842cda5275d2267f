#include "tools/cli/autopilot_wait.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tools/cli/errors.h"
#include "tools/cli/signing.h"
#include "tools/cli/wait.h"

enum { POLL_MS = 100, WAIT_DEFAULT_MS = 300000 };

/* The operation that a refusal names; 0 if there is none, or if this kind of change does not wait. */
static uint64_t blocking_operation(const struct change *change, dom_call *call)
{
	static const char marker[] = "operation ";

	if (!change_has_trait(change->kind, CHANGE_AWAITS_AUTOPILOT))
		return 0;
	const char *at = dom_call_status(call) == DOM_CONFLICT ? strstr(dom_call_message(call), marker) : NULL;
	return at == NULL ? 0 : strtoull(at + strlen(marker), NULL, 10);
}

bool started_by_autopilot(const struct cluster_map *map, uint64_t operation)
{
	for (unsigned i = 0; i < map->controller.decision_count; i++)
		if (map->controller.decisions[i].operation == operation)
			return true;
	return false;
}

/* Returns true once the operation has ended, and false if it is an operator's or the time is up. */
static bool await_operation(struct session *session, uint64_t id, struct wait *wait, int *code)
{
	struct outage_watch watch = { 0 };
	bool announced = false;

	for (; !wait_expired(wait); wait_pause(wait)) {
		*code = session_refresh(session);
		if (*code != EXIT_OK)
			return false;
		if (id >= session->map->id_next)
			continue; /* The node that answered has yet to hear of it. */
		if (!announced && !started_by_autopilot(session->map, id))
			return false;
		if (!announced && !session->invocation->quiet)
			fprintf(stderr, "waiting for the autopilot's operation %llu\n", (unsigned long long)id);
		announced = true;
		const struct map_operation *operation = map_operation_find(session->map, id);
		if (operation == NULL || operation->state != OPERATION_RUNNING)
			return true;
		*code = session_watch_operations(
			session, &watch, &id, 1, "nothing was changed, because the autopilot's operation comes first");
		if (*code != EXIT_OK)
			return false;
	}
	return false;
}

dom_call *autopilot_wait_and_change(struct session *session, const struct change *change, int *code)
{
	const struct invocation *invocation = session->invocation;
	struct wait wait = wait_begin(invocation, wait_timeout_ms(invocation, WAIT_DEFAULT_MS), POLL_MS);

	*code = EXIT_OK;
	for (uint64_t awaited = 0;;) {
		dom_call *call = signing_send_change(session, change, code);

		if (call == NULL)
			return NULL;
		const uint64_t id = dom_call_wait(call) == DOM_OK ? 0 : blocking_operation(change, call);
		if ((id == 0 || id == awaited || !await_operation(session, id, &wait, code)) && *code == EXIT_OK)
			return call;
		dom_call_free(call);
		if (*code != EXIT_OK)
			return NULL;
		awaited = id;
	}
}
