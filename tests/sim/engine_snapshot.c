/* storage/engine/engine_snapshot.h for the simulator. */
#include "storage/engine/engine_snapshot.h"

#include <assert.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/pack.h"
#include "tests/sim/engine_store.h"

struct engine_snapshot {
	struct table *table;
	size_t at;
	uint64_t rows, hash;
};
struct engine_install {
	struct engine_shared *shared;
	uint64_t id;
	engine_derive_fn *derive;
	struct table *table;
	uint64_t rows, hash;
	struct engine *engine; /* Set by detach. */
	enum install_step step;
	struct list link; /* In the shelf's installs. */
};

static size_t chunk_size_max; /* 0: whatever the caller asks for. */

void engine_model_chunk_size(size_t size)
{
	chunk_size_max = size;
}

enum install_step engine_model_install_step(const char *dir, uint64_t id)
{
	struct shelf *shelf = shelf_of(dir);

	for (struct list *at = shelf->installs.next; at != &shelf->installs; at = at->next) {
		const struct engine_install *install = LIST_ENTRY(at, struct engine_install, link);

		if (install->id == id)
			return install->step;
	}
	return INSTALL_NONE;
}

/* The model's iterators keep their own table, so they never obstruct an install. */
bool engine_install_pending(const struct engine *engine)
{
	(void)engine;
	return false;
}

enum status engine_snapshot_open(struct engine *engine, struct engine_snapshot **out)
{
	static const char first = ENGINE_SPACE_KEYS; /* behind the ENDS */
	struct engine_snapshot *snapshot;
	bool found;

	assert(!engine->detached);
	*out = NULL;
	if (engine_meets_damage(engine))
		return STATUS_CORRUPT;
	snapshot = must(calloc(1, sizeof(*snapshot)));
	snapshot->table = table_ref(engine->table);
	snapshot->at = table_find(snapshot->table, bytes_of(&first, 1), &found);
	*out = snapshot;
	return STATUS_OK;
}

void engine_snapshot_position(const struct engine_snapshot *snapshot, uint64_t *index, uint64_t *term)
{
	*index = snapshot->table->index;
	*term = snapshot->table->term;
}

uint64_t engine_snapshot_estimate(struct engine_snapshot *snapshot)
{
	uint64_t size = 0;

	for (size_t i = snapshot->at; i < snapshot->table->count; i++)
		size += 8 + snapshot->table->rows[i]->key_size + snapshot->table->rows[i]->value_size;
	return size;
}

static uint64_t row_hash(const struct row *row)
{
	return hash64_seeded(row_value(row), hash64(row_key(row)));
}

enum status engine_snapshot_next(struct engine_snapshot *snapshot, size_t size_max, struct buffer **chunk)
{
	size_t size = 8, end = snapshot->at;
	struct packer packer;

	if (snapshot->at == snapshot->table->count)
		return STATUS_END;
	if (chunk_size_max != 0 && chunk_size_max < size_max)
		size_max = chunk_size_max;
	while (end < snapshot->table->count && (end == snapshot->at || size < size_max)) {
		size += 8 + snapshot->table->rows[end]->key_size + snapshot->table->rows[end]->value_size;
		end++;
	}
	*chunk = must(buffer_new(size));
	packer = (struct packer){ .data = (*chunk)->data, .capacity = size };
	pack_u64(&packer, 0);
	for (; snapshot->at < end; snapshot->at++) {
		const struct row *row = snapshot->table->rows[snapshot->at];

		pack_bytes(&packer, row_key(row));
		pack_bytes(&packer, row_value(row));
		snapshot->rows++;
		snapshot->hash += row_hash(row);
	}
	assert(!packer.overflow);
	assert(packer.size == size);
	packer = (struct packer){ .data = (*chunk)->data, .capacity = 8 };
	pack_u64(&packer, hash64(bytes_of((*chunk)->data + 8, size - 8)));
	return STATUS_OK;
}

void engine_snapshot_total(const struct engine_snapshot *snapshot, uint64_t *rows, uint64_t *hash)
{
	*rows = snapshot->rows;
	*hash = snapshot->hash;
}

void engine_snapshot_close(struct engine_snapshot *snapshot)
{
	table_unref(snapshot->table);
	free(snapshot);
}

enum status engine_install_begin(
	struct engine_shared *shared, uint64_t id, engine_derive_fn *derive, struct engine_install **out)
{
	struct engine_install *install = must(calloc(1, sizeof(*install)));

	install->shared = shared;
	install->id = id;
	install->derive = derive;
	install->table = table_new();
	const enum install_step earlier = engine_model_install_step(shared->shelf->dir, id);

