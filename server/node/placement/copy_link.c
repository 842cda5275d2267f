/* See copy_link.h. After a refusal or a timeout, the whole queue is sent again from its head. */
#include "server/node/placement/copy_link.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/time_units.h"
#include "server/node/core.h"
#include "server/node/links.h"
#include "server/node/ledger/moved_rows.h"
#include "server/node/placement/rebind.h"
#include "server/replica/backup/archive_marks.h"
#include "wire/command_copy.h"

enum {
	RETRY_MS = 4,
	WINDOW_INITIAL = 64,
	ROW_OVERHEAD = 24,
};

/* An eighth of a snapshot's, because a node has many more of these links. */
static const struct flow_limits pace_limits = {
	.min = 256 << 10, .initial = 256 << 10, .max = 8 << 20, .target_ns = 50 * MS_NS
};

static const struct shard_call_rules call_rules = {
	.timeout_ms = 1500, .pause_ms = RETRY_MS, .pauses_after_timeout = true
};

static size_t batch_size(const struct copy_batch *batch)
{
	return batch->rows.size + batch->records.size;
}

void copy_link_init(struct copy_link *link, uint64_t shard)
{
	*link = (struct copy_link){
		.shard = shard, .call.rules = &call_rules, .hint.shard = shard, .window = WINDOW_INITIAL
	};
	list_init(&link->batches);
	flow_window_init(&link->pace, pace_limits);
}

static void drop_batch(struct copy_link *link, struct moves *moves, struct copy_batch *batch)
{
	link->queued_bytes -= batch_size(batch);
	moves->queued_bytes -= batch_size(batch);
	list_remove(&batch->link);
	free(batch->rows.data);
	free(batch->records.data);
	free(batch);
}

void copy_link_clear(struct copy_link *link, struct moves *moves)
{
	LIST_EACH_SAFE(at, &link->batches)
	drop_batch(link, moves, LIST_ENTRY(at, struct copy_batch, link));
	link->deadline_ns = 0;
}

static bool reserve(struct packer *packer, size_t size)
{
	return ARRAY_RESERVE(packer->data, packer->capacity, packer->size, size);
}

static struct copy_batch *batch_with_room(struct copy_link *link, uint64_t round, uint64_t position, size_t size)
{
	struct copy_batch *batch = LIST_ENTRY(link->batches.prev, struct copy_batch, link);

	if (!list_empty(&link->batches) && batch->round == round && batch->row_count < COMMAND_ROWS_MAX &&
		(batch_size(batch) == 0 || batch_size(batch) + size <= COMMAND_ROWS_BYTES))
		return batch;
	batch = calloc(1, sizeof(*batch));
	if (batch == NULL)
		return NULL;
	batch->round = round;
	batch->position = position;
	list_push_back(&link->batches, &batch->link);
	return batch;
}

bool copy_link_add(struct copy_link *link, struct moves *moves, uint64_t round, uint64_t position,
	const struct command_row *row, const struct command_record *record)
{
	const size_t size = row != NULL	     ? ROW_OVERHEAD + row->key.size + row->value.size
			    : record != NULL ? command_record_size(record)
					     : 0;

	assert(row == NULL || record == NULL);
	if (link->closed)
		return true;
	struct copy_batch *batch = batch_with_room(link, round, position, size);
	if (batch == NULL || !reserve(row != NULL ? &batch->rows : &batch->records, size))
		return false;
	const size_t before = batch_size(batch);
	bool added = row != NULL ? command_row_add(COMMAND_ADOPT, &batch->rows, row)
				 : record == NULL || command_record_add(&batch->records, record);
	assert(added);
	assert(batch_size(batch) == before + size);
	batch->row_count += row != NULL;
	link->queued_bytes += size;
	moves->queued_bytes += size;
	return true;
}

uint64_t copy_link_oldest_round(const struct copy_link *link)
{
	return list_empty(&link->batches) ? UINT64_MAX
					  : LIST_ENTRY(list_first(&link->batches), struct copy_batch, link)->round;
}

bool copy_link_has_unsent(const struct copy_link *link)
{
	return !list_empty(&link->batches) && LIST_ENTRY(link->batches.prev, struct copy_batch, link)->number == 0;
}

bool copy_link_is_congested(const struct copy_link *link)
{
	return link->queued_bytes >= link->pace.bytes;
}

static void measure_delay(struct copy_link *link, const struct copy_batch *batch, uint64_t now_ns)
{
	flow_window_sample(&link->pace,
		(struct flow_sample){ .in_flight = batch->queued_bytes, .delay_ns = now_ns - batch->sent_ns }, now_ns);
}

static void start_over(struct node *node, struct copy_link *link, uint64_t pause_ns)
{
	LIST_EACH_SAFE(at, &link->batches)
	LIST_ENTRY(at, struct copy_batch, link)->number = 0;
	link->reached = false;
	link->deadline_ns = 0;
	link->resume_ns = node_now_ns(node) + pause_ns;
	moves_wake(node, link->resume_ns);
}

static void arm_timeout(struct node *node, struct copy_link *link)
{
	link->deadline_ns = node_now_ns(node) + shard_call_timeout_ns(&link->call);
}

static void time_out(struct node *node, struct copy_link *link)
{
	const struct copy_batch *oldest =
		list_empty(&link->batches) ? NULL : LIST_ENTRY(link->batches.next, struct copy_batch, link);

	if (oldest != NULL && oldest->number != 0 && links_is_delivering(node, oldest->node, oldest->sent_ns))
		arm_timeout(node, link);
	else
		start_over(node, link, shard_call_timed_out(&link->call, &link->hint));
}

