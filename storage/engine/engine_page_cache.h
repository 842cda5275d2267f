/* Lets a thread that must not block read tables from the kernel's page cache. RocksDB's own non-blocking reads stop at
 * its block cache, so the whole lookup would have to be repeated on a pool thread. Compiles as C and as C++. */
#ifndef DOMICILE_STORAGE_ENGINE_PAGE_CACHE_H
#define DOMICILE_STORAGE_ENGINE_PAGE_CACHE_H

#include <stdbool.h>

#ifdef __cplusplus
#include <memory>
#include <rocksdb/file_system.h>

/* The default file system, except that it obeys the calls below, and that direct reads need no alignment. */
std::shared_ptr<rocksdb::FileSystem> page_cache_file_system();
extern "C" {
#endif

enum page_cache_use {
	PAGE_CACHE_UNUSED,
	PAGE_CACHE_READ,
	PAGE_CACHE_REFUSED, /* RocksDB got an I/O error, which says nothing about the disk. Ignore its answer. */
};

/* Between these calls, RocksDB opens no file on this thread, and reads only small blocks that the kernel has cached.
 * False: nothing has begun, because another thread is opening a table and RocksDB might wait for it. */
bool page_cache_only_begin(void);
enum page_cache_use page_cache_only_end(void);

#ifdef __cplusplus
}
#endif
#endif
