/* Polls every node of the plan until it confirms. Once all have, it asks them all again: until the last log was
 * trimmed, a new replica on a node that had already confirmed could still receive the deleted data. A newer map that
 * widens the plan restarts the erasure. Runs on the loop; child N is the open poll of node N. */
#include "client/erasure/purge.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/random.h"
#include "base/time_units.h"
#include "client/composite.h"
#include "client/erasure/receipt.h"
#include "client/unavailable.h"
#include "policy/erasure/scope.h"
#include "policy/map/subject.h"
#include "wire/tls.h"

enum {
	POLL_TIMEOUT_MS = 3000,
	PAUSE_MIN_MS = 25,
	PAUSE_MAX_MS = 1000,
	PAUSE_DIVISOR = 8,	/* Polls slow down to this fraction of the time waited so far. */
	START_TIMEOUT_MS = 5000 /* With no_wait. */
};

struct purge_node {
	struct erase_start start;
	bool awaits_targets;
	struct buffer *answer; /* What its outcome borrows from; may be NULL. */
	uint64_t due_ns;       /* Of the next poll; UINT64_MAX if none is needed. */
	uint64_t stalled_ns;   /* Since when it has been unreachable, locked or full; 0 if it is not. */
};

struct purge {
	struct composite composite;
	struct erase_target target;
	struct erase_query query; /* Without `known`, which depends on the node. */
	struct place written_for; /* Empty unless a gateway acts for a client. */
	uint64_t subject_home;	  /* See purge_options.home. For a subject, where it was erased. */
	uint64_t erased_in;	  /* As some node has answered. */
	uint32_t finder;	  /* The position of a node that found the name, if `found_in` is not empty. */
	char found_in[POLICY_NAME_MAX];
	bool no_wait;
	bool rechecking;	/* Every node has confirmed, and is being asked once more. */
	uint64_t began_ns;	/* When the current request was planned. */
	uint64_t planned_epoch; /* The request is known to suffice for this map. */
	uint64_t heard_epoch;	/* The newest map that a node has reported. */
	struct buffer *request; /* Encoded; NULL before the first plan. */
	struct erase_request newer;
	struct purge_node nodes[MAP_NODES_MAX];
	struct receipt receipt;
};

static void release(struct composite *composite)
{
	struct purge *purge = (struct purge *)composite;

	for (uint32_t i = 0; i < MAP_NODES_MAX; i++)
		buffer_unref(purge->nodes[i].answer);
	buffer_unref(purge->request);
}

static void set_unconfirmed(struct purge *purge, uint32_t at, const char *reason)
{
	struct purge_node *node = &purge->nodes[at];

	buffer_unref(node->answer);
	node->answer = buffer_copy(bytes_of(reason, strnlen(reason, ERASE_REASON_MAX)));
	purge->receipt.outcomes[at] = (struct erase_outcome){ .reason = buffer_bytes(node->answer) };
}

/* --- planning --- */

/* The policy whose nodes get the name of a key or prefix, or have the tombstone of a subject. */
static uint64_t home_of(const struct cluster_map *map, const struct purge *purge)
{
	const struct map_binding *binding = map_binding_of(map, purge->target.name);

	return binding == NULL ? 0 : binding->subject == SUBJECT_NONE ? binding->policy : purge->subject_home;
}

static struct erase_query new_query(const struct router *router, const struct purge *purge)
{
	const struct cluster_map *map = router_map(router);
	struct erase_query query = { .evidence = map_feature(map, FEATURE_ERASE_EVIDENCE),
		.home = home_of(map, purge) };
	struct subject subject;
	char why[ROUTER_WHY_MAX];

	if (subject_of_key(map, purge->target.name, &subject) == SUBJECT_KEY_USER)
		query.subject = subject.hash;
	for (uint32_t i = 0; purge->written_for.text[0] != '\0' && i < purge->newer.policy_count; i++)
		if (map_policy_find(map, purge->newer.policies[i].id) != NULL &&
			router_may_write_for(router, purge->newer.policies[i].id, &purge->written_for, why) !=
				STATUS_OK)
			query.waived |= (uint64_t)1 << i;
	return query;
}

