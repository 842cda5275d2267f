/* storage/engine_snapshot.c: the state as a stream of chunks, out and in. Rows, not files: what a file looks like is
 * RocksDB's and changes with its version and options, rows are ours; and a receiver can check each of them.
 *
 * A chunk is u32 version, u32 rows, then each row as u8 space, u32 key size, key, u32 value size, value; then u64
 * XXH3-64 of all before it, seeded with the chunk's number from 0. The hash of the whole is the chain of these
 * checksums. The applied position is not among the rows: it comes with the snapshot's name and is written last. Nor are
 * the ENDS, which each replica keeps for itself: whoever takes the rows makes them anew. */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/pack.h"
#include "storage/engine/engine_snapshot.h"

enum { SNAPSHOT_VERSION = 1, CHUNK_HEAD = 8, CHUNK_TAIL = 8, ROW_HEAD = 9 };
static const char position_key[] = "mapplied";

/* Where in the stream a chunk stands: its number seeds its checksum, which goes into the hash of the whole. */
struct stream {
	uint64_t chunks, rows, hash;
};

static void stream_advance(struct stream *stream, uint32_t rows, uint64_t check)
{
	stream->chunks++;
	stream->rows += rows;
	stream->hash = hash64_seeded(bytes_of(&check, sizeof(check)), stream->hash);
}

/* --- out ----------------------------------------------------------------------------------------- */

struct engine_snapshot {
	struct engine *engine;
	const rocksdb_snapshot_t *rocks;
	rocksdb_readoptions_t *read;
	rocksdb_iterator_t *iter;
	uint64_t index, term;
	struct stream stream;
	bool positioned; /* The first seek reads the disk, so it waits for the first engine_snapshot_next. */
};

enum status engine_snapshot_open(struct engine *engine, struct engine_snapshot **out)
{
	*out = NULL;
	struct engine_snapshot *snapshot = calloc(1, sizeof(*snapshot));
	if (!snapshot)
		return STATUS_NO_MEMORY;
	pthread_rwlock_rdlock(&engine->swap);
	enum status status = engine_usable(engine);
	if (status == STATUS_OK)
		status = engine_hand_over(engine);
	if (status != STATUS_OK) {
		pthread_rwlock_unlock(&engine->swap);
		free(snapshot);
		return status;
	}
	engine->users++;
	snapshot->engine = engine;
	snapshot->rocks = rocksdb_create_snapshot(engine->db);
	snapshot->read = engine_iter_options();
	rocksdb_readoptions_set_verify_checksums(snapshot->read, 1);
	rocksdb_readoptions_set_fill_cache(snapshot->read, 0);
	rocksdb_readoptions_set_snapshot(snapshot->read, snapshot->rocks);
	status = engine_position_read(engine, engine->db, snapshot->read, &snapshot->index, &snapshot->term);
	snapshot->iter = rocksdb_create_iterator(engine->db, snapshot->read);
	pthread_rwlock_unlock(&engine->swap);
	if (status != STATUS_OK) {
		engine_snapshot_close(snapshot);
		return status;
	}
	*out = snapshot;
	return STATUS_OK;
}

void engine_snapshot_position(const struct engine_snapshot *snapshot, uint64_t *index, uint64_t *term)
{
	*index = snapshot->index;
	*term = snapshot->term;
}

void engine_snapshot_total(const struct engine_snapshot *snapshot, uint64_t *rows, uint64_t *hash)
{
	*rows = snapshot->stream.rows;
	*hash = snapshot->stream.hash;
}

static uint64_t table_property(const char *properties, const char *name)
{
	const char *at = properties ? strstr(properties, name) : NULL;
	return at ? strtoull(at + strlen(name), NULL, 10) : 0;
}

/* RocksDB adds 8 bytes to each raw key, which matches a chunk's overhead per row. */
uint64_t engine_snapshot_estimate(struct engine_snapshot *snapshot)
{
	char *properties = rocksdb_property_value(snapshot->engine->db, "rocksdb.aggregated-table-properties");
	uint64_t size = table_property(properties, "raw key size=") + table_property(properties, "raw value size=");
	rocksdb_free(properties);
	return size + engine_blobs_size(snapshot->engine) + snapshot->engine->unflushed;
}

static void seek_first(struct engine_snapshot *snapshot)
{
	static_assert(ENGINE_SPACE_ENDS < ENGINE_SPACE_KEYS, "a snapshot begins behind the ENDS");
	static_assert(ENGINE_SPACE_KEYS < ENGINE_SPACE_MARKS, "and has all others");
	static_assert(ENGINE_SPACE_KEYS < ENGINE_SPACE_SESSIONS, "and has all others");
	const char first = ENGINE_SPACE_KEYS;
	rocksdb_iter_seek(snapshot->iter, &first, 1);
	snapshot->positioned = true;
}

