/* Where work waits in the library, oldest first, so that its failure is certain. Runs on the loop.
 *
 * With DOM_CONNECT_BACKLOG, calls above in_flight_max wait for a permit. A call waits for at most half of its timeout.
 * A write that started at the last moment would end with an unknown outcome, and under overload every write would.
 * Composite calls take no permit, since their children need them.
 *
 * A write that has been routed waits for room in its node's window (client/routing/send_window.h). Reads never do. */
#include <stdlib.h>

#include "base/hash.h"
#include "base/time_units.h"
#include "client/client_internal.h"
#include "wire/command_txn.h"

enum { BYTES_PER_PERMIT = 128 << 10, CALL_BYTES_MIN = 2 << 10, CEILING_IN_LIMITS = 4 };
enum {
	REVIEW_MS = 1000,	/* The first write of a queue checks its route and its shard this often. */
	NODE_FAILED_MS = 500,	/* Waiting writes leave a suspect node that has been silent for this long. */
	QUEUE_IDLE_MS = 300000, /* An unused queue is then freed, and its window forgotten. */
	AT_ONCE_NS = 1,		/* A time for a timer that has always passed. */
};

/* --- Calls that wait for a permit --- */

static uint64_t bytes_of_call(const struct dom_call *call)
{
	return call->area_size > CALL_BYTES_MIN ? call->area_size : CALL_BYTES_MIN;
}

static void reset_patience(struct dom_client *client)
{
	if (atomic_load_explicit(&client->full_since_ns, memory_order_relaxed) != 0)
		client->full_since_ns = 0;
}

/* Small reads that a healthy region answers free no room for the large writes that wait for another. So an answer
 * counts only if its call holds at least half of the average of the open calls. */
void backlog_note_answer(const struct dom_call *call)
{
	struct dom_client *client = call->client;

	if (atomic_load_explicit(&client->full_since_ns, memory_order_relaxed) != 0 &&
		2 * bytes_of_call(call) * client->in_flight >= client->bytes_in_flight)
		reset_patience(client);
}

/* A burst waits for a cluster that works, up to a ceiling. The limit only keeps an outage from filling the memory. A
 * call that the loop makes is part of one that was admitted, or comes from a callback, and so is never refused. */
bool backlog_has_room(struct dom_client *client, size_t size, uint32_t timeout_ms)
{
	const uint64_t permits = client->in_flight_max > IN_FLIGHT_MAX ? client->in_flight_max : IN_FLIGHT_MAX;
	const uint64_t limit = permits * BYTES_PER_PERMIT;
	const uint64_t held = atomic_load_explicit(&client->bytes_in_flight, memory_order_relaxed);
	uint64_t since_ns = 0;

	if (held == 0 || held + size <= limit) {
		if (held <= limit / 2) /* Calls that time out make room, but are no progress. */
			reset_patience(client);
		return true;
	}
	const uint64_t now_ns = client_now();
	const uint64_t patience_ns = (uint64_t)(timeout_ms != 0 ? timeout_ms : client->timeout_ms) * MS_NS / 4;
	const bool is_patient = atomic_compare_exchange_strong(&client->full_since_ns, &since_ns, now_ns) ||
				now_ns < since_ns + patience_ns;

	return (is_patient && held + size <= CEILING_IN_LIMITS * limit) || client->closing ||
	       dom_client_forked(client) || (queue_on_loop(&client->queue) && client->depth > 0);
}

void backlog_add_bytes(const struct dom_call *call)
{
	if (call->client->connect_flags & DOM_CONNECT_BACKLOG)
		call->client->bytes_in_flight += bytes_of_call(call);
}

void backlog_remove_bytes(const struct dom_call *call)
{
	if (call->client->connect_flags & DOM_CONNECT_BACKLOG)
		call->client->bytes_in_flight -= bytes_of_call(call);
}

bool backlog_admit(struct dom_call *call)
{
	struct dom_client *client = call->client;

	if (!(client->connect_flags & DOM_CONNECT_BACKLOG) || !call->counted || call->composite || call->has_permit)
		return true;
	if (client->permits_taken < client->in_flight_max) {
		client->permits_taken++;
		call->has_permit = true;
		return true;
	}
	call->stage = CALL_WAITING;
	call->waiting_since_ns = client_now();
	list_remove(&call->link);
	list_push_back(&client->backlog, &call->link);
	if (!client_timer_add(client, &call->run.timer, call->waiting_since_ns + call->timeout_ns / 2))
		call_end(call, STATUS_NO_MEMORY, NULL);
	return false;
}

