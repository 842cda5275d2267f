/* tests/sim/engine_model.c: storage/engine.h for the simulator. Tables are immutable once shared and copied on write,
 * so that flushed states, snapshots and iterators are references. */
#include "tests/sim/engine_model.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/list.h"
#include "base/pack.h"
#include "storage/disk.h"
#include "storage/engine/engine_checkpoint.h"
#include "storage/engine/engine_deletions.h"
#include "storage/engine/engine_feed.h"
#include "storage/engine/engine_writer.h"
#include "storage/engine/engine.h"
#include "storage/engine/engine_snapshot.h"
#include "tests/sim/engine_keys_model.h"

struct row {
	uint32_t refs;
	uint32_t key_size, value_size;
	uint8_t data[]; /* space tag and key, then value */
};

struct table {
	uint32_t refs;
	uint64_t index, term;
	size_t count, capacity;
	struct row **rows; /* by key */
};

/* What is on the modelled disk under one id. */
struct stored {
	struct list link;
	uint64_t id;
	struct table *flushed;		  /* survives a crash; NULL: was created and never flushed */
	struct row **stale;		  /* rows of tables before it: on the disk until a compaction */
	size_t stale_count, stale_marked; /* the first so many */
	struct buffer *label;
	struct engine *open;
	bool damaged;		   /* until another state is installed */
	struct stored *checkpoint; /* NULL if there is none. It is on no shelf. */
	struct file_keys keys;
};

struct shelf { /* one data directory */
	struct list link;
	char dir[256];
	struct list engines, installs;
	uint64_t generation; /* +1 with each crash: handles of before are dead */
	int failing;
	bool links_fail;
};

struct engine_shared {
	struct shelf *shelf;
	uint64_t generation, write_buffer_size;
	struct protection protection;
};

struct engine {
	struct engine_shared *shared;
	uint64_t id;
	struct table *table;
	uint64_t flushed, dirty; /* dirty: bytes applied since */
	bool flushing, stuck;	 /* stuck: a flush found the disk full */
	bool compacting;
	bool detached; /* An install is replacing it. */
	bool damaged;  /* something has met the damage */
	uint64_t calls;
	struct table *begun; /* the state when the flush began */
	uint64_t begun_dirty;
};

struct operation {
	bool deletes;
	struct row *row;
	bool is_new;
};
struct engine_batch {
	struct operation *operations;
	size_t count, capacity, size;
	size_t reported; /* Operations that engine_model_new_writes() has passed. */
};

struct engine_iter {
	struct table *table;
	size_t at;
	uint8_t prefix[ENGINE_KEY_MAX + 1];
	size_t prefix_size;
	size_t cold_at;	   /* The position that misses the cache; SIZE_MAX if none does. */
	size_t first, end; /* The positions of its range. */
	bool reverse;	   /* The next row is the one before `at`. */
};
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

enum { WRITE_BUFFER_SIZE = 4 << 10, DISK_SHORT = 8 << 20, STALE_MAX = 4096 };

static struct list shelves;
static size_t chunk_size_max; /* 0: whatever the caller asks for. */
static unsigned cold, reads;  /* one in `cold` of these misses the cache */

static void *must(void *memory)
{
	if (memory == NULL)
		abort();
	return memory;
}

/* --- rows and tables ------------------------------------------------------------------------------------------------
 */

static struct row *row_new(enum engine_space space, struct bytes key, struct bytes head, struct bytes tail)
{
	struct row *row = must(malloc(sizeof(*row) + 1 + key.size + head.size + tail.size));

	row->refs = 1;
	row->key_size = (uint32_t)key.size + 1;
	row->value_size = (uint32_t)(head.size + tail.size);
	row->data[0] = (uint8_t)space;
	if (key.size > 0)
		memcpy(row->data + 1, key.data, key.size);
	if (head.size > 0)
		memcpy(row->data + row->key_size, head.data, head.size);
	if (tail.size > 0)
		memcpy(row->data + row->key_size + head.size, tail.data, tail.size);
	return row;
}

static void row_unref(struct row *row)
{
	if (--row->refs == 0)
		free(row);
}

static struct bytes row_key(const struct row *row)
{
	return bytes_of(row->data, row->key_size);
}

static struct bytes row_value(const struct row *row)
{
	return bytes_of(row->data + row->key_size, row->value_size);
}

static struct table *table_new(void)
{
	struct table *table = must(calloc(1, sizeof(*table)));

	table->refs = 1;
	return table;
}

static struct table *table_ref(struct table *table)
{
	table->refs++;
	return table;
}

static void table_unref(struct table *table)
{
	if (table == NULL || --table->refs > 0)
		return;
	for (size_t i = 0; i < table->count; i++)
		row_unref(table->rows[i]);
	free(table->rows);
	free(table);
}