static enum status restart(struct dom_call *call, struct purge *purge)
{
	const struct certificate_name *who = &call->client->who;
	struct receipt *receipt = &purge->receipt;
	struct packer packer;

	erase_name_digest(receipt->salt, purge->target.name, purge->newer.name_digest);
	purge->newer.requester_place = bytes_text(who->place);
	purge->newer.requester_name = bytes_text(who->role == CERTIFICATE_NODE ? "" : who->name);
	pack_init(&packer, NULL, 0);
	erase_request_encode(&purge->newer, &packer);
	buffer_unref(purge->request);
	purge->request = buffer_new(packer.size);
	if (purge->request == NULL)
		return STATUS_NO_MEMORY;
	pack_init(&packer, purge->request->data, purge->request->size);
	erase_request_encode(&purge->newer, &packer);
	receipt->encoded_request = buffer_bytes(purge->request);
	composite_stop(call);
	for (uint32_t i = 0; i < purge->newer.node_count; i++) {
		set_unconfirmed(purge, i, "it is unreachable");
		purge->nodes[i].start = (struct erase_start){ 0 };
		purge->nodes[i].due_ns = 0;
		purge->nodes[i].stalled_ns = client_now();
	}
	purge->rechecking = false;
	purge->began_ns = client_now();
	return erase_request_decode(receipt->encoded_request, &receipt->request);
}

/* False: the call has ended. */
static bool plan(struct dom_call *call, struct purge *purge)
{
	const struct cluster_map *map = router_map(call->client->router);

	if (map->epoch == purge->planned_epoch)
		return true;
	purge->planned_epoch = map->epoch;
	if (erase_plan(map, &purge->target, &purge->newer) != STATUS_OK) {
		call_end(call, STATUS_INVALID, "the keys have been in more than 64 policies; erase a longer prefix");
		return false;
	}
	const struct erase_query query = new_query(call->client->router, purge);

	if (purge->request != NULL && erase_plan_covers(&purge->receipt.request, &purge->newer) &&
		query.home == purge->query.home && hash128_equal(query.subject, purge->query.subject))
		return true;
	purge->query = query;
	const enum status status = restart(call, purge);
	if (status != STATUS_OK)
		call_end(
			call, status, status == STATUS_INVALID ? "no node is in a place that the policy allows" : NULL);
	return status == STATUS_OK;
}

/* --- polling --- */

static bool take_answer(const struct cluster_map *map, struct purge *purge, uint32_t at, dom_bytes value)
{
	struct buffer *copy = buffer_copy(bytes_of(value.data, value.size));
	struct purge_node *node = &purge->nodes[at];
	struct erase_answer answer;

	if (copy == NULL || erase_answer_decode(buffer_bytes(copy), &answer) != STATUS_OK) {
		buffer_unref(copy);
		return false;
	}
	buffer_unref(node->answer);
	node->answer = copy;
	node->start = answer.start;
	node->awaits_targets = answer.awaits_targets;
	purge->receipt.outcomes[at] = answer.outcome;
	if (answer.map_epoch > purge->heard_epoch)
		purge->heard_epoch = answer.map_epoch;
	if (answer.erased_in != 0)
		purge->erased_in = answer.erased_in;
	if (answer.needs_index && !purge->target.has_aliases) {
		purge->target.has_aliases = true;
		purge->planned_epoch = 0;
	}
	const struct policy *found_in = map_policy_find(map, answer.found_in);
	if (found_in != NULL && !purge->no_wait) {
		snprintf(purge->found_in, sizeof(purge->found_in), "%s", found_in->name);
		purge->finder = at;
	}
	return true;
}

static bool ends_with(struct bytes reason, const char *text)
{
	const struct bytes end = bytes_text(text);

	return reason.size >= end.size && bytes_equal(bytes_of(reason.data + reason.size - end.size, end.size), end);
}

