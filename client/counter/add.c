/* dom_add(): one write, whose reply has the counter's value under the request's pad (wire/command_add.h). Also
 * dom_txn_add(). The dom_* functions run on any thread, and the rest on the loop. */
#include <stdlib.h>

#include "base/number.h"
#include "base/random.h"
#include "base/time_units.h"
#include "client/composite.h"
#include "client/txn/builder.h"
#include "client/txn/txn.h"
#include "wire/command_add.h"

static const char needs_level[] = "counters need feature level 4; run `domctl cluster upgrade finalize`";

/* Makes the counter's value the call's row. */
static bool keep_counter(struct dom_call *call, const struct message_reply *reply)
{
	char text[NUMBER_SIZE_MAX];
	struct addition addition;
	struct unpacker masked;
	const bool valid = addition_decode(call->value, &addition);

	assert(valid);
	unpack_init(&masked, reply->row_count > 0 ? reply->rows[0].value : bytes_of(NULL, 0));
	const int64_t counter = addition_unmask(&addition, unpack_u64(&masked));
	return call_set_value(call, bytes_of(text, number_write(text, counter)), reply->version);
}

static void add_finished(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	struct dom_call *call = run->call;
	const bool refused = action->status == STATUS_CONFLICT;

	single_note_reply(call, action, reply, node);
	if (refused && !action->answered) { /* The subject has no home, so the counter is absent. */
		const bool kept = call_set_value(call, bytes_text("0"), 0);

		assert(kept);
		call_end(call, STATUS_OUT_OF_BOUNDS, addition_out_of_bounds);
	} else if (!action->answered || (action->status != STATUS_OK && !refused)) {
		call_end(call, action->status, run->operation.text);
	} else if (refused && reply->row_count == 0) {
		const bool kept = call_set_value(call, bytes_of(NULL, 0), 0); /* The row names the key. */

		assert(kept);
		call_end(call, STATUS_INVALID, addition_not_integer);
	} else {
		const bool kept = keep_counter(call, reply);

		assert(kept); /* A call's own area has room for it. */
		call_end(call, refused ? STATUS_OUT_OF_BOUNDS : STATUS_OK, refused ? addition_out_of_bounds : NULL);
	}
}

static void add_start(struct dom_call *call);

static const struct call_kind add_kind = {
	.start = add_start,
	.finished = add_finished,
	.in_doubt = single_in_doubt,
	.single = true,
};

/* The call is a composite only until a new map has shown the feature level. */
static void await_level(struct dom_call *call)
{
	if (!composite_has_feature(call, FEATURE_ADD, needs_level))
		return;
	call->timeout_ns = composite_left_ms(call) * MS_NS;
	free(call->composite);
	call->composite = NULL;
	call->kind = &add_kind;
	single_start(call);
}

static bool never_in_doubt(const struct composite *composite)
{
	(void)composite;
	return false;
}

/* A node below the feature level cannot decode the request. */
static void add_start(struct dom_call *call)
{
	if (map_feature(router_map(call->client->router), FEATURE_ADD)) {
		single_start(call);
		return;
	}
	call->composite = calloc(1, sizeof(*call->composite));
	if (call->composite == NULL) {
		call_end(call, STATUS_NO_MEMORY, NULL);
		return;
	}
	call->composite->step = await_level;
	call->composite->in_doubt = never_in_doubt;
	call->composite->deadline_ns = client_now() + call->timeout_ns;
	call->kind = &call_kind_composite;
	call->kind->start(call);
}

/* Returns why there is no such addition, or NULL. */
static const char *encode_addition(
	int64_t amount, int64_t min, int64_t max, uint8_t encoded[ADDITION_SIZE], struct bytes *value)
{
	struct addition addition = { .amount = amount, .min = min, .max = max };

	*value = bytes_of(NULL, 0);
	if (min > max)
		return "the lower bound is above the upper bound";
	if (random_bytes(&addition.pad, sizeof(addition.pad)) != STATUS_OK)
		return "the system gives no random numbers; allow getrandom(2)";
	*value = addition_encode(&addition, encoded);
	return NULL;
}

void dom_txn_add(dom_txn *txn, dom_bytes key, int64_t amount, int64_t min, int64_t max)
{
	struct txn_part part = { .kind = TXN_ADD, .key = bytes_of(key.data, key.size) };
	uint8_t encoded[ADDITION_SIZE];
	const char *flaw = encode_addition(amount, min, max, encoded, &part.value);

	if (flaw != NULL && txn->status == DOM_OK)
		txn_builder_refuse(txn, DOM_INVALID, flaw);
	client_txn_add(txn, &part);
}

dom_call *dom_add(
	dom_client *client, dom_bytes key, int64_t amount, int64_t min, int64_t max, const dom_options *options)
{
	uint8_t encoded[ADDITION_SIZE];
	struct bytes value;
	const char *flaw = encode_addition(amount, min, max, encoded, &value);
	dom_call *call = client_call_checked(
		client, OPERATION_ADD, bytes_of(key.data, key.size), value, bytes_of(NULL, 0), options);

	if (call == NULL)
		return NULL;
	if (flaw != NULL)
		call_refuse(call, DOM_INVALID, flaw);
	call->kind = &add_kind;
	return call_submit(call);
}

int64_t dom_call_counter(const dom_call *call)
{
	const dom_bytes value = dom_call_value(call, 0);
	int64_t counter;

	return number_parse(bytes_of(value.data, value.size), &counter) ? counter : 0;
}
