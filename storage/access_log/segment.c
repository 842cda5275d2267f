/* See access_log/segment.h. */
#include "storage/access_log/segment.h"

#include <string.h>

uint32_t log_segment_key(struct bytes start)
{
	struct envelope envelope;

	return envelope_parse(start, &envelope) ? envelope.key : DATA_KEY_NONE;
}

enum status log_segment_decrypt(struct data_keys *keys, struct buffer *bytes)
{
	const uint32_t key = log_segment_key(buffer_bytes(bytes));
	struct envelope envelope;
	struct cipher *cipher;
	size_t from = 0, to = 0;

	if (key == DATA_KEY_NONE)
		return STATUS_OK;
	const enum status status = data_keys_cipher(keys, key, &cipher);
	if (status != STATUS_OK)
		return status;
	while (envelope_parse(bytes_of(bytes->data + from, bytes->size - from), &envelope) && envelope.key == key) {
		from += ENVELOPE_HEADER_SIZE;
		const size_t size = envelope.size < bytes->size - from ? envelope.size : bytes->size - from;

		memmove(bytes->data + to, bytes->data + from, size);
		cipher_seek(cipher, &envelope.nonce, 0);
		cipher_apply(cipher, bytes->data + to, bytes->data + to, size);
		from += size;
		to += size;
	}
	cipher_free(cipher);
	memmove(bytes->data + to, bytes->data + from, bytes->size - from);
	bytes->size -= from - to;
	return STATUS_OK;
}

/* Returns the stored size of the block that `rest` begins with, or 0. */
static size_t decode_stored(struct data_keys *keys, struct bytes rest, struct log_block *block)
{
	struct envelope envelope;
	size_t size = 0;

	if (!envelope_parse(rest, &envelope))
		return log_block_next(rest, &size, block) ? size : 0;
	if (envelope.size > rest.size - ENVELOPE_HEADER_SIZE)
		return 0;
	struct buffer *copy = buffer_copy(bytes_of(rest.data, ENVELOPE_HEADER_SIZE + envelope.size));
	const bool valid = copy != NULL && log_segment_decrypt(keys, copy) == STATUS_OK &&
			   log_block_next(buffer_bytes(copy), &size, block);

	buffer_unref(copy);
	return valid ? ENVELOPE_HEADER_SIZE + size : 0;
}

/* The blocks of one write are a microsecond apart. */
bool log_segment_find_later(struct data_keys *keys, struct bytes stored, uint64_t policy, struct log_block *last)
{
	struct log_block newest = *last, block;
	bool proven = false;

	for (size_t offset = 0, size; offset<stored.size; offset += size> 0 ? size : 1) {
		size = decode_stored(keys, bytes_of(stored.data + offset, stored.size - offset), &block);
		if (size == 0 || block.header.policy != policy || block.after.sequence <= newest.after.sequence)
			continue;
		proven |= block.header.time_us > block.header.previous_us + 1;
		newest = block;
		newest.body = bytes_of(NULL, 0);
	}
	if (proven)
		*last = newest;
	return proven;
}

/* The block at `offset`, or all the rest if there is no whole one. */
static struct bytes piece_at(struct bytes blocks, size_t offset)
{
	struct bytes piece = bytes_of((const uint8_t *)blocks.data + offset, blocks.size - offset);
	struct log_header header;
	uint32_t body_size;

	if (log_header_decode(piece, &header, &body_size) && LOG_BLOCK_OVERHEAD + body_size < piece.size)
		piece.size = LOG_BLOCK_OVERHEAD + body_size;
	return piece;
}

enum status log_segment_encrypt(struct data_keys *keys, uint32_t key, struct bytes blocks, struct buffer **stored)
{
	struct sealer sealer;
	size_t size = blocks.size;

	*stored = NULL;
	for (size_t offset = 0; offset < blocks.size; offset += piece_at(blocks, offset).size)
		size += ENVELOPE_HEADER_SIZE;
	enum status status = sealer_open(&sealer, keys, key);
	if (status == STATUS_OK && (*stored = buffer_new(size)) == NULL)
		status = STATUS_NO_MEMORY;
	for (size_t from = 0, to = 0; status == STATUS_OK && from < blocks.size;) {
		const struct bytes piece = piece_at(blocks, from);

		to += sealer_seal(&sealer, &piece, 1, (*stored)->data + to);
		from += piece.size;
	}
	sealer_close(&sealer);
	return status;
}
