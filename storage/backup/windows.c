/* See storage/backup/windows.h. */
#include "storage/backup/windows.h"

#include "storage/backup/archive.h"
#include "storage/backup/array.h"

static int compare_windows(const void *a, const void *b)
{
	const struct backup_window *x = a, *y = b;
	int order = backup_stream_id_compare(&x->policy->stream, &y->policy->stream);

	return order != 0 ? order : BACKUP_ORDER(x->manifest, y->manifest);
}

static enum status measure(struct backup_store *store, const struct backup_key *catalog, struct backup_window *windows,
	size_t count, struct backup_error *error)
{
	struct backup_archive archive = { 0 };
	enum status status = STATUS_OK;

	for (struct backup_window *window = windows; window < windows + count && status == STATUS_OK; window++) {
		struct backup_rect hole = { 0 };

		if (!backup_stream_id_equal(&archive.id, &window->policy->stream)) {
			backup_archive_clear(&archive);
			status = backup_archive_load(store, catalog, &window->policy->stream, &archive, error);
		}
		if (status == STATUS_OK && backup_archive_hole(&archive, window->policy, &hole) != STATUS_OK)
			status = backup_no_memory(error);
		window->through = hole.after;
	}
	backup_archive_clear(&archive);
	return status;
}

enum status backup_windows_find(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_listing *listing, struct backup_window **windows, size_t *count, struct backup_error *error)
{
	enum status status = STATUS_OK;

	*windows = NULL;
	*count = 0;
	for (size_t i = 0; i < listing->count; i++) {
		for (uint32_t j = 0; j < listing->manifests[i].policy_count; j++) {
			struct backup_window window = { &listing->manifests[i], &listing->manifests[i].policies[j], 0 };

			if (!BACKUP_APPEND(*windows, *count, window))
				status = backup_no_memory(error);
		}
	}
	backup_sort(*windows, *count, sizeof(**windows), compare_windows);
	if (status == STATUS_OK && *count > 0)
		status = measure(store, catalog, *windows, *count, error);
	if (status != STATUS_OK) {
		free(*windows);
		*windows = NULL;
		*count = 0;
	}
	return status;
}