/* The next call starts from its timer, so that calls which end at once do not recurse. */
void backlog_pass_permit(struct dom_client *client)
{
	struct list *link = list_pop_front(&client->backlog);

	if (!link) {
		client->permits_taken--;
		return;
	}
	struct dom_call *next = LIST_ENTRY(link, struct dom_call, link);
	next->has_permit = true;
	list_push_back(&client->calls, link);
	run_timer(&next->run, client_now());
}

void backlog_timer_fired(struct dom_call *call)
{
	const uint64_t waited_ns = client_now() - call->waiting_since_ns;

	/* A shutdown is waiting only for transactions to release their locks. Only this thread closes the queue. */
	if (call->client->queue.closed && call->client->writes_finishing == 0) {
		call_close(call);
		return;
	}
	if (waited_ns >= call->timeout_ns / 2) {
		call->client->has_overflowed = true;
		call_end(call, STATUS_BUSY,
			"the call waited behind others for half of its timeout; start fewer at once, or raise the "
			"timeout");
		return;
	}
	assert(call->has_permit);
	call->timeout_ns -= waited_ns;
	list_remove(&call->link);
	call_start(call);
}

/* --- Writes that wait for a node's window --- */

/* For one node, policy and principal, so that none of them holds up another. */
struct write_queue {
	struct hash_link link; /* Its hash tells principals apart. */
	uint64_t node, policy;
	struct list waiting; /* Runs, oldest first. */
	uint32_t slot_count; /* Of the writes in flight, including those that have lapsed. */
	uint64_t heard_ns;   /* When the last reply arrived. */
	uint64_t used_ns;    /* When the last write was sent. */
	struct send_window window;
};

static uint64_t queue_hash(const struct run *run, uint64_t node)
{
	const char *principal = run->call->actor.principal;

	return (principal[0] != '\0' ? hash64(bytes_text(principal)) : 0) + run->operation.target.policy * 257 + node;
}

static inline struct write_queue *queue_find(const struct run *run, uint64_t node)
{
	for (struct hash_link *link = hash_table_find(&run->call->client->write_queues, queue_hash(run, node));
		link != NULL; link = hash_table_find_next(link)) {
		struct write_queue *queue = LIST_ENTRY(link, struct write_queue, link);

		if (queue->node == node && queue->policy == run->operation.target.policy)
			return queue;
	}
	return NULL;
}

static struct write_queue *queue_new(const struct run *run, uint64_t node)
{
	struct dom_client *client = run->call->client;
	const struct map_shard *shard = map_shard_find(router_map(client->router), run->operation.target.shard);
	struct write_queue *queue = hash_table_reserve(&client->write_queues, 1) ? malloc(sizeof(*queue)) : NULL;

	if (queue == NULL)
		return NULL;
	*queue = (struct write_queue){ .node = node, .policy = run->operation.target.policy };
	list_init(&queue->waiting);
	send_window_init(&queue->window);
	for (unsigned i = 0; shard != NULL && i < shard->replica_count; i++) {
		const struct write_queue *other = queue_find(run, shard->replicas[i].node);

		if (other != NULL)
			send_window_inherit(&queue->window, &other->window);
	}
	hash_table_add(&client->write_queues, &queue->link, queue_hash(run, node));
	return queue;
}

struct write_queue *backlog_queue_of(struct run *run, uint64_t node)
{
	const struct operation_spec *spec = &run->operation.spec;

	if (!operation_is_write(spec->operation) || txn_step_resolves(txn_step_kind(spec->txn_step)))
		return NULL;
	struct write_queue *queue = queue_find(run, node);

	return queue != NULL ? queue : queue_new(run, node);
}

void backlog_free_idle_queues(struct dom_client *client, uint64_t now_ns)
{
	HASH_TABLE_EACH_SAFE(link, &client->write_queues)
	{
		struct write_queue *queue = LIST_ENTRY(link, struct write_queue, link);

		if (queue->slot_count == 0 && list_empty(&queue->waiting) &&
			now_ns > queue->used_ns + QUEUE_IDLE_MS * MS_NS) {
			hash_table_remove(&client->write_queues, link);
			free(queue);
		}
	}
}

void backlog_free_queues(struct dom_client *client)
{
	backlog_free_idle_queues(client, UINT64_MAX);
	assert(client->write_queues.count == 0);
	hash_table_deinit(&client->write_queues);
}

/* The first write goes on if there is room, or else to another node if this one has failed. It then wakes the next. It
 * starts from its timer, so that nothing recurses. */
