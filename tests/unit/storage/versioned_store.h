/* A store that keeps old versions, around another one. Only their names and sizes are kept. */
#ifndef DOMICILE_TESTS_UNIT_STORAGE_VERSIONED_STORE_H
#define DOMICILE_TESTS_UNIT_STORAGE_VERSIONED_STORE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/array.h"
#include "storage/backup/store_versions.h"

struct kept_version {
	char name[BACKUP_NAME_MAX], id[16];
	uint64_t size, modified_us, locked_until_us;
	bool is_marker, is_latest, is_gone;
};

static struct versioned_store {
	struct backup_store store, *inner;
	struct backup_bucket bucket;
	uint64_t lock_until_us; /* For new versions. Every lock that is not 0 refuses a deletion. */
	struct kept_version *versions;
	size_t count;
} versioned;

static inline void versioned_add(const char *name, uint64_t size, bool is_marker)
{
	struct kept_version added = { .size = size,
		.modified_us = versioned.count,
		.locked_until_us = is_marker ? 0 : versioned.lock_until_us,
		.is_marker = is_marker,
		.is_latest = true };

	snprintf(added.name, sizeof(added.name), "%s", name);
	snprintf(added.id, sizeof(added.id), "%u", (unsigned)versioned.count);
	for (size_t i = 0; i < versioned.count; i++)
		versioned.versions[i].is_latest &= strcmp(versioned.versions[i].name, name) != 0;
	assert_true(ARRAY_APPEND(versioned.versions, versioned.count, added));
}

/* Versions and delete markers whose names begin like this. */
static inline unsigned versioned_count(const char *prefix)
{
	unsigned count = 0;

	for (size_t i = 0; i < versioned.count; i++)
		count += !versioned.versions[i].is_gone &&
			 strncmp(versioned.versions[i].name, prefix, strlen(prefix)) == 0;
	return count;
}

static inline enum status versioned_put(
	struct backup_store *unused, const char *name, struct bytes data, struct backup_error *failure)
{
	(void)unused;
	versioned_add(name, data.size, false);
	return backup_store_put(versioned.inner, name, data, failure);
}

static inline enum status versioned_get(
	struct backup_store *unused, const char *name, struct backup_range *range, struct backup_error *failure)
{
	(void)unused;
	return backup_store_get(versioned.inner, name, range, failure);
}

static inline enum status versioned_list(struct backup_store *unused, const char *prefix, const char *after,
	backup_entry_fn *visit, void *arg, struct backup_error *failure)
{
	(void)unused;
	return backup_store_list_after(versioned.inner, prefix, after, visit, arg, failure);
}

static inline enum status versioned_remove(struct backup_store *unused, const char *name, struct backup_error *failure)
{
	(void)unused;
	versioned_add(name, 0, true);
	return backup_store_remove(versioned.inner, name, failure);
}

static inline void versioned_close(struct backup_store *unused)
{
	(void)unused;
	backup_store_close(versioned.inner);
	free(versioned.versions);
}

static inline enum status versioned_describe(
	struct backup_store *unused, bool read_only, struct backup_bucket *bucket, struct backup_error *failure)
{
	(void)unused, (void)read_only, (void)failure;
	*bucket = versioned.bucket;
	return STATUS_OK;
}

static inline int versioned_compare(const void *left, const void *right)
{
	const struct kept_version *a = left, *b = right;
	const int order = strcmp(a->name, b->name);

	return order != 0 ? order : ARRAY_ORDER(b->modified_us, a->modified_us);
}

static inline enum status versioned_list_versions(struct backup_store *unused, const char *prefix,
	backup_version_fn *visit, void *arg, struct backup_error *failure)
{
	enum status status = STATUS_OK;

	(void)unused;
	assert_true(versioned.bucket.may_list);
	ARRAY_SORT(versioned.versions, versioned.count, versioned_compare);
	for (size_t i = 0; i < versioned.count && status == STATUS_OK; i++) {
		const struct kept_version *at = &versioned.versions[i];
		const struct backup_version version = { { at->name, at->size, at->modified_us }, at->id, at->is_latest,
			at->is_marker };

		if (!at->is_gone && strncmp(at->name, prefix, strlen(prefix)) == 0)
			status = visit(arg, &version, failure);
	}
	return status;
}

static inline struct kept_version *versioned_find(const char *name, const char *id)
{
	struct kept_version *at = versioned.versions;

	while (strcmp(at->id, id) != 0 || strcmp(at->name, name) != 0)
		at++;
	return at;
}

/* Fails the test if a removal would change which objects are visible. */
static inline enum status versioned_remove_versions(
	struct backup_store *unused, struct backup_removal *removals, size_t count, struct backup_error *failure)
{
	(void)unused, (void)failure;
	for (size_t i = 0; i < count; i++) {
		struct kept_version *at = versioned_find(removals[i].name, removals[i].id);

		assert_true(!at->is_latest || (at->is_marker && versioned_count(at->name) == 1));
		removals[i].refused = at->locked_until_us != 0;
		at->is_gone = !removals[i].refused;
	}
	return STATUS_OK;
}

static inline enum status versioned_locked_until(
	struct backup_store *unused, const char *name, const char *id, uint64_t *until_us, struct backup_error *failure)
{
	(void)unused, (void)failure;
	*until_us = versioned_find(name, id)->locked_until_us;
	return STATUS_OK;
}

/* Takes over `inner`. There is one such store at a time. */
static inline struct backup_store *versioned_open(struct backup_store *inner)
{
	static const struct backup_store_ops ops = { .put = versioned_put,
		.get = versioned_get,
		.list = versioned_list,
		.remove = versioned_remove,
		.close = versioned_close };
	static const struct backup_version_ops version_ops = { versioned_describe, versioned_list_versions,
		versioned_remove_versions, versioned_locked_until };

	versioned = (struct versioned_store){
		.store = { .ops = &ops, .read_size = inner->read_size, .versions = &version_ops },
		.inner = inner,
		.bucket = { .versioned = true, .may_list = true, .may_delete = true }
	};
	return &versioned.store;
}

#endif