/* First row whose key is not less. */
static size_t table_find(const struct table *table, struct bytes key, bool *found)
{
	size_t low = 0, high = table->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (bytes_compare(row_key(table->rows[middle]), key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	*found = low < table->count && bytes_equal(row_key(table->rows[low]), key);
	return low;
}

static void table_own(struct table **table)
{
	struct table *copy;

	if ((*table)->refs == 1)
		return;
	copy = table_new();
	copy->index = (*table)->index;
	copy->term = (*table)->term;
	copy->count = (*table)->count;
	copy->capacity = copy->count + 16;
	copy->rows = must(malloc(copy->capacity * sizeof(struct row *)));
	for (size_t i = 0; i < copy->count; i++) {
		copy->rows[i] = (*table)->rows[i];
		copy->rows[i]->refs++;
	}
	table_unref(*table);
	*table = copy;
}

static void table_put(struct table *table, struct row *row)
{
	bool found;
	size_t at = table_find(table, row_key(row), &found);

	row->refs++;
	if (found) {
		row_unref(table->rows[at]);
		table->rows[at] = row;
		return;
	}
	if (table->count == table->capacity) {
		table->capacity = table->capacity * 2 + 16;
		table->rows = must(realloc(table->rows, table->capacity * sizeof(struct row *)));
	}
	memmove(table->rows + at + 1, table->rows + at, (table->count - at) * sizeof(struct row *));
	table->rows[at] = row;
	table->count++;
}

static void table_delete(struct table *table, struct bytes key)
{
	bool found;
	size_t at = table_find(table, key, &found);

	if (!found)
		return;
	row_unref(table->rows[at]);
	table->count--;
	memmove(table->rows + at, table->rows + at + 1, (table->count - at) * sizeof(struct row *));
}

/* --- shelves --------------------------------------------------------------------------------------------------------
 */

static struct shelf *shelf_of(const char *dir)
{
	struct shelf *shelf;

	if (shelves.next == NULL)
		list_init(&shelves);
	for (struct list *at = shelves.next; at != &shelves; at = at->next) {
		shelf = LIST_ENTRY(at, struct shelf, link);
		if (strcmp(shelf->dir, dir) == 0)
			return shelf;
	}
	shelf = must(calloc(1, sizeof(*shelf)));
	assert(strlen(dir) < sizeof(shelf->dir));
	strcpy(shelf->dir, dir);
	list_init(&shelf->engines);
	list_init(&shelf->installs);
	list_push_back(&shelves, &shelf->link);
	return shelf;
}

static struct stored *stored_find(const struct shelf *shelf, uint64_t id)
{
	for (struct list *at = shelf->engines.next; at != &shelf->engines; at = at->next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);

		if (stored->id == id)
			return stored;
	}
	return NULL;
}

static struct stored *stored_add(struct shelf *shelf, uint64_t id)
{
	struct stored *stored = must(calloc(1, sizeof(*stored)));
	struct list *at = shelf->engines.next;

	stored->id = id;
	while (at != &shelf->engines && LIST_ENTRY(at, struct stored, link)->id < id)
		at = at->next;
	list_push_back(at, &stored->link); /* before `at`: rising ids */
	return stored;
}

static void stale_forget(struct stored *stored)
{
	for (size_t i = 0; i < stored->stale_count; i++)
		row_unref(stored->stale[i]);
	free(stored->stale);
	stored->stale = NULL;
	stored->stale_count = stored->stale_marked = 0;
}

/* Another table takes the place of what was flushed. What it has no more, or otherwise, stays on the disk. */
static void stored_flush(struct stored *stored, struct table *table)
{
	struct table *old = stored->flushed;

	if (stored->stale_count > STALE_MAX)
		stale_forget(stored); /* it compacts by itself too, sooner or later */
	if (old != NULL && old->count > 0)
		stored->stale = must(realloc(stored->stale, (stored->stale_count + old->count) * sizeof(struct row *)));
	for (size_t i = 0; old != NULL && i < old->count; i++) {
		bool found;
		size_t at = table_find(table, row_key(old->rows[i]), &found);

		if (found && table->rows[at] == old->rows[i])
			continue;
		old->rows[i]->refs++;
		stored->stale[stored->stale_count++] = old->rows[i];
	}
	stored->flushed = table_ref(table);
	table_unref(old);
}

static void checkpoint_free(struct stored *of)
{
	if (of->checkpoint == NULL)
		return;
	stale_forget(of->checkpoint);
	table_unref(of->checkpoint->flushed);
	free(of->checkpoint);
	of->checkpoint = NULL;
}

static void stored_free(struct stored *stored)
{
	checkpoint_free(stored);
	list_remove(&stored->link);
	stale_forget(stored);
	table_unref(stored->flushed);
	buffer_unref(stored->label);
	free(stored);
}

static bool dead(const struct engine_shared *shared)
{
	return shared->generation != shared->shelf->generation;
}

struct file_keys *engine_model_file_keys(struct engine_shared *shared, uint64_t id)
{
	struct stored *stored = dead(shared) ? NULL : stored_find(shared->shelf, id);

	return stored == NULL ? NULL : &stored->keys;
}

struct protection *engine_model_protection(struct engine_shared *shared)
{
	return &shared->protection;
}

struct engine_shared *engine_model_shared(struct engine *engine)
{
	return engine->shared;
}

void engine_model_crash(const char *dir)
{
	struct shelf *shelf = shelf_of(dir);

	shelf->generation++;
	for (struct list *at = shelf->engines.next, *next; at != &shelf->engines; at = next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);

		next = at->next;
		stored->open = NULL;
		if (stored->flushed == NULL)
			stored->flushed = table_new(); /* RocksDB made an empty instance */
	}
}

