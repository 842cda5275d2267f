/* Compact frames: round trips of every kind of message, their sizes, what the tables may hold, and malformed frames. */
#define _GNU_SOURCE /* memmem */
#include <stdlib.h>

#include "base/hash.h"
#include "tests/unit/wire/random_message.h"
#include "wire/command.h"
#include "wire/compact.h"

struct link {
	struct compact_table *sender, *receiver;
	size_t table_size;
	uint8_t frame[2 * COMPACT_PAYLOAD_MAX + 16];
	size_t frame_size;
};

static struct link *link_new(unsigned slots)
{
	struct link *link = calloc(1, sizeof(*link));

	link->table_size = compact_table_size(slots);
	link->sender = compact_table_init(malloc(link->table_size), slots);
	link->receiver = compact_table_init(malloc(link->table_size), slots);
	return link;
}

static void link_free(struct link *link)
{
	free(link->sender);
	free(link->receiver);
	free(link);
}

/* Returns the frame's size, or 0 if the message is too large for one. */
static size_t transmit(struct link *link, const struct message *message)
{
	uint8_t payload[COMPACT_PAYLOAD_MAX], out[COMPACT_PAYLOAD_MAX];
	struct packer packer;
	struct bytes decoded;

	pack_init(&packer, payload, sizeof(payload));
	message_encode(message, &packer);
	if (packer.overflow)
		return 0;
	const size_t size = compact_encode(link->sender, message, pack_result(&packer), link->frame);

	assert_true(compact_frame_begins(link->frame[0]));
	assert_int_equal(compact_frame_size(bytes_of(link->frame, size - 1)), 0);
	assert_int_equal(compact_frame_size(bytes_of(link->frame, sizeof(link->frame))), size);
	assert_int_equal(compact_decode(link->receiver, bytes_of(link->frame, size), out, &decoded), STATUS_OK);
	assert_bytes(decoded, pack_result(&packer));
	return link->frame_size = size;
}

static void every_kind_arrives_unchanged(void **state)
{
	static struct random_source source;
	static struct codec_scratch scratch;
	static const unsigned slots[] = { COMPACT_SLOTS_CLIENT, 5, COMPACT_SLOTS_PEER };

	(void)state;
	random_source_init(&source, 1);
	for (size_t i = 0; i < sizeof(slots) / sizeof(slots[0]); i++) {
		struct link *link = link_new(slots[i]);
		unsigned sent = 0;

		for (unsigned n = 0; n < 3000; n++) {
			uint8_t out[COMPACT_PAYLOAD_MAX];
			struct message message, received;
			struct bytes payload;

			random_message(
				&source, message_kinds[prng_below(&source.prng, sizeof(message_kinds))], &message);
			if (transmit(link, &message) == 0)
				continue;
			const size_t size = transmit(link, &message);

			/* A repetition changes no slot, so it can be decoded once more. */
			if (slots[i] == COMPACT_SLOTS_PEER && message.kind == MESSAGE_NOTE) {
				assert_int_equal(
					compact_decode(link->receiver, bytes_of(link->frame, size), out, &payload),
					STATUS_OK);
				assert_int_equal(message_decode(payload, &scratch, &received), STATUS_OK);
				assert_messages(received, message);
			}
			sent++;
		}
		assert_true(sent > 2000);
		link_free(link);
	}
}

static struct bytes encode_command(const struct command *command, uint8_t out[1024])
{
	struct packer packer;

	pack_init(&packer, out, 1024);
	command_encode(command, &packer);
	return pack_result(&packer);
}

static struct message append_of(uint64_t group, struct entry *entry, const struct bytes *body)
{
	entry->kind = ENTRY_COMMAND;
	entry->size = (uint32_t)body->size;
	return (struct message){ .kind = MESSAGE_APPEND,
		.group = group,
		.from = 4 * group,
		.to = 4 * group + 1,
		.term = entry->term,
		.append = { .prev_index = entry->index - 1,
			.prev_term = entry->term,
			.prev_term_id = group * UINT64_C(0x0123456789abcdef),
			.commit = entry->index - 9,
			.first = entry->index,
			.last = entry->index,
			.entries = entry,
			.bodies = body } };
}

