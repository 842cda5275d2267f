/* See envelope.h, and docs/internals/encryption.md for the layouts. The headers have checksums that need no key, so
 * that damage is not taken for a missing key, nor the reverse. */
#include "storage/encryption/envelope.h"

#include <string.h>

#include "base/codec.h"
#include "base/hash.h"

enum {
	ENVELOPE_CHECKED_SIZE = ENVELOPE_HEADER_SIZE - 4,
	FILE_MAGIC_SIZE = 8,
	FILE_ENVELOPE_SIZE = ENVELOPE_HEADER_SIZE + CIPHER_SECRET_SIZE,
	FILE_CHECKED_SIZE = ENCRYPTED_FILE_HEADER_SIZE - 8,
};

const uint8_t ENVELOPE_MAGIC[ENVELOPE_MAGIC_SIZE] = { 0xd0, 'E', 'N', 1 };
static const uint8_t FILE_MAGIC[FILE_MAGIC_SIZE] = { 'D', 'O', 'M', 'C', 'R', 'Y', 'P', '\n' };

/* --- envelopes ------------------------------------------------------------------------------------------------ */

static void envelope_codec(struct codec codec, struct envelope *envelope)
{
	for (size_t i = 0; i < ENVELOPE_MAGIC_SIZE; i++)
		codec_constant(codec, ENVELOPE_MAGIC[i]);
	codec_u32(codec, &envelope->key);
	codec_u32(codec, &envelope->size);
	CODEC_RAW(codec, envelope->nonce.bytes);
	CODEC_REQUIRE(codec, envelope->key != DATA_KEY_NONE);
}

static uint32_t envelope_checksum(const uint8_t *header)
{
	return (uint32_t)hash64(bytes_of(header, ENVELOPE_CHECKED_SIZE));
}

bool envelope_parse(struct bytes bytes, struct envelope *envelope)
{
	struct unpacker unpacker;

	if (bytes.size < ENVELOPE_HEADER_SIZE)
		return false;
	unpack_init(&unpacker, bytes_of(bytes.data, ENVELOPE_HEADER_SIZE));
	envelope_codec(codec_reader(&unpacker), envelope);
	return unpack_u32(&unpacker) == envelope_checksum(bytes.data) && unpack_end(&unpacker);
}

enum status sealer_open(struct sealer *sealer, struct data_keys *keys, uint32_t key)
{
	*sealer = (struct sealer){ .key = key };
	const enum status status = data_keys_cipher(keys, key, &sealer->cipher);

	return status == STATUS_OK ? sealer_renew(sealer, keys) : status;
}

enum status sealer_renew(struct sealer *sealer, struct data_keys *keys)
{
	return data_keys_random(keys, &sealer->next, sizeof(sealer->next));
}

void sealer_close(struct sealer *sealer)
{
	cipher_free(sealer->cipher);
	sealer->cipher = NULL;
}

size_t sealer_seal(struct sealer *sealer, const struct bytes *slices, size_t count, uint8_t *out)
{
	struct envelope envelope = { .key = sealer->key, .nonce = sealer->next };
	struct packer packer;
	size_t size = 0;

	cipher_seek(sealer->cipher, &envelope.nonce, 0);
	for (size_t i = 0; i < count; i++) {
		cipher_apply(sealer->cipher, slices[i].data, out + ENVELOPE_HEADER_SIZE + size, slices[i].size);
		size += slices[i].size;
	}
	cipher_nonce_add(&sealer->next, size / CIPHER_BLOCK_SIZE + 1);
	assert(size <= UINT32_MAX);
	envelope.size = (uint32_t)size;
	pack_init(&packer, out, ENVELOPE_HEADER_SIZE);
	envelope_codec(codec_writer(&packer), &envelope);
	pack_u32(&packer, envelope_checksum(out));
	assert(packer.size == ENVELOPE_HEADER_SIZE);
	return ENVELOPE_HEADER_SIZE + size;
}

static enum status seal_into(struct data_keys *keys, uint32_t key, struct bytes text, uint8_t *out)
{
	struct sealer sealer;
	const enum status status = sealer_open(&sealer, keys, key);

	if (status == STATUS_OK)
		sealer_seal(&sealer, &text, 1, out);
	sealer_close(&sealer);
	return status;
}

