/* The recorded bytes of backup records and of a node's small files; see tests/lib/golden.h. */
#include "tests/lib/golden.h"

#include <stdlib.h>
#include <unistd.h>

#include "storage/backup/exclusion_record.h"
#include "storage/backup/manifest.h"
#include "storage/backup/segment.h"
#include "storage/erasure/erasures.h"
#include "storage/identity.h"
#include "storage/progress.h"

const struct golden_recording golden_recordings[] = {
#include "tests/unit/storage/formats.golden"
	{ 0 }
};

/* The decoders allocate, so the last result is kept here until the next one replaces it. */
static struct backup_manifest manifest;
static struct exclusion_batch batch;

static enum status decode_manifest(struct bytes bytes, struct backup_manifest *value)
{
	backup_manifest_clear(&manifest);
	const enum status status = backup_manifest_decode(bytes, &manifest);

	*value = manifest;
	for (uint32_t i = 0; i < manifest.policy_count; i++) {
		const struct backup_manifest_policy *policy = &manifest.policies[i];

		assert_memory_equal(policy->stream.cluster, manifest.cluster, sizeof(manifest.cluster));
		assert_int_equal(policy->pieces[0].chunks[0].base, policy->base);
	}
	return status;
}

static enum status decode_batch(struct bytes bytes, struct exclusion_batch *value)
{
	free(batch.items);
	const enum status status = exclusion_batch_decode(bytes, &batch);

	*value = batch;
	return status;
}

GOLDEN_FORMAT(manifest, backup_manifest, backup_manifest_encode(value, out), decode_manifest(bytes, value));
GOLDEN_FORMAT(batch, exclusion_batch, exclusion_batch_encode(value, out), decode_batch(bytes, value));

static void test_manifest(void **state)
{
	struct backup_chunk chunks[] = { { 0, 11, { 0, 12, 13, 14 }, BACKUP_CURSOR_START, 15, 16 },
		{ 0, 17, { 0, UINT64_MAX, 18, 19 }, 15, BACKUP_CURSOR_END, 20 },
		{ 0, 21, { 13, UINT64_MAX, 22, 23 }, BACKUP_CURSOR_START, BACKUP_CURSOR_END, 24 } };
	struct backup_piece pieces[] = { { { 0, 12, 25, 26 }, chunks, 2 },
		{ { 13, UINT64_MAX, 27, 40 }, chunks + 2, 1 } };
	struct backup_rect idle = { 28, 29, 30, 31 };
	struct backup_manifest_policy policy = { { "cluster", "p", 32 }, 33, 34, 40, 35, 36, pieces, 2, &idle, 1 };
	struct backup_elsewhere elsewhere = { "q", "t" };
	const struct backup_manifest sample = { "cluster", "name", 37, 40, 41, 42, 43, &policy, 1, &elsewhere, 1,
		buffer_copy(bytes_text("rules")), 0, 0 };

	(void)state;
	golden_check("manifest", &manifest_format, &sample, false);
	buffer_unref(sample.rules);
}

static void test_exclusions(void **state)
{
	struct exclusion items[] = { { EXCLUSION_KEY, SUBJECT_NONE, 0, { 11, 12 }, 13, "", .in_outbox = false },
		{ EXCLUSION_PREFIX, SUBJECT_NONE, EXCLUSION_PREFIX_MAX, { 14, 15 }, 13, "p", .in_outbox = false },
		{ EXCLUSION_MOVE, SUBJECT_BY_KEY, BINDING_PREFIX_MAX, { 16, 17 }, 18, "q", .in_outbox = false } };
	struct exclusion_batch sample = { "secret", items, 3, true, "cluster", "name",
		{ 1, { { "a", "first", 19, .version = 20 } } } };

	(void)state;
	golden_check("exclusions", &batch_format, &sample, false);
	sample.names_cluster = false;
	golden_check("exclusions-level-2", &batch_format, &sample, false);
}

GOLDEN_FORMAT(record, exclusion_record, exclusion_record_encode(value, out), !exclusion_record_decode(bytes, value));

static void test_erasure_record(void **state)
{
	const struct exclusion_record sample = { { EXCLUSION_PREFIX, SUBJECT_NONE, 11, { 12, 13 }, .policy = "p",
							 .origin = { "secret", true, "cluster" } },
		2, { 14, 15 } };

	(void)state;
	golden_check("erasure-record", &record_format, &sample, false);
}

GOLDEN_FORMAT(backup_segment, backup_segment, backup_segment_encode(value, out), !backup_segment_next(in, value));

static void test_segments(void **state)
{
	const struct backup_segment changes = { { 11, 12, 13, 14 }, 15, 16, 17, .has_changes = true };
	const struct backup_segment idle = { { 11, 12, 13, 14 }, .idle = true };
	const struct backup_segment joined = { { 11, 12, 13, 14 }, .joined = true };

	(void)state;
	golden_check("segment", &backup_segment_format, &changes, false);
	golden_check("segment-idle", &backup_segment_format, &idle, false);
	golden_check("segment-joined", &backup_segment_format, &joined, false);
}

/* --- the node's files --------------------------------------------------------------------------------------- */