void engine_model_delete_except(const char *dir, uint64_t id)
{
	struct shelf *shelf = shelf_of(dir);

	for (struct list *at = shelf->engines.next, *next; at != &shelf->engines; at = next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);

		next = at->next;
		assert(stored->open == NULL);
		if (stored->id != id)
			stored_free(stored);
	}
}

void engine_model_copy(const char *from, const char *to)
{
	struct shelf *source = shelf_of(from);

	engine_model_delete_except(to, 0);
	for (struct list *at = source->engines.next; at != &source->engines; at = at->next) {
		const struct stored *stored = LIST_ENTRY(at, struct stored, link);
		struct stored *copy = stored_add(shelf_of(to), stored->id);

		copy->flushed = stored->flushed == NULL ? table_new() : table_ref(stored->flushed);
		copy->label = stored->label == NULL ? NULL : buffer_ref(stored->label);
		copy->keys = stored->keys;
	}
}

void engine_model_rows(const char *dir, engine_model_row_fn *fn, void *arg)
{
	struct shelf *shelf = shelf_of(dir);

	for (struct list *at = shelf->engines.next; at != &shelf->engines; at = at->next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);
		struct table *tables[2] = { stored->flushed, stored->open == NULL ? NULL : stored->open->table };

		for (unsigned t = 0; t < 2; t++) {
			for (size_t i = 0; tables[t] != NULL && i < tables[t]->count; i++)
				fn(arg, stored->id, row_key(tables[t]->rows[i]), row_value(tables[t]->rows[i]));
		}
		for (size_t i = 0; i < stored->stale_count; i++)
			fn(arg, stored->id, row_key(stored->stale[i]), row_value(stored->stale[i]));
	}
}

size_t engine_model_stale(const char *dir, uint64_t id, bool mark)
{
	struct stored *stored = stored_find(shelf_of(dir), id);

	if (stored != NULL && mark)
		stored->stale_marked = stored->stale_count;
	if (stored == NULL)
		return 0;
	return stored->stale_marked + (stored->checkpoint == NULL ? 0 : stored->checkpoint->stale_marked);
}

void engine_model_fail(const char *dir, int status)
{
	shelf_of(dir)->failing = status;
}

bool engine_model_damage(const char *dir, struct prng *prng)
{
	struct shelf *shelf = shelf_of(dir);
	struct stored *candidates[64];
	unsigned count = 0;

	for (struct list *at = shelf->engines.next; at != &shelf->engines && count < 64; at = at->next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);

		if (stored->flushed != NULL && stored->flushed->count > 0 && stored->label != NULL)
			candidates[count++] = stored;
	}
	if (count == 0)
		return false;
	candidates[prng_below(prng, count)]->damaged = true;
	return true;
}

bool engine_model_damaged(void)
{
	for (struct list *at = shelves.next; at != &shelves; at = at->next) {
		struct shelf *shelf = LIST_ENTRY(at, struct shelf, link);

		for (struct list *in = shelf->engines.next; in != &shelf->engines; in = in->next) {
			if (LIST_ENTRY(in, struct stored, link)->damaged)
				return true;
		}
	}
	return false;
}

/* What was flushed is read now and then, as the number of rows wills: so the damage is met by any kind of call. */
static bool met(struct engine *engine)
{
	struct stored *stored = dead(engine->shared) ? NULL : stored_find(engine->shared->shelf, engine->id);

	model_keys_use(engine->shared, engine->id);
	if (stored != NULL && stored->damaged && (engine->table->index + engine->calls++) % 8 == 0)
		engine->damaged = true;
	return engine->damaged;
}

void engine_model_cold(unsigned one_in)
{
	cold = one_in;
	reads = 0;
}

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

void engine_model_reset(void)
{
	chunk_size_max = 0;
	if (shelves.next == NULL)
		return;
	while (!list_empty(&shelves)) {
		struct shelf *shelf = LIST_ENTRY(list_first(&shelves), struct shelf, link);

		while (!list_empty(&shelf->engines))
			stored_free(LIST_ENTRY(list_first(&shelf->engines), struct stored, link));
		list_remove(&shelf->link);
		free(shelf);
	}
}

/* --- storage/engine.h -----------------------------------------------------------------------------------------------
 */

enum status engine_shared_open(const struct engine_options *options, struct engine_shared **out)
{
	struct engine_shared *shared = must(calloc(1, sizeof(*shared)));

	shared->shelf = shelf_of(options->dir);
	shared->generation = shared->shelf->generation;
	shared->write_buffer_size = WRITE_BUFFER_SIZE; /* small, as the load is: so that flushes are many */
	shared->protection.keys = options->keys;
	*out = shared;
	return STATUS_OK;
}

/* The model applies rows at once. */
enum status engine_writer_start(struct engine_shared *shared)
{
	(void)shared;
	return STATUS_OK;
}

void engine_shared_close(struct engine_shared *shared)
{
	free(shared->protection.declared);
	free(shared);
}

struct engine_memory engine_shared_memory(struct engine_shared *shared)
{
	(void)shared;
	return (struct engine_memory){ 0 };
}

enum status engine_list(struct engine_shared *shared, engine_list_fn *fn, void *arg)
{
	uint64_t ids[4096];
	size_t count = 0;

