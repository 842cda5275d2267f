/* What the files of the message codec share. `scratch` is NULL when writing. */
#ifndef DOMICILE_WIRE_CODEC_INTERNAL_H
#define DOMICILE_WIRE_CODEC_INTERNAL_H

#include "base/codec.h"
#include "wire/codec.h"

static inline void limited_codec(struct codec codec, struct bytes *bytes, size_t size_max)
{
	assert(codec.in || bytes->size <= size_max);
	codec_bytes(codec, bytes, size_max);
}

static inline void status_codec(struct codec codec, uint32_t *status)
{
	codec_u32(codec, status);
	CODEC_REQUIRE(codec, status_known(*status));
}

bool message_is_group(uint8_t kind); /* It travels between replicas, and has a group, from, to and term. */
void membership_codec(struct codec codec, struct membership *membership);

/* The bodies of messages. */
void node_message_codec(struct codec codec, struct codec_scratch *scratch, struct message *message);
void group_message_codec(struct codec codec, struct codec_scratch *scratch, struct message *message);
void append_message_encode(const struct message *message, struct packer *packer);
void append_message_decode(struct unpacker *unpacker, struct codec_scratch *scratch, struct message *message);

#endif