static void wake_first(struct write_queue *queue)
{
	if (list_empty(&queue->waiting))
		return;
	struct run *first = LIST_ENTRY(queue->waiting.next, struct run, of_queue);
	const uint64_t now_ns = client_now();

	if (first->call->client->closing)
		return;
	const bool has_failed = now_ns >= queue->heard_ns + NODE_FAILED_MS * MS_NS &&
				router_is_suspect(first->operation.router, queue->node, now_ns);
	const uint64_t review_ns = first->deferred_ns + REVIEW_MS * MS_NS;

	if (has_failed || send_window_has_room(&queue->window, now_ns) || review_ns <= now_ns)
		run_timer(first, AT_ONCE_NS);
	else if (review_ns < first->operation.until_ns)
		run_timer(first, review_ns);
}

void backlog_fail_over(struct dom_client *client)
{
	HASH_TABLE_EACH_SAFE(link, &client->write_queues)
	{
		wake_first(LIST_ENTRY(link, struct write_queue, link));
	}
}

void backlog_leave_queue(struct run *run)
{
	struct write_queue *queue = run->queue;
	const bool was_first = queue->waiting.next == &run->of_queue;

	list_remove(&run->of_queue);
	run->queue = NULL;
	if (was_first)
		wake_first(queue);
}

static void join_queue(struct write_queue *queue, struct run *run)
{
	if (run->queue == queue)
		return;
	if (run->queue != NULL)
		backlog_leave_queue(run);
	run->queue = queue;
	list_push_back(&queue->waiting, &run->of_queue);
}

/* A resend has had its turn. A piece of a transaction would keep the other pieces' locks waiting, and an erasure never
 * waits. */
static bool may_wait(const struct operation_machine *operation)
{
	const struct operation_spec *spec = &operation->spec;

	return !operation->maybe_proposed && operation->open_count == 1 && spec->txn_step.size == 0 &&
	       (spec->operation != OPERATION_SUBJECT_JOB || spec->version != 0);
}

bool backlog_defers(struct write_queue *queue, struct run *run, struct operation_action *action, uint64_t now_ns)
{
	struct operation_machine *operation = &run->operation;
	const bool is_next = list_empty(&queue->waiting) || queue->waiting.next == &run->of_queue;
	const bool has_room = send_window_has_room(&queue->window, now_ns);
	const bool may_go = is_next && has_room;

	if ((may_go && run->queue == NULL && operation->refused != STATUS_BUSY) || !may_wait(operation))
		return false;
	const uint64_t deadline_ns = operation->spec.deadline_ns, review_ns = now_ns + REVIEW_MS * MS_NS;
	const uint64_t last_ns = deadline_ns - send_window_needed_ns(&queue->window, operation->spec.value.size,
						       deadline_ns - operation->started_ns, now_ns);

	if (now_ns >= last_ns && (!may_go || queue->window.in_flight > 0)) {
		queue->window.shed_ns = now_ns;
		*action = operation_shed(operation, action->attempt);
		return true;
	}
	if (may_go)
		return false;
	join_queue(queue, run);
	run->deferred_ns = now_ns;
	*action = operation_deferred(operation, action->attempt, is_next && review_ns < last_ns ? review_ns : last_ns);
	if (has_room) /* Writes may just have lapsed. */
		wake_first(queue);
	return true;
}

void backlog_note_sent(struct write_queue *queue, struct slot *slot)
{
	const struct operation_spec *spec = &slot->run->operation.spec;

	slot->queue = queue;
	queue->slot_count++;
	queue->used_ns = slot->sent_ns;
	send_window_add(&queue->window, &slot->write, spec->key.size + spec->value.size, slot->sent_ns);
}

void backlog_note_reply(struct slot *slot, const struct message_reply *reply, uint64_t now_ns)
{
	slot->queue->heard_ns = now_ns;
	send_window_answered(&slot->queue->window, &slot->write, reply, now_ns);
}

void backlog_release_slot(struct slot *slot)
{
	struct write_queue *queue = slot->queue;

	send_window_remove(&queue->window, &slot->write);
	queue->slot_count--;
	slot->queue = NULL;
	wake_first(queue);
}

void backlog_excuse(struct run *run)
{
	LIST_EACH_SAFE(link, &run->slots)
	{
		const struct slot *slot = LIST_ENTRY(link, struct slot, of_owner);

		if (slot->queue != NULL)
			operation_expect(&run->operation, slot->attempt,
				send_window_heard_since_ns(&slot->queue->window, &slot->write,
					slot->endpoint->own ? client_now() : slot->endpoint->heard_ns),
				send_window_expected_ns(&slot->queue->window, &slot->write));
	}
}