	for (struct list *at = shared->shelf->engines.next; at != &shared->shelf->engines && count < 4096;
		at = at->next)
		ids[count++] = LIST_ENTRY(at, struct stored, link)->id;
	for (size_t i = 0; i < count; i++) {
		if (!fn(arg, ids[i]))
			break;
	}
	return STATUS_OK;
}

enum status engine_remove(struct engine_shared *shared, uint64_t id)
{
	struct stored *stored;

	if (dead(shared))
		return STATUS_OK;
	stored = stored_find(shared->shelf, id);
	if (stored == NULL)
		return STATUS_NOT_FOUND;
	assert(stored->open == NULL);
	assert(stored->checkpoint == NULL);
	stored_free(stored);
	return STATUS_OK;
}

enum status engine_leftovers(struct engine_shared *shared, uint64_t id, uint64_t *left)
{
	*left = !dead(shared) && stored_find(shared->shelf, id) != NULL;
	return STATUS_OK;
}

enum status engine_open(struct engine_shared *shared, uint64_t id, bool create, struct engine **out)
{
	struct stored *stored = stored_find(shared->shelf, id);
	struct engine *engine;

	assert(!dead(shared));
	if (create && stored != NULL)
		return STATUS_CONFLICT;
	if (!create && stored == NULL)
		return STATUS_NOT_FOUND;
	if (model_keys_locked(shared, id))
		return STATUS_KEY_UNAVAILABLE;
	if (stored == NULL)
		stored = stored_add(shared->shelf, id);
	model_keys_use(shared, id);
	assert(stored->open == NULL);
	if (stored->damaged && id % 2 == 0) /* the others open, and the damage is met later */
		return STATUS_CORRUPT;
	engine = must(calloc(1, sizeof(*engine)));
	engine->shared = shared;
	engine->id = id;
	engine->table = stored->flushed == NULL ? table_new() : table_ref(stored->flushed);
	engine->flushed = engine->table->index;
	stored->open = engine;
	*out = engine;
	return STATUS_OK;
}

enum status engine_open_damaged(struct engine_shared *shared, uint64_t id, struct engine **out)
{
	if (model_keys_locked(shared, id))
		return STATUS_KEY_UNAVAILABLE;
	struct stored *stored = stored_find(shared->shelf, id);
	struct engine *engine = must(calloc(1, sizeof(*engine)));

	assert(stored != NULL);
	assert(stored->open == NULL);
	stored->damaged = true;
	engine->shared = shared;
	engine->id = id;
	engine->table = table_new();
	engine->damaged = true;
	stored->open = engine;
	*out = engine;
	return STATUS_OK;
}

bool engine_damaged(const struct engine *engine)
{
	return engine->damaged;
}

enum status engine_label_write(struct engine_shared *shared, uint64_t id, struct bytes label)
{
	struct stored *stored = dead(shared) ? NULL : stored_find(shared->shelf, id);

	if (stored == NULL)
		return STATUS_OK;
	buffer_unref(stored->label);
	stored->label = must(buffer_copy(label));
	model_keys_label_written(shared, id);
	return STATUS_OK;
}

enum status engine_label_read(struct engine_shared *shared, uint64_t id, struct buffer **label)
{
	struct stored *stored = stored_find(shared->shelf, id);

	*label = NULL;
	if (stored == NULL || stored->label == NULL)
		return STATUS_NOT_FOUND;
	if (model_keys_label_locked(shared, id))
		return STATUS_KEY_UNAVAILABLE;
	*label = buffer_ref(stored->label);
	return STATUS_OK;
}

void engine_close(struct engine *engine)
{
	if (!dead(engine->shared)) {
		struct stored *stored = stored_find(engine->shared->shelf, engine->id);

		assert(stored != NULL);
		stored->open = NULL;
		if (stored->flushed == NULL)
			stored->flushed = table_new();
	}
	assert(!engine->flushing);
	table_unref(engine->table);
	free(engine);
}

uint64_t engine_id(const struct engine *engine)
{
	return engine->id;
}

enum status engine_health(struct engine *engine)
{
	return engine->shared->shelf->failing == STATUS_IO ? STATUS_IO : STATUS_OK;
}

struct engine_batch *engine_batch_new(void)
{
	return must(calloc(1, sizeof(struct engine_batch)));
}

void engine_batch_clear(struct engine_batch *batch)
{
	for (size_t i = 0; i < batch->count; i++)
		row_unref(batch->operations[i].row);
	batch->count = batch->reported = 0;
	batch->size = 0;
}

void engine_batch_free(struct engine_batch *batch)
{
	if (batch == NULL)
		return;
	engine_batch_clear(batch);
	free(batch->operations);
	free(batch);
}

void engine_batch_bulk(struct engine_batch *batch)
{
	(void)batch; /* The model has no row cache. */
}

void engine_batch_last_is_new(struct engine_batch *batch)
{
	batch->operations[batch->count - 1].is_new = true;
}

enum status engine_iter_open_feed(
	struct engine *engine, struct bytes prefix, struct bytes after, struct engine_iter **out)
{
	return engine_iter_open(engine, ENGINE_SPACE_KEYS, prefix, after, out);
}

size_t engine_batch_size(const struct engine_batch *batch)
{
	return batch->size;
}

