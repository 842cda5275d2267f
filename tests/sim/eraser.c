/* See eraser.h. */
#include "tests/sim/eraser.h"

#include <stdlib.h>
#include <string.h>

#include "policy/erasure/scope.h"
#include "tests/sim/story.h"

enum { POLL_MS = 20, PATIENCE_MS = 60000, DELETE_TIMEOUT_S = 3, POLL_TIMEOUT_S = 1 };

static struct {
	struct client_process client;
	bool deleting;
	enum status deletion;
	struct erase_request request;
	uint8_t encoded[4096];
	size_t encoded_size; /* 0 before a round's first plan. */
	struct polled {
		uint64_t request, sent_ns; /* Request 0: it has answered. */
		struct erase_start start;
		bool confirmed;
	} nodes[WORLD_NODES_MAX];
	bool rechecking, found;
} eraser;

void eraser_start(struct world *world, unsigned region)
{
	memset(&eraser, 0, sizeof(eraser));
	client_process_init(&eraser.client, world, region);
	eraser.client.number = ERASER_CLIENT;
	client_process_ask_map(&eraser.client);
}

void eraser_stop(void)
{
	eraser.client.stopped = true;
	client_process_clear(&eraser.client);
}

static void delete_finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	(void)operation, (void)reply;
	eraser.deleting = false;
	eraser.deletion = action->status;
}

static bool try_delete(const struct restore_name *name, bool again)
{
	struct client_process *client = &eraser.client;
	struct operation_spec spec = { .operation = name->is_subject ? OPERATION_SUBJECT_JOB : OPERATION_DELETE,
		.task = name->is_subject ? SUBJECT_TASK_ERASE : SUBJECT_TASK_NONE,
		.home = name->is_subject && again ? RESTORE_JOB_HOME : NULL,
		.level = READ_STRONG,
		.key = bytes_text(name->text),
		.deadline_ns = client->world->now_ns + DELETE_TIMEOUT_S * (uint64_t)WORLD_SECOND,
		.lanes = &client->lanes };

	if (!lanes_take(&client->lanes, &spec.ticket))
		abort();
	eraser.deleting = true;
	client_operation_start(client_operation_new(client, delete_finished, NULL), &spec);
	while (eraser.deleting)
		if (!world_step(client->world))
			return false;
	lanes_return(&client->lanes, &spec.ticket);
	world_log(client->world, "eraser: deletion of %s: %s", name->text, status_name(eraser.deletion));
	return eraser.deletion == STATUS_OK || eraser.deletion == STATUS_NOT_FOUND;
}

void eraser_delete(const struct restore_name *name, bool again)
{
	struct world *world = eraser.client.world;
	const uint64_t end_ns = world->now_ns + PATIENCE_MS * UINT64_C(1000000);

	while (world->failure[0] == '\0' && !try_delete(name, again)) {
		if (world->now_ns > end_ns)
			world_fail(world, "%s cannot be deleted: %s", name->text, status_name(eraser.deletion));
		story_wait_ms(world, POLL_MS);
	}
}

/* Starts over if the confirmations so far do not suffice for the newest map. */
static void plan(const struct cluster_map *map, const struct restore_name *name, uint64_t home)
{
	static struct erase_request newer;
	const struct erase_target target = { .kind = name->is_subject ? ERASE_SUBJECT : ERASE_KEY,
		.name = bytes_text(name->text),
		.shard_key = bytes_text(name->text),
		.policy_count = 1,
		.policies = { home } };
	struct packer packer;

	if (erase_plan(map, &target, &newer) != STATUS_OK)
		abort();
	if (eraser.encoded_size > 0 && erase_plan_covers(&eraser.request, &newer))
		return;
	memset(eraser.nodes, 0, sizeof(eraser.nodes));
	eraser.rechecking = false;
	/* As the salt of a receipt does, this makes each round's request unique. */
	memcpy(newer.name_digest, &eraser.client.requests, sizeof(eraser.client.requests));
	newer.requester_name = bytes_text(eraser.client.world->admin.name);
	pack_init(&packer, eraser.encoded, sizeof(eraser.encoded));
	erase_request_encode(&newer, &packer);
	eraser.encoded_size = packer.size;
	if (erase_request_decode(pack_result(&packer), &eraser.request) != STATUS_OK)
		abort();
}

