/* Anchors a node's access logs in meta: it writes a checkpoint of their ends, signs it, and repeats that until meta has
 * it. A new head replaces the evidence of the old one. So after a start, the node first checks its logs against meta's
 * head, and if they differ, every later checkpoint says so. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/time_units.h"
#include "policy/access_log/verify.h"
#include "server/node/access_log/internal.h"
#include "server/node/health/damage.h"
#include "server/node/meta_change.h"
#include "server/node/outside.h"
#include "server/node/verbs.h"

enum { CHECKPOINT_PERIOD_S = 5, CHECKPOINT_LOG_MIB = 4 };

static bool is_kept(const struct log_anchoring *anchoring)
{
	return anchoring->wanted.at.sequence == 0 || anchoring->kept.time_us >= anchoring->wanted.time_us;
}

static void take_head(struct node *node, const struct ledger_head *head)
{
	struct log_anchoring *anchoring = &access_logs_state(node)->anchoring;

	if (anchoring->stage == ANCHOR_CHECK)
		return;
	anchoring->kept = (struct log_anchor){ CHECKPOINT_LOG, head->at, head->time_us };
	if (anchoring->stage == ANCHOR_ASK) {
		anchoring->stage = ANCHOR_CHECK;
		logs_wake(node, node_now_ns(node));
	}
}

void anchor_asked(struct node *node, uint64_t from, struct bytes question)
{
	const struct map_node *asker = map_node_find(node_meta_map(node), from);
	uint8_t body[LEDGER_HEAD_TEXT_MAX + LEDGER_SIGNATURE_MAX];
	struct packer packer;

	(void)question;
	if (asker == NULL || node_meta(node) == NULL || !driver_leads(node_meta(node)->driver))
		return;
	if (from == node_self(node)) {
		take_head(node, &asker->access_log);
		return;
	}
	pack_init(&packer, body, sizeof(body));
	ledger_head_encode(&asker->access_log, &packer);
	verb_send(node, from, VERB_TELL_HEAD, pack_result(&packer));
}

void anchor_told(struct node *node, uint64_t from, struct bytes body)
{
	struct unpacker unpacker;
	struct ledger_head head;

	unpack_init(&unpacker, body);
	ledger_head_decode(&unpacker, &head);
	if (unpack_end(&unpacker) && from == outside_meta_leader(node))
		take_head(node, &head);
}

static void send_head(struct node *node)
{
	const struct log_anchor *wanted = &access_logs_state(node)->anchoring.wanted;
	struct change change = { .kind = CHANGE_LEDGER_HEAD, .ledger.of_access_log = true };
	struct ledger_head *head = &change.ledger.head;
	uint8_t digest[SHA256_SIZE];
	size_t size = 0;

	change.ledger.node = node_self(node);
	head->at = wanted->at;
	head->time_us = wanted->time_us;
	const struct bytes text = log_head_text(
		node_identity(node)->cluster, node_self(node), node_identity(node)->incarnation, head, digest);
	if (!node_io(node)->sign(node_io(node)->arg, text, head->signature, sizeof(head->signature), &size)) {
		log_error("cannot sign the access log's head", LOG_S("cure", "check node.key"));
		return;
	}
	head->signature_size = (uint16_t)size;
	meta_send_change(node, &change);
}

void anchor_tick(struct node *node)
{
	struct log_anchoring *anchoring = &access_logs_state(node)->anchoring;
	const uint64_t leader = outside_meta_leader(node);

	if (node_io(node)->sign == NULL || leader == 0 || node_now_ns(node) < anchoring->ask_ns ||
		(anchoring->stage != ANCHOR_ASK && is_kept(anchoring)))
		return;
	anchoring->ask_ns = node_now_ns(node) + SECOND_NS;
	if (leader == node_self(node))
		anchor_asked(node, leader, bytes_of(NULL, 0));
	else
		verb_send(node, leader, VERB_ASK_HEAD, bytes_of(NULL, 0));
	if (!is_kept(anchoring))
		send_head(node);
}

/* At most one checkpoint of a process is ahead of meta, so trimming never removes the one that meta has. */
bool anchor_plan(const struct node *node, struct anchor_work *work)
{
	const struct access_logs *logs = access_logs_state(node);
	const struct log_anchoring *anchoring = &logs->anchoring;
	bool any_stored = false;

	for (uint32_t i = 0; i < logs->count; i++)
		any_stored |= logs->logs[i]->stored.state != 0;
	*work = (struct anchor_work){ .state = *anchoring, .check = anchoring->stage == ANCHOR_CHECK };
	work->checkpoint = anchoring->stage == ANCHOR_CHECKED && anchoring->stale && any_stored && is_kept(anchoring) &&
			   node_now_ns(node) >= anchoring->checkpoint_ns;
	work->header = (struct log_header){ .time_us = node_time(node).wall_us,
		.keep_s = ACCESS_LOG_KEEP_S_MAX,
		.size_mib = CHECKPOINT_LOG_MIB,
		.state = LOG_CLOSED };
	if (work->header.time_us <= anchoring->kept.time_us)
		work->header.time_us = anchoring->kept.time_us + 1;
	return work->check || work->checkpoint;
}

struct search {
	uint64_t sequence;
	bool found;
	struct bytes body;
};

