/* Fuzzes what a stranger's bytes meet first: the frame, then the message inside, then a command inside an entry; and
 * the question and answer of a search.
 * The first byte says what the rest is. What decodes must encode to the bytes it came from; blocks are of exact
 * size, so that the sanitizer sees any read or write beside them.
 *
 * clang -fsanitize=fuzzer,address,undefined over this file, wire/codec.c, codec_group.c, command.c, txn.c, frame.c,
 * base/pack.c, hash.c, status.c; -llz4. */
#include <assert.h>
#include <stdlib.h>

#include "base/search.h"
#include "wire/alias.h"
#include "wire/codec.h"
#include "wire/command.h"
#include "wire/command_feed.h"
#include "wire/compact.h"
#include "wire/encryption.h"
#include "wire/feed_page.h"
#include "wire/frame.h"
#include "wire/large.h"
#include "wire/subject.h"
#include "wire/txn.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct codec_scratch scratch;

static uint8_t *block_of(size_t size)
{
	uint8_t *block = malloc(size ? size : 1);
	if (!block)
		abort();
	return block;
}

/* Of a transaction, in a request or in the log: what was found good can be gone through to its end. */
static void check_parts(struct bytes parts)
{
	struct unpacker unpacker;
	struct txn_part part;
	struct packer packer;
	if (txn_check_copy(parts) != STATUS_OK && txn_check(parts) != STATUS_OK)
		return;
	uint8_t *again = block_of(parts.size);
	pack_init(&packer, again, parts.size);
	unpack_init(&unpacker, parts);
	while (txn_part_next(&unpacker, &part))
		txn_part_pack(&part, &packer);
	assert(!unpacker.bad);
	assert(bytes_equal(pack_result(&packer), parts));
	free(again);
}

static void check_txn_step(struct bytes bytes)
{
	struct txn_step step;
	if (!txn_step_decode(bytes, &step))
		return;
	struct packer packer;
	uint8_t *again = block_of(bytes.size);
	pack_init(&packer, again, bytes.size);
	txn_step_encode(&step, &packer);
	assert(bytes_equal(pack_result(&packer), bytes));
	assert(bytes.size <= TXN_STEP_SIZE_MAX);
	free(again);
	if (step.kind == TXN_STEP_PREPARE)
		assert(txn_pieces_in_shard(step.list, txn_shard_of_piece(step.list, step.piece)) > 0);
}

/* Whatever decodes has only this encoding. */
static void check_feed_queue(struct bytes bytes)
{
	uint8_t *again = block_of(bytes.size), name[FEED_KEY_MAX];
	struct feed_cursor cursor;
	struct feed_step step;
	struct feed_row row;
	struct feed_key key;
	struct packer packer;
	pack_init(&packer, again, bytes.size);
	if (feed_cursor_decode(bytes, &cursor))
		feed_cursor_encode(&cursor, &packer);
	else if (feed_step_decode(bytes, &step))
		feed_step_encode(&step, &packer);
	else if (feed_row_decode(bytes, &row))
		feed_row_encode(&row, &packer);
	assert(packer.size == 0 || bytes_equal(pack_result(&packer), bytes));
	free(again);
	if (!feed_key_decode(bytes, &key))
		return;
	const struct bytes encoded = feed_key_encode(&key, name);
	assert(bytes_equal(encoded, bytes) && bytes_equal(key_owner(bytes), key.owner));
}

static void check_command(struct bytes body)
{
	struct command command;
	if (command_decode(body, &command) != STATUS_OK)
		return;
	struct packer packer;
	uint8_t *again = block_of(body.size);
	pack_init(&packer, again, body.size);
	command_encode(&command, &packer);
	assert(bytes_equal(pack_result(&packer), body));
	free(again);
	assert(command_rows(body) <= COMMAND_ROWS_MAX + (command.guard.claim.size > 0 ? 1U : 0U));
	check_txn_step(command.txn_step);
	if (command.kind == COMMAND_TXN)
		check_parts(command.value);
}

static struct compact_table *new_table(void)
{
	enum { SLOTS = 3 };
	return compact_table_init(block_of(compact_table_size(SLOTS)), SLOTS);
}

