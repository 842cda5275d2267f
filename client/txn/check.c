/* dom_txn_check(): whether a transaction's conditions all held at one instant. It is a composite, whose child 0 tries
 * with read access. If that is refused, child 1 commits the conditions, which a writer may do. The dom_* function runs
 * on any thread, and the rest on the loop. See docs/internals/transactions.md. */
#include "client/txn/check.h"

#include <stdlib.h>

#include "client/composite.h"
#include "client/txn/builder.h"
#include "client/txn/get_many.h"

enum { AS_READER, AS_WRITER };

struct check {
	struct composite composite;
	uint32_t count;
	bool has_ranges;
};

static dom_options options_of(const struct dom_call *call)
{
	return (dom_options){ .size = sizeof(dom_options),
		.timeout_ms = composite_left_ms(call),
		.session = call->session,
		.policy = call->policy[0] != '\0' ? call->policy : NULL,
		.actor = &call->actor };
}

static const char *place_of(const struct dom_call *call)
{
	return call->written_for != NULL ? call->written_for->text : NULL;
}

dom_options txn_check_read_options(const struct dom_call *call)
{
	dom_options options = options_of(call);

	options.read_for = place_of(call);
	return options;
}

struct dom_call *txn_check_child(const struct dom_call *call, dom_txn *txn)
{
	dom_options options = options_of(call);

	options.written_for = place_of(call);
	struct dom_call *commit = txn_builder_finish(txn, &options);
	if (commit == NULL)
		return NULL;
	commit->only_locks = true;
	commit->trace = call->trace;
	return commit;
}

/* A version was current before the check began, and is never reused. If a read still finds it, it was therefore current
 * at that beginning, so one round is enough. An absent key could have come and gone, which takes two. */
static dom_call *start_read(const struct dom_call *call, uint32_t count)
{
	dom_bytes *keys = calloc(count, sizeof(*keys));
	unsigned flags = GET_MANY_VERSIONS | GET_MANY_ONCE;
	const dom_options options = txn_check_read_options(call);
	struct unpacker parts;
	struct txn_part part;

	if (keys == NULL)
		return NULL;
	unpack_init(&parts, call->value);
	for (uint32_t i = 0; txn_part_next(&parts, &part); i++) {
		keys[i] = (dom_bytes){ part.key.data, part.key.size };
		if (part.version == 0)
			flags = GET_MANY_VERSIONS;
	}
	dom_call *read = count == 1 && !map_feature(router_map(call->client->router), FEATURE_TRANSACTIONS)
				 ? dom_get(call->client, keys[0], &options)
				 : get_many_start(call->client, keys, count, &options, flags);
	free(keys);
	return read;
}

static dom_call *start_commit(const struct dom_call *call, bool only_locks)
{
	dom_txn *txn = dom_txn_new(call->client);
	struct unpacker parts;
	struct txn_part part;

	if (txn == NULL)
		return NULL;
	for (unpack_init(&parts, call->value); txn_part_next(&parts, &part);)
		txn_builder_append(txn, &part);
	struct dom_call *commit = txn_check_child(call, txn);
	if (commit == NULL)
		return NULL;
	commit->only_locks = only_locks;
	return call_submit(commit);
}

void txn_check_end_like(struct dom_call *call, const struct dom_call *child)
{
	if (child->status == DOM_UNKNOWN_OUTCOME)
		call_end(call, STATUS_TIMED_OUT, "a shard did not answer until the timeout");
	else if (child->status != DOM_OK && child->row_count > 0 && !call_copy_row(call, &child->rows[0]))
		call_end(call, STATUS_NO_MEMORY, NULL);
	else
		composite_end_like(call, child, NULL);
}

static void compare_versions(struct dom_call *call, const struct dom_call *read)
{
	struct unpacker parts;
	struct txn_part part;

	unpack_init(&parts, call->value);
	for (size_t i = 0; txn_part_next(&parts, &part); i++) {
		const uint64_t version = i < read->row_count ? read->rows[i].version : 0;

		if (version == part.version)
			continue;
		call->version = version;
		call_end(call, call_set_key(call, part.key, version) ? STATUS_CONFLICT : STATUS_NO_MEMORY, NULL);
		return;
	}
	call_end(call, STATUS_OK, NULL);
}

static void reader_ended(struct dom_call *call, const struct dom_call *child)
{
	const enum dom_status status = child->status;
	const bool lacks_level =
		status == DOM_INVALID && !map_feature(router_map(call->client->router), FEATURE_TRANSACTIONS);
	/* The get of a large value fails, but has its row. */
	const bool has_versions = child->operation == OPERATION_GET
					  ? status == DOM_NOT_FOUND || child->row_count > 0
					  : child->operation == OPERATION_GET_MANY && status == DOM_OK;

	if (has_versions)
		compare_versions(call, child);
	else if (status == DOM_ACCESS_DENIED || status == DOM_RESIDENCY_REFUSED || lacks_level)
		(void)!composite_adopt(call, AS_WRITER, start_commit(call, false));
	else
		txn_check_end_like(call, child);
}

static void check_step(struct dom_call *call)
{
	const struct check *check = (struct check *)call->composite;
	const struct dom_call *reader = check->composite.children[AS_READER];
	const struct dom_call *writer = check->composite.children[AS_WRITER];

	if (reader == NULL)
		(void)!composite_adopt(
			call, AS_READER, check->has_ranges ? start_commit(call, true) : start_read(call, check->count));
	else if (writer == NULL && reader->done)
		reader_ended(call, reader);
	else if (writer != NULL && writer->done) /* If both are refused, the reader's is the right to ask for. */
		txn_check_end_like(call, writer->status == DOM_ACCESS_DENIED || writer->status == DOM_RESIDENCY_REFUSED
						 ? reader
						 : writer);
}

dom_call *dom_txn_check(dom_txn *txn, const dom_options *options)
{
	static const struct bytes none;

	if (txn->status == DOM_OK && (txn->sum.written > 0 || txn->sum.expected == 0))
		txn_builder_refuse(txn, DOM_INVALID,
			txn->sum.written > 0 ? "the transaction writes, so it must be committed"
					     : "the transaction is empty");
	dom_call *call = client_call(txn->client, OPERATION_GET, none,
		txn->status == DOM_OK ? pack_result(&txn->parts) : none, none, options);
	struct check *check = call != NULL && txn->status == DOM_OK ? calloc(1, sizeof(*check)) : NULL;

	if (check != NULL) {
		check->composite.step = check_step;
		check->count = txn->sum.expected;
		check->has_ranges = txn->sum.ranges > 0;
	} else if (call != NULL) {
		call_refuse(call, txn->status != DOM_OK ? txn->status : DOM_NO_MEMORY, txn->flaw);
	}
	dom_txn_free(txn);
	if (call == NULL)
		return NULL;
	return check != NULL ? composite_submit(call, &check->composite) : call_submit(call);
}
