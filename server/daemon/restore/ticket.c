/* See ticket.h. Each step goes to all nodes at once, and only to those that have completed the earlier ones. */
#include "server/daemon/restore/ticket.h"

#include <unistd.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "client/admin.h"
#include "policy/erase_request.h"
#include "server/node/backup/restore.h"

enum { CALL_TIMEOUT_MS = 2000, POLL_US = 5000, WAIT_S = 60, START_SIZE = 16 };

struct round {
	struct restore_gate *gate;
	const struct cluster_map *map;
	/* By position in the map. */
	bool left_out[MAP_NODES_MAX];
	uint8_t registrations[MAP_NODES_MAX][sizeof(uint64_t)];
	dom_call *calls[MAP_NODES_MAX];
};

/* The body of both verbs is an ID, followed by the node's previous answer or by zeros. NULL if the node is left out,
 * or there is no memory or no client. */
static dom_call *ask(const struct round *round, uint32_t node, const char *verb, uint64_t id, struct bytes answer)
{
	struct restore_gate *gate = round->gate;
	uint8_t body[sizeof(id) + START_SIZE];
	struct packer packer;
	dom_call *call = NULL;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, id);
	pack_raw(&packer, answer.data, answer.size);
	pthread_mutex_lock(&gate->lock);
	if (gate->client != NULL && !round->left_out[node])
		call = client_admin(
			gate->client, round->map->nodes[node].id, verb, pack_result(&packer), CALL_TIMEOUT_MS);
	pthread_mutex_unlock(&gate->lock);
	return call;
}

static bool answers_with(dom_call *call, size_t size)
{
	return call != NULL && dom_call_wait(call) == DOM_OK && dom_call_value(call, 0).size == size;
}

/* Registers the ticket the first time, and opens it the second. */
static void send_ticket(struct round *round, uint64_t ticket)
{
	const size_t size = sizeof(round->registrations[0]);

	for (uint32_t i = 0; i < round->map->node_count; i++)
		round->calls[i] = ask(round, i, RESTORE_VERB_TICKET, ticket, bytes_of(round->registrations[i], size));
	for (uint32_t i = 0; i < round->map->node_count; i++) {
		round->left_out[i] = !answers_with(round->calls[i], size);
		if (!round->left_out[i])
			memcpy(round->registrations[i], dom_call_value(round->calls[i], 0).data, size);
		dom_call_free(round->calls[i]);
	}
}

/* A node answers with the start of its work while it is still storing, and with nothing once it is done. */
static enum status await_flush(
	struct round *round, uint32_t node, uint64_t target, uint64_t end_ns, struct backup_error *error)
{
	dom_call *call = round->calls[node];
	enum status status = STATUS_OK;

	while (answers_with(call, START_SIZE) && !round->gate->stop && clock_boot_ns() < end_ns) {
		dom_call *earlier = call;

		usleep(POLL_US);
		call = ask(
			round, node, ERASE_VERB_FLUSH, target, bytes_of(dom_call_value(earlier, 0).data, START_SIZE));
		dom_call_free(earlier);
	}
	round->left_out[node] = !answers_with(call, 0);
	if (call != NULL && (answers_with(call, START_SIZE) || dom_call_status(call) == DOM_INVALID))
		status = backup_fail(error, STATUS_IO, "%s cannot store exclusions in the target: %s",
			round->map->nodes[node].place.text,
			dom_call_status(call) == DOM_OK ? "timed out" : dom_call_message(call));
	dom_call_free(call);
	return status;
}

static enum status flush(struct round *round, uint64_t target, struct backup_error *error)
{
	static const uint8_t no_start[START_SIZE];
	const uint64_t end_ns = clock_boot_ns() + WAIT_S * SECOND_NS;
	enum status status = STATUS_OK;

	for (uint32_t i = 0; i < round->map->node_count; i++)
		round->calls[i] = ask(round, i, ERASE_VERB_FLUSH, target, bytes_of(no_start, sizeof(no_start)));
	for (uint32_t i = 0; i < round->map->node_count; i++) {
		const enum status outcome = await_flush(round, i, target, end_ns, error);

		status = outcome != STATUS_OK ? outcome : status;
	}
	return status;
}

enum status restore_ticket_take(struct restore_gate *gate, const struct cluster_map *map, uint64_t target,
	uint64_t ticket, struct backup_error *error)
{
	const struct backup_target *listed = backup_target_find(&map->backup, target);
	const bool fenced = map_feature(map, FEATURE_RESTORE_FENCE);
	struct round round = { .gate = gate, .map = map };

	if (listed == NULL) /* It would get no more exclusions. */
		return backup_fail(error, STATUS_NOT_FOUND, "the target was removed; add it again");
	if (fenced)
		send_ticket(&round, ticket);
	const enum status status = listed->read_only ? STATUS_OK : flush(&round, target, error);

	if (gate->stop)
		return restore_cancelled(error);
	if (status == STATUS_OK && fenced)
		send_ticket(&round, ticket);
	return status;
}
