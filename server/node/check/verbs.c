/* The operator's requests about the copies of a group; see wire/copy_check.h. Runs on the event loop. */
#include <assert.h>

#include "base/time_units.h"
#include "policy/quorum.h"
#include "replication/check/verdict.h"
#include "server/node/check/internal.h"
#include "server/node/reply.h"
#include "server/node/verbs.h"
#include "server/replica/check/copy_check.h"

enum { URGENT_S = 15 }; /* A check runs at full speed for this long after each request. */

/* Returns the replica if this node leads the group, and has otherwise replied. */
static struct hosted *admit(struct node *node, const struct verb_call *call, struct copy_check_request *request)
{
	struct message reply;

	if (!copy_check_request_parse(call->body, request)) {
		verb_reply(node, call, STATUS_INVALID,
			"the check request is malformed; use a domctl of the same version as the node");
		return NULL;
	}
	struct hosted *hosted = node_running(node) ? node_hosted(node, request->shard) : NULL;

	if (hosted != NULL && check_can_lead(node, hosted))
		return hosted;
	gateway_reply_begin(node, &reply, call->request, STATUS_NOT_LEADER);
	reply.reply.leader_node = hosted != NULL ? driver_leader_node(hosted->driver) : 0;
	reply.reply.detail = bytes_text("this node does not lead the shard, or the shard has no quorum");
	node_reply(node, call->connection, &reply);
	return NULL;
}

static void send_answer(struct node *node, const struct verb_call *call, const struct copy_check_answer *answer)
{
	uint8_t encoded[COPY_CHECK_ANSWER_SIZE_MAX];
	struct packer packer = { .data = encoded, .capacity = sizeof(encoded) };
	struct message reply;

	copy_check_answer_encode(answer, &packer);
	assert(!packer.overflow);
	gateway_reply_begin(node, &reply, call->request, STATUS_OK);
	reply.reply.detail = pack_result(&packer);
	node_reply(node, call->connection, &reply);
}

/* A check that is under way is finished first, so that frequent requests cannot keep every check from ending. */
void copy_check_run_requested(struct node *node, const struct verb_call *call)
{
	struct copy_check_request request;
	struct copy_check_history history;
	struct hosted *hosted = admit(node, call, &request);

	if (hosted == NULL)
		return;
	const uint64_t applied = driver_applied(hosted->driver);

	if (applied == 0 || request.after > applied) {
		verb_reply(node, call, STATUS_BUSY, "the shard's leader is still applying its log");
		return;
	}
	const uint64_t after = request.after != 0 ? request.after : applied;

	driver_check_history(hosted->driver, &history);
	if (history.latest.index <= after) {
		struct coordinator *coordinator = coordinator_start(node, hosted, after);

		if (coordinator == NULL) {
			verb_reply(node, call, STATUS_NO_MEMORY, "this node is out of memory");
			return;
		}
		coordinator->urgent_until_ns = node_now_ns(node) + URGENT_S * SECOND_NS;
	}
	send_answer(node, call,
		&(struct copy_check_answer){ .after = after,
			.rows_read =
				driver_check_report(hosted->driver, driver_check_position(hosted->driver).entry).rows,
			.result = history.latest });
}

/* The other copies are about to be discarded, so the chosen one must be able to replace them. */
static bool can_reseed(
	const struct node *node, const struct hosted *hosted, const struct copy_check_result *choice, uint64_t chosen)
{
	const struct membership *members = group_membership(driver_group(hosted->driver));
	bool has_voter = false;

	for (const struct copy_result *copy = choice->copies; copy < choice->copies + choice->count; copy++) {
		const bool usable = copy->node == node_self(node) ||
				    (liveness_alive(node_liveness(node), copy->node, node_now_ns(node)) &&
					    !driver_peer_damaged(hosted->driver, copy->replica, node_now_ns(node)));

		if (copy->node == chosen && !usable)
			return false;
		has_voter |= copy->state == COPY_AGREES && usable && membership_is_voter(members, copy->replica);
	}
	return has_voter;
}

/* On failure it sets *why. */
static enum status propose_choice(struct node *node, struct hosted *hosted, const struct copy_check_request *request,
	const struct copy_check_result *undecided, const char **why)
{
	const struct membership *members = group_membership(driver_group(hosted->driver));
	struct copy_check_step step = { .kind = COPY_CHECK_CHOOSE };

	*why = "the shard's copies have been checked again; compare them again";
	if (request->after == 0 || request->after != undecided->index)
		return STATUS_CONFLICT;
	*why = "that node has no copy of the shard that the check read in full";
	if (!copy_check_choose(members, undecided, request->node, &step.result))
		return STATUS_INVALID;
	*why = "the chosen copy is unreachable, damaged or not a voter, so it cannot replace the others";
	if (!can_reseed(node, hosted, &step.result, request->node))
		return STATUS_INVALID;
	*why = "this node has too many requests";
	return check_propose_step(node, hosted, &step, &pending_unobserved) ? STATUS_OK : STATUS_BUSY;
}

void copy_check_keep_requested(struct node *node, const struct verb_call *call)
{
	struct copy_check_request request;
	struct copy_check_history history;
	struct hosted *hosted = admit(node, call, &request);
	const char *why = NULL;

	if (hosted == NULL)
		return;
	driver_check_history(hosted->driver, &history);
	/* Perhaps by an earlier copy of this request. The answer shows which copy was kept. */
	const bool decided =
		request.after != 0 && history.undecided.index == 0 && history.latest.index >= request.after;
	const enum status status =
		decided ? STATUS_OK : propose_choice(node, hosted, &request, &history.undecided, &why);

	if (status == STATUS_OK)
		send_answer(
			node, call, &(struct copy_check_answer){ .after = request.after, .result = history.latest });
	else
		verb_reply(node, call, status, why);
}
