/* See tools/backup/task_call.h. */
#include "tools/backup/task_call.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/random.h"
#include "policy/backup/secrets.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

enum { REPLY_TIMEOUT_MS = 5000 }; /* A node answers within a second, even while the task goes on. */

static void send_request(struct task_call *call)
{
	call->call = client_admin(
		call->session->client, call->node->id, BACKUP_VERB_TASK, buffer_bytes(call->body), REPLY_TIMEOUT_MS);
	if (!call->call)
		abort();
}

void task_call_start(
	struct task_call *call, struct session *session, const struct map_node *node, struct backup_task *task)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	backup_task_encode(task, &packer);
	*call = (struct task_call){ .session = session, .node = node, .body = buffer_new(packer.size) };
	if (!call->body || random_bytes(&task->id, sizeof(task->id)) != STATUS_OK)
		abort();
	pack_init(&packer, call->body->data, call->body->size);
	backup_task_encode(task, &packer);
	send_request(call);
}

static void take_reply(struct task_call *call)
{
	enum dom_status status = dom_call_wait(call->call);
	dom_bytes reply = status == DOM_OK ? dom_call_value(call->call, 0) : (dom_bytes){ 0 };
	const char *text = reply.data;

	call->node_silent = reply.size == 0;
	if (call->node_silent) {
		call->status = status == DOM_OK ? STATUS_INVALID : (enum status)status;
		snprintf(call->error, sizeof(call->error), "%s", dom_call_message(call->call));
		return;
	}
	call->status = (enum status)(uint8_t)text[0];
	if (call->status != STATUS_OK && call->status != STATUS_BUSY) {
		snprintf(call->error, sizeof(call->error), "%.*s", (int)reply.size - 1, text + 1);
		return;
	}
	call->result = json_loadb(text + 1, reply.size - 1, 0, NULL);
	if (!call->result) {
		call->status = STATUS_INVALID;
		snprintf(call->error, sizeof(call->error), "its answer is not valid JSON");
	}
}

void task_call_finish(struct task_call *call)
{
	const struct invocation *invocation = call->session->invocation;
	const uint32_t limit_ms = call->limit_ms != 0 ? call->limit_ms : invocation->timeout_ms;
	const uint64_t deadline_ns = call->limit_ms != 0 || flag_given(invocation, "timeout")
					     ? clock_boot_ns() + (uint64_t)limit_ms * 1000000
					     : UINT64_MAX;
	bool progress_shown = false;

	for (;;) {
		take_reply(call);
		dom_call_free(call->call);
		if (call->status != STATUS_BUSY || call->node_silent)
			break;
		uint64_t bytes = field_u64(call->result, "bytes");

		json_decref(call->result);
		call->result = NULL;
		if (bytes > 0 && !invocation->quiet && on_terminal(stderr)) {
			fprintf(stderr, "\r%.0f MiB read", (double)bytes / (1 << 20));
			progress_shown = true;
		}
		if (clock_boot_ns() >= deadline_ns) {
			call->status = STATUS_TIMED_OUT;
			snprintf(call->error, sizeof(call->error),
				call->limit_ms != 0 ? "the target did not answer"
						    : "it was still working on the target when --timeout passed");
			break;
		}
		send_request(call);
	}
	if (progress_shown)
		fputs("\r\033[K", stderr);
	backup_wipe(call->body->data, call->body->size);
	buffer_unref(call->body);
}

static const char *error_code(enum status status)
{
	switch (status) {
	case STATUS_NOT_FOUND:
		return "DOM-M001";
	case STATUS_RESIDENCY_REFUSED:
		return "DOM-R005";
	case STATUS_INVALID:
		return "DOM-K004";
	case STATUS_TIMED_OUT:
		return "DOM-Q003";
	case STATUS_CONFLICT:
		return "DOM-P005";
	case STATUS_CORRUPT:
		return "DOM-B011";
	case STATUS_DENIED:
		return "DOM-B012";
	default:
		return "DOM-B010";
	}
}

int task_fail(const struct task_call *call, const char *what)
{
	const struct invocation *invocation = call->session->invocation;

	if (call->limit_ms != 0 && call->status == STATUS_TIMED_OUT)
		return fail(invocation, error_code(call->status), what,
			"select one target with --target, or wait longer with --timeout", "%s", call->error);
	if (call->node_silent && call->node != NULL) {
		char why[sizeof(call->error) + PLACE_TEXT_MAX + sizeof("node : ")];

		snprintf(why, sizeof(why), "node %s: %s", call->node->place.text, call->error);
		return fail_call(invocation, (enum dom_status)call->status, why, what);
	}
	if (call->node_silent)
		return fail_call(invocation, (enum dom_status)call->status, call->error, what);
	return fail(
		invocation, error_code(call->status), what, NULL, "node %s: %s", call->node->place.text, call->error);
}

static bool try_nodes(struct session *session, const struct availability *availability, uint32_t limit_ms,
	const struct backup_target *target, struct backup_task *task, struct task_call *outcome)
{
	enum { KEYLESS_NODES_MAX = 3 }; /* Each of them first waits some seconds for its peers. */
	uint32_t order[MAP_NODES_MAX], keyless = 0;
	struct task_call call;

	*outcome = (struct task_call){ .session = session,
		.node_silent = true,
		.status = STATUS_CANNOT_CONNECT,
		.error = "no node that may read it answers" };
	snprintf(task->target, sizeof(task->target), "%s", target->name);
	nodes_by_nearness(session->map, &target->place, order);
	for (uint32_t i = 0; i < session->map->node_count && keyless < KEYLESS_NODES_MAX; i++) {
		if (availability_is_silent(availability, order[i]))
			continue;
		task_call_start(&call, session, &session->map->nodes[order[i]], task);
		call.limit_ms = limit_ms;
		task_call_finish(&call);
		/* A node whose map does not have the target yet is as good as silent. */
		bool ineligible =
			call.node_silent || call.status == STATUS_RESIDENCY_REFUSED || call.status == STATUS_STALE_MAP;

		if (!ineligible && call.status != STATUS_DENIED) {
			*outcome = call;
			return call.status == STATUS_OK;
		}
		keyless += !ineligible;
		if (i == 0 || (!ineligible && keyless == 1) || (call.node_silent && keyless == 0))
			*outcome = call;
	}
	return false;
}

bool task_try_with(struct session *session, const struct availability *availability, const struct backup_target *target,
	struct backup_task *task, struct task_call *outcome)
{
	const char *down = availability_strands(availability, target);
	const bool brief = down != NULL && task->kind == BACKUP_TASK_LIST && !flag_given(session->invocation, "target");
	const uint32_t limit_ms = brief ? availability_stranded_timeout_ms(availability) : 0;
	char outage[AVAILABILITY_TEXT_MAX];

	if (try_nodes(session, availability, limit_ms, target, task, outcome))
		return true;
	const size_t size = strlen(outcome->error);

	if (down != NULL)
		snprintf(outcome->error + size, sizeof(outcome->error) - size, "; %s",
			availability_describe(availability, down, outage));
	return false;
}
