/* Lists an instance's live files and reads them from the disk, which RocksDB's C API cannot do. It must compile as C
 * and as C++. Any thread may call. Messages are RocksDB's, and the caller frees them. */
#ifndef DOMICILE_STORAGE_ENGINE_LIVE_FILES_H
#define DOMICILE_STORAGE_ENGINE_LIVE_FILES_H

#include <rocksdb/c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct uncached_reader;

enum { ENGINE_TABLE_FORMAT = 5 }; /* RocksDB's format_version. Every release has written this one. */

/* Files are given by number, and sizes in bytes without the encryption header. */
struct live_files {
	uint64_t instance; /* Differs after each open. */
	uint64_t manifest, manifest_size;
	uint64_t newest;	  /* The last table or blob file; 0 if there is none. */
	uint64_t next, next_size; /* The first one above `after`; 0 if there is none. */
	bool next_is_blob;
};
bool live_files_list(rocksdb_t *db, uint64_t after, struct live_files *live);

/* Sets *message unless the table has this size and each of its blocks has the right checksum. */
void uncached_verify_table(const rocksdb_options_t *options, const char *path, uint64_t size, char **message);

/* Reads a file from its start, and decrypts it. An error sets *message, and ends the file. */
struct uncached_reader *uncached_open(const rocksdb_options_t *options, const char *path, char **message);
size_t uncached_read(struct uncached_reader *reader, void *to, size_t size); /* Less only at the end. */
void uncached_close(struct uncached_reader *reader);

uint32_t engine_crc32c(const void *data, size_t size);

#endif