/* Twice, so that the second frame consists of differences. */
static void check_compact_round_trip(const struct message *message, struct bytes payload)
{
	struct compact_table *sender = new_table(), *receiver = new_table();
	uint8_t *frame = block_of(compact_size_bound(payload.size)), *out = block_of(COMPACT_PAYLOAD_MAX);

	for (unsigned i = 0; i < 2 && payload.size <= COMPACT_PAYLOAD_MAX; i++) {
		const struct bytes sent = bytes_of(frame, compact_encode(sender, message, payload, frame));
		struct bytes decoded;
		const enum status status = compact_decode(receiver, sent, out, &decoded);

		assert(status == STATUS_OK && bytes_equal(decoded, payload) && compact_frame_size(sent) == sent.size);
	}
	free(sender);
	free(receiver);
	free(frame);
	free(out);
}

/* Goes on after a bad frame, since few have the right checksum. */
static void check_compact_frames(const uint8_t *data, size_t size)
{
	struct compact_table *table = new_table();
	uint8_t *out = block_of(COMPACT_PAYLOAD_MAX);

	while (size > 0 && compact_frame_begins(data[0])) {
		const size_t frame_size = compact_frame_size(bytes_of(data, size));
		struct bytes payload;

		if (frame_size == 0)
			break;
		const enum status status = compact_decode(table, bytes_of(data, frame_size), out, &payload);

		assert((status == STATUS_OK) == (payload.size > 0));
		data += frame_size;
		size -= frame_size;
	}
	free(table);
	free(out);
}

static void check_message(struct bytes bytes)
{
	struct message message;
	if (message_decode(bytes, &scratch, &message) != STATUS_OK)
		return;
	struct packer packer;
	uint8_t *again = block_of(bytes.size);
	pack_init(&packer, again, bytes.size);
	message_encode(&message, &packer);
	assert(bytes_equal(pack_result(&packer), bytes));
	free(again);
	check_compact_round_trip(&message, bytes);
	if (message.kind == MESSAGE_REQUEST && message.ask.operation == OPERATION_TXN)
		check_parts(message.ask.value);
	if (message.kind == MESSAGE_SUBJECT_STEP && message.subject_step.kind == SUBJECT_STEP_COPY)
		check_parts(message.subject_step.data);
	bool entries = message.kind == MESSAGE_APPEND || message.kind == MESSAGE_REPAIR_REPLY;
	if (!entries || message.append.last < message.append.first)
		return;
	for (uint64_t i = 0; i <= message.append.last - message.append.first; i++)
		check_command(message.append.bodies[i]);
}

static void check_search(struct bytes bytes)
{
	static struct needles needles;
	static struct search_slice slice;
	struct search_place from;
	struct packer packer;
	uint8_t *again = block_of(bytes.size);
	pack_init(&packer, again, bytes.size);
	if (search_request_decode(bytes, &from, &needles) == STATUS_OK) {
		search_request_encode(&from, &needles, &packer);
		assert(bytes_equal(pack_result(&packer), bytes));
	}
	pack_init(&packer, again, bytes.size);
	if (search_slice_decode(bytes, &slice) == STATUS_OK) {
		search_slice_encode(&slice, &packer);
		assert(bytes_equal(pack_result(&packer), bytes));
	}
	free(again);
}

static void check_marker(struct bytes bytes)
{
	struct subject_marker marker;
	uint8_t again[SUBJECT_MARKER_SIZE];
	if (subject_marker_decode(bytes, &marker) != STATUS_OK)
		return;
	const struct bytes encoded = subject_marker_encode(&marker, again);
	assert(bytes_equal(encoded, bytes));
}

static void check_rotation(struct bytes bytes)
{
	struct rotation_request request;

	if (rotation_request_decode(bytes, &request))
		assert(request.kind == ROTATE_OUTER || request.kind == ROTATE_DATA);
}

static void check_feed_reply(struct bytes bytes)
{
	struct feed_page page;
	struct feed_backlog backlog;
	struct feed_caller caller;
	struct mark_limit limit;
	struct packer packer;
	uint8_t *again = block_of(bytes.size);
	pack_init(&packer, again, bytes.size);
	if (feed_page_decode(bytes, &page))
		feed_page_encode(&page, &packer);
	else if (feed_backlog_decode(bytes, &backlog))
		feed_backlog_encode(&backlog, &packer);
	else if (mark_limit_decode(bytes, &limit))
		mark_limit_encode(&limit, &packer);
	assert(feed_caller_decode(bytes, &caller) == (bytes.size == FEED_CALLER_SIZE));
	assert(packer.size == 0 || bytes_equal(pack_result(&packer), bytes));
	free(again);
}

