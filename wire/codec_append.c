/* The messages that carry and acknowledge log entries. Every write passes through them, so each direction is written
 * out by hand. Pure.
 *
 * Indexes of entries are not sent: the n-th of first..last has index first + n. An entry's size is the length of its
 * body. Both are asserted when encoding and restored when decoding.
 *
 * The bodies, after the head of a group's message (codec.c):
 *
 *   APPEND        u64 each of prev_index, prev_term, commit, probe, first and last; the entries; then, unless it is 0,
 *                 u64 prev_term_id (level 2). There are no entries if last < first, and otherwise at most 1,024
 *   an entry      u64 term, u64 version, u64 key_hash, u16 origin, u8 kind, bytes body. See also entry_reference.h
 *   APPEND_REPLY  u64 each of match, commit, probe, support_epoch and incarnation; flag rejected; then, if it is set,
 *                 flag polling (level 2)
 *   REPAIR_REPLY  as APPEND, without references and prev_term_id
 *   FORWARD       u64 boot, u64 first, u32 count, and for each command u64 key_hash and bytes body
 *
 * For a witness, version, key_hash and origin are 0, and only MEMBERSHIP entries have a body. */
#include <assert.h>
#include <string.h>

#include "wire/codec_internal.h"
#include "wire/entry_reference.h"

static_assert((int)ENTRY_REFERENCE == ENTRY_MEMBERSHIP + 1, "it follows the kinds that a log stores");

static void append_encode(const struct message_append *append, struct packer *packer)
{
	pack_u64(packer, append->prev_index);
	pack_u64(packer, append->prev_term);
	pack_u64(packer, append->commit);
	pack_u64(packer, append->probe);
	pack_u64(packer, append->first);
	pack_u64(packer, append->last);
	if (append->last < append->first)
		return;
	assert(append->first > 0);
	assert(append->last - append->first < APPEND_ENTRIES_MAX);
	uint64_t count = append->last - append->first + 1;
	for (uint64_t i = 0; i < count; i++) {
		const struct entry *entry = &append->entries[i];
		assert(entry->index == append->first + i);
		assert(entry->size == append->bodies[i].size);
		assert(entry->kind >= ENTRY_NOOP);
		assert(entry->kind <= ENTRY_REFERENCE);
		pack_u64(packer, entry->term);
		pack_u64(packer, entry->version);
		pack_u64(packer, entry->key_hash);
		pack_u16(packer, entry->origin);
		pack_u8(packer, entry->kind);
		pack_bytes(packer, append->bodies[i]);
	}
}

static void append_decode(
	struct unpacker *unpacker, struct codec_scratch *scratch, bool references, struct message_append *append)
{
	append->prev_index = unpack_u64(unpacker);
	append->prev_term = unpack_u64(unpacker);
	append->commit = unpack_u64(unpacker);
	append->probe = unpack_u64(unpacker);
	append->first = unpack_u64(unpacker);
	append->last = unpack_u64(unpacker);
	if (append->last < append->first)
		return;
	/* Before the subtraction plus one is believed: 0..UINT64_MAX would wrap. */
	if (append->first == 0 || append->last - append->first >= APPEND_ENTRIES_MAX)
		unpacker->bad = true;
	uint64_t count = unpacker->bad ? 0 : append->last - append->first + 1;
	for (uint64_t i = 0; i < count && !unpacker->bad; i++) {
		struct entry *entry = &scratch->entries[i];
		memset(entry, 0, sizeof(*entry));
		entry->index = append->first + i;
		entry->term = unpack_u64(unpacker);
		entry->version = unpack_u64(unpacker);
		entry->key_hash = unpack_u64(unpacker);
		entry->origin = unpack_u16(unpacker);
		entry->kind = unpack_u8(unpacker);
		scratch->bodies[i] = unpack_bytes(unpacker, UINT32_MAX);
		entry->size = (uint32_t)scratch->bodies[i].size;
		const bool reference =
			references && entry->kind == ENTRY_REFERENCE && entry->size == ENTRY_REFERENCE_SIZE;
		if (entry->kind < ENTRY_NOOP || (entry->kind > ENTRY_MEMBERSHIP && !reference))
			unpacker->bad = true;
	}
	append->entries = scratch->entries;
	append->bodies = scratch->bodies;
}