static bool is_stalled(const dom_call *poll, struct bytes reason)
{
	if (poll->status != DOM_OK)
		return poll->status != DOM_BUSY && poll->status != DOM_INVALID;
	return ends_with(reason, ERASE_REASON_LOCKED) || ends_with(reason, ERASE_REASON_FULL);
}

static void take_poll(const struct cluster_map *map, struct purge *purge, uint32_t at, const dom_call *poll)
{
	struct purge_node *node = &purge->nodes[at];
	const uint64_t now_ns = client_now();
	const uint64_t pause_ms = PAUSE_MIN_MS + (now_ns - purge->began_ns) / MS_NS / PAUSE_DIVISOR;

	if (poll->status == DOM_BUSY || poll->status == DOM_INVALID)
		set_unconfirmed(purge, at, poll->message);
	else if (poll->status != DOM_OK)
		set_unconfirmed(purge, at, "it is unreachable");
	else if (!take_answer(map, purge, at, dom_call_value(poll, 0)))
		set_unconfirmed(purge, at, "its reply is malformed");
	if (!is_stalled(poll, purge->receipt.outcomes[at].reason))
		node->stalled_ns = 0;
	else if (node->stalled_ns == 0)
		node->stalled_ns = now_ns;
	if (purge->receipt.outcomes[at].confirmed || (purge->no_wait && node->start.ns != 0 && !node->awaits_targets)) {
		node->due_ns = UINT64_MAX;
		return;
	}
	node->due_ns = now_ns + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS) * MS_NS;
	purge->rechecking = false;
}

/* False: the call has ended. */
static bool take_polls(struct dom_call *call, struct purge *purge)
{
	for (uint32_t i = 0; i < purge->receipt.request.node_count; i++) {
		const dom_call *poll = purge->composite.children[i];
		char message[MESSAGE_SIZE];

		if (poll == NULL || !poll->done)
			continue;
		if (poll->status == DOM_RESIDENCY_REFUSED || poll->status == DOM_ACCESS_DENIED) {
			snprintf(message, sizeof(message), "%s", poll->message);
			call->refused_by_node = true;
			call_end(call, (enum status)poll->status, message);
			return false;
		}
		take_poll(router_map(call->client->router), purge, i, poll);
		composite_drop(call, i);
	}
	return true;
}

/* Only the nodes of a subject's home may learn its keys, and none needs its name. */
static struct bytes known_to(const struct router *router, const struct purge *purge, uint64_t node)
{
	const struct bytes name = purge->target.name, sendable = router_sendable(router, name, node);
	const bool of_keys = erase_is_of_keys(purge->target.kind);

	if (!purge->query.evidence)
		return of_keys && router_map(router)->access.settings.enabled && sendable.size == name.size
			       ? name
			       : bytes_of(NULL, 0);
	return of_keys && router_may_send(router, purge->query.home, node) ? name : sendable;
}

static dom_call *new_poll(struct dom_call *call, const struct purge *purge, uint32_t at)
{
	struct erase_query query = purge->query;
	struct packer packer;

	query.known = known_to(call->client->router, purge, purge->receipt.request.nodes[at].id);
	pack_init(&packer, NULL, 0);
	erase_poll_encode(purge->receipt.encoded_request, purge->nodes[at].start, &query, &packer);
	struct buffer *body = buffer_new(packer.size);
	if (body == NULL)
		return NULL;
	pack_init(&packer, body->data, body->size);
	erase_poll_encode(purge->receipt.encoded_request, purge->nodes[at].start, &query, &packer);
	dom_call *poll = client_admin(
		call->client, purge->receipt.request.nodes[at].id, ERASE_VERB, buffer_bytes(body), POLL_TIMEOUT_MS);
	buffer_unref(body);
	return poll;
}

static void send_polls(struct dom_call *call, struct purge *purge)
{
	for (uint32_t i = 0; i < purge->receipt.request.node_count; i++) {
		if (purge->composite.children[i] != NULL)
			continue;
		if (purge->nodes[i].due_ns > client_now())
			composite_wake_at(call, purge->nodes[i].due_ns);
		else if (!composite_adopt(call, i, new_poll(call, purge, i)))
			return;
	}
}

