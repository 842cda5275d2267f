/* Checkpoints of a real engine: what they hold, that they share its files, and that none is left behind. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "storage/disk.h"
#include "storage/engine/engine_checkpoint.h"
#include "tests/unit/storage/scrub_fixture.h"

enum { SOURCE = 1, TARGET = 2 };

static char dir[64];
static struct engine_shared *shared;
static struct engine *source;
static struct engine_batch *batch;

static int setup(void **state)
{
	(void)state;
	snprintf(dir, sizeof(dir), "/tmp/domicile-checkpoint-XXXXXX");
	assert_non_null(mkdtemp(dir));
	assert_int_equal(engine_shared_open(&(struct engine_options){ .dir = dir }, &shared), STATUS_OK);
	assert_int_equal(engine_open(shared, SOURCE, true, &source), STATUS_OK);
	batch = engine_batch_new();
	return batch == NULL;
}

static bool remove_tree(void *parent, const char *name)
{
	char path[512];
	snprintf(path, sizeof(path), "%s/%s", (const char *)parent, name);
	return remove(path) == 0 || (disk_list(path, remove_tree, path) == STATUS_OK && remove(path) == 0);
}

static int teardown(void **state)
{
	(void)state;
	engine_batch_free(batch);
	engine_close(source);
	engine_shared_close(shared);
	return remove_tree(dir, "") ? 0 : -1;
}

static void write_key(const char *key, uint64_t index, bool flush)
{
	uint64_t flushed;
	engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_text(key), bytes_text("value"));
	assert_int_equal(engine_apply(source, batch, index, 5), STATUS_OK);
	if (flush)
		assert_int_equal(engine_flush(source, &flushed), STATUS_OK);
}

static void take_checkpoint(void)
{
	assert_int_equal(engine_checkpoint_begin(source), STATUS_OK);
	assert_int_equal(engine_checkpoint_run(source), STATUS_OK);
	engine_checkpoint_end(source);
}

static bool has_key(struct engine *engine, const char *key)
{
	struct buffer *row = NULL;
	const bool found = engine_get(engine, ENGINE_SPACE_KEYS, bytes_text(key), &row) == STATUS_OK;
	buffer_unref(row);
	return found;
}

struct tables {
	char dir[128];
	unsigned shared;
};

static bool count_shared(void *arg, const char *name)
{
	struct tables *tables = arg;
	char path[512];
	struct stat info;
	snprintf(path, sizeof(path), "%s/%s", tables->dir, name);
	tables->shared += strstr(name, ".sst") != NULL && stat(path, &info) == 0 && info.st_nlink > 1;
	return true;
}

static unsigned shared_tables(void)
{
	struct tables tables = { .shared = 0 };
	snprintf(tables.dir, sizeof(tables.dir), "%s/shards/%016x", dir, SOURCE);
	assert_int_equal(disk_list(tables.dir, count_shared, &tables), STATUS_OK);
	return tables.shared;
}

static void test_it_becomes_another_engine(void **state)
{
	(void)state;
	struct engine *target;
	uint64_t index, term;
	write_key("flushed", 1, true);
	write_key("unflushed", 2, false);
	take_checkpoint();
	write_key("later", 3, true);
	engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_text("edit"), bytes_text("value"));
	assert_int_equal(engine_checkpoint_edit(shared, SOURCE, batch, 1, 1), STATUS_OK);
	assert_int_equal(engine_open(shared, TARGET, true, &target), STATUS_OK);
	engine_close(target);
	assert_int_equal(engine_checkpoint_install(shared, SOURCE, TARGET), STATUS_OK);
	assert_int_equal(shared_tables(), 1);
	assert_false(has_key(source, "edit"));
	engine_close(source);
	source = NULL;
	assert_int_equal(engine_remove(shared, SOURCE), STATUS_OK);
	assert_int_equal(engine_open(shared, TARGET, false, &target), STATUS_OK);
	engine_applied(target, &index, &term);
	assert_true(index == 1 && term == 1);
	assert_true(has_key(target, "flushed") && has_key(target, "edit"));
	assert_false(has_key(target, "unflushed") || has_key(target, "later"));
	assert_int_equal(scrub_all(target), STATUS_OK);
	engine_close(target);
}

static void test_another_index_is_rejected(void **state)
{
	(void)state;
	write_key("a", 1, true);
	write_key("b", 2, true);
	take_checkpoint();
	assert_int_equal(engine_checkpoint_edit(shared, SOURCE, batch, 1, 1), STATUS_CONFLICT);
	assert_int_equal(engine_checkpoint_edit(shared, SOURCE, batch, 3, 1), STATUS_CONFLICT);
	write_key("c", 3, true);
	take_checkpoint(); /* Replaces the first one. */
	assert_int_equal(engine_checkpoint_edit(shared, SOURCE, batch, 3, 1), STATUS_OK);
}

static void test_leftovers_are_removed(void **state)
{
	(void)state;
	char staging[128];
	struct stat info;
	write_key("a", 1, true);
	take_checkpoint();
	assert_int_equal(shared_tables(), 1);
	snprintf(staging, sizeof(staging), "%s/shards/%016x.checkpoint.tmp", dir, TARGET);
	assert_int_equal(disk_make_dir(staging), STATUS_OK);
	assert_int_equal(engine_checkpoint_remove_all(shared), STATUS_OK);
	assert_int_equal(shared_tables(), 0);
	assert_int_not_equal(stat(staging, &info), 0);
	assert_true(has_key(source, "a"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_it_becomes_another_engine, setup, teardown),
		cmocka_unit_test_setup_teardown(test_another_index_is_rejected, setup, teardown),
		cmocka_unit_test_setup_teardown(test_leftovers_are_removed, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
