/* The call that is one operation, such as a get or a put. Features extend this kind by using its steps in their own
 * hooks. The dom_* functions run on any thread, and the rest on the loop. */
#include "client/client_internal.h"

bool single_prepare(struct dom_call *call, uint64_t now_ns, struct operation_spec *spec)
{
	struct lanes *lanes = &call->client->lanes;

	memset(spec, 0, sizeof(*spec));
	spec->operation = call->operation;
	spec->separable = call->separable;
	spec->written_for = call->written_for;
	spec->level = call->level;
	spec->staleness_max_ms = call->staleness_max_ms;
	spec->key = call->key;
	spec->value = call->value;
	spec->after = call->after;
	spec->version = call->version;
	spec->life_us = call->life_us;
	spec->expires_us = call->expires_us;
	spec->trace = call->trace;
	spec->guard = call->policy[0] != '\0' ? call->policy : NULL;
	spec->home = call->home[0] != '\0' ? call->home : NULL;
	spec->home_required = call->home_required;
	spec->task = call->task;
	spec->policy = call->directory;
	spec->map_epoch_min = call_map_epoch_min(call);
	spec->deadline_ns = now_ns + call->timeout_ns;
	spec->resend_margin_ns = call_resend_margin_ns(call);
	if (!operation_is_write(call->operation))
		return true;
	call->has_ticket = lanes_take(lanes, &call->ticket);
	if (!call->has_ticket) {
		call_end(call, STATUS_BUSY, "this client has too many writes in flight; wait for some to complete");
		return false;
	}
	spec->lanes = lanes;
	spec->ticket = call->ticket;
	return true;
}

void single_start(struct dom_call *call)
{
	struct operation_spec spec;

	if (call->client->own && embed_read(call))
		return;
	const uint64_t now_ns = client_now();
	if (single_prepare(call, now_ns, &spec))
		run_start(&call->run, &spec, now_ns);
}

void single_note_reply(
	struct dom_call *call, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	call->version = 0;
	call->degraded = false;
	call->copies = 0;
	if (!action->answered)
		return;
	call->version = reply->version;
	call->degraded = reply->degraded;
	call->more = reply->more && action->status == STATUS_OK; /* A chunk's transfer or a restore should yield. */
	if (operation_is_write(call->operation))
		call->copies = reply->copies;
	else
		call->staleness_ms = reply->staleness_ms;
	if (action->status == STATUS_UNKNOWN_OUTCOME)
		call_set_served_by(call, node);
	else
		call_saw(call, node, action->shard, reply->index, call->run.operation.target.map_epoch);
}

/* Always returns false. */
static bool fail(struct dom_call *call, enum status status, const char *message)
{
	call_end(call, status, message);
	return false;
}

static bool keep_value(struct dom_call *call, const struct message_reply *reply)
{
	if (reply->row_count != 1)
		return fail(call, STATUS_INVALID, "the node's reply has no value");
	if (!call_set_value(call, reply->rows[0].value, reply->rows[0].version))
		return fail(call, STATUS_NO_MEMORY, NULL);
	call->row.expires_us = reply->rows[0].expires_us;
	call->row.large = reply->rows[0].large;
	if (call->row.large && router_restore_version(call->client->router) == 0)
		return fail(call, STATUS_TOO_LARGE,
			"the value is larger than 1 MiB; stream it with dom_download_read, domctl or HTTP");
	return true;
}

bool single_keep_row(struct dom_call *call, const struct operation_action *action, const struct message_reply *reply)
{
	const struct operation_machine *operation = &call->run.operation;

	if (action->answered && action->status == STATUS_OK && operation_scope(call->operation) == REQUEST_ON_KEY &&
		!operation_is_write(call->operation))
		return keep_value(call, reply);
	if (action->status != STATUS_CONFLICT)
		return true;
	if (action->answered && reply->row_count == 1 &&
		!call_set_key(call, reply->rows[0].key, reply->rows[0].version))
		return fail(call, STATUS_NO_MEMORY, NULL);
	if (!action->answered && call->operation == OPERATION_TXN &&
		!call_set_key(call, operation->subject.conflict_key, 0))
		return fail(call, STATUS_NO_MEMORY, operation->text);
	return true;
}

void single_finished(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	single_note_reply(run->call, action, reply, node);
	if (single_keep_row(run->call, action, reply))
		call_end(run->call, action->status, run->operation.text);
}

bool single_in_doubt(const struct dom_call *call)
{
	const struct operation_machine *operation = &call->run.operation;
	const bool may_have_set_home = operation->step != 0 && operation->subject.entry_writes > 0;

	return may_have_set_home || operation_in_doubt(operation);
}

const struct call_kind call_kind_single = {
	.start = single_start,
	.finished = single_finished,
	.in_doubt = single_in_doubt,
	.single = true,
};

static dom_call *submit(dom_client *client, enum operation operation, dom_bytes key, dom_bytes value, uint64_t version,
	const dom_options *options)
{
	dom_call *call = client_call_checked(client, operation, bytes_of(key.data, key.size),
		bytes_of(value.data, value.size), bytes_of(NULL, 0), options);

	if (!call)
		return NULL;
	call->version = version;
	return call_submit(call);
}

dom_call *dom_get(dom_client *client, dom_bytes key, const dom_options *options)
{
	return submit(client, OPERATION_GET, key, (dom_bytes){ 0 }, 0, options);
}

dom_call *dom_put(dom_client *client, dom_bytes key, dom_bytes value, const dom_options *options)
{
	return submit(client, OPERATION_PUT, key, value, 0, options);
}

dom_call *dom_delete(dom_client *client, dom_bytes key, const dom_options *options)
{
	return submit(client, OPERATION_DELETE, key, (dom_bytes){ 0 }, 0, options);
}

dom_call *dom_cas(dom_client *client, dom_bytes key, uint64_t version, dom_bytes value, const dom_options *options)
{
	return submit(client, OPERATION_CAS, key, value, version, options);
}
