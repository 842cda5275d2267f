/* Decides how many table files each engine keeps open. RocksDB's C API fixes that number when an instance is opened,
 * so every engine gets TABLE_FILES_BASE and borrows more from a node-wide pool until it closes. Pure. */
#ifndef DOMICILE_STORAGE_ENGINE_TABLE_FILES_H
#define DOMICILE_STORAGE_ENGINE_TABLE_FILES_H

#include <stdint.h>

enum { TABLE_FILES_BASE = 64 };

/* The size of the pool for a value of RLIMIT_NOFILE. Connections must leave this many descriptors unused. */
uint64_t table_files_pool(uint64_t descriptor_limit);
/* How many of the pool's `available` descriptors go to an engine that has `tables` table files now. */
uint64_t table_files_loan(uint64_t available, uint64_t tables);

#endif