/* The row that the iterator is at; false: there is none. Steps over the applied position. */
static bool row_at(struct engine_snapshot *snapshot, struct bytes *key, struct bytes *value)
{
	while (rocksdb_iter_valid(snapshot->iter)) {
		size_t key_size, value_size;
		const char *key_data = rocksdb_iter_key(snapshot->iter, &key_size);
		*key = bytes_of(key_data, key_size);
		if (!bytes_equal(*key, bytes_text(position_key))) {
			const char *value_data = rocksdb_iter_value(snapshot->iter, &value_size);
			*value = bytes_of(value_data, value_size);
			return true;
		}
		rocksdb_iter_next(snapshot->iter);
	}
	return false;
}

static size_t row_size(struct bytes key, struct bytes value)
{
	return ROW_HEAD + key.size - 1 + value.size; /* the tag is in the head */
}

enum status engine_snapshot_next(struct engine_snapshot *snapshot, size_t size_max, struct buffer **chunk)
{
	struct bytes key, value;
	char *message = NULL;
	*chunk = NULL;
	if (!snapshot->positioned)
		seek_first(snapshot);
	if (!row_at(snapshot, &key, &value)) {
		rocksdb_iter_get_error(snapshot->iter, &message);
		return message ? engine_failed(snapshot->engine, message) : STATUS_END;
	}
	size_t capacity = CHUNK_HEAD + CHUNK_TAIL + row_size(key, value);
	capacity = capacity < size_max ? size_max : capacity;
	struct buffer *buffer = buffer_new(capacity);
	if (!buffer)
		return STATUS_NO_MEMORY;
	struct packer packer;
	uint32_t rows = 0;
	pack_init(&packer, buffer->data, capacity);
	pack_u32(&packer, SNAPSHOT_VERSION);
	pack_u32(&packer, 0);
	do {
		if (rows > 0 && packer.size + row_size(key, value) + CHUNK_TAIL > capacity)
			break;
		assert(key.size >= 1);
		pack_u8(&packer, *(const uint8_t *)key.data);
		pack_bytes(&packer, bytes_of((const uint8_t *)key.data + 1, key.size - 1));
		pack_bytes(&packer, value);
		rows++;
		rocksdb_iter_next(snapshot->iter);
	} while (row_at(snapshot, &key, &value));
	struct packer head;
	pack_init(&head, buffer->data + 4, 4);
	pack_u32(&head, rows);
	uint64_t check = hash64_seeded(bytes_of(buffer->data, packer.size), snapshot->stream.chunks);
	pack_u64(&packer, check);
	assert(!packer.overflow);
	buffer->size = packer.size;
	stream_advance(&snapshot->stream, rows, check);
	*chunk = buffer;
	return STATUS_OK;
}

void engine_snapshot_close(struct engine_snapshot *snapshot)
{
	if (!snapshot)
		return;
	rocksdb_iter_destroy(snapshot->iter);
	rocksdb_readoptions_destroy(snapshot->read);
	rocksdb_release_snapshot(snapshot->engine->db, snapshot->rocks);
	snapshot->engine->users--;
	free(snapshot);
}

/* --- in ------------------------------------------------------------------------------------------ */

struct engine_install {
	struct engine_shared *shared;
	uint64_t id;
	engine_derive_fn *derive;
	rocksdb_t *db; /* The incoming instance until seal; the old one after detach; the new one after swap. */
	struct stream stream;
	enum status failure;   /* of a chunk: nothing can follow it */
	bool has_files;	       /* <id>.incoming may exist. */
	uint64_t index, term;  /* Set by seal. */
	struct engine *engine; /* Set by detach; NULL if the engine is not open. */
};

static void set_pending(const struct engine_install *install, bool pending)
{
	struct engine *engine = engine_find(install->shared, install->id);
	if (engine)
		engine->install_pending = pending;
}

bool engine_install_pending(const struct engine *engine)
{
	return engine->install_pending;
}

enum status engine_install_begin(
	struct engine_shared *shared, uint64_t id, engine_derive_fn *derive, struct engine_install **out)
{
	*out = calloc(1, sizeof(**out));
	if (!*out)
		return STATUS_NO_MEMORY;
	**out = (struct engine_install){ .shared = shared, .id = id, .derive = derive };
	return STATUS_OK;
}

/* A locked engine is intact, and is not replaced. One that cannot be read for another reason is. */
static enum status check_replaceable(const struct engine_install *install)
{
	const enum status status = engine_keys_check_id(install->shared, install->id);
	return status == STATUS_KEY_UNAVAILABLE ? status : STATUS_OK;
}

