/* Compact frames: a small message sent as its difference from earlier ones on the same connection. Pure.
 *
 * Consecutive messages repeat most of their numbers or nearly so. Each end of a connection's direction therefore keeps
 * a table of slots with the fields that it saw last, and a frame rebuilds the ordinary encoding of a message from
 * changes to slots and from literal bytes. Keys and values are always literal, so a frame's size reveals nothing about
 * other frames' data, and the tables hold none. compact.c has the format.
 *
 * Both tables change with every frame. A frame that was encoded must be sent, and in that order. */
#ifndef DOMICILE_WIRE_COMPACT_H
#define DOMICILE_WIRE_COMPACT_H

#include "base/status.h"
#include "wire/message.h"

enum {
	COMPACT_PAYLOAD_MAX = 4096, /* Larger messages use ordinary frames. */
	COMPACT_SLOTS_PEER = 128,
	COMPACT_SLOTS_CLIENT = 1,
};

/* The request ID of the HELLO of a client that wants compact replies: "compact" in ASCII. */
#define HELLO_COMPACT UINT64_C(0x636f6d70616374)

struct compact_table;
size_t compact_table_size(unsigned slots);
struct compact_table *compact_table_init(void *memory, unsigned slots);

static inline bool compact_frame_begins(uint8_t first_byte)
{
	return first_byte >= 0x80;
}

static inline size_t compact_size_bound(size_t payload_size)
{
	return 2 * payload_size + 16;
}

/* `payload` is the encoded `message`, of at most COMPACT_PAYLOAD_MAX bytes. `out` has room for compact_size_bound().
 * Returns the frame's size. */
size_t compact_encode(struct compact_table *table, const struct message *message, struct bytes payload, uint8_t *out);

/* The size of the compact frame that `input` begins with, or 0 if `input` does not hold all of it yet. */
size_t compact_frame_size(struct bytes input);
/* *payload views `out`. After INVALID, the table is of no further use. */
enum status compact_decode(
	struct compact_table *table, struct bytes frame, uint8_t out[COMPACT_PAYLOAD_MAX], struct bytes *payload) MUST;

#endif