static void pack_progress(const struct progress *progress, struct packer *out)
{
	struct buffer *encoded = progress_encode(progress);

	assert_non_null(encoded);
	pack_raw(out, encoded->data, encoded->size);
	buffer_unref(encoded);
}
GOLDEN_FORMAT(progress, progress, pack_progress(value, out), progress_decode(bytes, value));

static void test_progress(void **state)
{
	(void)state;
	GOLDEN("progress", progress, 11, 12, 2, { { 13, 14 }, { 15, 16 } }, 1, { { 17, { 18, 19, 20 } } },
		{ true, 2, { 21, 22 } });
}

/* The next two samples omit the file's checksum. Damaged copies get a valid one, so that their fields are read. */
enum { CHECK_SIZE = 8, FILE_SIZE_MAX = 512, BINDING_AT = 68, BINDING_SIZE = 16, IDENTITY_SAMPLE_SIZE = 104 };
static char dir[] = "/tmp/domicile-formats-XXXXXX";

static const char *path_of(const char *name)
{
	static char path[sizeof(dir) + 32];

	(void)snprintf(path, sizeof(path), "%s/%s", dir, name);
	return path;
}

static size_t read_content(const char *name, uint8_t content[FILE_SIZE_MAX])
{
	FILE *file = fopen(path_of(name), "rb");

	assert_non_null(file);
	const size_t size = fread(content, 1, FILE_SIZE_MAX, file);

	assert_int_equal(fclose(file), 0);
	return size - CHECK_SIZE;
}

/* The file keeps its inode. */
static void write_content(const char *name, struct bytes content)
{
	const uint64_t check = htole64(hash64(content));
	FILE *file = fopen(path_of(name), "wb");

	assert_non_null(file);
	assert_int_equal(fwrite(content.data, 1, content.size, file), content.size);
	assert_int_equal(fwrite(&check, 1, CHECK_SIZE, file), CHECK_SIZE);
	assert_int_equal(fclose(file), 0);
}

/* The inode and birth time, to which the file is bound, are zeros in the sample. */
static void pack_identity(const struct identity *identity, struct packer *out)
{
	uint8_t content[FILE_SIZE_MAX];

	assert_int_equal(identity_store(dir, identity), STATUS_OK);
	assert_int_equal(read_content("IDENTITY", content), FILE_SIZE_MAX - CHECK_SIZE);
	memset(content + BINDING_AT, 0, BINDING_SIZE);
	pack_raw(out, content, IDENTITY_SAMPLE_SIZE);
}

static enum status load_identity(struct bytes sample, struct identity *identity)
{
	uint8_t stored[FILE_SIZE_MAX], content[FILE_SIZE_MAX] = { 0 };
	const size_t size = read_content("IDENTITY", stored);

	memcpy(content, sample.data, sample.size);
	for (size_t at = BINDING_AT; at < BINDING_AT + BINDING_SIZE; at++)
		content[at] ^= stored[at];
	write_content("IDENTITY", bytes_of(content, size));
	const enum status status = identity_load(dir, identity);

	write_content("IDENTITY", bytes_of(stored, size));
	return status;
}

static struct erasures erasures;

static void pack_erasures(const struct erasures *value, struct packer *out)
{
	uint8_t content[FILE_SIZE_MAX];

	assert_int_equal(erasures_store(dir, value), STATUS_OK);
	assert_int_equal(unlink(path_of("ERASURES.new")), 0); /* The spare would stand in for a damaged sample. */
	pack_raw(out, content, read_content("ERASURES", content));
}

static enum status load_erasures(struct bytes sample, struct erasures *value)
{
	write_content("ERASURES", sample);
	erasures_deinit(&erasures);
	const enum status status = erasures_load(dir, &erasures);

	*value = erasures;
	return status;
}
GOLDEN_FORMAT(identity, identity, pack_identity(value, out), load_identity(bytes, value));
GOLDEN_FORMAT(erasures, erasures, pack_erasures(value, out), load_erasures(bytes, value));

static void test_node_files(void **state)
{
	struct erasure items[] = { { 1, 11, 12, 13, 14, .left = true }, { 2, 15, 16, 17, 18, .owes_nothing = true } };

	(void)state;
	assert_non_null(mkdtemp(dir));
	GOLDEN("identity", identity, "cluster", "name", "eu/n", 11, 12, 13, 14, 15, 3);
	golden_check("erasures", &erasures_format, &(struct erasures){ items, 2, 2 }, false);
	erasures_deinit(&erasures);
	assert_int_equal(unlink(path_of("IDENTITY")), 0);
	assert_int_equal(unlink(path_of("IDENTITY.new")), 0);
	assert_int_equal(unlink(path_of("ERASURES")), 0);
	assert_int_equal(rmdir(dir), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_manifest),
		cmocka_unit_test(test_exclusions),
		cmocka_unit_test(test_erasure_record),
		cmocka_unit_test(test_segments),
		cmocka_unit_test(test_progress),
		cmocka_unit_test(test_node_files),
	};
	return cmocka_run_group_tests(tests, NULL, NULL) != 0 || golden_unrecorded > 0;
}
