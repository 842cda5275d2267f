/* Converts a segment of an access log between its blocks and its file. A file is either the blocks as they are, or one
 * envelope per block. The chain's hashes cover the blocks, so encrypting a segment does not alter the log. */
#ifndef DOMICILE_STORAGE_LOG_SEGMENT_H
#define DOMICILE_STORAGE_LOG_SEGMENT_H

#include "policy/access_log/block.h"
#include "storage/encryption/envelope.h"

/* Encrypting a full segment of empty blocks makes it this large. */
enum { LOG_STORED_MAX = LOG_FILE_MAX + (LOG_FILE_MAX / LOG_BLOCK_OVERHEAD + 1) * ENVELOPE_HEADER_SIZE };

/* The key of a file that begins with `start`, or DATA_KEY_NONE. */
uint32_t log_segment_key(struct bytes start);
/* Decrypts in place. `bytes` may be any prefix of a file. What follows a damaged envelope stays as it is, so that
 * verification finds it. KEY_UNAVAILABLE: the buffer's content is then undefined. */
enum status log_segment_decrypt(struct data_keys *keys, struct buffer *bytes) MUST;
/* Searches a file, as it is stored, for valid blocks of the policy after *last. Sets *last to the final one, without
 * its body, only if one of them began a write, which proves that the blocks before it were durable. */
bool log_segment_find_later(struct data_keys *keys, struct bytes stored, uint64_t policy, struct log_block *last);
/* Anything after the last whole block goes into one more envelope. */
enum status log_segment_encrypt(struct data_keys *keys, uint32_t key, struct bytes blocks, struct buffer **stored) MUST;

#endif
