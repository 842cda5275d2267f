/* The bundles and indexes of one stream, as a listing shows them. */
#ifndef DOMICILE_STORAGE_BACKUP_BUNDLE_SET_H
#define DOMICILE_STORAGE_BACKUP_BUNDLE_SET_H

#include "storage/backup/bundle.h"

struct backup_listed_bundle {
	struct backup_bundle bundle;
	bool superseded; /* A merged one in the set has all that it holds. */
	bool indexed;	 /* Its segments were read from an index. */
	bool damaged;	 /* Its head is unreadable. */
};

struct backup_bundle_set {
	struct backup_listed_bundle *at; /* Once sorted: by series, then by position in it. */
	size_t count;
	struct backup_bundle *indexes; /* Only `through`, `series`, `size` and `stored_us` are set. */
	size_t index_count;
};

/* Adds the entry if it is a bundle or an index that reaches beyond version `since`. False if out of memory. */
bool backup_bundle_set_add(struct backup_bundle_set *set, const struct backup_parsed_name *name,
	const struct backup_entry *entry, uint64_t since) MUST;
void backup_bundle_set_sort(struct backup_bundle_set *set); /* Also finds the superseded ones. */
/* Both of the above for a listing that skips the stream's other objects. Blocks. Clear the set after a failure too. */
enum status backup_bundle_set_list(const struct backup_stream_access *access, uint64_t since,
	struct backup_bundle_set *set, struct backup_error *error) MUST;
void backup_bundle_set_clear(struct backup_bundle_set *set);

/* Whether `merged` holds all of `bundle`, and takes its place. */
bool backup_bundle_supersedes(const struct backup_bundle *merged, const struct backup_bundle *bundle);
/* The bundle of a sorted set that supersedes this one and is not superseded itself, or NULL. */
const struct backup_bundle *backup_bundle_set_successor(
	const struct backup_bundle_set *set, const struct backup_bundle *bundle);

/* These two append the segments of the bundles that are not superseded, and block. The first takes those that an index
 * has, and the second the rest, from the heads that `wanted` selects (NULL: all). An unreadable index or head is
 * described in `damage`. NOT_FOUND: a bundle was merged or pruned since the listing. */
enum status backup_bundle_set_read_indexes(const struct backup_stream_access *access, struct backup_bundle_set *set,
	struct backup_segments *segments, struct backup_error *damage, struct backup_error *error) MUST;
enum status backup_bundle_set_read_heads(const struct backup_stream_access *access, struct backup_bundle_set *set,
	const bool *wanted, struct backup_segments *segments, struct backup_error *damage,
	struct backup_error *error) MUST;

/* Stores an index of these segments, which came from backup_bundle_set_read_heads(). Blocks. */
enum status backup_index_put(const struct backup_stream_access *access, const struct backup_salt *salt,
	const struct backup_bundle_set *set, const struct backup_segments *segments, struct backup_error *error) MUST;

#endif
