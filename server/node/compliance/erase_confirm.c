#include "server/node/compliance/erase_confirm.h"

#include <assert.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/text.h"
#include "policy/erase_backups.h"
#include "policy/erase_scope.h"
#include "server/node/access/erase_rights.h"
#include "server/node/backup/exclusions.h"
#include "server/node/backup/restore.h"
#include "server/node/node_internal.h"

struct erase_poll {
	struct bytes encoded; /* The request as the client sent it. */
	struct bytes name;    /* See erase_poll_encode(). */
	struct erase_request request;
	struct erase_shards shards;
	struct erase_answer answer;
	bool admin;
	/* Unless `admin`, by position in the request: the client may write to the policy, or to another home. */
	bool writable[ERASE_POLICIES_MAX], shared[ERASE_POLICIES_MAX];
	char reason[ERASE_REASON_MAX]; /* Why the node cannot confirm yet; empty if it can. */
	uint8_t signature[ERASE_SIGNATURE_MAX];
	uint8_t backups[ERASE_BACKUPS_SIZE_MAX];
	uint8_t reply[ERASE_BACKUPS_SIZE_MAX + ERASE_CERTIFICATE_MAX + ERASE_SIGNATURE_MAX + 128];
};

/* Keeps the first reason. `id` may be 0 to leave it out. */
static void wait_for(struct erase_poll *poll, const char *before, uint64_t id, const char *after)
{
	struct text text;

	if (poll->reason[0] != '\0')
		return;
	text_init(&text, poll->reason, sizeof(poll->reason));
	text_add(&text, before);
	if (id != 0)
		text_add_u64(&text, id);
	text_add(&text, after);
}

static bool is_linked_to_writable(
	const struct cluster_map *map, const struct erase_request *request, const bool writable[], uint64_t policy)
{
	for (uint32_t i = 0; i < request->policy_count; i++)
		if (writable[i] && erase_rebind_links(map, request->policies[i].id, policy))
			return true;
	return false;
}

/* Whoever may delete keys may erase them, also from policies that they have moved from. */
static bool is_allowed(
	struct node *node, const struct peer_identity *who, struct erase_poll *poll, char *why, size_t size)
{
	const struct erase_request *request = &poll->request;
	const struct cluster_map *map = node_map_in_force(node);
	const bool gateway = who->role == PEER_NODE;
	bool *writable = poll->writable, *allowed = poll->shared;

	poll->admin = who->role == PEER_ADMIN;
	if (who->role == PEER_ADMIN)
		return true;
	for (uint32_t i = 0; i < request->policy_count; i++) {
		const struct policy *policy = map_policy_find(map, request->policies[i].id);

		writable[i] = policy != NULL && residency_reader(node, policy, &who->place, gateway, true, NULL, 0);
	}
	erase_allow_homes(map, request, writable, allowed);
	for (uint32_t i = 0; i < request->policy_count; i++) {
		const struct policy *policy = map_policy_find(map, request->policies[i].id);

		/* The replicas of a deleted policy are being removed anyway. */
		if (policy != NULL && !writable[i] && !allowed[i] &&
			!is_linked_to_writable(map, request, writable, policy->id))
			return residency_reader(node, policy, &who->place, gateway, true, why, size);
	}
	return true;
}

/* A node has checked its own clients. Narrows the policies whose backups get an exclusion. */
static bool has_rights(struct node *node, const struct peer_identity *who, struct erase_poll *poll)
{
	const struct cluster_map *map = node_map_in_force(node);
	char principal[PRINCIPAL_TEXT_MAX];

	if (!map->access.settings.enabled || who->role == PEER_NODE ||
		(node_access_roles(node, who) & ACCESS_ROLE_ADMIN) != 0)
		return true;
	node_access_principal(node, who, principal);
	const struct access_caller caller = access_caller_of(&map->access, bytes_text(principal));
	if (!erase_rights_admit(&caller, poll->name)) {
		node_access_record(node, principal, ACCESS_WRITE);
		return false;
	}
	for (uint32_t i = 0; i < poll->request.policy_count; i++) {
		if (!erase_rights_cover(map, &caller, &poll->request, poll->name, poll->request.policies[i].id) &&
			poll->writable[i])
			poll->writable[i] = poll->shared[i] = false;
	}
	return true;
}

/* After a restart, the policy of a replica whose shard has left the map is unknown. */
static bool covers_replica(const struct node *node, const struct erase_poll *poll, const struct hosted *hosted)
{
	if (hosted == NULL || hosted == node->meta || driver_is_witness(hosted->driver))
		return false;
	return hosted->policy == 0 || erase_covers_shard(&poll->request, &poll->shards, hosted->policy, hosted->group);
}

/* A move's destination learns of a deletion later than its source, and the source keeps its rows after the switch. Both
 * are in the shards' logs once the move has ended. */
