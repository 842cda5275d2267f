/* A growing hash table whose links live in their owners, like those of base/list.h. The caller owns the items and
 * compares their keys, and several may have the same key. Only hash_table_reserve() can fail, so a change of many items
 * can be all or nothing. The order of a walk depends only on the hashes and on the calls made. Not pure; one thread.
 *
 *	for (struct hash_link *link = hash_table_find(table, hash); link != NULL; link = hash_table_find_next(link)) {
 *		struct item *item = LIST_ENTRY(link, struct item, by_key);
 *
 *		if (bytes_equal(item->key, key))
 *			return item;
 *	}
 *
 * Seed the hash if clients choose the keys. For items in an array, and in pure code, see base/hash_index.h. */
#ifndef DOMICILE_BASE_HASH_TABLE_H
#define DOMICILE_BASE_HASH_TABLE_H

#include <stdint.h>

#include "base/list.h"
#include "base/status.h"

struct hash_link {
	struct hash_link *next, **previous; /* `previous` is the address of the pointer to this link. */
	uint64_t hash;
};

/* A zeroed table is empty. */
struct hash_table {
	struct hash_link **buckets;
	size_t size;  /* Buckets: 0 or a power of two. */
	size_t count; /* Links: at most `size`. */
};

/* Makes room for `more` links. False if out of memory. */
bool hash_table_reserve(struct hash_table *table, size_t more) MUST;
/* Needs room that was reserved. */
void hash_table_add(struct hash_table *table, struct hash_link *link, uint64_t hash);
void hash_table_remove(struct hash_table *table, struct hash_link *link);
/* Frees the buckets, but not the items, and leaves an empty table. */
void hash_table_deinit(struct hash_table *table);

/* NOLINTBEGIN(bugprone-macro-parentheses): `link` is declared. */
/* Visits every link. The body may remove or free the one that it is at, but no other, and must add none. */
#define HASH_TABLE_EACH_SAFE(link, table)                                                                              \
	for (struct hash_link *link = hash_table_after((table), NULL), *link##_next = NULL;                            \
		(link) != NULL && (link##_next = hash_table_after((table), (link)), true); (link) = link##_next)
/* NOLINTEND(bugprone-macro-parentheses) */

/* The link that a walk visits after `link`, or its first for NULL. NULL at the end. */
struct hash_link *hash_table_after(const struct hash_table *table, const struct hash_link *link);

static inline struct hash_link *hash_link_match(struct hash_link *link, uint64_t hash)
{
	while (link != NULL && link->hash != hash)
		link = link->next;
	return link;
}

/* A link with this hash, or NULL. */
static inline struct hash_link *hash_table_find(const struct hash_table *table, uint64_t hash)
{
	return table->count > 0 ? hash_link_match(table->buckets[hash & (table->size - 1)], hash) : NULL;
}

/* The next link with the same hash, or NULL. */
static inline struct hash_link *hash_table_find_next(const struct hash_link *link)
{
	return hash_link_match(link->next, link->hash);
}

#endif
