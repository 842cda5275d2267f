/* See restore/fence.h. A job takes a ticket in four steps (server/daemon/restore/ticket.c): the nodes *register* it,
 * they store their queued exclusions in the target, the job *opens* it at the nodes that it saw do both, and it loads
 * the target's exclusions. A ticket vouches that its rows were judged by what the job loaded then.
 *
 * Claim: a leader that has noted a name admits no later write of it. If it noted the name before it registered the
 * write's ticket, it had stored the exclusion before the job loaded, so the job drops the row. From level 4 on it had
 * applied the erasure's record instead, and the job reads that from it. Otherwise the note is
 * newer than the ticket, and the write is refused. The check is made as the write is proposed, and only leaders propose
 * a restore's writes. Writes that were admitted before the note keep restore_fence_is_pending() true until they are
 * applied or lost for good, so the erasure finds what they wrote.
 *
 * Whatever could hide a note ends the ticket instead, which only costs the job a new one:
 *  - Restarts and full tables: tickets and notes are only in memory, and are dropped together.
 *  - Leader changes, new replicas, snapshots, splits and merges: a ticket counts only for the shards that the node led
 *    when it was registered, in that term and with that range. So the node has applied every later entry one by one,
 *    and has seen each erasure and move of a subject, which no client need poll for.
 *  - Moves of keys: an erasure polls the nodes of every policy that its map gives the name, so the destination's
 *    leader has the note too. A job that follows a later rebind has loaded the exclusions after its new map.
 *  - Delays: a retry is checked like a first attempt. A node that stores its exclusions only after the job has given
 *    up on it is not told to open the ticket, and a registration is valid only for the entry that it was issued for. */
#include "server/node/restore/fence.h"

#include "base/array.h"
#include "base/large_key.h"
#include "base/time_units.h"
#include "policy/map/held.h"
#include "server/node/backup/backup.h"
#include "server/node/erasure/erase_search.h"
#include "server/node/core.h"
#include "server/node/gateway/stages.h"
#include "server/node/reply.h"
#include "server/node/restore/fence_internal.h"
#include "server/node/verbs.h"
#include "wire/command_keys.h"
#include "wire/subject.h"
#include "wire/txn.h"

#define TICKET_IDLE_NS (600 * SECOND_NS)

/* --- tickets ------------------------------------------------------------------------------------------------ */

static struct ticket *find_ticket(const struct restore_fence *fence, uint64_t id)
{
	for (size_t i = 0; i < fence->ticket_count; i++)
		if (fence->tickets[i].id == id)
			return &fence->tickets[i];
	return NULL;
}

/* The notes go with the last ticket. */
static void drop_ticket(struct restore_fence *fence, struct ticket *ticket)
{
	const struct ticket *last = &fence->tickets[--fence->ticket_count];

	free(ticket->led);
	memmove(ticket, last, sizeof(*ticket));
	if (fence->ticket_count > 0)
		return;
	free(fence->notes);
	fence->notes = NULL;
	fence->shape_count = 0;
}

static void drop_all_tickets(struct restore_fence *fence)
{
	while (fence->ticket_count > 0)
		drop_ticket(fence, &fence->tickets[fence->ticket_count - 1]);
}

static struct ticket *least_recently_used(const struct restore_fence *fence)
{
	struct ticket *oldest = NULL;

	for (size_t i = 0; i < fence->ticket_count; i++)
		if (oldest == NULL || fence->tickets[i].used_ns < oldest->used_ns)
			oldest = &fence->tickets[i];
	return oldest;
}

static bool leadership_of(const struct node *node, const struct hosted *hosted, struct leadership *leadership)
{
	if (hosted == NULL || hosted == node_meta(node) || !driver_leads(hosted->driver))
		return false;
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);

	*leadership = (struct leadership){ .group = hosted->group,
		.term = group_status(driver_group(hosted->driver), node_now_ns(node)).term,
		.range_epoch = shard != NULL ? shard->range_epoch : 0 };
	return shard != NULL;
}

/* E13: a new leader may not have applied every erasure record yet, and the job would miss those. So it would
 * if meta still holds some for the shard. */
static bool has_all_records(const struct node *node, const struct hosted *hosted)
{
	const struct group *group = driver_group(hosted->driver);
	const struct group_status status = group_status(group, node_now_ns(node));
	const uint64_t applied = driver_applied(hosted->driver);

	return (applied == status.last || group_term_of(group, applied) == status.term) &&
	       !held_records_await_policy(node_map_in_force(node), hosted->policy);
}