static void forward_encode(const struct message_forward *forward, struct packer *packer)
{
	assert(forward->count <= APPEND_ENTRIES_MAX);
	pack_u64(packer, forward->boot);
	pack_u64(packer, forward->first);
	pack_u32(packer, forward->count);
	for (uint32_t i = 0; i < forward->count; i++) {
		assert(forward->entries[i].kind == ENTRY_COMMAND);
		assert(forward->entries[i].size == forward->bodies[i].size);
		pack_u64(packer, forward->entries[i].key_hash);
		pack_bytes(packer, forward->bodies[i]);
	}
}

static void forward_decode(struct unpacker *unpacker, struct codec_scratch *scratch, struct message_forward *forward)
{
	forward->boot = unpack_u64(unpacker);
	forward->first = unpack_u64(unpacker);
	forward->count = unpack_u32(unpacker);
	if (forward->count > APPEND_ENTRIES_MAX)
		unpacker->bad = true;
	for (uint32_t i = 0; i < forward->count && !unpacker->bad; i++) {
		scratch->entries[i] = (struct entry){ .kind = ENTRY_COMMAND, .key_hash = unpack_u64(unpacker) };
		scratch->bodies[i] = unpack_bytes(unpacker, UINT32_MAX);
		scratch->entries[i].size = (uint32_t)scratch->bodies[i].size;
	}
	forward->entries = scratch->entries;
	forward->bodies = scratch->bodies;
}

void append_message_encode(const struct message *message, struct packer *packer)
{
	switch (message->kind) {
	case MESSAGE_APPEND:
		append_encode(&message->append, packer);
		if (message->append.prev_term_id != 0)
			pack_u64(packer, message->append.prev_term_id);
		break;
	case MESSAGE_APPEND_REPLY:
		pack_u64(packer, message->append_reply.match);
		pack_u64(packer, message->append_reply.commit);
		pack_u64(packer, message->append_reply.probe);
		pack_u64(packer, message->append_reply.support_epoch);
		pack_u64(packer, message->append_reply.incarnation);
		pack_u8(packer, message->append_reply.rejected);
		if (message->append_reply.polling)
			pack_u8(packer, true);
		break;
	case MESSAGE_REPAIR_REPLY:
		append_encode(&message->repair_reply, packer);
		break;
	case MESSAGE_FORWARD:
		forward_encode(&message->forward, packer);
		break;
	default:
		assert(false);
	}
}

void append_message_decode(struct unpacker *unpacker, struct codec_scratch *scratch, struct message *message)
{
	switch (message->kind) {
	case MESSAGE_APPEND:
		append_decode(unpacker, scratch, true, &message->append);
		if (!unpack_end(unpacker)) {
			message->append.prev_term_id = unpack_u64(unpacker);
			unpacker->bad = unpacker->bad || message->append.prev_term_id == 0;
		}
		break;
	case MESSAGE_APPEND_REPLY:
		message->append_reply.match = unpack_u64(unpacker);
		message->append_reply.commit = unpack_u64(unpacker);
		message->append_reply.probe = unpack_u64(unpacker);
		message->append_reply.support_epoch = unpack_u64(unpacker);
		message->append_reply.incarnation = unpack_u64(unpacker);
		codec_bool(codec_reader(unpacker), &message->append_reply.rejected);
		codec_tail_flag(codec_reader(unpacker), &message->append_reply.polling);
		break;
	case MESSAGE_REPAIR_REPLY:
		append_decode(unpacker, scratch, false, &message->repair_reply);
		break;
	case MESSAGE_FORWARD:
		forward_decode(unpacker, scratch, &message->forward);
		break;
	default:
		assert(false);
	}
}
