/* The head of every message, and the bodies of the messages that clients send and receive. Pure.
 *
 * A message is its kind, then the address of a group's message or the request ID of any other, then the fields of its
 * kind. Each value has one encoding, so decoding and encoding again yields the same bytes; the fuzzer checks that.
 * Limits are asserted when writing and refused when reading. */
#include "wire/codec_internal.h"
#include "wire/command_txn.h"
#include "wire/request_kind.h"
#include "wire/row.h"
#include "wire/txn.h"

enum { KIND_STAMPED = 0x80 }; /* Added to the kind if a struct rules_stamp follows. */

bool message_is_group(uint8_t kind)
{
	return kind >= MESSAGE_APPEND && kind <= MESSAGE_RECOVER_REPLY;
}

static bool message_is_known(uint8_t kind)
{
	bool node = kind >= MESSAGE_HELLO && kind <= MESSAGE_MARK_REPLY;
	bool client = kind >= MESSAGE_REQUEST && kind <= MESSAGE_ADMIN;
	return message_is_group(kind) || node || client;
}

static bool message_may_be_stamped(uint8_t kind)
{
	return message_is_group(kind) || kind == MESSAGE_ADOPT || kind == MESSAGE_SUBJECT_STEP;
}

static void row_key_codec(struct codec codec, struct bytes *key)
{
	if (codec.in)
		*key = unpack_row_key(codec.in);
	else
		limited_codec(codec, key, ROW_KEY_MAX);
}

static void actor_text_codec(struct codec codec, struct bytes *text, size_t capacity)
{
	limited_codec(codec, text, capacity - 1);
	CODEC_CHECK(codec, text->size == 0 || memchr(text->data, 0, text->size) == NULL);
}

static bool listing_is_set(const struct request_listing *listing)
{
	return listing->flags != 0 || listing->before.size > 0;
}

static void listing_codec(struct codec codec, struct request_listing *listing)
{
	codec_enum(codec, &listing->flags, 0, LISTING_FLAGS);
	limited_codec(codec, &listing->before, KEY_SIZE_MAX);
	if ((listing->flags & LISTING_EXPORT) != 0) {
		CODEC_CHECK(codec, (listing->flags & LISTING_TXN) == 0);
		codec_u64(codec, &listing->snapshot);
		codec_u32(codec, &listing->chunk);
	}
	CODEC_CHECK(codec, listing_is_set(listing));
}

/* A byte of flags, and the fields whose presence it announces. */
static void request_options_codec(struct codec codec, struct message_request *ask)
{
	bool restores = ask->restore_version != 0, has_ticket = ask->restore_ticket != 0;
	bool has_actor = ask->principal.size > 0, has_step = ask->txn_step.size > 0;
	bool lists = listing_is_set(&ask->listing), has_start = ask->start_us != 0;

	CODEC_FLAGS(
		codec, &ask->retry, &restores, &has_actor, &ask->erases, &has_step, &has_ticket, &lists, &has_start);
	if (restores) {
		codec_u64(codec, &ask->restore_version);
		CODEC_CHECK(codec, ask->restore_version != 0);
	}
	if (has_ticket) {
		codec_u64(codec, &ask->restore_ticket);
		CODEC_CHECK(codec, ask->restore_ticket != 0 && restores);
	}
	if (has_actor) {
		actor_text_codec(codec, &ask->principal, PRINCIPAL_TEXT_MAX);
		actor_text_codec(codec, &ask->origin, ORIGIN_TEXT_MAX);
		CODEC_CHECK(codec, ask->principal.size > 0);
	}
	if (lists) {
		listing_codec(codec, &ask->listing);
		CODEC_CHECK(codec, ask->operation == OPERATION_SCAN);
	}
	if (has_step) {
		limited_codec(codec, &ask->txn_step, TXN_STEP_SIZE_MAX);
		CODEC_CHECK(codec, ask->txn_step.size > 0 && ask->operation == OPERATION_TXN);
	}
	if (has_start) {
		codec_u64(codec, &ask->start_us);
		CODEC_CHECK(codec, ask->start_us != 0 && operation_is_write(ask->operation));
	}
}

/* A trace, which is all zero if only the subject is set, and then the subject if there is one. */
static void request_tail_codec(struct codec codec, struct message_request *ask)
{
	uint64_t no_span = 0;

	codec_u64(codec, &ask->trace.id[0]);
	codec_u64(codec, &ask->trace.id[1]);
	codec_u64(codec, trace_is_recorded(&ask->trace) ? &ask->trace.span : &no_span);
	if (CODEC_TAIL(codec, ask->subject.id != 0)) {
		codec_u64(codec, &ask->subject.id);
		codec_u32(codec, &ask->subject.generation);
		codec_u64(codec, &ask->subject.claim_until_us);
		CODEC_CHECK(codec, ask->subject.id != 0);
	}
	CODEC_CHECK(codec, trace_is_recorded(&ask->trace) || (no_span == 0 && ask->subject.id != 0));
}

/* The reply to a write may be STALE_MAP with a `version`: that refuses the write's start time, and names one that the
 * shard admits. A PING that names a policy is answered with QUORUM_UNAVAILABLE and `more` if that policy is locked on
 * the node; nodes that predate level 4 ignore the policy. */