static void batch_add(struct engine_batch *batch, bool deletes, struct row *row)
{
	if (batch->count == batch->capacity) {
		batch->capacity = batch->capacity * 2 + 16;
		batch->operations = must(realloc(batch->operations, batch->capacity * sizeof(struct operation)));
	}
	batch->operations[batch->count++] = (struct operation){ .deletes = deletes, .row = row };
	batch->size += row->key_size + row->value_size;
}

void engine_batch_put(struct engine_batch *batch, enum engine_space space, struct bytes key, struct bytes value)
{
	batch_add(batch, false, row_new(space, key, value, bytes_of(NULL, 0)));
}

void engine_batch_put_two(
	struct engine_batch *batch, enum engine_space space, struct bytes key, struct bytes head, struct bytes tail)
{
	batch_add(batch, false, row_new(space, key, head, tail));
}

void engine_batch_delete(struct engine_batch *batch, enum engine_space space, struct bytes key)
{
	batch_add(batch, true, row_new(space, key, bytes_of(NULL, 0), bytes_of(NULL, 0)));
}

enum status engine_apply(struct engine *engine, struct engine_batch *batch, uint64_t index, uint64_t term)
{
	assert(!engine->detached);
	if (dead(engine->shared)) {
		engine_batch_clear(batch);
		return STATUS_OK;
	}
	if (engine->shared->shelf->failing != 0)
		return (enum status)engine->shared->shelf->failing;
	if (met(engine))
		return STATUS_CORRUPT;
	if (engine->stuck)
		return STATUS_NO_SPACE;
	assert(index >= engine->table->index);
	table_own(&engine->table);
	for (size_t i = 0; i < batch->count; i++) {
		bool replaces = false;

		if (batch->operations[i].is_new)
			(void)table_find(engine->table, row_key(batch->operations[i].row), &replaces);
		assert(!replaces); /* The real engine could bring the old row back. */
		if (batch->operations[i].deletes)
			table_delete(engine->table, row_key(batch->operations[i].row));
		else
			table_put(engine->table, batch->operations[i].row);
	}
	engine->table->index = index;
	engine->table->term = term;
	engine->dirty += batch->size;
	engine_batch_clear(batch);
	return STATUS_OK;
}

static struct bytes untagged_key(const struct row *row)
{
	return bytes_of(row->data + 1, row->key_size - 1);
}

void engine_model_scan(const struct engine *engine, const struct engine_batch *batch, struct bytes prefix, uint64_t id,
	engine_model_row_fn *fn, void *arg)
{
	struct row *first = row_new(ENGINE_SPACE_KEYS, prefix, bytes_of(NULL, 0), bytes_of(NULL, 0));
	const struct table *table = engine->table;
	bool found;

	for (size_t at = table_find(table, row_key(first), &found);
		at < table->count && bytes_starts_with(row_key(table->rows[at]), row_key(first)); at++)
		fn(arg, id, untagged_key(table->rows[at]), row_value(table->rows[at]));
	for (size_t i = 0; batch != NULL && i < batch->count; i++) {
		const struct operation *at = &batch->operations[i];

		if (!at->deletes && bytes_starts_with(row_key(at->row), row_key(first)))
			fn(arg, id, untagged_key(at->row), row_value(at->row));
	}
	row_unref(first);
}

static struct bytes value_before(const struct engine *engine, const struct engine_batch *batch, size_t operation)
{
	const struct bytes key = row_key(batch->operations[operation].row);
	bool found;

	while (operation-- > 0)
		if (bytes_equal(row_key(batch->operations[operation].row), key))
			return row_value(batch->operations[operation].row);
	const size_t at = table_find(engine->table, key, &found);

	return found ? row_value(engine->table->rows[at]) : bytes_of(NULL, 0);
}

void engine_model_new_writes(
	const struct engine *engine, struct engine_batch *batch, engine_model_write_fn *fn, void *arg)
{
	for (size_t i = batch->reported; fn != NULL && i < batch->count; i++) {
		const struct row *row = batch->operations[i].row;

		if (row->data[0] == ENGINE_SPACE_KEYS)
			fn(arg, untagged_key(row), value_before(engine, batch, i), row_value(row));
	}
	batch->reported = batch->count;
}

void engine_applied(const struct engine *engine, uint64_t *index, uint64_t *term)
{
	*index = engine->table->index;
	*term = engine->table->term;
}

/* Another process may take the room, or give it, between the look and the write: so on a disk that is about full the
 * two say different things now and then, as the index wills. */
static bool disk_short(const struct engine *engine, uint64_t except)
{
	uint64_t bytes;

	return disk_free_bytes(engine->shared->shelf->dir, &bytes) == STATUS_OK && bytes < DISK_SHORT &&
	       engine->table->index % 4 != except;
}

enum status engine_flush_begin(struct engine *engine)
{
	assert(!engine->detached);
	if (engine->flushing)
		return STATUS_BUSY;
	if (!dead(engine->shared)) {
		if (engine->shared->shelf->failing != 0)
			return (enum status)engine->shared->shelf->failing;
		if (met(engine))
			return STATUS_CORRUPT;
		if (engine->stuck || disk_short(engine, 0))
			return STATUS_NO_SPACE;
	}
	engine->flushing = true;
	engine->begun = table_ref(engine->table);
	engine->begun_dirty = engine->dirty;
	return STATUS_OK;
}

enum status engine_flush_run(struct engine *engine)
{
	struct stored *stored;
	bool newer;