/* --- the end --- */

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

static void end_with_receipt(struct dom_call *call, const struct purge *purge, enum status status, const char *message)
{
	const enum status kept = keep_receipt(call, purge);

	if (kept == STATUS_OK)
		call_end(call, status, message);
	else
		call_end(
			call, kept, kept == STATUS_NO_MEMORY ? NULL : "cannot sign the receipt with this client's key");
}

static void time_out(struct dom_call *call, const struct purge *purge)
{
	const struct receipt *receipt = &purge->receipt;
	char message[MESSAGE_SIZE];
	uint32_t first = 0, count = 0;

	for (uint32_t i = receipt->request.node_count; i-- > 0;) {
		if (receipt->outcomes[i].confirmed || purge->nodes[i].due_ns == UINT64_MAX)
			continue;
		/* A stalled node is the likely reason why others wait too. */
		if (count == 0 || purge->nodes[i].stalled_ns != 0 || purge->nodes[first].stalled_ns == 0)
			first = i;
		count++;
	}
	if (count == 0) {
		call_end(call, STATUS_TIMED_OUT, "timed out during the final check of the erasure; repeat it");
		return;
	}
	const struct bytes place = receipt->request.nodes[first].place, reason = receipt->outcomes[first].reason;
	snprintf(message, sizeof(message), "%u of %u nodes %s not %s; %.*s: %.*s", count, receipt->request.node_count,
		count == 1 ? "has" : "have", purge->no_wait ? "started" : "confirmed", (int)place.size,
		(const char *)place.data, (int)reason.size, reason.size > 0 ? (const char *)reason.data : "");
	const struct cluster_map *map = router_map(call->client->router);
	const struct map_node *node = map_node_find(map, receipt->request.nodes[first].id);
	if (node != NULL && purge->nodes[first].stalled_ns != 0)
		snprintf(message + strlen(message), sizeof(message) - strlen(message),
			"; the receipt waits for region %s", map->regions[node->region].name);
	end_with_receipt(call, purge, STATUS_UNKNOWN_OUTCOME, message);
}

/* The call's deadline, or an earlier one if the client limits its wait for a stalled node. */
static uint64_t give_up_ns(const struct dom_call *call, const struct purge *purge)
{
	const uint64_t limit_ns = OUTAGE_WAIT_MS * MS_NS;
	uint64_t at_ns = purge->composite.deadline_ns;

	for (uint32_t i = 0; unavailable_limits_wait(call->client) && i < purge->receipt.request.node_count; i++) {
		const struct purge_node *node = &purge->nodes[i];

		if (node->stalled_ns != 0 && node->due_ns != UINT64_MAX && node->stalled_ns + limit_ns < at_ns)
			at_ns = node->stalled_ns + limit_ns;
	}
	return at_ns;
}

static void finish(struct dom_call *call, const struct purge *purge)
{
	struct erase_backups target;
	char message[MESSAGE_SIZE];

	if (!receipt_unexcluded(&purge->receipt, &target)) {
		end_with_receipt(call, purge, STATUS_OK, "");
		return;
	}
	snprintf(message, sizeof(message), "a restore from backup target %.*s could undo the erasure: %.*s",
		(int)target.target.size, (const char *)target.target.data, (int)target.problem.size,
		target.problem.size > 0 ? (const char *)target.problem.data : "");
	end_with_receipt(call, purge, STATUS_UNKNOWN_OUTCOME, message);
}

static void end_found(struct dom_call *call, const struct purge *purge)
{
	const struct bytes place = purge->receipt.request.nodes[purge->finder].place;
	char message[MESSAGE_SIZE];

	snprintf(message, sizeof(message),
		"%.*s still has the name in policy %s; stop whatever writes it, or run `domctl cluster check`",
		(int)place.size, (const char *)place.data, purge->found_in);
	end_with_receipt(call, purge, STATUS_UNKNOWN_OUTCOME, message);
}

