/* Power cuts while an engine is first encrypted, and then moved to another key. This program runs itself as a worker
 * under tests/lib/powercut.c, which cuts the power in place of one sync after the other. */
#include "tests/unit/storage/keys_fixture.h"

#include <stdlib.h>
#include <sys/wait.h>

#include "storage/engine/engine_encryption.h"

enum { ID = 1, POLICY = 7, ROWS = 3, POWER_CUT = 137, QUICK_STEP = 5 };
static const char LABEL[] = "label";

static char self[256], shim[300];
static struct engine_shared *shared;
static struct engine *engine;

static void start(bool create)
{
	assert_int_equal(data_keys_unlock(keys, root_id, &ROOT_SECRET), STATUS_OK);
	assert_int_equal(
		engine_shared_open(&(struct engine_options){ .dir = data_dir, .keys = keys }, &shared), STATUS_OK);
	engine_protect(shared, ID, POLICY);
	assert_int_equal(engine_open(shared, ID, create, &engine), STATUS_OK);
}

static void stop(void)
{
	engine_close(engine);
	engine_shared_close(shared);
}

static void reencrypt(void)
{
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	assert_int_equal(engine_reencrypt_run(engine), STATUS_OK);
	engine_compact_end(engine);
}

static void new_keys(uint32_t ids[2])
{
	const struct key_request requests[] = { { NODE_POLICY, root_id }, { POLICY, root_id } };

	assert_int_equal(data_keys_generate(keys, requests, 2, 1), STATUS_OK);
	ids[0] = data_keys_for_writing(keys, NODE_POLICY);
	ids[1] = data_keys_for_writing(keys, POLICY);
}

/* A failed assertion ends the worker with a code of its own. */
static int work(void)
{
	uint32_t first[2], second[2];

	reopen_keys();
	start(false);
	new_keys(first);
	assert_int_equal(engine_encryption_self_test(shared), STATUS_OK);
	reencrypt();
	new_keys(second);
	reencrypt();
	assert_int_equal(data_keys_retire(keys, first, 2), STATUS_OK);
	assert_int_equal(disk_sync_dir(data_dir), STATUS_OK); /* A place for a cut after the last step. */
	stop();
	return 0;
}

static int run_worker(unsigned cut_at)
{
	char number[16], root[16];
	int code;

	snprintf(number, sizeof(number), "%u", cut_at);
	snprintf(root, sizeof(root), "%u", root_id);
	write_data_file(".cut-at", 0, bytes_text(number));
	const pid_t worker = fork();
	assert_true(worker >= 0);
	if (worker == 0) {
		setenv("LD_PRELOAD", shim, 1);
		setenv("POWERCUT_DIR", data_dir, 1);
		execl(self, self, data_dir, root, (char *)NULL);
		_exit(127);
	}
	assert_int_equal(waitpid(worker, &code, 0), worker);
	assert_true(WIFEXITED(code));
	return WEXITSTATUS(code);
}

static void write_plain_engine(void)
{
	struct engine_batch *batch = engine_batch_new();
	uint64_t flushed;

	start(true);
	assert_int_equal(engine_label_write(shared, ID, bytes_text(LABEL)), STATUS_OK);
	for (uint64_t row = 1; row <= ROWS; row++) {
		engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_of(&row, sizeof(row)), bytes_of(&row, sizeof(row)));
		assert_int_equal(engine_apply(engine, batch, row, 1), STATUS_OK);
		assert_int_equal(engine_flush(engine, &flushed), STATUS_OK);
	}
	engine_batch_free(batch);
	stop();
}

static void check_key_is_active(void *arg, uint32_t key, uint64_t bytes)
{
	*(uint64_t *)arg += bytes;
	assert_true(key == data_keys_for_writing(keys, NODE_POLICY) || key == data_keys_for_writing(keys, POLICY));
}

static void check_key_exists(void *arg, uint32_t key, uint64_t bytes)
{
	(void)arg, (void)bytes;
	assert_false(data_keys_retired(keys, key));
}

/* Nothing is lost, no file has come back under a retired key, and the work can be finished. */
static void check_after_cut(void)
{
	struct buffer *found;
	uint64_t bytes = 0;

	reopen_keys();
	assert_int_equal(
		engine_shared_open(&(struct engine_options){ .dir = data_dir, .keys = keys }, &shared), STATUS_OK);
	assert_int_equal(engine_key_usage(shared, ID, check_key_exists, NULL), STATUS_OK);
	engine_shared_close(shared);
	assert_int_equal(access(path_in_data("shards/canary"), F_OK), -1);
	start(false);
	assert_int_equal(engine_flushed(engine), ROWS);
	for (uint64_t row = 1; row <= ROWS; row++) {
		assert_int_equal(engine_get(engine, ENGINE_SPACE_KEYS, bytes_of(&row, sizeof(row)), &found), STATUS_OK);
		assert_true(bytes_equal(buffer_bytes(found), bytes_of(&row, sizeof(row))));
		buffer_unref(found);
	}
	assert_int_equal(engine_label_read(shared, ID, &found), STATUS_OK);
	assert_true(bytes_equal(buffer_bytes(found), bytes_text(LABEL)));
	buffer_unref(found);
	reencrypt();
	assert_int_equal(engine_key_usage(shared, ID, check_key_is_active, &bytes), STATUS_OK);
	assert_true(bytes > 0);
	stop();
}

static int cut_and_check(unsigned cut_at)
{
	assert_int_equal(keys_setup(NULL), 0);
	write_plain_engine();
	const int code = run_worker(cut_at);

	assert_true(code == POWER_CUT || code == 0);
	check_after_cut();
	assert_int_equal(keys_teardown(NULL), 0);
	return code;
}

static void test_a_power_cut_at_any_sync_loses_nothing(void **state)
{
	const unsigned step = getenv("NIGHTLY") ? 1 : QUICK_STEP;
	char command[600];
	unsigned cut_at = 1;

	(void)state;
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
	skip(); /* Their runtimes must be loaded before the shim. */
#endif
	snprintf(shim, sizeof(shim), "%s.shim.so", self);
	snprintf(command, sizeof(command), "cc -std=gnu11 -O1 -shared -fPIC -o %s tests/lib/powercut.c -ldl -lpthread",
		shim);
	assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c) */
	while (cut_and_check(cut_at) == POWER_CUT)
		cut_at += step;
	assert_true(cut_at > 30);
	for (unsigned back = 1; back < step; back++) /* The cuts around the retirement of the keys. */
		cut_and_check(cut_at - back);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_a_power_cut_at_any_sync_loses_nothing) };

	if (argc == 3) {
		snprintf(data_dir, sizeof(data_dir), "%s", argv[1]);
		root_id = (uint32_t)strtoul(argv[2], NULL, 10);
		return work();
	}
	if (readlink("/proc/self/exe", self, sizeof(self) - 1) <= 0)
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