static enum status open_into(
	struct data_keys *keys, const struct envelope *envelope, const uint8_t *header, uint8_t *out)
{
	struct cipher *cipher;
	const enum status status = data_keys_cipher(keys, envelope->key, &cipher);

	if (status != STATUS_OK)
		return status;
	cipher_seek(cipher, &envelope->nonce, 0);
	cipher_apply(cipher, header + ENVELOPE_HEADER_SIZE, out, envelope->size);
	cipher_free(cipher);
	return STATUS_OK;
}

static enum status keep_if_ok(enum status status, struct buffer **buffer)
{
	if (status != STATUS_OK) {
		buffer_unref(*buffer);
		*buffer = NULL;
	}
	return status;
}

enum status envelope_seal(struct data_keys *keys, uint32_t key, struct bytes text, struct buffer **sealed)
{
	*sealed = buffer_new(ENVELOPE_HEADER_SIZE + text.size);
	return *sealed ? keep_if_ok(seal_into(keys, key, text, (*sealed)->data), sealed) : STATUS_NO_MEMORY;
}

enum status envelope_open(struct data_keys *keys, struct bytes sealed, struct buffer **text)
{
	struct envelope envelope;

	*text = NULL;
	if (!envelope_parse(sealed, &envelope) || envelope.size != sealed.size - ENVELOPE_HEADER_SIZE)
		return STATUS_CORRUPT;
	*text = buffer_new(envelope.size);
	return *text ? keep_if_ok(open_into(keys, &envelope, sealed.data, (*text)->data), text) : STATUS_NO_MEMORY;
}

/* --- encrypted files ------------------------------------------------------------------------------------------ */

enum status encrypted_file_create(struct data_keys *keys, uint32_t key, uint8_t header[ENCRYPTED_FILE_HEADER_SIZE],
	struct cipher_secret *file_key)
{
	struct packer packer;

	static_assert(FILE_MAGIC_SIZE + FILE_ENVELOPE_SIZE <= FILE_CHECKED_SIZE, "the header holds the file's key");
	memset(header, 0, ENCRYPTED_FILE_HEADER_SIZE);
	memcpy(header, FILE_MAGIC, FILE_MAGIC_SIZE);
	if (keys == NULL)
		return STATUS_KEY_UNAVAILABLE;
	enum status status = data_keys_random(keys, file_key, sizeof(*file_key));
	if (status == STATUS_OK)
		status = seal_into(keys, key, bytes_of(file_key, sizeof(*file_key)), header + FILE_MAGIC_SIZE);
	pack_init(&packer, header + FILE_CHECKED_SIZE, ENCRYPTED_FILE_HEADER_SIZE - FILE_CHECKED_SIZE);
	pack_u64(&packer, hash64(bytes_of(header, FILE_CHECKED_SIZE)));
	return status;
}

static bool file_header_parse(struct bytes start, struct envelope *envelope)
{
	struct unpacker unpacker;

	if (start.size < ENCRYPTED_FILE_HEADER_SIZE || memcmp(start.data, FILE_MAGIC, FILE_MAGIC_SIZE) != 0)
		return false;
	unpack_init(
		&unpacker, bytes_of(start.data + FILE_CHECKED_SIZE, ENCRYPTED_FILE_HEADER_SIZE - FILE_CHECKED_SIZE));
	return unpack_u64(&unpacker) == hash64(bytes_of(start.data, FILE_CHECKED_SIZE)) &&
	       envelope_parse(bytes_of(start.data + FILE_MAGIC_SIZE, FILE_ENVELOPE_SIZE), envelope) &&
	       envelope->size == CIPHER_SECRET_SIZE;
}

enum status encrypted_file_key(struct bytes start, uint32_t *key)
{
	struct envelope envelope;

	*key = DATA_KEY_NONE;
	if (start.size < FILE_MAGIC_SIZE || memcmp(start.data, FILE_MAGIC, FILE_MAGIC_SIZE) != 0)
		return STATUS_OK;
	if (!file_header_parse(start, &envelope))
		return STATUS_CORRUPT;
	*key = envelope.key;
	return STATUS_OK;
}

enum status encrypted_file_open(struct data_keys *keys, struct bytes start, struct cipher_secret *file_key)
{
	struct envelope envelope;

	if (!file_header_parse(start, &envelope))
		return STATUS_CORRUPT;
	return open_into(keys, &envelope, start.data + FILE_MAGIC_SIZE, file_key->bytes);
}