	assert(engine->flushing);
	if (dead(engine->shared))
		return STATUS_OK;
	if (engine->shared->shelf->failing != 0)
		return (enum status)engine->shared->shelf->failing;
	if (met(engine))
		return STATUS_CORRUPT;
	if (disk_short(engine, 1)) {
		engine->stuck = true;
		return STATUS_NO_SPACE;
	}
	stored = stored_find(engine->shared->shelf, engine->id);
	assert(stored != NULL);
	/* What was applied since it began may be in it, or not; a compaction may have taken it already. */
	newer = stored->flushed != NULL && stored->flushed->index >= engine->begun->index;
	stored_flush(stored, newer || engine->table->index % 2 == 0 ? engine->table : engine->begun);
	return STATUS_OK;
}

enum status engine_flush_end(struct engine *engine, enum status ran, uint64_t *flushed)
{
	assert(engine->flushing);
	engine->flushing = false;
	if (ran == STATUS_OK) {
		engine->flushed = engine->begun->index;
		engine->dirty -= engine->begun_dirty;
	}
	table_unref(engine->begun);
	engine->begun = NULL;
	*flushed = engine->flushed;
	return ran;
}

enum status engine_flush(struct engine *engine, uint64_t *flushed)
{
	enum status status = engine_flush_begin(engine);

	*flushed = engine->flushed;
	return status == STATUS_OK ? engine_flush_end(engine, engine_flush_run(engine), flushed) : status;
}

enum status engine_compact_begin(struct engine *engine)
{
	assert(!engine->detached);
	if (engine->compacting)
		return STATUS_BUSY;
	if (!dead(engine->shared) && met(engine))
		return STATUS_CORRUPT;
	engine->compacting = true;
	return STATUS_OK;
}

enum status engine_compact_run(struct engine *engine)
{
	struct stored *stored;

	assert(engine->compacting);
	if (dead(engine->shared))
		return STATUS_OK;
	if (engine->shared->shelf->failing != 0)
		return (enum status)engine->shared->shelf->failing;
	if (met(engine))
		return STATUS_CORRUPT;
	if (disk_short(engine, 2))
		return STATUS_NO_SPACE;
	if (engine->calls++ % 4 == 1)
		return STATUS_BUSY; /* somebody reads */
	stored = stored_find(engine->shared->shelf, engine->id);
	assert(stored != NULL);
	stored_flush(stored, engine->table); /* it takes along what is in memory */
	stale_forget(stored);
	return STATUS_OK;
}

void engine_compact_end(struct engine *engine)
{
	assert(engine->compacting);
	engine->compacting = false;
}

void engine_compact_cancel(struct engine *engine)
{
	(void)engine;
}

bool engine_flush_wanted(const struct engine *engine)
{
	return engine->dirty > engine->shared->write_buffer_size;
}

bool engine_shared_flush_wanted(struct engine_shared *shared)
{
	(void)shared;
	return false; /* no budget for all: each engine's own limit is so small */
}

bool engine_full(const struct engine *engine)
{
	return engine->dirty > 8 * engine->shared->write_buffer_size;
}

void engine_model_links_fail(const char *dir, bool fail)
{
	shelf_of(dir)->links_fail = fail;
}

enum status engine_checkpoint_begin(struct engine *engine)
{
	return engine->damaged ? STATUS_CORRUPT : STATUS_OK;
}

/* Hard links share the deleted rows and the damage too. */
enum status engine_checkpoint_run(struct engine *engine)
{
	if (dead(engine->shared))
		return STATUS_OK;
	struct stored *of = stored_find(engine->shared->shelf, engine->id);
	checkpoint_free(of);
	if (engine->shared->shelf->links_fail)
		return STATUS_IO;
	struct stored *links = of->checkpoint = must(calloc(1, sizeof(*links)));
	links->flushed = table_ref(of->flushed);
	links->damaged = of->damaged;
	links->stale = must(calloc(of->stale_count + 1, sizeof(struct row *)));
	links->stale_marked = of->stale_marked;
	for (; links->stale_count < of->stale_count; links->stale_count++) {
		links->stale[links->stale_count] = of->stale[links->stale_count];
		links->stale[links->stale_count]->refs++;
	}
	return STATUS_OK;
}

void engine_checkpoint_end(struct engine *engine)
{
	(void)engine;
}

enum status engine_checkpoint_edit(
	struct engine_shared *shared, uint64_t id, const struct engine_batch *batch, uint64_t index, uint64_t term)
{
	if (dead(shared))
		return STATUS_OK;
	struct table **table = &stored_find(shared->shelf, id)->checkpoint->flushed;
	if ((*table)->index != index)
		return STATUS_CONFLICT;
	table_own(table);
	for (size_t i = 0; i < batch->count; i++) {
		if (batch->operations[i].deletes)
			table_delete(*table, row_key(batch->operations[i].row));
		else
			table_put(*table, batch->operations[i].row);
	}
	(*table)->term = term;
	return STATUS_OK;
}

