/* Bounds the descriptors that all engines together hold for table and blob files. RocksDB has only a limit for each
 * instance, which iterators and compactions may exceed. Above the bound, the file that has been open for longest is
 * closed, and its next read opens it again by name. Those files never change, and an engine's directory is renamed only
 * while the engine is closed. Any thread. Compiles as C and as C++. */
#ifndef DOMICILE_STORAGE_ENGINE_DESCRIPTOR_CACHE_H
#define DOMICILE_STORAGE_ENGINE_DESCRIPTOR_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* For the whole process; unlimited at first. Files that are being read stay open, even above the limit. */
void descriptor_cache_set_limit(uint64_t limit);

struct cached_file;

/* Opens the file for reading. Any other kind than a table or blob stays open. NULL: see errno. */
struct cached_file *cached_file_open(const char *path);
void cached_file_close(struct cached_file *file);
/* The descriptor, valid until cached_file_release(). -1, with nothing to release: it is closed and `may_open` is false,
 * or see errno. */
int cached_file_acquire(struct cached_file *file, bool may_open);
void cached_file_release(struct cached_file *file);

#ifdef __cplusplus
}
#endif
#endif
