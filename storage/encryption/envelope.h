/* The two encrypted formats. Everything on disk that is encrypted has one of them, so a search can decrypt it without
 * knowing what contains it.
 *
 * An envelope is a header that names a data key and a fresh nonce, and then the ciphertext. It holds a journal record,
 * a block of an access log, or a small file. Its container says that it is one, and has a checksum that covers it.
 *
 * An encrypted file is written once, from start to end, with a key of its own. Its header has that key in an envelope.
 */
#ifndef DOMICILE_STORAGE_ENCRYPTION_ENVELOPE_H
#define DOMICILE_STORAGE_ENCRYPTION_ENVELOPE_H

#include "storage/encryption/data_keys.h"

enum { ENVELOPE_HEADER_SIZE = 32, ENVELOPE_MAGIC_SIZE = 4, ENCRYPTED_FILE_HEADER_SIZE = 96 };
extern const uint8_t ENVELOPE_MAGIC[ENVELOPE_MAGIC_SIZE];

struct envelope {
	uint32_t key;
	uint32_t size; /* Of the text, in bytes. */
	struct cipher_nonce nonce;
};
/* Whether the bytes begin with a valid header. The text need not follow. */
bool envelope_parse(struct bytes bytes, struct envelope *envelope);

/* Seals several envelopes with one key and one call for randomness. Keep it for one write to the disk at most: a copy
 * of the process's memory would repeat its nonces. */
struct sealer {
	struct cipher *cipher;
	uint32_t key;
	struct cipher_nonce next;
};
enum status sealer_open(struct sealer *sealer, struct data_keys *keys, uint32_t key) MUST;
/* Draws a new nonce, so that the sealer can serve another write. The key may have been locked since it was opened. */
enum status sealer_renew(struct sealer *sealer, struct data_keys *keys) MUST;
void sealer_close(struct sealer *sealer); /* Also after a failed open. */
/* Writes the header and the slices' ciphertext to `out`, and returns their size. A slice may already be at its place in
 * `out`. */
size_t sealer_seal(struct sealer *sealer, const struct bytes *slices, size_t count, uint8_t *out);

enum status envelope_seal(struct data_keys *keys, uint32_t key, struct bytes text, struct buffer **sealed) MUST;
/* CORRUPT: `sealed` is not exactly one envelope. KEY_UNAVAILABLE: it is, but its key is not in memory. */
enum status envelope_open(struct data_keys *keys, struct bytes sealed, struct buffer **text) MUST;

/* The byte at offset ENCRYPTED_FILE_HEADER_SIZE + n of an encrypted file uses byte n of the key stream of nonce 0. */
enum status encrypted_file_create(struct data_keys *keys, uint32_t key, uint8_t header[ENCRYPTED_FILE_HEADER_SIZE],
	struct cipher_secret *file_key) MUST;
/* Gives the data key of a file that begins with `start`, or DATA_KEY_NONE for plain text. CORRUPT: the header is
 * damaged or cut short. */
enum status encrypted_file_key(struct bytes start, uint32_t *key) MUST;
/* CORRUPT as above, also for plain text. KEY_UNAVAILABLE. */
enum status encrypted_file_open(struct data_keys *keys, struct bytes start, struct cipher_secret *file_key) MUST;

#endif