static enum status create_incoming(struct engine_install *install)
{
	char path[ENGINE_PATH_MAX];
	if (install->has_files)
		return STATUS_OK;
	enum status status = check_replaceable(install);
	if (status != STATUS_OK)
		return status;
	install->has_files = true;
	engine_path(install->shared, install->id, ".incoming", path);
	status = engine_erase_dir(install->shared, path);
	if (status != STATUS_OK)
		return status;
	return engine_db_open(install->shared, NULL, path, ENGINE_INSTALLS, &install->db);
}

/* `derived` is for what follows from the rows. */
static enum status rows_take(const struct engine_install *install, struct unpacker *unpacker, uint32_t rows,
	struct engine_batch *derived, rocksdb_writebatch_t *batch)
{
	for (uint32_t i = 0; i < rows && !unpacker->bad; i++) {
		char space = (char)unpack_u8(unpacker);
		struct bytes key = unpack_bytes(unpacker, ENGINE_KEY_MAX);
		struct bytes value = unpack_bytes(unpacker, ENGINE_VALUE_MAX);
		if (unpacker->bad || !engine_space_known((uint8_t)space) || space == ENGINE_SPACE_ENDS)
			return STATUS_CORRUPT;
		if (space == position_key[0] && bytes_equal(key, bytes_text(position_key + 1)))
			return STATUS_CORRUPT; /* ours to write */
		const char *keys[2] = { &space, key.size ? key.data : "" };
		const char *values[1] = { value.size ? value.data : "" };
		const size_t key_sizes[2] = { 1, key.size }, value_sizes[1] = { value.size };
		rocksdb_writebatch_putv(batch, 2, keys, key_sizes, 1, values, value_sizes);
		if (space == ENGINE_SPACE_KEYS && install->derive)
			install->derive(derived, key, value);
	}
	LIST_EACH_SAFE(link, &derived->rows)
	{
		engine_row_put(batch, LIST_ENTRY(link, struct row, link));
	}
	if (derived->lacks)
		return STATUS_NO_MEMORY;
	return unpack_end(unpacker) ? STATUS_OK : STATUS_CORRUPT;
}

static enum status chunk_take(struct engine_install *install, struct bytes chunk)
{
	if (chunk.size < CHUNK_HEAD + CHUNK_TAIL)
		return STATUS_CORRUPT;
	if (engine_disk_short(install->shared, 2 * install->shared->write_buffer_size + chunk.size))
		return STATUS_NO_SPACE; /* what serves comes first */
	struct unpacker unpacker;
	size_t size = chunk.size - CHUNK_TAIL;
	unpack_init(&unpacker, bytes_of((const uint8_t *)chunk.data + size, CHUNK_TAIL));
	uint64_t check = unpack_u64(&unpacker);
	if (check != hash64_seeded(bytes_of(chunk.data, size), install->stream.chunks))
		return STATUS_CORRUPT;
	unpack_init(&unpacker, bytes_of(chunk.data, size));
	if (unpack_u32(&unpacker) != SNAPSHOT_VERSION)
		return STATUS_UNSUPPORTED;
	uint32_t rows = unpack_u32(&unpacker);
	char *message = NULL;
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	struct engine_batch derived = { .size = 0 };
	list_init(&derived.rows);
	enum status status = rows_take(install, &unpacker, rows, &derived, batch);
	engine_batch_clear(&derived);
	if (status == STATUS_OK)
		rocksdb_write(install->db, install->shared->write, batch, &message);
	rocksdb_writebatch_destroy(batch);
	if (message)
		status = engine_failed(NULL, message);
	if (status == STATUS_OK)
		stream_advance(&install->stream, rows, check);
	return status;
}

enum status engine_install_chunk(struct engine_install *install, struct bytes chunk)
{
	if (install->failure == STATUS_OK)
		install->failure = create_incoming(install);
	if (install->failure == STATUS_OK)
		install->failure = chunk_take(install, chunk);
	return install->failure;
}

/* The position, everything to disk, and closed. */
static enum status seal(struct engine_install *install, uint64_t index, uint64_t term)
{
	char path[ENGINE_PATH_MAX];
	char *message = NULL;
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	engine_position_put(batch, index, term);
	rocksdb_write(install->db, install->shared->write, batch, &message);
	rocksdb_writebatch_destroy(batch);
	if (!message)
		rocksdb_flush(install->db, install->shared->flush, &message);
	if (message)
		return engine_failed(NULL, message);
	rocksdb_close(install->db);
	install->db = NULL;
	engine_path(install->shared, install->id, ".incoming", path);
	return disk_sync_dir(path);
}