static void request_codec(struct codec codec, struct message_request *ask)
{
	codec_u8(codec, &ask->operation);
	codec_u8(codec, &ask->level);
	CODEC_REQUIRE(codec, operation_is_known(ask->operation));
	CODEC_REQUIRE(codec, ask->level <= READ_NEAREST);
	request_options_codec(codec, ask);
	codec_u64(codec, &ask->map_epoch);
	codec_u64(codec, &ask->policy);
	codec_u64(codec, &ask->policy_epoch);
	codec_u64(codec, &ask->shard);
	codec_u64(codec, &ask->client);
	codec_u64(codec, &ask->sequence);
	codec_u64(codec, &ask->low_water);
	codec_u64(codec, &ask->version);
	codec_u64(codec, &ask->life_us);
	codec_u64(codec, &ask->expires_us);
	codec_u64(codec, &ask->session_index);
	codec_u32(codec, &ask->staleness_max_ms);
	codec_u32(codec, &ask->limit);
	codec_u32(codec, &ask->timeout_ms);
	row_key_codec(codec, &ask->key);
	row_key_codec(codec, &ask->after);
	limited_codec(codec, &ask->value, operation_has_parts(ask->operation) ? TXN_SIZE_MAX : VALUE_SIZE_MAX);
	if (CODEC_TAIL(codec, trace_is_recorded(&ask->trace) || ask->subject.id != 0))
		request_tail_codec(codec, ask);
}

static void row_codec(struct codec codec, struct reply_row *row)
{
	row_key_codec(codec, &row->key);
	limited_codec(codec, &row->value, VALUE_SIZE_MAX);
	codec_u64(codec, &row->version);
	if (codec.in)
		row->expires_us = unpack_row_expiry(codec.in, &row->large);
	else
		pack_row_expiry(codec.out, row->expires_us, row->large);
}

/* Besides its meaning in a scan, `more` with BUSY says that the write waits for a turn on a hot key, and with OK for a
 * chunk that its transfer should yield. In a scan across subjects, `version` is at least the log index of the shard's
 * latest arrival. */
static void reply_codec(struct codec codec, struct codec_scratch *scratch, struct message_reply *reply)
{
	status_codec(codec, &reply->status);
	codec_u64(codec, &reply->version);
	codec_u64(codec, &reply->index);
	codec_u64(codec, &reply->leader_node);
	codec_u64(codec, &reply->map_epoch);
	codec_u32(codec, &reply->staleness_ms);
	codec_bool(codec, &reply->more);
	codec_bool(codec, &reply->duplicate);
	codec_bool(codec, &reply->degraded);
	CODEC_COUNT(codec, uint32_t, reply->row_count, SCAN_ROWS_MAX);
	CODEC_SET(codec, reply->rows, scratch->rows);
	for (uint32_t i = 0; i < reply->row_count && !codec_failed(codec); i++)
		row_codec(codec, (struct reply_row *)&reply->rows[i]);
	limited_codec(codec, &reply->detail, DETAIL_SIZE_MAX);
}

static void admin_codec(struct codec codec, struct message_admin *admin)
{
	limited_codec(codec, &admin->verb, VERB_SIZE_MAX);
	limited_codec(codec, &admin->body, ADMIN_SIZE_MAX);
	codec_u32(codec, &admin->timeout_ms);
}

static void message_codec(struct codec codec, struct codec_scratch *scratch, struct message *message)
{
	uint8_t first = message->kind | (message->stamp.revision != 0 ? KIND_STAMPED : 0);

	codec_u8(codec, &first);
	CODEC_SET(codec, message->kind, first % KIND_STAMPED);
	if (first & KIND_STAMPED) {
		codec_u64(codec, &message->stamp.policy);
		codec_u64(codec, &message->stamp.revision);
		CODEC_CHECK(codec, message->stamp.revision != 0);
	}
	if (message_is_group(message->kind)) {
		assert(message->request == 0);
		codec_u64(codec, &message->group);
		codec_u64(codec, &message->from);
		codec_u64(codec, &message->to);
		codec_u64(codec, &message->term);
		group_message_codec(codec, scratch, message);
		return;
	}
	assert(message->group == 0);
	codec_u64(codec, &message->request);
	if (message->kind == MESSAGE_REQUEST)
		request_codec(codec, &message->ask);
	else if (message->kind == MESSAGE_REPLY)
		reply_codec(codec, scratch, &message->reply);
	else if (message->kind == MESSAGE_ADMIN)
		admin_codec(codec, &message->admin);
	else
		node_message_codec(codec, scratch, message);
}

/* Every request and reply passes through these two. `flatten` gives each a copy of the descriptions for its direction.
 */
__attribute__((flatten)) void message_encode(const struct message *message, struct packer *packer)
{
	message_codec(codec_writer(packer), NULL, (struct message *)message);
}

__attribute__((flatten)) enum status message_decode(
	struct bytes bytes, struct codec_scratch *scratch, struct message *message)
{
	struct unpacker unpacker;

	assert(scratch);
	memset(message, 0, sizeof(*message));
	if (bytes.size == 0)
		return STATUS_INVALID;
	const uint8_t first = *(const uint8_t *)bytes.data;

	if (first & KIND_STAMPED ? !message_may_be_stamped(first ^ KIND_STAMPED) : !message_is_known(first))
		return STATUS_UNSUPPORTED;
	unpack_init(&unpacker, bytes);
	message_codec(codec_reader(&unpacker), scratch, message);
	if (unpack_end(&unpacker))
		return STATUS_OK;
	memset(message, 0, sizeof(*message)); /* So that nobody acts on half a message. */
	return STATUS_INVALID;
}
