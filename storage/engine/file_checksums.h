/* Verifies RocksDB's blob files and MANIFESTs, for which it has no such call. Pure. */
#ifndef DOMICILE_STORAGE_ENGINE_FILE_CHECKSUMS_H
#define DOMICILE_STORAGE_ENGINE_FILE_CHECKSUMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

/* Reads the file's next bytes. False if it has fewer, or cannot be read. */
typedef bool file_read_fn(void *arg, void *to, size_t size);
/* OK, CORRUPT or NO_MEMORY. `size` is the file's size as RocksDB has recorded it. */
typedef enum status file_verify_fn(file_read_fn *read, void *arg, uint64_t size);

enum status blob_file_verify(file_read_fn *read, void *arg, uint64_t size) MUST;
enum status manifest_file_verify(file_read_fn *read, void *arg, uint64_t size) MUST;

#endif
