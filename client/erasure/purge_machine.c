/* See purge_machine.h. */
#include "client/erasure/purge_machine.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/time_units.h"
#include "policy/map/reach.h"
#include "policy/map/subject.h"

enum {
	PAUSE_MIN_MS = 25,
	PAUSE_MAX_MS = 1000,
	PAUSE_DIVISOR = 8, /* Polls slow down to this fraction of the time waited so far. */
};

bool purge_init(struct purge *purge, const struct purge_options *options)
{
	bool fits = options->policy_count > 0;

	for (uint32_t i = 0; fits && i < options->policy_count; i++)
		fits = erase_target_add(&purge->target, options->policies[i]);
	purge->target.kind = (uint8_t)options->kind;
	purge->target.name = options->name;
	purge->target.shard_key = options->shard_key;
	purge->receipt.deleted = options->deleted;
	purge->round = options->round;
	purge->found = options->round > 0 || (options->deleted > 0 && options->deleted != RECEIPT_UNCOUNTED);
	purge->ignores_targets = options->ignores_targets;
	purge->no_wait = purge->target.no_receipt = options->no_wait;
	purge->subject_home = options->home;
	if (options->written_for != NULL)
		purge->written_for = *options->written_for;
	return fits && erase_kind_name((uint8_t)options->kind) != NULL;
}

void purge_clear(struct purge *purge)
{
	for (uint32_t i = 0; i < MAP_NODES_MAX; i++)
		buffer_unref(purge->nodes[i].answer);
	buffer_unref(purge->request);
}

static void fail(struct purge *purge, enum status status, const char *message)
{
	purge->finished = true;
	purge->status = status;
	snprintf(purge->message, sizeof(purge->message), "%s", message);
}

/* The caller has written the message. */
static void end_with_receipt(struct purge *purge, enum status status)
{
	assert(status != STATUS_OK || purge->no_wait || receipt_unconfirmed(&purge->receipt) == 0);
	/* A node that has not confirmed may have the record. */
	purge->receipt.found_nothing = purge->query.level5 && purge->target.kind != ERASE_OLD_HOME && !purge->found &&
				       receipt_unconfirmed(&purge->receipt) == 0;
	purge->finished = purge->has_receipt = true;
	purge->status = status;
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
		.home = home_of(map, purge),
		.level5 = map_feature(map, FEATURE_ERASE_FOUND),
		.deleted = purge->receipt.deleted > 0 && purge->receipt.deleted != RECEIPT_UNCOUNTED };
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

static enum status restart(struct purge *purge)
{
	struct receipt *receipt = &purge->receipt;
	struct packer packer;

	erase_name_digest(receipt->salt, purge->target.name, purge->newer.name_digest);
	purge->newer.requester_place = purge->requester_place;
	purge->newer.requester_name = purge->requester_name;
	pack_init(&packer, NULL, 0);
	erase_request_encode(&purge->newer, &packer);
	buffer_unref(purge->request);
	purge->request = buffer_new(packer.size);
	if (purge->request == NULL)
		return STATUS_NO_MEMORY;
	pack_init(&packer, purge->request->data, purge->request->size);
	erase_request_encode(&purge->newer, &packer);
	receipt->encoded_request = buffer_bytes(purge->request);
	for (uint32_t i = 0; i < purge->newer.node_count; i++) {
		set_unconfirmed(purge, i, "it is unreachable");
		purge->nodes[i].start = (struct erase_start){ 0 };
		purge->nodes[i].polled = false;
		purge->nodes[i].due_ns = 0;
		purge->nodes[i].stalled_ns = purge->now_ns;
	}
	purge->rechecking = false;
	purge->began_ns = purge->now_ns;
	return erase_request_decode(receipt->encoded_request, &receipt->request);
}

/* Returns whether the erasure restarts. It may also have failed. */
static bool plan(struct purge *purge)
{
	const struct cluster_map *map = router_map(purge->router);

	if (map->epoch == purge->planned_epoch)
		return false;
	purge->planned_epoch = map->epoch;
	purge->target.now_us = router_start_us(purge->router, 0, purge->now_ns);
	if (erase_plan(map, &purge->target, &purge->newer) != STATUS_OK) {
		fail(purge, STATUS_INVALID, "the keys have been in more than 64 policies; erase a longer prefix");
		return false;
	}
	const struct erase_query query = new_query(purge->router, purge);

	if (purge->request != NULL && erase_plan_covers(&purge->receipt.request, &purge->newer) &&
		query.home == purge->query.home && hash128_equal(query.subject, purge->query.subject))
		return false;
	purge->query = query;
	const enum status status = restart(purge);
	if (status != STATUS_OK)
		fail(purge, status, status == STATUS_INVALID ? "no node is in a place that the policy allows" : "");
	return true;
}

