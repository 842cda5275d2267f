/* See erasure/uploads.h. Writes the key's LARGE_ERASURE row, and polls until the collector has deleted it. The polls
 * are transactions, which need no read access. Runs on the loop.
 *
 * While that row exists, the collector ignores the leases of older uploads, and it deletes the row last. So every
 * earlier upload of the key is gone before nodes are asked to purge their files. */
#include "client/erasure/uploads.h"

#include <stdlib.h>

#include "client/composite.h"
#include "wire/large.h"

enum { POLL_FIRST_NS = 2000000, POLL_MAX_NS = 200000000 };

struct erase_uploads {
	struct composite composite;
	bool requested;	   /* The row has been written. */
	uint64_t pause_ns; /* Before the next poll. */
};

static void send(struct dom_call *call, uint8_t kind)
{
	const struct large_key row = { call->key, LARGE_ROW_UPLOAD, LARGE_ERASURE, 0 };
	const struct bytes none = bytes_of(NULL, 0);
	uint8_t memory[TXN_PART_HEAD_MAX + LARGE_KEY_SIZE];
	dom_options options = DOM_OPTIONS;
	struct packer parts;

	options.timeout_ms = composite_left_ms(call);
	options.actor = &call->actor;
	options.policy = call->policy[0] != '\0' ? call->policy : NULL;
	options.written_for = call->written_for != NULL ? call->written_for->text : NULL;
	pack_init(&parts, memory, sizeof(memory));
	large_pack_part(&parts, kind, &row, 0, none);
	dom_call *child = client_call(call->client, OPERATION_TXN, none, pack_result(&parts), none, &options);
	if (child != NULL)
		child->erases = true;
	(void)!composite_adopt(call, 0, child != NULL ? call_submit(child) : NULL);
}

static void step(struct dom_call *call)
{
	struct erase_uploads *state = (struct erase_uploads *)call->composite;
	const dom_call *child = state->composite.children[0];
	char message[MESSAGE_SIZE];

	if (child == NULL) {
		send(call, state->requested ? TXN_EXPECT : TXN_PUT);
		return;
	}
	if (!child->done)
		return;
	const enum dom_status status = child->status;
	const bool waits = status == (state->requested ? DOM_CONFLICT : DOM_OK);
	const uint64_t next_ns = client_now() + state->pause_ns;
	memcpy(message, child->message, sizeof(message));
	call->refused_by_node = child->refused_by_node;
	composite_drop(call, 0);
	if (waits && next_ns < state->composite.deadline_ns) {
		state->requested = true;
		state->pause_ns = state->pause_ns < POLL_MAX_NS / 2 ? 2 * state->pause_ns : POLL_MAX_NS;
		composite_wake_at(call, next_ns);
	} else if (waits || status == DOM_UNKNOWN_OUTCOME) {
		call_end(call, STATUS_TIMED_OUT,
			"cannot confirm yet that no chunk of a large value is left; repeat the erasure");
	} else {
		call_end(call, (enum status)status, message);
	}
}

dom_call *client_erase_uploads(dom_client *client, struct bytes key, const dom_options *options)
{
	const struct bytes none = bytes_of(NULL, 0);
	struct erase_uploads *state = calloc(1, sizeof(*state));
	dom_call *call = state != NULL ? client_call(client, OPERATION_DELETE, key, none, none, options) : NULL;

	if (call == NULL) {
		free(state);
		return NULL;
	}
	state->composite.step = step;
	state->pause_ns = POLL_FIRST_NS;
	return composite_submit(call, &state->composite);
}