enum status engine_install_seal(
	struct engine_install *install, uint64_t index, uint64_t term, uint64_t rows, uint64_t hash)
{
	enum status status = install->failure;
	if (status == STATUS_OK && (rows != install->stream.rows || hash != install->stream.hash))
		status = STATUS_CORRUPT;
	if (status == STATUS_OK)
		status = create_incoming(install);
	install->index = index;
	install->term = term;
	return status == STATUS_OK ? seal(install, index, term) : status;
}

/* The decision: with .ready durable, a crash leaves the new state; before it, the old one. */
static enum status decide(const struct engine_install *install)
{
	char incoming[ENGINE_PATH_MAX], ready[ENGINE_PATH_MAX];
	engine_path(install->shared, install->id, ".incoming", incoming);
	engine_path(install->shared, install->id, ".ready", ready);
	enum status status = check_replaceable(install);
	if (status == STATUS_OK)
		status = engine_keys_check(install->shared, incoming);
	if (status == STATUS_KEY_UNAVAILABLE && install->engine)
		install->engine->failure = STATUS_KEY_UNAVAILABLE;
	if (status == STATUS_OK)
		status = disk_rename(incoming, ready);
	return status == STATUS_OK ? disk_sync_dir(install->shared->dir) : status;
}

bool engine_install_request(struct engine_install *install)
{
	const struct engine *engine = engine_find(install->shared, install->id);
	set_pending(install, true);
	return !engine || engine->users == 0;
}

enum status engine_install_detach(struct engine_install *install)
{
	struct engine *engine = engine_find(install->shared, install->id);
	assert(!install->db);
	if (!engine)
		return STATUS_OK;
	pthread_rwlock_wrlock(&engine->swap);
	engine->install_pending = true;
	bool in_use = engine->users > 0;
	if (!in_use) {
		engine_rows_forget(engine);
		pthread_mutex_lock(&install->shared->lock);
		install->engine = engine;
		install->db = engine->db;
		engine->db = NULL;
		pthread_mutex_unlock(&install->shared->lock);
	}
	pthread_rwlock_unlock(&engine->swap);
	return in_use ? STATUS_BUSY : STATUS_OK;
}

static void close_instance(struct engine_install *install)
{
	if (!install->db)
		return;
	engine_db_close(install->db);
	install->db = NULL;
}

enum status engine_install_swap(struct engine_install *install)
{
	char path[ENGINE_PATH_MAX];
	if (install->db && install->engine->condemned)
		engine_kept_flush(install->engine, install->db);
	close_instance(install);
	enum status status = decide(install);
	if (status != STATUS_OK)
		return status;
	install->has_files = false;
	status = engine_dir_replace(install->shared, install->id);
	if (status != STATUS_OK || !install->engine)
		return status;
	engine_path(install->shared, install->id, "", path);
	return engine_db_open(install->shared, install->engine, path, ENGINE_EXISTS, &install->db);
}

void engine_attach_instance(struct engine *engine, rocksdb_t *db, uint64_t index, uint64_t term)
{
	assert(db);
	pthread_rwlock_wrlock(&engine->swap);
	pthread_mutex_lock(&engine->shared->lock);
	engine_memtable_gone(engine);
	engine_rows_forget(engine);
	engine->tombstones = (struct engine_tombstones){ .complete = true };
	engine->errors_seen = 0;
	engine->db = db;
	pthread_mutex_unlock(&engine->shared->lock);
	engine->applied_index = engine->flushed = engine->handed_over = index;
	engine->applied_term = term;
	engine->behind = 0;
	engine->disk_error = 0;
	engine->condemned = false;
	engine->failure = STATUS_OK; /* the old instance's troubles are gone with it */
	pthread_rwlock_unlock(&engine->swap);
}

void engine_install_attach(struct engine_install *install)
{
	if (!install->engine)
		return;
	engine_attach_instance(install->engine, install->db, install->index, install->term);
	install->db = NULL;
}

enum status engine_install_finish(
	struct engine_install *install, uint64_t index, uint64_t term, uint64_t rows, uint64_t hash)
{
	enum status status = engine_install_seal(install, index, term, rows, hash);
	if (status == STATUS_OK)
		status = engine_install_detach(install);
	if (status == STATUS_OK)
		status = engine_install_swap(install);
	if (status == STATUS_OK)
		engine_install_attach(install);
	engine_install_abort(install);
	return status;
}

void engine_install_discard(struct engine_install *install)
{
	char path[ENGINE_PATH_MAX];
	close_instance(install);
	if (!install->has_files)
		return;
	install->has_files = false;
	engine_path(install->shared, install->id, ".incoming", path);
	enum status status = engine_erase_dir(install->shared, path);
	(void)status; /* what is left goes at the next start */
}

void engine_install_abort(struct engine_install *install)
{
	if (!install)
		return;
	engine_install_discard(install);
	set_pending(install, false);
	free(install);
}
