/* See state.h. Runs on the loop; child N is the open poll of node N. */
#include "client/erasure/state.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/random.h"
#include "base/time_units.h"
#include "client/composite.h"
#include "policy/erasure/scope.h"
#include "policy/erasure/state.h"
#include "policy/map/outage.h"
#include "policy/map/subject.h"

enum { INQUIRY_MS = 2500, LISTING_MS = 10000, PAUSE_MS = 25 };

struct polled_node {
	uint64_t due_ns; /* Of the next poll; UINT64_MAX once its answer is final. */
	bool answered;
	struct erase_state state;
};

struct inquiry {
	struct composite composite;
	struct erase_request request; /* Only the nodes' IDs are valid after the first step. */
	struct buffer *body;	      /* Of every poll; NULL before the first step. */
	struct polled_node *nodes;    /* In the order of the request. */
	bool with_targets;
};

static void release(struct composite *composite)
{
	struct inquiry *inquiry = (struct inquiry *)composite;

	buffer_unref(inquiry->body);
	free(inquiry->nodes);
}

/* NULL: no memory. */
static struct buffer *encode_poll(
	const struct erase_request *request, uint64_t nonce, const struct subject *subject, bool with_targets)
{
	const struct erase_query query = { .evidence = true,
		.level5 = with_targets,
		.known = bytes_of(subject->binding->prefix, subject->binding->prefix_size),
		.subject = subject->hash };
	const struct erase_start start = { .ns = nonce };
	struct packer inner, outer;

	pack_init(&inner, NULL, 0);
	erase_request_encode(request, &inner);
	struct buffer *encoded = buffer_new(inner.size), *body = NULL;

	if (encoded == NULL)
		return NULL;
	pack_init(&inner, encoded->data, encoded->size);
	erase_request_encode(request, &inner);
	pack_init(&outer, NULL, 0);
	erase_poll_encode(buffer_bytes(encoded), start, &query, &outer);
	if ((body = buffer_new(outer.size)) != NULL) {
		pack_init(&outer, body->data, body->size);
		erase_poll_encode(buffer_bytes(encoded), start, &query, &outer);
	}
	buffer_unref(encoded);
	return body;
}

static enum status plan(const struct dom_call *call, struct inquiry *inquiry)
{
	const struct cluster_map *map = router_map(call->client->router);
	struct erase_target target = { .kind = ERASE_SUBJECT, .name = call->key, .shard_key = call->key };
	struct subject subject;
	uint64_t nonce;

	if (subject_of_key(map, call->key, &subject) != SUBJECT_KEY_USER)
		return STATUS_INVALID;
	for (unsigned i = 0; i < subject.binding->among_count; i++)
		if (!erase_target_add(&target, subject.binding->among[i]))
			return STATUS_TOO_LARGE;
	target.now_us = router_start_us(call->client->router, 0, client_now());
	enum status status = erase_plan(map, &target, &inquiry->request);