/* Twelve clients write to eight shards in turn. An ordinary frame has 179 bytes besides the key and value. */
static void a_put_takes_at_most_44_more_bytes(void **state)
{
	static const uint8_t value[128];
	struct link *link = link_new(COMPACT_SLOTS_PEER);
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	for (uint64_t n = 0; n < 1000; n++) {
		const struct command put = { .kind = COMMAND_PUT,
			.map_epoch = 7,
			.client = (n % 12 + 1) * UINT64_C(0xfedcba9876543211),
			.sequence = 100 + n / 12,
			.low_water = 80 + n / 12,
			.key = bytes_text("orders/4711"),
			.value = bytes_of(value, sizeof(value)) };
		uint8_t buffer[1024];
		const struct bytes body = encode_command(&put, buffer);
		struct entry entry = { .index = 5000 + n / 8,
			.term = 2,
			.version = (UINT64_C(1) << 62) + (n * 333 << 12),
			.key_hash = prng_next(&prng) };
		const struct message append = append_of(10 + n % 8, &entry, &body);
		const size_t size = transmit(link, &append);

		if (n >= 24)
			assert_in_range(size - put.key.size - put.value.size, 1, 44);
	}
	link_free(link);
}

/* Otherwise erased data would stay in the tables, and sizes would show whether two requests are alike. */
static void names_and_values_are_always_literal(void **state)
{
	const struct bytes secret = bytes_text("SSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSSS");
	const struct bytes marker = bytes_text("\xffmSSSSSSSSSSSSSSSS");
	const struct command commands[] = {
		{ .kind = COMMAND_PUT, .client = 1, .key = secret, .value = secret },
		{ .kind = COMMAND_DELETE, .client = 1, .key = secret },
		{ .kind = COMMAND_PUT, .key = secret, .guard = { .kind = GUARD_CLIENT, .marker = marker } },
		{ .kind = COMMAND_EXPIRE, .key = secret },
		{ .kind = COMMAND_FENCE, .key = secret },
	};
	const struct reply_row row = { .key = secret, .value = secret };
	const struct message replies[] = {
		{ .kind = MESSAGE_REPLY, .reply = { .row_count = 1, .rows = &row } },
		{ .kind = MESSAGE_REPLY, .reply = { .detail = secret } },
	};
	struct link *link = link_new(COMPACT_SLOTS_PEER);

	(void)state;
	for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
		uint8_t buffer[1024];
		const struct bytes body = encode_command(&commands[i], buffer);
		struct entry entry = { .index = 10, .term = 1, .key_hash = UINT64_C(0x5353535353535353) };
		const struct message append = append_of(2, &entry, &body);
		const struct message forward = { .kind = MESSAGE_FORWARD,
			.group = 2,
			.forward = { .count = 1, .entries = &entry, .bodies = &body } };

		for (unsigned n = 0; n < 4; n++) {
			const size_t size = transmit(link, n % 2 == 0 ? &append : &forward);

			assert_non_null(memmem(link->frame, size, secret.data, secret.size));
		}
		assert_null(memmem(link->receiver, link->table_size, "S", 1));
	}
	for (size_t i = 0; i < sizeof(replies) / sizeof(replies[0]); i++) {
		const size_t size = transmit(link, &replies[i]);

		assert_non_null(memmem(link->frame, size, secret.data, secret.size));
		assert_null(memmem(link->receiver, link->table_size, "S", 1));
	}
	link_free(link);
}

static enum status decode_operations(struct link *link, struct bytes operations, struct bytes expected)
{
	const size_t length = 2 + operations.size;
	const uint64_t sum = hash64(expected);
	uint8_t *frame = malloc(2 + length), out[COMPACT_PAYLOAD_MAX];
	struct bytes payload;

