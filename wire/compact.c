/* See compact.h. The decoder knows nothing of messages. The encoder knows where their numbers are, but that affects
 * only the size of a frame: any way of cutting a payload decodes to the same bytes.
 *
 * A slot is 16 u64 words, of which it uses `size` bytes from offset `shift`. A frame starts with the length of its
 * remainder: 0x80 plus a length below 64, or else 0xc000 plus the length as a big-endian u16. The low 16 bits of the
 * payload's XXH3-64 follow. Then come operations, each of which appends at least one byte to the payload:
 *
 *   First byte    Followed by                           Appends
 *   0x00 - 0x7f   changes                               that slot's bytes, after the changes
 *   0x80 - 0xfc   (first byte - 0x7f) bytes             those bytes
 *   0xfd          u16 count, and so many bytes          those bytes
 *   0xfe          the rest of the frame                 those bytes
 *   0xff          u8 size, u8 shift (below 8), u8 slot, as in the first row, after it zeroes the slot and sets its
 *                 changes                               size and shift
 *
 * Changes are a bit mask of words (u8, or u16 if the slot uses more than eight), and a difference to add to each of
 * those words. A difference is a zigzag varint: 7 bits to a byte, lowest first, with bit 7 set if more follow. A ninth
 * byte has 8 bits. For example, the operations `ff 02 07 01 02 d8 01`, `81 68 69` and `fe 21` give the payload `00 6c
 * 68 69 21`. */
#include "wire/compact.h"

#include "base/hash.h"
#include "base/pack.h"
#include "wire/command.h"

enum { WORD = 8, SLOT_WORDS = 16, SLOT_SIZE = SLOT_WORDS * WORD, SLOT_PROBES = 8 };
enum { FIELDS_OPERATION_MAX = 3 + 1 + 2 + SLOT_WORDS * 9 }; /* A definition, the slot, the mask and the differences. */
enum {
	LENGTH_SHORT = 0x80, /* With the length in the low 6 bits. */
	LENGTH_LONG = 0xc0,  /* With its high 6 bits; the low 8 follow. */
	LENGTH_SHORT_MAX = 0x3f,
	LENGTH_MAX = 0x3fff,
};
enum {
	OP_LITERAL_SHORT = 0x80, /* Lower values are slots. This one stands for 1 byte, the next for 2, and so on. */
	OP_LITERAL_LONG = 0xfd,
	OP_LITERAL_REST = 0xfe,
	OP_DEFINE = 0xff,
	LITERAL_SHORT_MAX = OP_LITERAL_LONG - OP_LITERAL_SHORT,
};
static_assert((int)COMPACT_SLOTS_PEER <= (int)OP_LITERAL_SHORT, "a slot's number is an operation");
static_assert(2 * COMPACT_PAYLOAD_MAX + 16 <= LENGTH_MAX, "every frame's length has an encoding");

struct slot {
	uint64_t words[SLOT_WORDS]; /* Little-endian. */
	uint64_t tag;		    /* Encoder only: which fields these are. */
	uint8_t size;		    /* In bytes; 0 before its first use. */
	uint8_t shift;		    /* Its bytes start at this offset, which aligns their numbers with the words. */
};

struct compact_table {
	uint32_t count;
	uint32_t evictions;
	struct slot slots[];
};

size_t compact_table_size(unsigned slots)
{
	return sizeof(struct compact_table) + slots * sizeof(struct slot);
}

struct compact_table *compact_table_init(void *memory, unsigned slots)
{
	struct compact_table *table = memset(memory, 0, compact_table_size(slots));

	assert(slots > 0 && slots <= COMPACT_SLOTS_PEER);
	table->count = slots;
	return table;
}

static unsigned word_count(const struct slot *slot)
{
	return ((unsigned)slot->shift + slot->size + WORD - 1) / WORD;
}

static uint16_t checksum(struct bytes payload)
{
	return (uint16_t)hash64(payload);
}

/* A signed difference, zigzag encoded, in groups of 7 bits. A ninth byte has the last 8. */
static uint8_t *put_difference(uint8_t *out, uint64_t difference)
{
	uint64_t rest = difference << 1 ^ (0 - (difference >> 63));

	for (unsigned i = 0; i < 8 && rest >= 0x80; i++, rest >>= 7)
		*out++ = (uint8_t)(rest | 0x80);
	*out++ = (uint8_t)rest;
	return out;
}