/* NULL without memory. */
static struct ticket *register_ticket(struct node *node, uint64_t id)
{
	struct restore_fence *fence = restore_fence_state(node);
	struct ticket *earlier = find_ticket(fence, id);
	struct ticket ticket = { .id = id, .sequence = ++fence->sequence, .used_ns = node_now_ns(node) };
	struct leadership leadership;
	bool stored = true;

	assert(id != 0); /* F2: a write without a ticket must find none. */
	if (earlier != NULL || fence->ticket_count == TICKETS_MAX)
		drop_ticket(fence, earlier != NULL ? earlier : least_recently_used(fence));
	ticket.registration = (node_boot(node) + 2 * ticket.sequence) | 1;
	for (size_t i = 0; i < node_hosted_slots(node) && stored; i++)
		if (leadership_of(node, node_hosted_at(node, i), &leadership) &&
			has_all_records(node, node_hosted_at(node, i)))
			stored = ARRAY_APPEND(ticket.led, ticket.led_count, leadership);
	if (!stored || !ARRAY_APPEND(fence->tickets, fence->ticket_count, ticket)) {
		free(ticket.led);
		return NULL;
	}
	node_wake(node, SERVICE_ID(restore_fence), ticket.used_ns + TICKET_IDLE_NS);
	return &fence->tickets[fence->ticket_count - 1];
}

static bool has_led_since(const struct ticket *ticket, const struct leadership *now)
{
	for (size_t i = 0; i < ticket->led_count; i++)
		if (ticket->led[i].group == now->group)
			return ticket->led[i].term == now->term && ticket->led[i].range_epoch == now->range_epoch;
	return false;
}

/* --- notes -------------------------------------------------------------------------------------------------- */

static struct note *find_note(struct notes *notes, struct hash128 hash)
{
	HASH_INDEX_EACH(at, &notes->by_hash, hash.high)
	{
		if (hash128_equal(notes->at[at].hash, hash))
			return &notes->at[at];
	}
	return NULL;
}

static bool noted_after(const struct restore_fence *fence, struct hash128 hash, uint64_t sequence)
{
	const struct note *note = find_note(fence->notes, hash);

	return note != NULL && note->sequence > sequence;
}

static bool add_shape(struct restore_fence *fence, struct shape shape)
{
	for (size_t i = 0; i < fence->shape_count; i++)
		if (fence->shapes[i].subject_by == shape.subject_by &&
			fence->shapes[i].prefix_size == shape.prefix_size)
			return true;
	if (fence->shape_count == SHAPES_MAX)
		return false;
	fence->shapes[fence->shape_count++] = shape;
	return true;
}

void restore_fence_note(struct node *node, const struct exclusion *item)
{
	struct restore_fence *fence = restore_fence_state(node);

	if (fence == NULL || fence->ticket_count == 0)
		return;
	if (fence->notes == NULL && (fence->notes = calloc(1, sizeof(*fence->notes))) != NULL)
		hash_index_init(&fence->notes->by_hash, fence->notes->slots, RESTORE_FENCE_NAMES_MAX);
	struct notes *notes = fence->notes;

	if (notes == NULL || notes->by_hash.count == RESTORE_FENCE_NAMES_MAX ||
		!add_shape(fence, (struct shape){ item->subject_by, item->prefix_size })) {
		drop_all_tickets(fence);
		return;
	}
	struct note *note = find_note(notes, item->hash);

	if (note == NULL) {
		note = &notes->at[notes->by_hash.count];
		hash_index_add(&notes->by_hash, item->hash.high, notes->by_hash.count);
	}
	*note = (struct note){ item->hash, ++fence->sequence };
}

/* False if the key has no name of that shape. A directory entry has the name of its subject. */
static bool hash_as(const struct shape *shape, const uint8_t *secret, struct bytes key, struct hash128 *hash)
{
	const struct map_binding binding = { .subject = shape->subject_by,
		.prefix_size = (uint16_t)shape->prefix_size };
	struct subject subject = { 0 };

	if (shape->prefix_size > key.size)
		return false;
	if (shape->subject_by == SUBJECT_NONE) {
		*hash = hash_keyed(shape->prefix_size == 0 ? key : bytes_of(key.data, shape->prefix_size), secret);
		return true;
	}
	const enum subject_match match = subject_with_secret(secret, &binding, key, &subject);

	*hash = subject.hash;
	return match == SUBJECT_KEY_USER || match == SUBJECT_KEY_RESERVED;
}

static bool was_noted_since(const struct node *node, const struct ticket *ticket, struct bytes key)
{
	const struct restore_fence *fence = restore_fence_state(node);
	struct hash128 hash;

	for (size_t i = 0; i < fence->shape_count; i++)
		if (hash_as(&fence->shapes[i], node_map_in_force(node)->hash_secret, key_owner(key), &hash) &&
			noted_after(fence, hash, ticket->sequence))
			return true;
	return false;
}