static void send_poll(const struct erase_query *query, unsigned slot)
{
	struct client_process *client = &eraser.client;
	struct polled *polled = &eraser.nodes[slot];
	struct message message = { .kind = MESSAGE_ADMIN, .request = ++client->requests };
	uint8_t body[sizeof(eraser.encoded) + 128];
	struct packer packer;

	polled->request = message.request;
	polled->sent_ns = client->world->now_ns;
	pack_init(&packer, body, sizeof(body));
	erase_poll_encode(bytes_of(eraser.encoded, eraser.encoded_size), polled->start, query, &packer);
	message.admin.verb = bytes_text(ERASE_VERB);
	message.admin.body = pack_result(&packer);
	world_request(client->world, client->number, client->region, &client->world->admin, slot, &message);
}

/* True if every node of the plan has confirmed. */
static bool poll_unconfirmed(const struct restore_name *name)
{
	struct world *world = eraser.client.world;
	const struct cluster_map *map = world_newest_map(world);
	const uint64_t home = map_policy_by_name(map, RESTORE_JOB_HOME)->id;
	const struct bytes text = bytes_text(name->text);
	const struct bytes prefix = bytes_of(text.data, map_binding_of(map, text)->prefix_size);
	struct erase_query query = { .evidence = true, .home = home };
	bool all = true;

	if (name->is_subject)
		query = (struct erase_query){ .evidence = true, .subject = name->hash };
	plan(map, name, home);
	for (uint32_t i = 0; i < eraser.request.node_count; i++) {
		const unsigned slot = story_slot_of(world, eraser.request.nodes[i].id);
		const struct polled *polled = &eraser.nodes[slot];

		query.known = !name->is_subject && map_node_has_copy(map, home, world->nodes[slot].id) ? text : prefix;
		all = all && polled->confirmed;
		if (!polled->confirmed &&
			(polled->request == 0 ||
				world->now_ns > polled->sent_ns + POLL_TIMEOUT_S * (uint64_t)WORLD_SECOND))
			send_poll(&query, slot);
	}
	return all;
}

bool eraser_confirm(const struct restore_name *name)
{
	struct world *world = eraser.client.world;

	eraser.encoded_size = 0;
	eraser.found = false;
	for (unsigned ms = 0; !eraser.found && world->failure[0] == '\0'; ms += POLL_MS) {
		if (ms > PATIENCE_MS)
			world_fail(world, "the erasure of %s is still unconfirmed after %u ms", name->text, ms);
		if (poll_unconfirmed(name)) {
			if (eraser.rechecking)
				return true;
			eraser.rechecking = true;
			for (unsigned slot = 0; slot < world->node_count; slot++)
				eraser.nodes[slot].confirmed = false;
		}
		story_wait_ms(world, POLL_MS);
	}
	return false;
}

static void take_answer(unsigned slot, const struct message_reply *reply)
{
	struct world *world = eraser.client.world;
	struct erase_answer answer;

	if (reply->status != STATUS_OK || erase_answer_decode(reply->detail, &answer) != STATUS_OK) {
		world_fail(world, "node %u refuses a poll: %s", slot, status_name(reply->status));
		return;
	}
	eraser.nodes[slot] = (struct polled){ .start = answer.start, .confirmed = answer.outcome.confirmed };
	eraser.found |= answer.found_in != 0;
	if (answer.outcome.confirmed)
		return;
	eraser.rechecking = false;
	world_log(world, "eraser: node %u: %.*s", slot, (int)answer.outcome.reason.size,
		(const char *)answer.outcome.reason.data);
}

void eraser_replied(const struct message *message)
{
	for (unsigned slot = 0; slot < eraser.client.world->node_count; slot++) {
		if (eraser.nodes[slot].request == message->request) {
			take_answer(slot, &message->reply);
			return;
		}
	}
	client_process_replied(&eraser.client, message);
}
