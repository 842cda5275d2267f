/* The part of a disk search (search.h) that looks at decrypted bytes. Without it, a search of an encrypting node would
 * find nothing, whatever had leaked to it. Blocks. */
#ifndef DOMICILE_STORAGE_SEARCH_DECRYPT_H
#define DOMICILE_STORAGE_SEARCH_DECRYPT_H

#include "storage/disk.h"
#include "storage/encryption/file_scan.h"

/* `text` is at `offset` in the file. Its first `skip` bytes, at most NEEDLE_OVERLAP, were given before. */
typedef void decrypted_fn(void *arg, uint64_t offset, struct bytes text, size_t skip);

struct decrypting {
	struct data_keys *keys;
	struct disk_file *file;
	decrypted_fn *fn;
	void *arg;
	bool incomplete; /* Some bytes could not be decrypted. */

	/* Private. */
	bool whole_file;       /* It is an encrypted file, and `cipher` has its key. */
	struct cipher *cipher; /* Otherwise that of `key`, or NULL. */
	uint32_t key;
	uint8_t *buffer;
};

/* The caller has set the first four fields and zeroed the rest. Call decrypting_end() also after a failure. */
enum status decrypting_begin(struct decrypting *decrypting) MUST;
/* Takes a piece of the file as it is on disk, at `offset`, which begins with the last NEEDLE_OVERLAP bytes of the piece
 * before (`skip`). Decrypts it, or every envelope whose header ends in it. */
enum status decrypting_piece(struct decrypting *decrypting, uint64_t offset, struct bytes piece, size_t skip) MUST;
void decrypting_end(struct decrypting *decrypting);

#endif