static uint64_t unpack_difference(struct unpacker *in)
{
	uint64_t value = 0;

	for (unsigned i = 0; i <= 8; i++) {
		const uint8_t byte = unpack_u8(in);

		value |= (uint64_t)(i < 8 ? byte & 0x7f : byte) << (7 * i);
		if (byte < 0x80)
			break;
	}
	return value >> 1 ^ (0 - (value & 1));
}

/* --- encoding --------------------------------------------------------------------------------------- */

struct encoder {
	struct compact_table *table;
	struct bytes payload;
	size_t written; /* The payload before this offset is in `out`. */
	size_t at;	/* From `written` to here, it is literal. */
	struct packer out;
};

static void write_literal(struct encoder *encoder)
{
	const size_t size = encoder->at - encoder->written;

	if (size == 0)
		return;
	if (encoder->at == encoder->payload.size) {
		pack_u8(&encoder->out, OP_LITERAL_REST);
	} else if (size <= LITERAL_SHORT_MAX) {
		pack_u8(&encoder->out, (uint8_t)(OP_LITERAL_SHORT + size - 1));
	} else {
		pack_u8(&encoder->out, OP_LITERAL_LONG);
		pack_u16(&encoder->out, (uint16_t)size);
	}
	pack_raw(&encoder->out, (const uint8_t *)encoder->payload.data + encoder->written, size);
	encoder->written = encoder->at;
}

/* The slot with this tag, or else a free one, or else one to evict. */
static uint32_t choose_slot(struct compact_table *table, uint64_t tag)
{
	const uint32_t home = (uint32_t)(tag >> 32) % table->count;

	for (uint32_t i = 0; i < SLOT_PROBES; i++) {
		const uint32_t index = (home + i) % table->count;

		if (table->slots[index].tag == tag || table->slots[index].size == 0)
			return index;
	}
	return (home + table->evictions++ % SLOT_PROBES) % table->count;
}

static uint64_t tag_of(uint64_t stream, uint64_t part)
{
	return ((stream * UINT64_C(0x9e3779b97f4a7c15)) ^ part) * UINT64_C(0xd6e8feb86659fd93);
}

/* Sends the next `size` bytes as changes to a slot. The first `lead` of them precede a run of 8-byte numbers. */
static void write_fields(struct encoder *encoder, size_t size, size_t lead, uint64_t tag)
{
	const uint8_t shift = (uint8_t)((WORD - lead % WORD) % WORD);
	const uint32_t index = choose_slot(encoder->table, tag);
	struct slot *slot = &encoder->table->slots[index];
	uint64_t words[SLOT_WORDS];
	uint8_t operation[FIELDS_OPERATION_MAX], *end = operation;
	unsigned changed = 0;

	assert(size > 0 && shift + size <= SLOT_SIZE && size <= encoder->payload.size - encoder->at);
	write_literal(encoder);
	if (slot->size != size || slot->shift != shift) {
		*slot = (struct slot){ .size = (uint8_t)size, .shift = shift };
		*end++ = OP_DEFINE;
		*end++ = slot->size;
		*end++ = slot->shift;
	}
	slot->tag = tag;
	*end++ = (uint8_t)index;
	const unsigned count = word_count(slot);
	uint8_t *const mask = end;

	words[0] = words[count - 1] = 0; /* The bytes may not fill these two. */
	memcpy((uint8_t *)words + shift, (const uint8_t *)encoder->payload.data + encoder->at, size);
	end += count > 8 ? 2 : 1;
	for (unsigned i = 0; i < count; i++) {
		if (words[i] == slot->words[i])
			continue;
		changed |= 1U << i;
		end = put_difference(end, le64toh(words[i]) - le64toh(slot->words[i]));
		slot->words[i] = words[i];
	}
	mask[0] = (uint8_t)changed;
	if (count > 8)
		mask[1] = (uint8_t)(changed >> 8);
	pack_raw(&encoder->out, operation, (size_t)(end - operation));
	encoder->written = encoder->at += size;
}

