/* Encryption of the engines' files. Each file has a key of its own, wrapped in its header by a data key (envelope.h).
 * Plain files and files under different data keys may share a directory. Labels use NODE_POLICY's key, so the group of
 * a locked replica can be read.
 *
 * KEY_UNAVAILABLE is never damage. engine_open(), engine_open_damaged(), engine_reopen(), installs and checkpoints
 * return it before they change a file. Close an engine before its keys are locked: if an open engine meets a missing
 * key, all its later calls return KEY_UNAVAILABLE. A closed engine has no key in memory. */
#ifndef DOMICILE_STORAGE_ENGINE_ENCRYPTION_H
#define DOMICILE_STORAGE_ENGINE_ENCRYPTION_H

#include "storage/encryption/data_keys.h"
#include "storage/engine/engine.h"

/* New files of the engine, its incoming snapshots and its checkpoint use this policy's key. The engine need not exist,
 * and may be open. It holds until engine_remove() or engine_shared_close(). Without this call they use
 * engine_stored_policy(). Any thread. */
void engine_protect(struct engine_shared *shared, uint64_t id, uint64_t policy);

/* The policy of the keys that the files' headers name, or NODE_POLICY if they name no other. Needs no secret.
 * NOT_FOUND: there is no such engine. KEY_UNAVAILABLE: only an unknown key could tell. Blocks. */
enum status engine_stored_policy(struct engine_shared *shared, uint64_t id, uint64_t *policy) MUST;

/* Reports each file that is not empty: those of the engine, its label, its checkpoint, its kept copy and an incoming
 * snapshot. A file whose header is damaged has no key, and is left out. The engine need not be open. Blocks; any
 * thread. */
enum status engine_key_usage(struct engine_shared *shared, uint64_t id, key_usage_fn *fn, void *arg) MUST;
/* The same, but the label is reported to `label_fn`. */
enum status engine_key_usage_by_kind(
	struct engine_shared *shared, uint64_t id, key_usage_fn *fn, key_usage_fn *label_fn, void *arg) MUST;

/* Takes the place of engine_compact_run(), and is cancelled like it. Rewrites the files that are not under the key for
 * new files. OK: engine_key_usage() finds none, and a crash brings none back. BUSY or NO_SPACE: retry later. */
enum status engine_reencrypt_run(struct engine *engine) MUST;

/* Checks with a canary in a scratch database that RocksDB's files are encrypted. UNSUPPORTED: they are not.
 * KEY_UNAVAILABLE: NODE_POLICY has no usable key. On a full disk it returns OK, and the next flush of any engine makes
 * the test and fails with it. Blocks. */
enum status engine_encryption_self_test(struct engine_shared *shared) MUST;

#endif