/* This client's own exclusion of a subject covers only the homes that it may write. If that is not enough, the home
 * that erased the subject can vouch for one that covers all. */
static bool needs_voucher(const struct purge *purge)
{
	struct erase_backups target;

	return purge->target.kind == ERASE_SUBJECT && purge->subject_home == 0 && purge->erased_in != 0 &&
	       receipt_unexcluded(&purge->receipt, &target);
}

static bool all_answered(const struct purge *purge)
{
	for (uint32_t i = 0; i < purge->receipt.request.node_count; i++)
		if (purge->nodes[i].due_ns != UINT64_MAX)
			return false;
	return true;
}

static void step(struct dom_call *call)
{
	struct purge *purge = (struct purge *)call->composite;

	if (!composite_has_feature(call, FEATURE_ERASE_ON_DEMAND, ERASE_NEEDS_LEVEL) || !take_polls(call, purge))
		return;
	if (purge->found_in[0] != '\0') {
		end_found(call, purge);
		return;
	}
	if (needs_voucher(purge)) {
		purge->subject_home = purge->erased_in;
		purge->planned_epoch = 0;
	}
	if (!plan(call, purge))
		return;
	if (purge->heard_epoch > purge->planned_epoch) { /* That map may show a move that the plan lacks. */
		composite_wake_at(call, client_now() + (uint64_t)PAUSE_MIN_MS * MS_NS);
		fetch_heard(call->client, NULL, purge->heard_epoch);
		if (call->done)
			return;
	} else if (all_answered(purge) && (purge->rechecking || purge->no_wait)) {
		finish(call, purge);
		return;
	} else if (all_answered(purge)) {
		purge->rechecking = true;
		for (uint32_t i = 0; i < purge->receipt.request.node_count; i++)
			purge->nodes[i].due_ns = 0;
	}
	if (client_now() >= give_up_ns(call, purge)) {
		time_out(call, purge);
		return;
	}
	composite_wake_at(call, give_up_ns(call, purge));
	send_polls(call, purge);
}

static void take_options(struct dom_call *call, struct purge *purge, const struct purge_options *options)
{
	bool fits = options->policy_count > 0;

	for (uint32_t i = 0; fits && i < options->policy_count; i++)
		fits = erase_target_add(&purge->target, options->policies[i]);
	if (!fits || erase_kind_name((uint8_t)options->kind) == NULL)
		call_refuse(call, DOM_INVALID, "a purge needs a kind and 1 to 64 policies");
	else if (random_bytes(purge->receipt.salt, sizeof(purge->receipt.salt)) != STATUS_OK)
		call_refuse(call, DOM_BUSY, "the kernel gave no random bytes for the receipt's salt");
	purge->target.kind = (uint8_t)options->kind;
	purge->target.name = call->key;
	purge->target.shard_key = call->value;
	purge->receipt.deleted = options->deleted;
	purge->no_wait = options->no_wait;
	purge->subject_home = options->home;
	if (options->written_for != NULL)
		purge->written_for = *options->written_for;
	if (options->no_wait && call->timeout_ns > (uint64_t)START_TIMEOUT_MS * MS_NS)
		call->timeout_ns = (uint64_t)START_TIMEOUT_MS * MS_NS;
}

dom_call *client_purge(dom_client *client, const struct purge_options *options)
{
	struct purge *purge = calloc(1, sizeof(*purge));
	struct dom_call *call = purge == NULL ? NULL
					      : call_new(client, &call_kind_composite, options->name,
							options->shard_key, bytes_of(NULL, 0), options->timeout_ms);

	if (call == NULL) {
		free(purge);
		return NULL;
	}
	purge->composite.step = step;
	purge->composite.release = release;
	take_options(call, purge, options);
	return composite_submit(call, &purge->composite);
}

const char *client_purge_found_in(const dom_call *call)
{
	const struct purge *purge = (const struct purge *)call->composite;

	return purge != NULL && purge->found_in[0] != '\0' ? purge->found_in : NULL;
}