static void check_frame(const uint8_t *data, size_t size)
{
	struct frame_header header;
	if (size < FRAME_HEADER_SIZE || frame_header_decode(data, FRAME_SIZE_MAX_GREETING, &header) != STATUS_OK)
		return;
	assert(header.size <= FRAME_SIZE_MAX_GREETING);
	if (size - FRAME_HEADER_SIZE < header.wire_size)
		return;
	uint8_t *wire = block_of(header.wire_size), *out = block_of(header.size);
	memcpy(wire, data + FRAME_HEADER_SIZE, header.wire_size);
	struct bytes payload;
	if (frame_payload_decode(data, &header, wire, out, &payload) == STATUS_OK) {
		assert(payload.size == header.size);
		check_message(payload);
	}
	free(wire);
	free(out);
}

/* The checksum keeps a fuzzer out of what lies behind it: frame these bytes rightly, claiming `claim` decoded bytes. */
static void check_forged_frame(const uint8_t *data, size_t size)
{
	if (size < 3 || size > FRAME_SIZE_MAX_GREETING)
		return;
	size_t claim = (size_t)data[0] | (size_t)data[1] << 8, wire_size = size - 2;
	uint8_t *frame = block_of(frame_size_bound(wire_size));
	size_t frame_size = frame_encode(bytes_of(data + 2, wire_size), false, frame, frame_size_bound(wire_size));
	check_frame(frame, frame_size);
	frame[3] = 1; /* now it says LZ4, of `claim` bytes, under the checksum that belongs to that */
	frame[8] = data[0];
	frame[9] = data[1];
	frame[10] = frame[11] = 0;
	struct frame_header header;
	uint32_t sum = frame_checksum(frame, frame + FRAME_HEADER_SIZE, wire_size);
	for (unsigned i = 0; i < 4; i++)
		frame[12 + i] = (uint8_t)(sum >> (8 * i));
	if (frame_header_decode(frame, FRAME_SIZE_MAX_GREETING, &header) == STATUS_OK)
		assert(header.size == claim);
	check_frame(frame, frame_size);
	free(frame);
}

static void check_large_value(struct bytes input)
{
	uint8_t encoded[LARGE_KEY_SIZE];
	struct large_manifest manifest;
	struct large_key key;

	if (large_manifest_decode(input, &manifest)) {
		const struct bytes again = large_manifest_encode(&manifest, encoded);
		assert(bytes_equal(again, input));
	}
	if (large_key_decode(input, &key)) {
		const struct bytes again = large_key_encode(&key, encoded);
		assert(bytes_equal(again, input));
	}
	if (txn_check_large(input) == STATUS_OK)
		(void)large_txn_refusal(input, 1);
}

static void check_alias_entry(struct bytes input)
{
	uint8_t out[ALIAS_ENTRY_SIZE_MAX];
	struct alias_entry entry;

	if (!alias_entry_decode(input, 0, &entry))
		return;
	const struct bytes again = alias_entry_encode(&entry, out);
	assert(bytes_equal(again, input));
	(void)alias_open(input, entry.sealed, out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	check_large_value(bytes_of(data, size));
	check_alias_entry(bytes_of(data, size));
	if (size == 0)
		return 0;
	uint8_t *block = block_of(size - 1);
	memcpy(block, data + 1, size - 1);
	switch (data[0] % 5) {
	case 0:
		check_frame(block, size - 1);
		check_compact_frames(block, size - 1);
		break;
	case 1:
		check_forged_frame(block, size - 1);
		break;
	case 2:
		check_message(bytes_of(block, size - 1));
		break;
	case 3:
		check_search(bytes_of(block, size - 1));
		check_feed_reply(bytes_of(block, size - 1));
		check_rotation(bytes_of(block, size - 1));
		check_marker(bytes_of(block, size - 1));
		check_feed_queue(bytes_of(block, size - 1));
		check_txn_step(bytes_of(block, size - 1));
		break;
	default:
		check_command(bytes_of(block, size - 1));
	}
	free(block);
	return 0;
}