	memcpy(frame, (uint8_t[]){ (uint8_t)(0xc0 | length >> 8), (uint8_t)length, (uint8_t)sum, (uint8_t)(sum >> 8) },
		4);
	memcpy(frame + 4, operations.data, operations.size);
	const enum status status = compact_decode(link->receiver, bytes_of(frame, 2 + length), out, &payload);

	assert_bytes(payload, status == STATUS_OK ? expected : bytes_of(NULL, 0));
	free(frame);
	return status;
}
#define BYTES(text) bytes_of(text, sizeof(text) - 1)

/* The example in wire/compact.c. */
static void frames_written_by_hand_decode(void **state)
{
	struct link *link = link_new(2);

	(void)state;
	assert_int_equal(
		decode_operations(link, BYTES("\xff\x02\x07\x01\x02\xd8\x01\x81hi\xfe!"), BYTES("\0lhi!")), STATUS_OK);
	assert_int_equal(decode_operations(link, BYTES("\x01\x02\x01\xfd\x01\x00?"), BYTES("\0k?")), STATUS_OK);
	link_free(link);
}

static void malformed_frames_are_refused(void **state)
{
	static uint8_t long_literal[1 + COMPACT_PAYLOAD_MAX + 1] = { 0xfe };
	const struct {
		struct bytes operations, payload;
	} cases[] = {
		{ BYTES(""), BYTES("") },
		{ BYTES("\xfe"), BYTES("") },
		{ BYTES("\xfehi"), BYTES("ho") },		    /* The checksum. */
		{ BYTES("\x82hi"), BYTES("hi") },		    /* A literal is cut off. */
		{ BYTES("\x00\x00\xfehi"), BYTES("hi") },	    /* The slot was never defined. */
		{ BYTES("\x02\x00\xfehi"), BYTES("hi") },	    /* It does not exist. */
		{ BYTES("\xff\x01\x00\x02\x00"), BYTES("\0") },	    /* Nor can it be defined. */
		{ BYTES("\xff\x01\x08\x00\x00"), BYTES("\0") },	    /* The shift is a whole word. */
		{ BYTES("\xff\x80\x01\x00\x00\x00"), BYTES("") },   /* Larger than a slot. */
		{ BYTES("\xff\x01\x00\x00\x02\x02"), BYTES("\0") }, /* A change beyond its size. */
		{ BYTES("\xff\x01\x00\x00\x01\x80"), BYTES("\0") }, /* A difference is cut off. */
		{ bytes_of(long_literal, sizeof(long_literal)), bytes_of(long_literal + 1, sizeof(long_literal) - 1) },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct link *link = link_new(2);

		assert_int_equal(decode_operations(link, cases[i].operations, cases[i].payload), STATUS_INVALID);
		link_free(link);
	}
}

static void a_missed_frame_is_noticed(void **state)
{
	struct link *link = link_new(COMPACT_SLOTS_PEER);
	struct message note = { .kind = MESSAGE_NOTE, .group = 2, .note = { .match = 10 } };
	uint8_t payload[64], out[COMPACT_PAYLOAD_MAX];
	struct packer packer;
	struct bytes decoded;

	(void)state;
	assert_true(transmit(link, &note) > 0);
	for (unsigned i = 0; i < 2; i++) {
		note.note.match++;
		pack_init(&packer, payload, sizeof(payload));
		message_encode(&note, &packer);
		link->frame_size = compact_encode(link->sender, &note, pack_result(&packer), link->frame);
	}
	assert_int_equal(link->frame_size, 6);
	assert_int_equal(
		compact_decode(link->receiver, bytes_of(link->frame, link->frame_size), out, &decoded), STATUS_INVALID);
	link_free(link);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_kind_arrives_unchanged),
		cmocka_unit_test(a_put_takes_at_most_44_more_bytes),
		cmocka_unit_test(names_and_values_are_always_literal),
		cmocka_unit_test(frames_written_by_hand_decode),
		cmocka_unit_test(malformed_frames_are_refused),
		cmocka_unit_test(a_missed_frame_is_noticed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
