/* The recorded bytes of backup manifests and exclusions; see tests/lib/golden.h. */
#include "tests/lib/golden.h"

#include <stdlib.h>

#include "storage/backup/exclusion.h"
#include "storage/backup/manifest.h"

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
		buffer_copy(bytes_text("rules")), 0 };

	(void)state;
	golden_check("manifest", &manifest_format, &sample, false);
	buffer_unref(sample.rules);
}

static void test_exclusions(void **state)
{
	struct exclusion items[] = { { EXCLUSION_KEY, SUBJECT_NONE, 0, { 11, 12 }, 13, "", false },
		{ EXCLUSION_PREFIX, SUBJECT_NONE, EXCLUSION_PREFIX_MAX, { 14, 15 }, 13, "p", false },
		{ EXCLUSION_MOVE, SUBJECT_BY_KEY, BINDING_PREFIX_MAX, { 16, 17 }, 18, "q", false } };
	struct exclusion_batch sample = { "secret", items, 3, true, "cluster", "name",
		{ 1, { { "a", "first", 19, 20 } } } };

	(void)state;
	golden_check("exclusions", &batch_format, &sample, false);
	sample.names_cluster = false;
	golden_check("exclusions-level-2", &batch_format, &sample, false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_manifest),
		cmocka_unit_test(test_exclusions),
	};
	return cmocka_run_group_tests(tests, NULL, NULL) != 0 || golden_unrecorded > 0;
}
