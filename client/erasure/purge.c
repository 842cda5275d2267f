/* Drives the polls of a purge (purge_machine.h), and signs its receipt. Runs on the loop; child N is the open poll of
 * node N. */
#include "client/erasure/purge.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/random.h"
#include "base/time_units.h"
#include "client/composite.h"
#include "client/erasure/purge_machine.h"
#include "client/unavailable.h"
#include "wire/tls.h"

enum { START_TIMEOUT_MS = 5000 }; /* With no_wait. */

struct purge_call {
	struct composite composite;
	struct purge purge;
};

static struct purge *purge_of(struct composite *composite)
{
	return &((struct purge_call *)composite)->purge;
}

static void release(struct composite *composite)
{
	purge_clear(purge_of(composite));
}

static enum status keep_receipt(struct dom_call *call, const struct purge *purge)
{
	const struct tls_context *tls = call->client->tls;
	uint8_t *evidence;
	size_t size;
	const enum status status =
		receipt_seal(&purge->receipt, tls_context_certificate(tls), tls_context_key(tls), &evidence, &size);

	if (status != STATUS_OK)
		return status;
	char *json = receipt_render(&purge->receipt, bytes_of(evidence, size));
	const bool kept = json != NULL && call_set_value(call, bytes_text(json), 0);
	free(json);
	free(evidence);
	return kept ? STATUS_OK : STATUS_NO_MEMORY;
}

static void end(struct dom_call *call, const struct purge *purge)
{
	const enum status kept = purge->has_receipt ? keep_receipt(call, purge) : STATUS_OK;

	if (kept == STATUS_OK)
		call_end(call, purge->status,
			purge->status == STATUS_OK || purge->message[0] != '\0' ? purge->message : NULL);
	else
		call_end(
			call, kept, kept == STATUS_NO_MEMORY ? NULL : "cannot sign the receipt with this client's key");
}

static void take_polls(struct dom_call *call, struct purge *purge)
{
	for (uint32_t i = 0; i < purge->receipt.request.node_count && !purge->finished; i++) {
		const dom_call *poll = call->composite->children[i];

		if (poll == NULL || !poll->done)
			continue;
		const dom_bytes answer = dom_call_value(poll, 0);

		purge_polled(purge, i, (enum status)poll->status, bytes_of(answer.data, answer.size), poll->message,
			client_now());
		call->refused_by_node |= purge->finished;
		composite_drop(call, i);
	}
}

static dom_call *new_poll(struct dom_call *call, struct purge *purge, uint32_t at)
{
	struct buffer *body = purge_poll(purge, at);
	dom_call *poll = body == NULL ? NULL
				      : client_admin(call->client, purge->receipt.request.nodes[at].id, ERASE_VERB,
						buffer_bytes(body), PURGE_POLL_TIMEOUT_MS);

	buffer_unref(body);
	return poll;
}

static void step(struct dom_call *call)
{
	const struct certificate_name *who = &call->client->who;
	struct purge *purge = purge_of(call->composite);

	if (!composite_has_feature(call, FEATURE_ERASE_ON_DEMAND, ERASE_NEEDS_LEVEL))
		return;
	purge->router = call->client->router;
	purge->requester_place = bytes_text(who->place);
	purge->requester_name = bytes_text(who->role == CERTIFICATE_NODE ? "" : who->name);
	purge->deadline_ns = call->composite->deadline_ns;
	purge->stall_limit_ns = unavailable_limits_wait(call->client) ? OUTAGE_WAIT_MS * MS_NS : 0;
	take_polls(call, purge);
	const struct purge_action action =
		purge->finished ? (struct purge_action){ 0 } : purge_step(purge, client_now());

	if (purge->finished) {
		end(call, purge);
		return;
	}
	if (action.restarted)
		composite_stop(call);
	composite_wake_at(call, action.until_ns);
	if (action.map_wanted != 0)
		fetch_heard(call->client, NULL, action.map_wanted);
	for (uint32_t i = 0; i < purge->receipt.request.node_count && !call->done; i++)
		if (purge_poll_is_due(purge, i) && !composite_adopt(call, i, new_poll(call, purge, i)))
			return;
}

dom_call *client_purge(dom_client *client, const struct purge_options *options)
{
	struct purge_call *state = calloc(1, sizeof(*state));
	struct dom_call *call = state == NULL ? NULL
					      : call_new(client, &call_kind_composite, options->name,
							options->shard_key, bytes_of(NULL, 0), options->timeout_ms);
	struct purge_options own = *options;

	if (call == NULL) {
		free(state);
		return NULL;
	}
	state->composite.step = step;
	state->composite.release = release;
	own.name = call->key;
	own.shard_key = call->value;
	if (!purge_init(&state->purge, &own))
		call_refuse(call, DOM_INVALID, "a purge needs a kind and 1 to 64 policies");
	else if (random_bytes(state->purge.receipt.salt, sizeof(state->purge.receipt.salt)) != STATUS_OK)
		call_refuse(call, DOM_BUSY, "the kernel gave no random bytes for the receipt's salt");
	if (options->no_wait && call->timeout_ns > (uint64_t)START_TIMEOUT_MS * MS_NS)
		call->timeout_ns = (uint64_t)START_TIMEOUT_MS * MS_NS;
	return composite_submit(call, &state->composite);
}

const char *client_purge_found_in(const dom_call *call)
{
	const struct purge *purge = call->composite != NULL ? purge_of(call->composite) : NULL;

	return purge != NULL && purge->deletes_again ? purge->found_in : NULL;
}