enum status engine_checkpoint_install(struct engine_shared *shared, uint64_t id, uint64_t to)
{
	assert(!dead(shared));
	struct stored *of = stored_find(shared->shelf, id), *target = stored_find(shared->shelf, to);
	assert(target->open == NULL);
	if (model_keys_locked(shared, id) || model_keys_locked(shared, to))
		return STATUS_KEY_UNAVAILABLE;
	model_keys_replace(shared, to, id);
	stale_forget(target);
	table_unref(target->flushed);
	target->flushed = of->checkpoint->flushed;
	target->damaged = of->checkpoint->damaged;
	target->stale = of->checkpoint->stale;
	target->stale_count = of->checkpoint->stale_count;
	target->stale_marked = of->checkpoint->stale_marked;
	free(of->checkpoint);
	of->checkpoint = NULL;
	return STATUS_OK;
}

enum status engine_checkpoint_remove(struct engine_shared *shared, uint64_t id)
{
	if (!dead(shared))
		checkpoint_free(stored_find(shared->shelf, id));
	return STATUS_OK;
}

enum status engine_checkpoint_remove_all(struct engine_shared *shared)
{
	for (struct list *at = shared->shelf->engines.next; at != &shared->shelf->engines; at = at->next)
		checkpoint_free(LIST_ENTRY(at, struct stored, link));
	return STATUS_OK;
}

enum status engine_reopen(struct engine *engine)
{
	const struct stored *stored;

	assert(!engine->detached);
	assert(!engine->flushing);
	if (dead(engine->shared))
		return STATUS_OK;
	stored = stored_find(engine->shared->shelf, engine->id);
	assert(stored != NULL);
	table_unref(engine->table);
	engine->table = stored->flushed == NULL ? table_new() : table_ref(stored->flushed);
	assert(engine->table->index >= engine->flushed);
	engine->flushed = engine->table->index;
	engine->dirty = 0;
	engine->stuck = false;
	return STATUS_OK;
}

uint64_t engine_flushed(const struct engine *engine)
{
	return engine->flushed;
}

uint64_t engine_size(struct engine *engine)
{
	uint64_t size = 0;

	for (size_t i = 0; i < engine->table->count; i++)
		size += row_key(engine->table->rows[i]).size + row_value(engine->table->rows[i]).size;
	return size;
}

uint64_t engine_size_after(struct engine *engine, struct bytes prefix, struct bytes after)
{
	struct engine_iter *iter;
	struct bytes key, value;
	uint64_t size = 0;

	if (engine_iter_open(engine, ENGINE_SPACE_KEYS, prefix, after, &iter) != STATUS_OK)
		return 0;
	while (engine_iter_next(iter, &key, &value) == STATUS_OK)
		size += key.size + value.size;
	engine_iter_close(iter);
	return size;
}

/* A deleted row takes no space in the model. */
void engine_batch_frees(struct engine_batch *batch, size_t size)
{
	(void)batch, (void)size;
}

bool engine_has_deletions(const struct engine *engine)
{
	return engine_reclaim_due(engine);
}

bool engine_reclaim_due(const struct engine *engine)
{
	(void)engine;
	return false;
}

/* The model's iterators keep their own table, so they never obstruct an install. */
bool engine_install_pending(const struct engine *engine)
{
	(void)engine;
	return false;
}

static size_t tagged(uint8_t out[ENGINE_KEY_MAX + 1], enum engine_space space, struct bytes key)
{
	assert(key.size <= ENGINE_KEY_MAX);
	out[0] = (uint8_t)space;
	if (key.size > 0)
		memcpy(out + 1, key.data, key.size);
	return key.size + 1;
}

static bool inspecting;

void engine_model_inspect(bool on)
{
	inspecting = on;
}

enum status engine_get(struct engine *engine, enum engine_space space, struct bytes key, struct buffer **row)
{
	uint8_t full[ENGINE_KEY_MAX + 1];
	size_t size = tagged(full, space, key);
	bool found;
	size_t at = table_find(engine->table, bytes_of(full, size), &found);

	*row = NULL;
	if (engine->detached)
		return STATUS_BUSY;
	if (met(engine) && !inspecting)
		return STATUS_CORRUPT;
	if (!found)
		return STATUS_NOT_FOUND;
	*row = buffer_copy(row_value(engine->table->rows[at]));
	return *row == NULL ? STATUS_NO_MEMORY : STATUS_OK;
}

enum status engine_get_cached(struct engine *engine, enum engine_space space, struct bytes key, struct buffer **row)
{
	*row = NULL;
	if (cold != 0 && ++reads % cold == 0)
		return STATUS_BUSY;
	return engine_get(engine, space, key, row);
}

enum status engine_lookup(struct engine *engine, struct bytes key, bool may_block, struct buffer **row)
{
	return (may_block ? engine_get : engine_get_cached)(engine, ENGINE_SPACE_KEYS, key, row);
}

enum status engine_iter_open(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	struct engine_iter **out)
{
	struct engine_iter *iter = must(calloc(1, sizeof(*iter)));
	uint8_t behind[ENGINE_KEY_MAX + 1];
	bool found;

	*out = NULL;
	if (engine->detached || met(engine)) {
		free(iter);
		return engine->detached ? STATUS_BUSY : STATUS_CORRUPT;
	}
	iter->table = table_ref(engine->table);
	iter->cold_at = SIZE_MAX;
	iter->end = iter->table->count;
	iter->prefix_size = tagged(iter->prefix, space, prefix);
	iter->at = table_find(iter->table, bytes_of(iter->prefix, iter->prefix_size), &found);
	if (after.size > 0) {
		size_t size = tagged(behind, space, after);
		size_t at = table_find(iter->table, bytes_of(behind, size), &found);

		if (found)
			at++;
		if (at > iter->at)
			iter->at = at;
	}
	*out = iter;
	return STATUS_OK;
}