static void await_moves(const struct node *node, struct erase_poll *poll)
{
	for (size_t i = 0; i < node->table_size && poll->request.last_move != 0; i++) {
		const struct hosted *hosted = node->table[i];

		if (!covers_replica(node, poll, hosted))
			continue;
		const uint64_t move =
			erase_awaited_move(node_map_in_force(node), &poll->request, hosted->policy, hosted->group);
		if (move != 0)
			wait_for(poll, "operation ", move, " is still moving keys");
	}
}

static void erase_replicas(struct node *node, struct erase_poll *poll)
{
	for (size_t i = 0; i < node->table_size; i++) {
		struct hosted *hosted = node->table[i];

		if (!covers_replica(node, poll, hosted))
			continue;
		poll->answer.outcome.confirmation.replicas++;
		if (hosted->doomed || hosted->policy == 0) {
			wait_for(poll, "its replica of shard ", hosted->group, " is being removed");
			continue;
		}
		const enum erase_progress progress = erase_demand(node, hosted, poll->answer.start.ns);
		if (progress == ERASE_CATCHING_UP)
			wait_for(poll, "its replica of shard ", hosted->group, " has not caught up with a leader");
		else if (progress == ERASE_REWRITING)
			wait_for(poll, "it is still rewriting the files of shard ", hosted->group, "");
	}
}

static void await_purges(const struct node *node, struct erase_poll *poll)
{
	for (uint32_t i = 0; i < node->erasure.owed.count; i++) {
		const struct erasure *owed = &node->erasure.owed.at[i];

		if (erasure_pending(node, owed) &&
			(owed->policy == 0 || erase_request_policy(&poll->request, owed->policy) != NULL))
			wait_for(poll, "it is still purging its former replica of shard ", owed->group, "");
	}
}

static bool is_about_keys(const struct erase_request *request)
{
	return request->kind == ERASE_KEY || request->kind == ERASE_PREFIX;
}

/* The leader's version is at least that of the deletions. False: a target's queue is full. */
static bool queue_exclusion(struct node *node, const struct erase_poll *poll)
{
	uint64_t version = 0;

	for (size_t i = 0; i < node->table_size; i++) {
		if (!covers_replica(node, poll, node->table[i]))
			continue;
		const uint64_t applied = driver_version_max(node->table[i]->driver);
		const uint64_t now = node->time.wall_us << BACKUP_VERSION_SHIFT;
		const uint64_t latest = applied > now ? applied : now;

		version = latest > version ? latest : version;
	}
	return version == 0 ||
	       exclusion_request_queue(node, &poll->request, poll->admin ? NULL : poll->writable, version);
}

static enum exclusion_outcome store_exclusion(struct node *node, const struct erase_poll *poll, uint64_t id)
{
	struct exclusion_target *target = exclusion_target_of(node, id);
	enum exclusion_outcome worst = EXCLUSION_DONE;

	if (is_about_keys(&poll->request))
		return exclusion_rounds_ask(node, &target->stores, poll->answer.start.ns);
	for (size_t i = 0; i < node->table_size; i++) {
		if (!covers_replica(node, poll, node->table[i]))
			continue;
		const enum exclusion_outcome outcome =
			exclusion_outbox_flush(node, node->table[i], target, poll->answer.start.ns);
		worst = outcome > worst ? outcome : worst;
	}
	return worst;
}

/* Why a restore from the target could undo the erasure, or NULL. */
static const char *find_problem(
	struct node *node, const struct erase_poll *poll, uint64_t target, enum exclusion_outcome stored)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;

	if (stored != EXCLUSION_DONE)
		return exclusion_target_of(node, target)->error.text;
	for (uint32_t i = 0; !poll->admin && is_about_keys(&poll->request) && i < poll->request.policy_count; i++)
		if (!poll->writable[i] && !poll->shared[i] &&
			backup_stream_find(state, poll->request.policies[i].id, target) != NULL)
			return "it has backups of a policy of the keys that this client may not write in full; repeat "
			       "the erasure with an admin certificate";
	return NULL;
}

/* A target that fails does not hold up the confirmation, which then says so. */
static void report_backups(struct node *node, struct erase_poll *poll)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;
	const bool erased = poll->reason[0] == '\0';
	struct packer packer;

	if (poll->answer.outcome.confirmation.replicas == 0 || (!erased && !is_about_keys(&poll->request)))
		return;
	pack_init(&packer, poll->backups, sizeof(poll->backups));
	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++) {
		if (!exclusion_request_concerns(node, &poll->request, at->id))
			continue;
		const enum exclusion_outcome stored = store_exclusion(node, poll, at->id);

		poll->answer.awaits_targets |= stored != EXCLUSION_DONE;
		if (stored == EXCLUSION_PENDING ||
			(erased && !exclusion_request_report(node, &poll->request, at->id, poll->answer.start.ns,
					   find_problem(node, poll, at->id, stored), &packer)))
			wait_for(poll, "it is waiting for backup target ", 0, at->name);
	}
	assert(!packer.overflow);
	poll->answer.outcome.confirmation.backups = pack_result(&packer);
}