/* The reply may be handled before this returns, if the destination is led here. */
static void send_batch(struct node *node, struct copy_link *link, struct copy_batch *batch, uint64_t to,
	const struct copy_sender *sender)
{
	const struct hosted *hosted = sender->task->hosted;
	struct message message = { .kind = MESSAGE_ADOPT, .bulk = !sender->urgent };
	struct packer packer;

	batch->number = ++rebind_state(node)->last_batch;
	batch->node = to;
	batch->sent_ns = node_now_ns(node);
	batch->queued_bytes = link->queued_bytes;
	batch->stage_epoch = sender->stage_epoch;
	/* Only when every earlier batch has been acknowledged. */
	batch->closes = sender->drained && link->batches.next == link->batches.prev;
	pack_init(&packer, moves_state(node)->payload, sizeof(moves_state(node)->payload));
	import_batch_encode(&(struct import_batch){ .source = hosted->group,
				    .position = batch->position,
				    .stage_epoch = batch->stage_epoch,
				    .closes = batch->closes,
				    .rows = bytes_of(batch->rows.data, batch->rows.size),
				    .records = bytes_of(batch->records.data, batch->records.size),
				    .floor_us = batch->closes ? sender->floor_us : 0,
				    .newest_us = sender->newest_us },
		&packer);
	assert(!packer.overflow);
	message.adopt = (struct message_adopt){ .operation = sender->task->operation,
		.source = hosted->group,
		.shard = link->shard,
		.map_epoch = node_map_in_force(node)->epoch,
		.version = driver_handoff_version(hosted->driver),
		.number = batch->number,
		.evicted = batch->closes && sender->records_lost,
		.online = true,
		.rows = pack_result(&packer) };
	if (link->deadline_ns == 0)
		arm_timeout(node, link);
	shard_call_send(node, &link->call, to, &message);
}

void copy_link_send(struct node *node, struct copy_link *link, const struct copy_sender *sender)
{
	if (link->deadline_ns != 0 && link->deadline_ns <= node_now_ns(node))
		time_out(node, link);
	if (list_empty(&link->batches))
		return;
	if (link->resume_ns > node_now_ns(node)) {
		moves_wake(node, link->resume_ns);
		return;
	}
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), link->shard);
	uint64_t round = UINT64_MAX;
	uint32_t rounds = 0;
	for (struct list *at = link->batches.next; shard != NULL && at != &link->batches; at = at->next) {
		struct copy_batch *batch = LIST_ENTRY(at, struct copy_batch, link);

		rounds += batch->round != round;
		round = batch->round;
		if (rounds > link->window)
			return;
		if (batch->number != 0)
			continue;
		if (!link->reached && at != link->batches.next)
			return;
		const uint64_t to = shard_call_route(node, &link->call, &link->hint, shard);
		const struct move_task *task = sender->task;

		if (to == 0 || (batch->row_count > 0 && !shard_call_record_rows(node, &link->call, &link->hint, shard,
								to, task->hosted, task->operation))) {
			moves_wake(node, node_now_ns(node) + (uint64_t)RETRY_MS * 1000000);
			return;
		}
		send_batch(node, link, batch, to, sender);
		if (link->deadline_ns == 0)
			return; /* Refused at once. */
	}
}

static void acknowledged(struct node *node, struct copy_link *link, struct copy_batch *batch)
{
	shard_call_succeeded(&link->call, &link->hint, batch->node);
	link->reached = true;
	link->closed = batch->closes;
	if (batch->row_count > 0)
		measure_delay(link, batch, node_now_ns(node));
	if (&batch->link == link->batches.next) { /* Later batches must not keep a lost one from timing out. */
		struct list *next = batch->link.next;
		bool ends_round =
			next == &link->batches || LIST_ENTRY(next, struct copy_batch, link)->round != batch->round;

		/* M17: an empty batch follows every conflict, and delivers nothing. */
		link->window += ends_round && batch_size(batch) > 0 && link->window < WINDOW_INITIAL;
		link->deadline_ns = 0;
		for (; next != &link->batches; next = next->next)
			if (LIST_ENTRY(next, struct copy_batch, link)->number != 0)
				arm_timeout(node, link);
	}
	drop_batch(link, moves_state(node), batch);
}

/* M17: after a destination has rejected a batch under M1, one round of rows is delivered before a second is sent. A
 * busy destination reorders batches, and the copy could otherwise start over forever. */
enum copy_answer copy_link_answered(struct node *node, struct copy_link *link, uint64_t from,
	const struct message_adopt_reply *reply, uint64_t handover_epoch)
{
	struct copy_batch *batch = NULL;

	for (struct list *at = link->batches.next; at != &link->batches && batch == NULL; at = at->next)
		if (LIST_ENTRY(at, struct copy_batch, link)->number == reply->number)
			batch = LIST_ENTRY(at, struct copy_batch, link);
	if (batch == NULL || reply->number == 0 || batch->node != from)
		return COPY_ANSWER_UNKNOWN;
	if (reply->status == STATUS_OK) {
		acknowledged(node, link, batch);
	} else if (reply->status == STATUS_CLOSED && batch->stage_epoch == handover_epoch) {
		link->closed = true; /* By an earlier send, or an earlier leader. */
		copy_link_clear(link, moves_state(node));
	} else {
		start_over(node, link,
			shard_call_refused(&link->call, &link->hint, from, reply->status, reply->leader_node));
	}
	if (reply->status == STATUS_CONFLICT) {
		link->window = 1; /* Batches of one round cannot conflict, so at least that round gets through. */
		return COPY_ANSWER_OVERTAKEN;
	}
	return reply->status == STATUS_INVALID ? COPY_ANSWER_REFUSED : COPY_ANSWER_HANDLED;
}
