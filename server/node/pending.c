/* See pending.h. */
#include "server/node/pending.h"

#include <assert.h>
#include <string.h>

#include "base/buffer.h"
#include "server/node/counts.h"
#include "server/node/node_internal.h"

const struct pending_type pending_unobserved = { .kind = PENDING_INTERNAL };

struct pending *pending_take(struct node *node, const struct pending_type *type, uint64_t *token)
{
	uint32_t at = node->pending_free;

	if (at == 0 && node->pending_used == PENDING_MAX)
		return NULL;
	if (at == 0) {
		at = ++node->pending_used;
		node->pending[at - 1].generation = 1;
	}
	struct pending *pending = &node->pending[at - 1];

	assert(pending->kind == PENDING_FREE);
	node->pending_free = pending->next_free;
	pending->type = type;
	pending->kind = (uint8_t)type->kind;
	node->pending_count++;
	*token = pending_token(node, pending);
	return pending;
}

uint64_t pending_token(const struct node *node, const struct pending *pending)
{
	return (uint64_t)pending->generation << 32 | ((uint32_t)(pending - node->pending) + 1);
}

struct pending *pending_find(struct node *node, uint64_t token)
{
	const uint32_t at = (uint32_t)token;

	if (at == 0 || at > PENDING_MAX)
		return NULL;
	struct pending *pending = &node->pending[at - 1];

	return pending->kind != PENDING_FREE && pending->generation == token >> 32 ? pending : NULL;
}

void pending_release(struct node *node, struct pending *pending)
{
	const uint32_t generation = pending->generation + 1;

	assert(pending->kind != PENDING_FREE);
#define CALL_HOOK(name) name(node, pending);
	RELEASE_HOOKS(CALL_HOOK)
	if (pending->type->released != NULL)
		pending->type->released(node, pending);
	if (pending->key != NULL)
		buffer_unref(pending->key);
	if (pending->after != NULL)
		buffer_unref(pending->after);
	buffer_unref(pending->read.parts);
	memset(pending, 0, offsetof(struct pending, place));
	pending->place.text[0] = '\0';
	actor_clear(&pending->actor);
	pending->generation = generation;
	pending->next_free = node->pending_free;
	node->pending_free = (uint32_t)(pending - node->pending) + 1;
	node->pending_count--;
}

void pending_proposed(struct node *node, struct hosted *hosted, uint64_t token, const struct driver_outcome *outcome)
{
	struct pending *pending = pending_find(node, token);
	struct driver_outcome busy;

	if (pending == NULL)
		return;
	if (outcome->status == STATUS_LOCKED) { /* This status never leaves the node. */
		node->counts->lock_timeouts++;
		pending->lock_timed_out = true;
		busy = *outcome;
		busy.status = STATUS_BUSY;
		outcome = &busy;
	}
	if (pending->type->proposed != NULL)
		pending->type->proposed(node, hosted, pending, outcome);
	else
		pending_release(node, pending);
}

void pending_readable(struct node *node, struct hosted *hosted, uint64_t token, enum status status, uint64_t leader)
{
	struct pending *pending = pending_find(node, token);

	if (pending != NULL)
		pending->type->readable(node, hosted, pending, status, leader);
}

bool node_slots_are_scarce(const struct node *node)
{
	return node->pending_count > PENDING_MAX / 2;
}

/* Closing is rare, so a walk over the slots in use is cheaper than a list that every request has to maintain. What the
 * requests have proposed goes on. */
void node_connection_closed(struct node *node, uint64_t connection)
{
#define CALL_DISCONNECT_HOOK(name) name(node, connection);
	DISCONNECT_HOOKS(CALL_DISCONNECT_HOOK)
	for (uint32_t i = 0, kept = 0; i < node->pending_used && kept < node->pending_count; i++) {
		struct pending *pending = &node->pending[i];

		if (pending->kind == PENDING_FREE)
			continue;
		if (pending->kind != PENDING_INTERNAL && pending->connection == connection)
			pending_release(node, pending);
		else
			kept++;
	}
}