static void sign(struct node *node, struct erase_poll *poll)
{
	struct erase_confirmation *confirmation = &poll->answer.outcome.confirmation;
	uint8_t statement[ERASE_STATEMENT_MAX];
	size_t size = 0;

	confirmation->erased_us = node->time.wall_us;
	confirmation->started_us = node->time.wall_us - (node->time.now_ns - poll->answer.start.ns) / 1000;
	confirmation->certificate = buffer_bytes(node->certificate);
	if (node->io.sign == NULL || confirmation->certificate.size == 0 ||
		confirmation->certificate.size > ERASE_CERTIFICATE_MAX ||
		!node->io.sign(node->io.arg,
			erase_statement(poll->encoded, node->identity.node, confirmation, statement), poll->signature,
			sizeof(poll->signature), &size)) {
		wait_for(poll, "it cannot sign with its certificate", 0, "");
		return;
	}
	confirmation->signature = bytes_of(poll->signature, size);
	poll->answer.outcome.confirmed = true;
}

static void work(struct node *node, struct erase_poll *poll, struct erase_start given)
{
	const struct cluster_map *map = node_map_in_force(node);

	if (!erase_request_matches(map, &poll->request) ||
		erase_request_node(&poll->request, node->identity.node) == NULL) {
		wait_for(poll, "the request does not match its cluster map of epoch ", map->epoch, "");
		return;
	}
	erase_shards_of(map, &poll->request, &poll->shards);
	await_moves(node, poll);
	if (poll->reason[0] != '\0')
		return;
	const bool resumes = given.boot == node->boot && given.ns != 0 && given.ns <= node->time.now_ns;
	if (!resumes && is_about_keys(&poll->request) && !queue_exclusion(node, poll)) {
		wait_for(poll, "too many erasures are waiting for a backup target", 0, "");
		return;
	}
	poll->answer.start = resumes ? given : (struct erase_start){ node->boot, node->time.now_ns };
	erase_replicas(node, poll);
	await_purges(node, poll);
	if (!map_feature(map, FEATURE_RESTORE_FENCE) && node_restore_is_writing(node))
		wait_for(poll, "it is running a restore; wait for it, or run `domctl restore cancel`", 0, "");
	report_backups(node, poll);
	if (poll->reason[0] == '\0')
		sign(node, poll);
}

static void send_answer(struct node *node, uint64_t connection, uint64_t request, struct erase_poll *poll)
{
	struct message reply;
	struct packer packer;

	poll->answer.map_epoch = node_map_in_force(node)->epoch;
	poll->answer.outcome.reason = bytes_text(poll->reason);
	pack_init(&packer, poll->reply, sizeof(poll->reply));
	erase_answer_encode(&poll->answer, &packer);
	assert(!packer.overflow);
	gateway_reply_begin(node, &reply, request, STATUS_OK);
	reply.reply.detail = pack_result(&packer);
	node->replies++;
	node->io.reply(node->io.arg, connection, &reply);
}

static bool names_requester(const struct erase_request *request, const struct peer_identity *who)
{
	return bytes_equal(request->requester_place, bytes_text(who->place.text)) &&
	       (who->role == PEER_NODE ? request->requester_name.size == 0
				       : bytes_equal(request->requester_name, bytes_text(who->name)));
}

static void serve(struct node *node, uint64_t connection, const struct peer_identity *who,
	const struct message *message, struct erase_poll *poll)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct erase_start start;
	char why[256];

	if (erase_poll_decode(message->admin.body, &poll->encoded, &start, &poll->name) != STATUS_OK ||
		erase_request_decode(poll->encoded, &poll->request) != STATUS_OK ||
		!names_requester(&poll->request, who)) {
		gateway_reply(node, connection, message->request, STATUS_INVALID,
			"the erasure request is malformed; check whether the client is newer than the node");
		return;
	}
	if (!node->running || map->epoch == 0 || map->epoch < poll->request.map_epoch) {
		wait_for(poll, "it has not received the cluster map of epoch ", poll->request.map_epoch, "");
	} else if (!map_feature(map, FEATURE_ERASE_ON_DEMAND)) {
		gateway_reply(node, connection, message->request, STATUS_INVALID, ERASE_NEEDS_LEVEL);
		return;
	} else if (!is_allowed(node, who, poll, why, sizeof(why))) {
		gateway_reply(node, connection, message->request, STATUS_RESIDENCY_REFUSED, why);
		return;
	} else if (!has_rights(node, who, poll)) {
		gateway_reply(node, connection, message->request, STATUS_ACCESS_DENIED,
			"this certificate has no write right on the erased keys");
		return;
	} else {
		work(node, poll, start);
	}
	send_answer(node, connection, message->request, poll);
}

void erase_confirm_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	struct erase_poll *poll = calloc(1, sizeof(*poll));

	if (poll == NULL) {
		gateway_reply(node, connection, message->request, STATUS_BUSY, "this node is out of memory");
		return;
	}
	serve(node, connection, who, message, poll);
	free(poll);
}
