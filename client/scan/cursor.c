/* See client/scan/cursor.h. The text is the hex of a checksum and the encoded cursor. */
#include "client/scan/cursor.h"

#include <assert.h>
#include <stdlib.h>

#include "base/codec.h"
#include "base/hash.h"
#include "base/text.h"
#include "wire/large.h"

enum { CURSOR_FORMAT = 1, CHECKSUM_SIZE = 8 };

static void cursor_codec(struct codec codec, struct cursor *cursor)
{
	CODEC_CLEAR(codec, cursor);
	codec_constant(codec, CURSOR_FORMAT);
	codec_bytes(codec, &cursor->last, KEY_SIZE_MAX);
	CODEC_CHECK(codec, cursor->last.size > 0);
	CODEC_COUNT(codec, uint8_t, cursor->resume_count, CURSOR_RESUMES_MAX);
	for (unsigned i = 0; i < cursor->resume_count; i++) {
		codec_u64(codec, &cursor->resumes[i].policy);
		codec_bytes(codec, &cursor->resumes[i].key, KEY_SIZE_MAX);
	}
	if (!CODEC_TAIL(codec, cursor->snapshot != 0))
		return;
	codec_u64(codec, &cursor->snapshot);
	codec_u64(codec, &cursor->node);
	codec_bytes(codec, &cursor->manifest, LARGE_MANIFEST_SIZE);
	codec_u32(codec, &cursor->chunk);
	codec_u64(codec, &cursor->digest);
	CODEC_CHECK(codec, cursor->snapshot != 0);
}

CODEC_ENCODER(cursor_encode, cursor_codec, struct cursor)
CODEC_DECODER(cursor_decode, cursor_codec, struct cursor)

static size_t cursor_size(const struct cursor *cursor)
{
	struct packer counter;

	pack_init(&counter, NULL, 0);
	cursor_encode(cursor, &counter);
	return CHECKSUM_SIZE + counter.size;
}

void cursor_add_resume(struct cursor *cursor, uint64_t policy, struct bytes key)
{
	if (cursor->resume_count == CURSOR_RESUMES_MAX)
		return;
	cursor->resumes[cursor->resume_count++] = (struct cursor_resume){ policy, key };
	if (cursor_size(cursor) > CURSOR_SIZE_MAX)
		cursor->resume_count--;
}

struct bytes cursor_resume_key(const struct cursor *cursor, uint64_t policy)
{
	for (unsigned i = 0; i < cursor->resume_count; i++)
		if (cursor->resumes[i].policy == policy)
			return cursor->resumes[i].key;
	return bytes_of(NULL, 0);
}

char *cursor_to_text(const struct cursor *cursor, uint64_t query)
{
	uint8_t encoded[CURSOR_SIZE_MAX];
	struct packer head, body;
	const size_t size = cursor_size(cursor);
	char *text = malloc(2 * size + 1);

	assert(size <= sizeof(encoded));
	if (text == NULL)
		return NULL;
	pack_init(&body, encoded + CHECKSUM_SIZE, size - CHECKSUM_SIZE);
	cursor_encode(cursor, &body);
	pack_init(&head, encoded, CHECKSUM_SIZE);
	pack_u64(&head, hash64_seeded(pack_result(&body), query));
	hex_encode(text, 2 * size + 1, bytes_of(encoded, size));
	return text;
}

bool cursor_parse(struct bytes text, uint64_t query, uint8_t *memory, struct cursor *cursor)
{
	struct unpacker unpacker;
	size_t size;

	if (!hex_decode(memory, text.size / 2, text, &size) || size < CHECKSUM_SIZE)
		return false;
	unpack_init(&unpacker, bytes_of(memory, size));
	if (unpack_u64(&unpacker) != hash64_seeded(bytes_of(memory + CHECKSUM_SIZE, size - CHECKSUM_SIZE), query))
		return false;
	cursor_decode(&unpacker, cursor);
	return unpack_end(&unpacker);
}
