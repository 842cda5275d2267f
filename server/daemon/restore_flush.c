/* See restore_flush.h. A node answers with a token while it is still storing, and with nothing once it is done. */
#include "server/daemon/restore_flush.h"

#include <unistd.h>

#include "base/clock.h"
#include "client/admin.h"
#include "policy/erase_request.h"
#include "storage/backup/rules.h"

enum { CALL_TIMEOUT_MS = 2000, POLL_US = 5000, WAIT_S = 60, TOKEN_SIZE = 16 };

/* NULL if there is no memory or no client. */
static dom_call *ask(struct restore_gate *gate, uint64_t node, uint64_t target, const void *token)
{
	uint8_t body[sizeof(target) + TOKEN_SIZE];
	struct packer packer;
	dom_call *call = NULL;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, target);
	pack_raw(&packer, token, TOKEN_SIZE);
	pthread_mutex_lock(&gate->lock);
	if (gate->client != NULL)
		call = client_admin(gate->client, node, ERASE_VERB_FLUSH, pack_result(&packer), CALL_TIMEOUT_MS);
	pthread_mutex_unlock(&gate->lock);
	return call;
}

static bool is_pending(dom_call *call)
{
	return call != NULL && dom_call_wait(call) == DOM_OK && dom_call_value(call, 0).size == TOKEN_SIZE;
}

/* Frees the call. */
static enum status await_node(struct restore_gate *gate, const struct map_node *node, uint64_t target, dom_call *call,
	uint64_t end_ns, struct backup_error *error)
{
	while (is_pending(call) && !gate->stop && clock_boot_ns() < end_ns) {
		dom_call *earlier = call;

		usleep(POLL_US);
		call = ask(gate, node->id, target, dom_call_value(earlier, 0).data);
		dom_call_free(earlier);
	}
	if (call == NULL)
		return backup_no_memory(error);
	const enum dom_status answer = dom_call_status(call);
	enum status status = STATUS_OK;

	if (gate->stop)
		status = backup_fail(error, STATUS_CANCELLED, "the restore was cancelled");
	else if (is_pending(call) || answer == DOM_INVALID)
		status = backup_fail(error, STATUS_IO, "%s cannot store exclusions in the target: %s", node->place.text,
			answer == DOM_OK ? "timed out" : dom_call_message(call));
	dom_call_free(call);
	return status;
}

enum status restore_flush_exclusions(struct restore_gate *gate, uint64_t target, struct backup_error *error)
{
	static const uint8_t no_token[TOKEN_SIZE];
	const uint64_t end_ns = clock_boot_ns() + UINT64_C(1000000000) * WAIT_S;
	dom_call *calls[MAP_NODES_MAX];
	struct cluster_map *map = NULL;
	enum status status = restore_fetch_map(gate, &map, error);

	if (status != STATUS_OK)
		return status;
	const uint32_t count = map->node_count;
	for (uint32_t i = 0; i < count; i++)
		calls[i] = ask(gate, map->nodes[i].id, target, no_token);
	for (uint32_t i = 0; i < count; i++) {
		const enum status outcome = await_node(gate, &map->nodes[i], target, calls[i], end_ns, error);

		status = outcome != STATUS_OK ? outcome : status;
	}
	backup_rules_free(map);
	return status;
}