	assert(earlier == INSTALL_NONE); /* Two installs would share a directory. */
	install->step = INSTALL_BEGUN;
	list_push_back(&shared->shelf->installs, &install->link);
	*out = install;
	return STATUS_OK;
}

enum status engine_install_chunk(struct engine_install *install, struct bytes chunk)
{
	struct engine_batch derived = { 0 };
	struct unpacker unpacker;

	assert(install->step <= INSTALL_WRITING);
	install->step = INSTALL_WRITING;
	unpack_init(&unpacker, chunk);
	if (chunk.size < 8 ||
		unpack_u64(&unpacker) != hash64(bytes_of((const uint8_t *)chunk.data + 8, chunk.size - 8)))
		return STATUS_CORRUPT;
	while (!unpacker.bad && unpacker.at < unpacker.size) {
		struct bytes key = unpack_bytes(&unpacker, ENGINE_KEY_MAX + 1),
			     value = unpack_bytes(&unpacker, ENGINE_VALUE_MAX);
		struct row *row;

		if (unpacker.bad || key.size == 0) {
			unpacker.bad = true;
			break;
		}
		row = row_new(((const uint8_t *)key.data)[0], bytes_of((const uint8_t *)key.data + 1, key.size - 1),
			value, bytes_of(NULL, 0));
		install->rows++;
		install->hash += row_hash(row);
		table_put(install->table, row);
		row_unref(row);
		if (((const uint8_t *)key.data)[0] == ENGINE_SPACE_KEYS && install->derive != NULL)
			install->derive(&derived, bytes_of((const uint8_t *)key.data + 1, key.size - 1), value);
	}
	for (size_t i = 0; i < derived.count; i++)
		table_put(install->table, derived.operations[i].row);
	engine_batch_clear(&derived);
	free(derived.operations);
	return unpack_end(&unpacker) ? STATUS_OK : STATUS_CORRUPT;
}

void engine_install_discard(struct engine_install *install)
{
	install->step = INSTALL_DISCARDED;
}

void engine_install_abort(struct engine_install *install)
{
	list_remove(&install->link);
	table_unref(install->table);
	free(install);
}

enum status engine_install_seal(
	struct engine_install *install, uint64_t index, uint64_t term, uint64_t rows, uint64_t hash)
{
	assert(install->step <= INSTALL_WRITING);
	if (install->rows != rows || install->hash != hash)
		return STATUS_CORRUPT;
	install->table->index = index;
	install->table->term = term;
	install->step = INSTALL_SEALED;
	return STATUS_OK;
}

static struct engine *install_target(const struct engine_install *install)
{
	const struct stored *stored =
		shared_is_dead(install->shared) ? NULL : stored_find(install->shared->shelf, install->id);

	return stored == NULL ? NULL : stored->open;
}

bool engine_install_request(struct engine_install *install)
{
	const struct engine *engine = install_target(install);

	return engine == NULL || (!engine->flushing && !engine->compacting);
}

enum status engine_install_detach(struct engine_install *install)
{
	assert(install->step == INSTALL_SEALED);
	if (!engine_install_request(install))
		return STATUS_BUSY;
	install->step = INSTALL_DETACHED;
	install->engine = install_target(install);
	if (install->engine != NULL)
		install->engine->detached = true;
	return STATUS_OK;
}

enum status engine_install_swap(struct engine_install *install)
{
	struct stored *stored;

	assert(install->step == INSTALL_DETACHED);
	install->step = INSTALL_SWAPPED;
	if (shared_is_dead(install->shared))
		return STATUS_OK;
	if (model_keys_locked(install->shared, install->id))
		return STATUS_KEY_UNAVAILABLE;
	stored = stored_find(install->shared->shelf, install->id);
	if (stored == NULL)
		stored = stored_add(install->shared->shelf, install->id);
	model_keys_replace(install->shared, install->id, install->id);
	if (stored->condemned && stored->kept == NULL && install->engine != NULL)
		stored->kept = table_ref(install->engine->table);
	stored->condemned = false;
	table_unref(stored->flushed);
	stored->flushed = table_ref(install->table);
	stored_forget_stale(stored); /* the old directory is unlinked */
	stored->damaged = false;
	return STATUS_OK;
}

void engine_install_attach(struct engine_install *install)
{
	struct engine *engine = install->engine;

	assert(install->step == INSTALL_SWAPPED);
	if (engine == NULL)
		return;
	table_unref(engine->table);
	engine->table = table_ref(install->table);
	engine->flushed = install->table->index;
	engine->dirty = 0;
	engine->damaged = engine->condemned = engine->stuck = engine->detached = false;
}