enum status engine_iter_open_bulk(struct engine *engine, struct bytes after, struct engine_iter **out)
{
	return engine_iter_open(engine, ENGINE_SPACE_KEYS, bytes_of(NULL, 0), after, out);
}

enum status engine_iter_open_cached(struct engine *engine, enum engine_space space, struct bytes prefix,
	struct bytes after, struct engine_iter **out)
{
	enum status status = engine_iter_open(engine, space, prefix, after, out);

	if (status == STATUS_OK && cold != 0 && ++reads % cold == 0)
		(*out)->cold_at = (*out)->at + reads % 3;
	return status;
}

static size_t iter_find(const struct engine_iter *iter, struct bytes key, bool *found)
{
	uint8_t full[ENGINE_KEY_MAX + 1];

	return table_find(iter->table, bytes_of(full, tagged(full, iter->prefix[0], key)), found);
}

enum status engine_iter_range(struct engine_iter *iter, struct bytes from, struct bytes before, bool reverse)
{
	const struct bytes prefix = bytes_of(iter->prefix, iter->prefix_size);
	bool found;
	const size_t first = iter_find(iter, from, &found);
	const size_t end = before.size > 0 ? iter_find(iter, before, &found) : iter->table->count;

	iter->first = iter->end = first > iter->at ? first : iter->at;
	while (iter->end < end && bytes_starts_with(row_key(iter->table->rows[iter->end]), prefix))
		iter->end++;
	iter->reverse = reverse;
	iter->at = reverse ? iter->end : iter->first;
	return STATUS_OK;
}

enum status engine_iter_next(struct engine_iter *iter, struct bytes *key, struct bytes *value)
{
	const struct row *row;

	if (iter->at == iter->cold_at)
		return STATUS_BUSY;
	if (iter->reverse ? iter->at <= iter->first : iter->at >= iter->end)
		return STATUS_END;
	row = iter->table->rows[iter->at - iter->reverse];
	if (!bytes_starts_with(row_key(row), bytes_of(iter->prefix, iter->prefix_size)))
		return STATUS_END;
	iter->at = iter->reverse ? iter->at - 1 : iter->at + 1;
	*key = bytes_of(row->data + 1, row->key_size - 1);
	*value = row_value(row);
	return STATUS_OK;
}

void engine_iter_skip_to(struct engine_iter *iter, struct bytes key)
{
	bool found;

	iter->at = iter_find(iter, key, &found);
	iter->at += iter->reverse && found;
}

void engine_iter_close(struct engine_iter *iter)
{
	if (!iter)
		return;
	table_unref(iter->table);
	free(iter);
}

enum status engine_scan(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	uint32_t limit, size_t size_max, engine_scan_fn *fn, void *arg, bool *more)
{
	struct engine_iter *iter;
	struct bytes key, value;
	uint32_t count = 0;
	size_t total = 0;
	enum status status = engine_iter_open(engine, space, prefix, after, &iter);

	*more = false;
	while (status == STATUS_OK && (status = engine_iter_next(iter, &key, &value)) == STATUS_OK) {
		if ((limit != 0 && count == limit) || (size_max != 0 && total > size_max)) {
			*more = true;
			break;
		}
		count++;
		total += key.size + value.size;
		if (!fn(arg, key, value))
			break;
	}
	if (iter != NULL)
		engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

/* --- snapshots ------------------------------------------------------------------------------------------------------
 */

enum status engine_snapshot_open(struct engine *engine, struct engine_snapshot **out)
{
	static const char first = ENGINE_SPACE_KEYS; /* behind the ENDS */
	struct engine_snapshot *snapshot;
	bool found;

	assert(!engine->detached);
	*out = NULL;
	if (met(engine))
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
	const struct stored *stored = dead(install->shared) ? NULL : stored_find(install->shared->shelf, install->id);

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
	if (dead(install->shared))
		return STATUS_OK;
	if (model_keys_locked(install->shared, install->id))
		return STATUS_KEY_UNAVAILABLE;
	stored = stored_find(install->shared->shelf, install->id);
	if (stored == NULL)
		stored = stored_add(install->shared->shelf, install->id);
	model_keys_replace(install->shared, install->id, install->id);
	table_unref(stored->flushed);
	stored->flushed = table_ref(install->table);
	stale_forget(stored); /* the old directory is unlinked */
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
	engine->damaged = engine->stuck = engine->detached = false;
}

enum status engine_verify(struct engine *engine)
{
	(void)engine;
	return STATUS_OK;
}

enum status engine_digest(struct engine *engine, uint64_t *digest)
{
	uint64_t sum = 0;

	if (engine->damaged)
		return STATUS_CORRUPT;
	for (size_t i = 0; i < engine->table->count; i++) {
		const struct row *row = engine->table->rows[i];

		if (row->data[0] == ENGINE_SPACE_MARKS || row->data[0] == ENGINE_SPACE_ENDS)
			continue;
		sum = hash64_seeded(row_value(row), hash64_seeded(row_key(row), sum));
	}
	*digest = sum;
	return STATUS_OK;
}