/* The home writes an outbox row as it erases a subject or opens one that has moved, and it replaces the marker by a
 * tombstone at the end of both. The directory deletes the entry of an erased subject. */
static bool ends_subject(const struct txn_part *part)
{
	struct subject_marker marker;
	struct hash128 hash;
	const uint8_t row = guard_parse_key(part->key, &hash);

	if (part->kind != TXN_PUT)
		return part->kind == TXN_DELETE && row == SUBJECT_ROW_ENTRY;
	return row == SUBJECT_ROW_ERASED || row == SUBJECT_ROW_ARRIVED ||
	       (row == SUBJECT_ROW_MARKER && subject_marker_decode(part->value, &marker) == STATUS_OK &&
		       marker.state == SUBJECT_TOMBSTONE);
}

/* Called for every write that a replica applies. Notes the subjects that it erases or moves. */
static void restore_fence_applied(
	struct node *node, const struct command *command, const struct driver_outcome *outcome)
{
	const struct restore_fence *fence = restore_fence_state(node);
	struct unpacker parts;
	struct txn_part part;
	struct subject subject;

	if (fence->ticket_count == 0 || command->kind != COMMAND_TXN || outcome->status != STATUS_OK)
		return;
	for (unpack_init(&parts, command->value); txn_part_next(&parts, &part);)
		if (ends_subject(&part) &&
			subject_of_key(node_map_in_force(node), part.key, &subject) == SUBJECT_KEY_RESERVED)
			restore_fence_note(node, &(struct exclusion){ .kind = EXCLUSION_SUBJECT,
							 .subject_by = subject.binding->subject,
							 .prefix_size = subject.binding->prefix_size,
							 .hash = subject.hash });
}

/* --- writes ------------------------------------------------------------------------------------------------- */

/* Every part counts, since even a condition or a deletion puts its key into the log. */
static bool has_noted_name(const struct node *node, const struct ticket *ticket, const struct command *command)
{
	struct txn_part part;

	for (struct command_parts parts = command_parts_of(command); command_parts_next(&parts, &part);)
		if (was_noted_since(node, ticket, part.key))
			return true;
	return false;
}

/* Why the leader refuses the write, or NULL. F1: it has a name that was noted after the ticket was registered. F2: the
 * ticket is not open. A ticket also ends with the leader's term or the shard's range. */
static const char *find_refusal(
	struct node *node, const struct hosted *hosted, const struct command *command, uint64_t id)
{
	struct ticket *ticket = find_ticket(restore_fence_state(node), id);
	struct leadership leadership;

	if (!map_feature(node_map_in_force(node), FEATURE_RESTORE_FENCE))
		return NULL;
	if (ticket == NULL || !ticket->open)
		return "the shard's leader does not know the restore's ticket";
	if (!leadership_of(node, hosted, &leadership) || !has_led_since(ticket, &leadership))
		return "the shard or its leader has changed since the restore took its ticket";
	ticket->used_ns = node_now_ns(node);
	return has_noted_name(node, ticket, command) ? "a name was erased or moved since the restore took its ticket"
						     : NULL;
}

void restore_fence_propose(
	struct node *node, struct hosted *hosted, const struct command *command, uint64_t ticket, uint64_t token)
{
	struct restore_fence *fence = restore_fence_state(node);
	struct pending *pending = pending_find(node, token);
	const struct admitted_write write = { token, hosted->group, node_now_ns(node), 0 };

	assert(command->guard.version_floor != 0); /* So it is never forwarded to another leader. */
	if (!driver_leads(hosted->driver)) {
		pending_answered(pending, STATUS_NOT_LEADER);
		gateway_not_leader(node, pending->connection, pending->request, driver_leader_node(hosted->driver));
		pending_release(node, pending);
		return;
	}
	const char *why = find_refusal(node, hosted, command, ticket);

	if (why == NULL && ARRAY_APPEND(fence->writes, fence->write_count, write)) {
		driver_propose(hosted->driver, command, command_key_hash(command), token, node_time(node));
		return;
	}
	const enum status status = why != NULL ? STATUS_ACCESS_DENIED : STATUS_BUSY;

	pending_answered(pending, status);
	gateway_reply(node, pending->connection, pending->request, status, why);
	pending_release(node, pending);
}

