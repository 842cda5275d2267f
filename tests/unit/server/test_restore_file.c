/* The files of restore jobs, in the formats of feature levels 2 and 3. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "server/daemon/restore/run.h"
#include "storage/small_file.h"

static struct restore_job job, loaded;
static char name[DISK_PATH_MAX], spare_name[DISK_PATH_MAX];
static struct small_file level_2 = { name, spare_name, "DOMRESTO", 1 };

static bool note_name(void *arg, const char *found)
{
	(void)arg;
	char *into = strstr(found, ".job") != NULL ? name : spare_name;

	snprintf(into, DISK_PATH_MAX, "%s", found);
	return true;
}

static int set_up(void **state)
{
	const char *temporary = getenv("TMPDIR");

	(void)state;
	job = (struct restore_job){ .request = { .id = 7, .mode = RESTORE_WRITE, .source = { "t", "p", .version = 9 } },
		.progress = { .state = RESTORE_RUNNING, .position = 42 } };
	loaded = (struct restore_job){ 0 };
	snprintf(job.dir, sizeof(job.dir), "%s/restore-file-XXXXXX", temporary != NULL ? temporary : "/tmp");
	return mkdtemp(job.dir) == NULL || restore_file_store(&job, &job.progress) != STATUS_OK ||
	       disk_list(job.dir, note_name, NULL) != STATUS_OK;
}

static int tear_down(void **state)
{
	(void)state;
	return restore_file_remove(&job) != STATUS_OK || rmdir(job.dir) != 0;
}

static void test_only_an_assigned_job_has_the_new_format(void **state)
{
	struct buffer *content = NULL;

	(void)state;
	assert_int_equal(small_file_load(&level_2, job.dir, &content), STATUS_OK);
	buffer_unref(content);
	assert_int_equal(restore_file_load(job.dir, name, &loaded), STATUS_OK);
	assert_true(loaded.epoch == 0 && loaded.progress.position == 0);
	job.epoch = 5;
	assert_int_equal(restore_file_store(&job, &job.progress), STATUS_OK);
	assert_int_equal(small_file_load(&level_2, job.dir, &content), STATUS_UNSUPPORTED);
	assert_int_equal(restore_file_load(job.dir, name, &loaded), STATUS_OK);
	assert_true(loaded.epoch == 5 && loaded.progress.position == 42);
	char path[DISK_PATH_MAX];

	assert_int_equal(small_file_path(job.dir, name, path), STATUS_OK);
	assert_int_equal(truncate(path, 0), 0);
	assert_int_equal(restore_file_load(job.dir, name, &loaded), STATUS_OK); /* From the spare. */
}

static void test_a_checkpoint_of_level_2_is_not_used(void **state)
{
	uint8_t bytes[2048];
	struct packer packer;

	(void)state;
	job.progress.counts[RESTORE_WRITTEN] = 40;
	pack_init(&packer, bytes, sizeof(bytes));
	restore_request_encode(&job.request, &packer);
	restore_progress_encode(&job.progress, &packer);
	assert_int_equal(small_file_store(&level_2, job.dir, pack_result(&packer)), STATUS_OK);
	assert_int_equal(restore_file_load(job.dir, name, &loaded), STATUS_OK);
	assert_true(loaded.progress.position == 0 && loaded.progress.counts[RESTORE_WRITTEN] == 0);
}

/* Level 2 appended a row count, a flag and any number of versions to a job that had writes left to check. */
static void test_an_unsettled_job_of_level_2_loads_with_a_warning(void **state)
{
	uint8_t bytes[2048];
	struct packer packer;

	(void)state;
	job.progress.state = RESTORE_CANCELLED;
	pack_init(&packer, bytes, sizeof(bytes));
	restore_request_encode(&job.request, &packer);
	restore_progress_encode(&job.progress, &packer);
	pack_u64(&packer, 42);
	pack_u8(&packer, 1);
	assert_int_equal(small_file_store(&level_2, job.dir, pack_result(&packer)), STATUS_OK);
	assert_int_equal(restore_file_load(job.dir, name, &loaded), STATUS_OK);
	assert_true(loaded.epoch == 0 && loaded.progress.state == RESTORE_CANCELLED);
	assert_non_null(strstr(loaded.progress.cause, "erased while it ran"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_only_an_assigned_job_has_the_new_format, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_checkpoint_of_level_2_is_not_used, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_an_unsettled_job_of_level_2_loads_with_a_warning, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