/* --- polling --- */

static bool take_answer(const struct cluster_map *map, struct purge *purge, uint32_t at, struct bytes value)
{
	struct buffer *copy = buffer_copy(value);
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
	purge->found |= answer.on_record || answer.erased_in != 0 || answer.found_in != 0;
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

static bool is_stalled(enum status status, struct bytes reason)
{
	if (status != STATUS_OK)
		return status != STATUS_BUSY && status != STATUS_INVALID;
	return ends_with(reason, ERASE_REASON_LOCKED) || ends_with(reason, ERASE_REASON_FULL);
}

void purge_polled(
	struct purge *purge, uint32_t at, enum status status, struct bytes answer, const char *message, uint64_t now_ns)
{
	struct purge_node *node = &purge->nodes[at];
	const uint64_t pause_ms = PAUSE_MIN_MS + (now_ns - purge->began_ns) / MS_NS / PAUSE_DIVISOR;

	assert(!purge->finished && at < purge->receipt.request.node_count && node->polled);
	node->polled = false;
	if (status == STATUS_RESIDENCY_REFUSED || status == STATUS_ACCESS_DENIED) {
		fail(purge, status, message);
		return;
	}
	if (status == STATUS_BUSY || status == STATUS_INVALID)
		set_unconfirmed(purge, at, message);
	else if (status != STATUS_OK)
		set_unconfirmed(purge, at, "it is unreachable");
	else if (!take_answer(router_map(purge->router), purge, at, answer))
		set_unconfirmed(purge, at, "its reply is malformed");
	if (!is_stalled(status, purge->receipt.outcomes[at].reason))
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

bool purge_poll_is_due(const struct purge *purge, uint32_t at)
{
	return !purge->nodes[at].polled && purge->nodes[at].due_ns <= purge->now_ns;
}

struct buffer *purge_poll(struct purge *purge, uint32_t at)
{
	struct erase_query query = purge->query;
	struct packer packer;

	query.known = known_to(purge->router, purge, purge->receipt.request.nodes[at].id);
	pack_init(&packer, NULL, 0);
	erase_poll_encode(purge->receipt.encoded_request, purge->nodes[at].start, &query, &packer);
	struct buffer *body = buffer_new(packer.size);
	if (body == NULL)
		return NULL;
	pack_init(&packer, body->data, body->size);
	erase_poll_encode(purge->receipt.encoded_request, purge->nodes[at].start, &query, &packer);
	purge->nodes[at].polled = true;
	return body;
}

/* --- the end --- */

static void time_out(struct purge *purge)
{
	const struct receipt *receipt = &purge->receipt;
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
		fail(purge, STATUS_TIMED_OUT, "timed out during the final check of the erasure; repeat it");
		return;
	}
	const struct bytes place = receipt->request.nodes[first].place, reason = receipt->outcomes[first].reason;
	snprintf(purge->message, sizeof(purge->message), "%u of %u nodes %s not %s; %.*s: %.*s", count,
		receipt->request.node_count, count == 1 ? "has" : "have", purge->no_wait ? "started" : "confirmed",
		(int)place.size, (const char *)place.data, (int)reason.size,
		reason.size > 0 ? (const char *)reason.data : "");
	const struct cluster_map *map = router_map(purge->router);
	const struct map_node *node = map_node_find(map, receipt->request.nodes[first].id);
	if (node != NULL && purge->nodes[first].stalled_ns != 0)
		snprintf(purge->message + strlen(purge->message), sizeof(purge->message) - strlen(purge->message),
			"; the receipt waits for region %s", map->regions[node->region].name);
	end_with_receipt(purge, STATUS_UNKNOWN_OUTCOME);
}

/* The deadline, or an earlier one if the wait for a stalled node is limited. */
static uint64_t give_up_ns(const struct purge *purge)
{
	const uint64_t limit_ns = purge->stall_limit_ns;
	uint64_t at_ns = purge->deadline_ns;

	for (uint32_t i = 0; limit_ns != 0 && i < purge->receipt.request.node_count; i++) {
		const struct purge_node *node = &purge->nodes[i];

		if (node->stalled_ns != 0 && node->due_ns != UINT64_MAX && node->stalled_ns + limit_ns < at_ns)
			at_ns = node->stalled_ns + limit_ns;
	}
	return at_ns;
}

/* Whether the erasure ends once meta holds its record. */
static bool is_only_held(const struct purge *purge)
{
	return purge->no_wait && policy_awaits_nodes(router_map(purge->router), purge->query.home);
}

static void finish(struct purge *purge)
{
	struct erase_backups target;

	if (is_only_held(purge) || purge->ignores_targets || !receipt_unexcluded(&purge->receipt, &target)) {
		end_with_receipt(purge, STATUS_OK);
		return;
	}
	snprintf(purge->message, sizeof(purge->message),
		"a restore from backup target %.*s could undo the erasure: %.*s", (int)target.target.size,
		(const char *)target.target.data, (int)target.problem.size,
		target.problem.size > 0 ? (const char *)target.problem.data : "");
	end_with_receipt(purge, STATUS_UNKNOWN_OUTCOME);
}

static void end_found(struct purge *purge)
{
	const struct bytes place = purge->receipt.request.nodes[purge->finder].place;

	snprintf(purge->message, sizeof(purge->message),
		"%.*s still has the name in policy %s; stop whatever writes it, or run `domctl cluster check`",
		(int)place.size, (const char *)place.data, purge->found_in);
	/* A subject that has moved must stay. */
	purge->deletes_again = purge->target.kind != ERASE_OLD_HOME && purge->round + 1 < ERASE_ROUNDS_MAX;
	end_with_receipt(purge, STATUS_UNKNOWN_OUTCOME);
}

/* This client's own exclusion of a subject covers only the homes that it may write. If that is not enough, the home
 * that erased the subject can vouch for one that covers all. */
static bool needs_voucher(const struct purge *purge)
{
	struct erase_backups target;

	return purge->target.kind == ERASE_SUBJECT && purge->subject_home == 0 && purge->erased_in != 0 &&
	       receipt_unexcluded(&purge->receipt, &target);
}

/* A held record does not wait for fenced nodes, which never answer. */
static bool all_answered(const struct purge *purge)
{
	bool any = false;

	for (uint32_t i = 0; i < purge->receipt.request.node_count; i++) {
		if (purge->nodes[i].due_ns == UINT64_MAX)
			any = true;
		else if (!is_only_held(purge) ||
			 !map_node_lost(router_map(purge->router), purge->receipt.request.nodes[i].id))
			return false;
	}
	return any;
}

/* When the next poll is due that is not due yet, or `until_ns` if that is earlier. */
static uint64_t next_poll_ns(const struct purge *purge, uint64_t until_ns)
{
	for (uint32_t i = 0; i < purge->receipt.request.node_count; i++)
		if (purge->nodes[i].due_ns > purge->now_ns && purge->nodes[i].due_ns < until_ns)
			until_ns = purge->nodes[i].due_ns;
	return until_ns;
}

struct purge_action purge_step(struct purge *purge, uint64_t now_ns)
{
	struct purge_action action = { 0 };

	assert(!purge->finished && now_ns >= purge->now_ns);
	purge->now_ns = now_ns;
	if (purge->found_in[0] != '\0') {
		end_found(purge);
		return action;
	}
	if (needs_voucher(purge)) {
		purge->subject_home = purge->erased_in;
		purge->planned_epoch = 0;
	}
	action.restarted = plan(purge);
	if (purge->finished)
		return action;
	if (purge->heard_epoch > purge->planned_epoch) { /* That map may show a move that the plan lacks. */
		action.map_wanted = purge->heard_epoch;
	} else if (all_answered(purge) && (purge->rechecking || purge->no_wait)) {
		finish(purge);
		return action;
	} else if (all_answered(purge)) {
		purge->rechecking = true;
		for (uint32_t i = 0; i < purge->receipt.request.node_count; i++)
			purge->nodes[i].due_ns = 0;
	}
	if (now_ns >= give_up_ns(purge))
		time_out(purge);
	action.until_ns = next_poll_ns(purge, give_up_ns(purge));
	if (action.map_wanted != 0 && action.until_ns > now_ns + PAUSE_MIN_MS * MS_NS)
		action.until_ns = now_ns + PAUSE_MIN_MS * MS_NS;
	return action;
}