	if (status == STATUS_OK)
		status = random_bytes(&nonce, sizeof(nonce));
	if (status != STATUS_OK)
		return status;
	inquiry->nodes = calloc(inquiry->request.node_count, sizeof(*inquiry->nodes));
	inquiry->body = encode_poll(
		&inquiry->request, nonce, &subject, inquiry->with_targets && map_feature(map, FEATURE_ERASE_FOUND));
	return inquiry->nodes != NULL && inquiry->body != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

/* False: the call has ended. */
static bool take_poll(struct dom_call *call, struct polled_node *node, const dom_call *poll)
{
	const dom_bytes answer = dom_call_value(poll, 0);
	char message[MESSAGE_SIZE];

	if (poll->status == DOM_RESIDENCY_REFUSED || poll->status == DOM_ACCESS_DENIED) {
		snprintf(message, sizeof(message), "%s", poll->message);
		call->refused_by_node = true;
		call_end(call, (enum status)poll->status, message);
		return false;
	}
	node->answered = poll->status == DOM_OK && erase_state_decode(bytes_of(answer.data, answer.size), &node->state);
	const bool repeats = node->answered ? !node->state.is_final : poll->status == DOM_BUSY;

	node->due_ns = repeats ? client_now() + (uint64_t)PAUSE_MS * MS_NS : UINT64_MAX;
	return true;
}

static void add_silent_node(const struct cluster_map *map, uint64_t id, struct erase_state *state)
{
	const struct map_node *node = map_node_find(map, id);
	struct erase_wait wait = { 0 };

	if (node == NULL)
		return;
	snprintf(wait.text, sizeof(wait.text), "node %s in region %s did not answer", map_node_name(map, id),
		map->regions[node->region].name);
	/* NOLINTNEXTLINE(*-too-small-loop-variable): the bound is a small constant. */
	for (; wait.stage < ERASE_STAGES; wait.stage++)
		erase_state_add_wait(state, &wait);
}

static void finish(struct dom_call *call, const struct inquiry *inquiry)
{
	struct erase_state state = { .is_final = true };
	uint8_t encoded[sizeof(state)];
	struct packer packer;

	for (uint32_t i = 0; i < inquiry->request.node_count; i++) {
		const struct erase_state *own = &inquiry->nodes[i].state;

		if (!inquiry->nodes[i].answered) {
			add_silent_node(router_map(call->client->router), inquiry->request.nodes[i].id, &state);
			state.has_gaps = true;
			continue;
		}
		state.has_gaps |= own->has_gaps;
		state.erased_us = own->erased_us > state.erased_us ? own->erased_us : state.erased_us;
		state.recorded_us = own->recorded_us > state.recorded_us ? own->recorded_us : state.recorded_us;
		for (unsigned j = 0; j < own->wait_count; j++)
			erase_state_add_wait(&state, &own->waits[j]);
		for (unsigned j = 0; j < own->target_count; j++)
			erase_state_add_target(&state, own->targets[j]);
	}
	if (state.erased_us == 0)
		state.erased_us = state.recorded_us;
	pack_init(&packer, encoded, sizeof(encoded));
	erase_state_encode(&state, &packer);
	assert(!packer.overflow);
	call_end(call, call_set_value(call, pack_result(&packer), 0) ? STATUS_OK : STATUS_NO_MEMORY, NULL);
}

/* False: the call has ended. */
static bool poll_node(struct dom_call *call, struct inquiry *inquiry, uint32_t at)
{
	const dom_call *poll = inquiry->composite.children[at];
	struct polled_node *node = &inquiry->nodes[at];

	if (poll != NULL && !poll->done)
		return true;
	if (poll != NULL && !take_poll(call, node, poll))
		return false;
	composite_drop(call, at);
	if (node->due_ns > client_now()) {
		composite_wake_at(call, node->due_ns);
		return true;
	}
	return composite_adopt(call, at,
		client_admin(call->client, inquiry->request.nodes[at].id, ERASE_STATE_VERB, buffer_bytes(inquiry->body),
			2 * INQUIRY_MS));
}

static void step(struct dom_call *call)
{
	struct inquiry *inquiry = (struct inquiry *)call->composite;
	bool open = false;

	if (!composite_has_feature(call, FEATURE_ERASURE_RECORDS, "the state of an erasure needs feature level 4"))
		return;
	const enum status status = inquiry->body == NULL ? plan(call, inquiry) : STATUS_OK;

	if (status != STATUS_OK) {
		call_end(call, status, status == STATUS_INVALID ? "no subject binding covers this name" : NULL);
		return;
	}
	for (uint32_t i = 0; i < inquiry->request.node_count; i++) {
		if (!poll_node(call, inquiry, i))
			return;
		open |= inquiry->nodes[i].due_ns != UINT64_MAX;
	}
	if (open && client_now() < inquiry->composite.deadline_ns)
		composite_wake_at(call, inquiry->composite.deadline_ns);
	else
		finish(call, inquiry);
}

static dom_call *submit(dom_client *client, dom_bytes subject, bool with_targets)
{
	static const struct bytes none;
	struct inquiry *inquiry = calloc(1, sizeof(*inquiry));
	struct dom_call *call = inquiry == NULL
					? NULL
					: call_new(client, &call_kind_composite, bytes_of(subject.data, subject.size),
						  none, none, with_targets ? LISTING_MS : INQUIRY_MS);

	if (call == NULL) {
		free(inquiry);
		return NULL;
	}
	inquiry->with_targets = with_targets;
	inquiry->composite.step = step;
	inquiry->composite.release = release;
	return composite_submit(call, &inquiry->composite);
}

dom_call *client_erasure_state(dom_client *client, dom_bytes subject)
{
	return submit(client, subject, false);
}

dom_call *client_erasure_state_with_targets(dom_client *client, dom_bytes subject)
{
	return submit(client, subject, true);
}
