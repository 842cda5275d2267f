/* See search_decrypt.h. */
#include "storage/erasure/search_decrypt.h"

#include <string.h>

#include "base/needles.h"

enum { STEP_SIZE = 64 << 10 };
static_assert(NEEDLE_OVERLAP == ENVELOPE_HEADER_SIZE - 1, "each header is whole in exactly one piece");

/* Ciphertext at `offset` in the file, which may extend beyond the piece in memory, and beyond the file's end. */
struct extent {
	uint64_t offset, size;
	struct bytes in_memory; /* Its first bytes. */
	size_t skip;
};

/* The cipher is at the extent's first byte. */
static enum status decrypt_extent(struct decrypting *decrypting, const struct extent *extent)
{
	size_t kept = 0, got = 1;

	for (uint64_t done = 0; done < extent->size && got > 0; done += got) {
		const size_t wanted = extent->size - done < STEP_SIZE ? (size_t)(extent->size - done) : STEP_SIZE;
		uint8_t *fresh = decrypting->buffer + kept;
		const uint8_t *source = fresh;

		if (done + wanted <= extent->in_memory.size) {
			source = (const uint8_t *)extent->in_memory.data + done;
			got = wanted;
		} else {
			const enum status status =
				disk_read(decrypting->file, extent->offset + done, fresh, wanted, &got);

			if (status != STATUS_OK)
				return status;
		}
		cipher_apply(decrypting->cipher, source, fresh, got);
		const size_t size = kept + got;
		decrypting->fn(decrypting->arg, extent->offset + done - kept, bytes_of(decrypting->buffer, size),
			done == 0 ? extent->skip : kept);
		kept = size < NEEDLE_OVERLAP ? size : NEEDLE_OVERLAP;
		memmove(decrypting->buffer, decrypting->buffer + size - kept, kept);
	}
	return STATUS_OK;
}

enum status decrypting_begin(struct decrypting *decrypting)
{
	uint8_t header[ENCRYPTED_FILE_HEADER_SIZE];
	struct cipher_secret file_key;
	uint32_t key = DATA_KEY_NONE;
	size_t got;
	enum status status = disk_read(decrypting->file, 0, header, sizeof(header), &got);

	if (status == STATUS_OK && (decrypting->buffer = malloc(NEEDLE_OVERLAP + STEP_SIZE)) == NULL)
		status = STATUS_NO_MEMORY;
	if (status != STATUS_OK || got < sizeof(header)) /* A header that is cut short has nothing after it. */
		return status;
	if (encrypted_file_key(bytes_of(header, got), &key) == STATUS_OK && key == DATA_KEY_NONE)
		return STATUS_OK;
	decrypting->whole_file = true;
	if (encrypted_file_open(decrypting->keys, bytes_of(header, got), &file_key) == STATUS_OK)
		decrypting->cipher = cipher_new(&file_key);
	cipher_wipe(&file_key, sizeof(file_key));
	decrypting->incomplete = decrypting->cipher == NULL;
	return STATUS_OK;
}

static enum status decrypt_file_piece(struct decrypting *decrypting, uint64_t offset, struct bytes piece, size_t skip)
{
	static const struct cipher_nonce zero;
	const size_t header = offset < ENCRYPTED_FILE_HEADER_SIZE ? (size_t)(ENCRYPTED_FILE_HEADER_SIZE - offset) : 0;

	if (decrypting->cipher == NULL || piece.size <= header)
		return STATUS_OK;
	const struct extent extent = { .offset = offset + header,
		.size = piece.size - header,
		.in_memory = bytes_of((const uint8_t *)piece.data + header, piece.size - header),
		.skip = skip > header ? skip - header : 0 };
	cipher_seek(decrypting->cipher, &zero, extent.offset - ENCRYPTED_FILE_HEADER_SIZE);
	return decrypt_extent(decrypting, &extent);
}

/* Nobody can read what is under a retired key, so there is nothing to search. */
static bool use_key(struct decrypting *decrypting, uint32_t key)
{
	if (key != decrypting->key) {
		cipher_free(decrypting->cipher);
		decrypting->key = key;
		if (data_keys_cipher(decrypting->keys, key, &decrypting->cipher) != STATUS_OK &&
			!data_keys_retired(decrypting->keys, key))
			decrypting->incomplete = true;
	}
	return decrypting->cipher != NULL;
}

enum status decrypting_piece(struct decrypting *decrypting, uint64_t offset, struct bytes piece, size_t skip)
{
	enum status status = STATUS_OK;
	struct envelope envelope;

	if (decrypting->whole_file)
		return decrypt_file_piece(decrypting, offset, piece, skip);
	if (data_keys_for_writing(decrypting->keys, NODE_POLICY) == DATA_KEY_NONE)
		return STATUS_OK; /* An envelope here is part of a user's value. */
	for (size_t at = 0; status == STATUS_OK && envelope_find(piece, &at, &envelope); at++) {
		const size_t text = at + ENVELOPE_HEADER_SIZE;
		const struct extent extent = { .offset = offset + text,
			.size = envelope.size,
			.in_memory = bytes_of((const uint8_t *)piece.data + text, piece.size - text) };

		if (!use_key(decrypting, envelope.key))
			continue;
		cipher_seek(decrypting->cipher, &envelope.nonce, 0);
		status = decrypt_extent(decrypting, &extent);
	}
	return status;
}

void decrypting_end(struct decrypting *decrypting)
{
	cipher_free(decrypting->cipher);
	free(decrypting->buffer);
}