/* The rest of the payload, which is all numbers. */
static void write_numbers(struct encoder *encoder, size_t lead, uint64_t stream)
{
	while (encoder->at < encoder->payload.size) {
		const size_t left = encoder->payload.size - encoder->at, room = lead + SLOT_SIZE - WORD;

		write_fields(encoder, left < room ? left : room, lead, tag_of(stream, encoder->at));
		lead = 0;
	}
}

/* Sizes in the ordinary encoding. */
enum {
	KIND_SIZE = 1,
	STAMP_SIZE = 2 * WORD,
	ADDRESS_SIZE = 4 * WORD,
	APPEND_FIELDS_SIZE = 6 * WORD,
	ENTRY_POSITION_SIZE = 2 * WORD, /* Term and version. */
	ENTRY_KIND_SIZE = 3,		/* Origin and kind. */
	KEY_HASH_SIZE = WORD,
	LENGTH_SIZE = 4,
	FORWARD_FIELDS_SIZE = 2 * WORD + 4,
	PONG_FIELDS_SIZE = KIND_SIZE + 9 * WORD + 4,
	REPLY_LEAD = KIND_SIZE + WORD + 4,
	REPLY_FIELDS_SIZE = REPLY_LEAD + 4 * WORD + 4 + 3 + 4 + LENGTH_SIZE,
};

/* The key's hash, `before` bytes of numbers, and the body. A client's commands share a slot, in whichever shard. */
static void write_entry_body(struct encoder *encoder, size_t before, uint8_t kind, struct bytes body)
{
	const struct command_head head = kind == ENTRY_COMMAND ? command_peek_head(body) : (struct command_head){ 0 };

	encoder->at += KEY_HASH_SIZE;
	write_fields(encoder, before + head.size, before + head.size, tag_of(head.client, before + head.size));
	encoder->at += body.size - head.size;
}

static void write_append(struct encoder *encoder, const struct message_append *append, size_t head, uint64_t stream)
{
	const uint64_t count = append->last < append->first ? 0 : append->last - append->first + 1;

	/* The first entry's position is part of the header, where it costs no operation. */
	head += count > 0 ? APPEND_FIELDS_SIZE + ENTRY_POSITION_SIZE : APPEND_FIELDS_SIZE;
	write_fields(encoder, head, KIND_SIZE, tag_of(stream, head));
	for (uint64_t i = 0; i < count; i++) {
		if (i > 0)
			write_fields(encoder, ENTRY_POSITION_SIZE, 0, tag_of(stream, 0));
		write_entry_body(encoder, ENTRY_KIND_SIZE + LENGTH_SIZE, append->entries[i].kind, append->bodies[i]);
	}
	if (encoder->at < encoder->payload.size)
		write_fields(encoder, WORD, 0, tag_of(stream, 1));
}

static void write_message(struct encoder *encoder, const struct message *message)
{
	const size_t head = KIND_SIZE + ADDRESS_SIZE + (message->stamp.revision != 0 ? STAMP_SIZE : 0);
	const uint64_t stream = message->group << 8 | message->kind;

	switch (message->kind) {
	case MESSAGE_APPEND:
		write_append(encoder, &message->append, head, stream);
		break;
	case MESSAGE_FORWARD:
		write_fields(encoder, head + FORWARD_FIELDS_SIZE, KIND_SIZE, tag_of(stream, 0));
		for (uint32_t i = 0; i < message->forward.count; i++)
			write_entry_body(encoder, LENGTH_SIZE, ENTRY_COMMAND, message->forward.bodies[i]);
		break;
	case MESSAGE_PONG:
		write_fields(encoder, PONG_FIELDS_SIZE, KIND_SIZE, tag_of(stream, 0));
		write_numbers(encoder, 0, stream);
		break;
	case MESSAGE_APPEND_REPLY:
	case MESSAGE_READ_INDEX:
	case MESSAGE_READ_INDEX_REPLY:
	case MESSAGE_NOTE:
	case MESSAGE_PING:
	case MESSAGE_HEALTH:
	case MESSAGE_HEALTH_REPLY:
		write_numbers(encoder, KIND_SIZE, stream);
		break;
	case MESSAGE_REPLY:
		write_fields(encoder, REPLY_FIELDS_SIZE, REPLY_LEAD, tag_of(stream, 0));
		break;
	default:
		break;
	}
	encoder->at = encoder->payload.size;
	write_literal(encoder);
}

