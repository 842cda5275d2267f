/* The interface between engine_env.cc, which adapts RocksDB's C++ file classes, and the C code that chooses keys and
 * encrypts. It must compile as both languages. Any thread may call. */
#ifndef DOMICILE_STORAGE_ENGINE_ENV_H
#define DOMICILE_STORAGE_ENGINE_ENV_H

#include <rocksdb/c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

struct engine_env;
struct engine_shared;
struct file_cipher;

/* Part of RocksDB's message for a missing key, whatever kind of error it wraps that in. */
#define ENGINE_KEY_MESSAGE "the encryption key is not available"
/* The same for an unreadable file, a missing table or blob file, and a damaged header. */
#define ENGINE_UNREADABLE_MESSAGE "the disk cannot read the file"
#define ENGINE_MISSING_MESSAGE	  "a file with rows is missing"
#define ENGINE_HEADER_MESSAGE	  "damaged encryption header"
enum { ENGINE_HEADER_SIZE = 96 };

/* --- engine_env.cc --- */

/* Redirects a handle from rocksdb_create_default_env() to the encrypting file system. NULL: this RocksDB's handle has
 * an unknown layout. */
struct engine_env *engine_env_attach(rocksdb_env_t *handle, struct engine_shared *shared);
void engine_env_free(struct engine_env *env); /* After the last use of the handle. Accepts NULL. */

/* --- engine_damage.c --- */

bool engine_errno_is_damage(int error); /* For a call that only reads. */

/* --- engine_keys.c --- */

/* Once true, it stays true. While it is false, no open engine has an encrypted file. */
bool engine_encrypts(struct engine_shared *shared);
enum status engine_may_write(struct engine_shared *shared, const char *path) MUST; /* OK or KEY_UNAVAILABLE. */

/* --- engine_file.c --- */

/* Whether a file that begins with these bytes is encrypted. Its header may be damaged or cut short. */
bool file_is_encrypted(const void *start, size_t size);
typedef bool file_header_fn(void *arg, const uint8_t header[ENGINE_HEADER_SIZE]);
/* Makes the key of a new file, and has `store` write its header. IO: `store` returned false. */
enum status file_cipher_create(struct engine_shared *shared, const char *path, file_header_fn *store, void *arg,
	struct file_cipher **cipher) MUST;
/* CORRUPT: the header is damaged. KEY_UNAVAILABLE. */
enum status file_cipher_open(
	struct engine_shared *shared, const void *header, size_t size, struct file_cipher **cipher) MUST;
/* Encrypts or decrypts the bytes at `offset` after the header. Several threads may call at once. `out` may be `in`. */
enum status file_cipher_apply(struct file_cipher *cipher, uint64_t offset, const void *in, void *out, size_t size) MUST;
void file_cipher_free(struct file_cipher *cipher); /* Wipes the key. Accepts NULL. */

#endif