void restore_fence_decided(struct node *node, uint64_t token, enum status status)
{
	struct restore_fence *fence = restore_fence_state(node);

	for (size_t i = 0; fence != NULL && i < fence->write_count; i++) {
		if (fence->writes[i].token != token || fence->writes[i].unknown_ns != 0)
			continue;
		/* Without tickets the write may be of an erased name. The erasure polls again after the job has ended.
		 */
		if (!map_feature(node_map_in_force(node), FEATURE_RESTORE_FENCE))
			erase_search_outdate(node, node_hosted(node, fence->writes[i].group));
		if (status_maybe_applied(status))
			fence->writes[i].unknown_ns = node_now_ns(node);
		else
			fence->writes[i] = fence->writes[--fence->write_count];
		return;
	}
}

/* A write with an unknown outcome is applied here, or lost for good, after a ReadIndex round that began later. */
static void drop_resolved_writes(struct node *node)
{
	struct restore_fence *fence = restore_fence_state(node);

	for (size_t i = fence->write_count; i-- > 0;) {
		const struct admitted_write *write = &fence->writes[i];
		struct hosted *hosted = node_hosted(node, write->group);

		if (hosted == NULL || (write->unknown_ns != 0 && driver_fresh_ns(hosted->driver) > write->unknown_ns)) {
			fence->writes[i] = fence->writes[--fence->write_count];
		} else if (write->unknown_ns != 0) {
			driver_refresh(hosted->driver);
			node_touch(node, hosted);
		}
	}
}

bool restore_fence_is_pending(struct node *node, uint64_t noted_ns)
{
	const struct restore_fence *fence = restore_fence_state(node);

	if (fence == NULL)
		return false;
	drop_resolved_writes(node);
	for (size_t i = 0; i < fence->write_count; i++)
		if (fence->writes[i].admitted_ns <= noted_ns)
			return true;
	return false;
}

/* --- hooks -------------------------------------------------------------------------------------------------- */

/* For a leader of a new ticket: it has applied every write that the shard has acknowledged. */
static bool leads_with_all_rows(const struct node *node, const struct hosted *hosted)
{
	return !hosted->doomed && driver_rows_whole(hosted->driver) &&
	       group_status(driver_group(hosted->driver), node_now_ns(node)).lead_until_ns > node_now_ns(node);
}

/* F7: a registration is followed by the shards whose whole outbox this node can store. */
static void pack_led_shards(const struct node *node, const struct ticket *ticket, struct packer *packer)
{
	for (size_t i = 0; i < ticket->led_count; i++) {
		if (leads_with_all_rows(node, node_hosted(node, ticket->led[i].group))) {
			pack_u64(packer, ticket->led[i].group);
			pack_u64(packer, ticket->led[i].range_epoch);
		}
	}
}

void restore_ticket_requested(struct node *node, const struct verb_call *call)
{
	struct unpacker unpacker;
	struct message reply;
	struct packer packer;

	unpack_init(&unpacker, call->body);
	const uint64_t id = unpack_u64(&unpacker), given = unpack_u64(&unpacker);
	struct ticket *ticket = find_ticket(restore_fence_state(node), id);

	if (!unpack_end(&unpacker) || id == 0 || (given != 0 && (ticket == NULL || ticket->registration != given))) {
		verb_reply(node, call, STATUS_INVALID, "the ticket is not registered here");
		return;
	}
	if (given != 0)
		ticket->open = true;
	else
		ticket = register_ticket(node, id);
	const size_t size = ticket != NULL ? sizeof(uint64_t) * (1 + 2 * ticket->led_count) : 0;
	uint8_t *answer = size > 0 ? malloc(size) : NULL;

	if (answer == NULL) {
		verb_reply(node, call, STATUS_BUSY, "this node is out of memory");
		return;
	}
	pack_init(&packer, answer, size);
	pack_u64(&packer, ticket->registration);
	if (given == 0)
		pack_led_shards(node, ticket, &packer);
	gateway_reply_begin(node, &reply, call->request, STATUS_OK);
	reply.reply.detail = pack_result(&packer);
	node_reply(node, call->connection, &reply);
	free(answer);
}

static void run(struct node *node)
{
	struct restore_fence *fence = restore_fence_state(node);
	struct ticket *oldest;

	drop_resolved_writes(node);
	while ((oldest = least_recently_used(fence)) != NULL && oldest->used_ns + TICKET_IDLE_NS <= node_now_ns(node))
		drop_ticket(fence, oldest);
	if (oldest != NULL)
		node_wake(node, SERVICE_ID(restore_fence), oldest->used_ns + TICKET_IDLE_NS);
}

static void close_part(struct node *node)
{
	struct restore_fence *fence = restore_fence_state(node);

	drop_all_tickets(fence);
	free(fence->tickets);
	free(fence->writes);
}

const struct service restore_fence_service = {
	.stage = SERVICE_ENGINES_OPEN,
	.state_size = sizeof(struct restore_fence),
	.close = close_part,
	.woken = run,
	.decided = restore_fence_applied,
};