static void on_block(void *arg, const struct log_block *block)
{
	struct search *search = arg;

	if (block->after.sequence != search->sequence)
		return;
	search->found = true;
	search->body = block->body;
}

/* CORRUPT if the log neither has the anchor's block nor has trimmed it. *body is empty or points into *segment. */
static enum status find_anchor(
	const struct log_store *store, const struct log_anchor *anchor, struct log_segment *segment, struct bytes *body)
{
	struct search search = { .sequence = anchor->at.sequence };
	struct log_verifier verifier;

	*segment = (struct log_segment){ 0 };
	const enum status status =
		store == NULL ? STATUS_NOT_FOUND : log_store_load(store, search.sequence, 0, segment);
	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_CORRUPT : status;
	log_verifier_init(&verifier, anchor, 0);
	log_verifier_add(&verifier, buffer_bytes(segment->bytes), on_block, &search);
	*body = search.body;
	const bool trimmed = search.sequence < log_store_last(store)->header.base;
	return !verifier.rewritten && (search.found || trimmed) ? STATUS_OK : STATUS_CORRUPT;
}

static enum status check_log(const struct log_anchor *anchor, const struct log_store *const *stores, uint32_t count)
{
	const struct log_store *store = NULL;
	struct log_segment segment;
	struct bytes body;

	for (uint32_t i = 0; i < count; i++)
		if (log_store_last(stores[i])->header.policy == anchor->policy)
			store = stores[i];
	const enum status status = find_anchor(store, anchor, &segment, &body);
	buffer_unref(segment.bytes);
	return status;
}

static enum status check_logs(struct anchor_work *work, const struct log_store *const *stores, uint32_t count)
{
	struct log_anchoring *state = &work->state;
	struct log_segment segment;
	struct unpacker anchors;
	struct bytes checkpoint = { 0 };

	if (state->kept.at.sequence == 0)
		return STATUS_OK;
	work->checked = state->kept;
	enum status status = find_anchor(state->store, &state->kept, &segment, &checkpoint);
	state->altered_us = log_checkpoint_open(checkpoint, &anchors);
	if (status == STATUS_OK && anchors.bad)
		status = STATUS_CORRUPT;
	while (status == STATUS_OK && log_checkpoint_next(&anchors, &work->checked))
		status = check_log(&work->checked, stores, count);
	buffer_unref(segment.bytes);
	return status;
}

static enum status write_checkpoint(struct anchor_work *work, const struct log_store *const *stores, uint32_t count)
{
	const size_t capacity = sizeof(uint64_t) + (size_t)count * LOG_ANCHOR_SIZE;
	uint8_t *memory = malloc(capacity);
	struct packer packer;
	size_t written;

	if (memory == NULL)
		return STATUS_NO_MEMORY;
	pack_init(&packer, memory, capacity);
	pack_u64(&packer, work->state.altered_us);
	for (uint32_t i = 0; i < count; i++) {
		const struct log_block *last = log_store_last(stores[i]);

		if (last->after.sequence != 0)
			log_anchor_encode(
				&(struct log_anchor){ last->header.policy, last->after, last->header.time_us },
				&packer);
	}
	const struct bytes body = pack_result(&packer);
	const struct log_append append = { .header = work->header, .bodies = &body, .count = 1 };
	const enum status status =
		body.size > LOG_BODY_MAX ? STATUS_TOO_LARGE : log_store_append(work->state.store, &append, &written);
	free(memory);
	return status;
}

void anchor_run(struct anchor_work *work, const struct log_store *const *stores, uint32_t count)
{
	if (work->check)
		work->status = check_logs(work, stores, count);
	else if (work->checkpoint)
		work->status = write_checkpoint(work, stores, count);
}

static void report_difference(struct node *node, const struct log_anchor *anchor)
{
	char detail[DAMAGE_DETAIL_MAX];

	snprintf(detail, sizeof(detail),
		"the access logs differ from their signed head at block %" PRIu64 " of access/%016" PRIx64,
		anchor->at.sequence, anchor->policy);
	damage_found_lasting(node, DAMAGE_ACCESS_LOG, DAMAGE_CORRUPT, detail);
}

void anchor_finish(struct node *node, const struct anchor_work *work)
{
	struct log_anchoring *anchoring = &access_logs_state(node)->anchoring;

	if (work->checkpoint)
		anchoring->checkpoint_ns = node_now_ns(node) + (uint64_t)CHECKPOINT_PERIOD_S * SECOND_NS;
	if (work->status == STATUS_CORRUPT) {
		log_error("the access logs differ from their signed head in meta",
			LOG_S("cure", "run `domctl audit access`, and find out who changed the data directory"));
		report_difference(node, &work->checked);
		anchoring->altered_us = node_time(node).wall_us;
		anchoring->stage = ANCHOR_CHECKED;
	} else if (work->status != STATUS_OK) {
		log_error("cannot anchor the access logs", LOG_S("status", status_name(work->status)));
	} else if (work->check) {
		anchoring->altered_us = work->state.altered_us;
		anchoring->stage = ANCHOR_CHECKED;
	} else if (work->checkpoint) {
		const struct log_block *last = log_store_last(anchoring->store);

		anchoring->wanted = (struct log_anchor){ CHECKPOINT_LOG, last->after, last->header.time_us };
		anchoring->stale = false;
		anchoring->ask_ns = 0;
		logs_wake(node, node_now_ns(node));
	}
}
