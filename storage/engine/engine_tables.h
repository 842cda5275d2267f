/* Compacts chosen tables, which RocksDB's C API cannot do. It must compile as C and as C++. */
#ifndef DOMICILE_STORAGE_ENGINE_TABLES_H
#define DOMICILE_STORAGE_ENGINE_TABLES_H

#include <rocksdb/c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct table_cut {
	const char *key;
	size_t size;
};

struct table_job {
	const char **names; /* RocksDB adds the tables that must go with these. */
	size_t name_count;
	int level;		      /* Of the output. */
	uint64_t table_size;	      /* Bytes after which an output table ends. */
	const struct table_cut *cuts; /* In key order. No output table has keys both below a cut and at or above it. */
	size_t cut_count;
};

/* Makes instances with these options obey cuts. The options must have the Env of `env`. False: this RocksDB's handles
 * have an unknown layout. */
bool engine_tables_attach(rocksdb_options_t *options, rocksdb_env_t *env);
/* Blocks. False without a message: the tables are in another compaction or gone, or compactions were cancelled. */
bool engine_tables_compact(rocksdb_t *db, const struct table_job *job, char **message);

#endif