size_t compact_encode(struct compact_table *table, const struct message *message, struct bytes payload, uint8_t *out)
{
	struct encoder encoder = { .table = table, .payload = payload };

	assert(payload.size > 0 && payload.size <= COMPACT_PAYLOAD_MAX);
	pack_init(&encoder.out, out + 2, compact_size_bound(payload.size) - 2);
	pack_u16(&encoder.out, checksum(payload));
	write_message(&encoder, message);
	assert(!encoder.out.overflow);
	const size_t length = encoder.out.size;

	if (length <= LENGTH_SHORT_MAX) {
		out[0] = (uint8_t)(LENGTH_SHORT | length);
		memmove(out + 1, out + 2, length);
		return 1 + length;
	}
	out[0] = (uint8_t)(LENGTH_LONG | length >> 8);
	out[1] = (uint8_t)length;
	return 2 + length;
}

/* --- decoding --------------------------------------------------------------------------------------- */

size_t compact_frame_size(struct bytes input)
{
	const uint8_t *data = input.data;

	assert(input.size > 0 && compact_frame_begins(data[0]));
	if (data[0] >= LENGTH_LONG && input.size < 2)
		return 0;
	const size_t low = data[0] & LENGTH_SHORT_MAX;
	const size_t size = data[0] < LENGTH_LONG ? 1 + low : 2 + (low << 8 | data[1]);

	return size <= input.size ? size : 0;
}

/* Applies the changes that follow, and returns the slot's bytes. */
static struct bytes read_fields(struct compact_table *table, uint8_t index, struct unpacker *in)
{
	if (index >= table->count || table->slots[index].size == 0)
		return bytes_of(NULL, 0);
	struct slot *slot = &table->slots[index];
	const unsigned count = word_count(slot);
	unsigned changed = count > 8 ? unpack_u16(in) : unpack_u8(in);

	if (changed >> count != 0)
		return bytes_of(NULL, 0);
	for (; changed != 0; changed &= changed - 1) {
		const int i = __builtin_ctz(changed);

		slot->words[i] = htole64(le64toh(slot->words[i]) + unpack_difference(in));
	}
	return bytes_of((const uint8_t *)slot->words + slot->shift, slot->size);
}

static struct bytes read_definition(struct compact_table *table, struct unpacker *in)
{
	const uint8_t size = unpack_u8(in), shift = unpack_u8(in), index = unpack_u8(in);

	if (index >= table->count || shift >= WORD || shift + size > SLOT_SIZE)
		return bytes_of(NULL, 0);
	table->slots[index] = (struct slot){ .size = size, .shift = shift };
	return read_fields(table, index, in);
}

/* The bytes that the next operation stands for. There are none if it is malformed. */
static struct bytes read_operation(struct compact_table *table, struct unpacker *in)
{
	const uint8_t operation = unpack_u8(in);

	if (operation < OP_LITERAL_SHORT)
		return read_fields(table, operation, in);
	if (operation == OP_DEFINE)
		return read_definition(table, in);
	if (operation == OP_LITERAL_REST)
		return unpack_raw(in, in->size - in->at);
	return unpack_raw(in, operation == OP_LITERAL_LONG ? unpack_u16(in) : operation - OP_LITERAL_SHORT + 1U);
}

/* `flatten` lets the unpacker stay in registers. */
__attribute__((flatten)) enum status compact_decode(
	struct compact_table *table, struct bytes frame, uint8_t out[COMPACT_PAYLOAD_MAX], struct bytes *payload)
{
	struct unpacker in;
	size_t size = 0;

	*payload = bytes_of(NULL, 0);
	unpack_init(&in, frame);
	if (unpack_u8(&in) >= LENGTH_LONG)
		(void)unpack_u8(&in);
	const uint16_t expected = unpack_u16(&in);

	do {
		const struct bytes part = read_operation(table, &in);

		if (in.bad || part.size == 0 || part.size > COMPACT_PAYLOAD_MAX - size)
			return STATUS_INVALID;
		memcpy(out + size, part.data, part.size);
		size += part.size;
	} while (!unpack_end(&in));
	if (checksum(bytes_of(out, size)) != expected)
		return STATUS_INVALID;
	*payload = bytes_of(out, size);
	return STATUS_OK;
}
