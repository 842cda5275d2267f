/* Names under a subject binding: which subject a key belongs to, and the reserved keys that track it. Pure.
 * See docs/internals/subjects.md. */
#ifndef DOMICILE_POLICY_SUBJECT_H
#define DOMICILE_POLICY_SUBJECT_H

#include "base/large_key.h"
#include "policy/map/map.h"

/* The byte after 0xFF in a reserved key. */
enum subject_row {
	SUBJECT_ROW_ALIAS =
		'a', /* Level 3: an index row. Its hash is an alias's, not a subject's (policy/subject/alias.h). */
	SUBJECT_ROW_ENTRY = 'd',
	SUBJECT_ROW_JOB = 'j',
	SUBJECT_ROW_MARKER = 'm',
	/* Empty rows that remain until the backup targets know of the event. */
	SUBJECT_ROW_ERASED = 'x',
	SUBJECT_ROW_ARRIVED = 'y',
};

enum {
	SUBJECT_RESERVED_BYTE = 0xff, /* After the binding's prefix; no client key may have it there. */
	SUBJECT_ROW_KEY_MAX = BINDING_PREFIX_MAX + 2 + 16,
};

struct subject {
	const struct map_binding *binding; /* Points into the map. */
	struct hash128 hash;		   /* Keyed hash of the name. `low` places the subject in a policy's ring. */
};

enum subject_match {
	SUBJECT_KEY_OUTSIDE,   /* No subject binding covers the key. */
	SUBJECT_KEY_USER,      /* A key of a subject. */
	SUBJECT_KEY_RESERVED,  /* One of enum subject_row. */
	SUBJECT_KEY_MALFORMED, /* Under a subject binding but names no subject. Only `binding` is set. */
};

/* A subject's name is itself a key of that subject: "cust/42" (segment), "cust/{42}" (tag) or the whole key (key). */
enum subject_match subject_of_key(const struct cluster_map *map, struct bytes key, struct subject *subject);
/* The same for a key whose subject binding is already known. */
enum subject_match subject_in_binding(
	const struct cluster_map *map, const struct map_binding *binding, struct bytes key, struct subject *subject);
/* The same as a cluster with this hash secret sees it. */
enum subject_match subject_with_secret(
	const uint8_t *hash_secret, const struct map_binding *binding, struct bytes key, struct subject *subject);
/* Whether `key` is a SUBJECT_KEY_USER key of this subject, which must come from the same map. */
bool subject_has_key(const struct cluster_map *map, const struct subject *subject, struct bytes key);
/* The name of a SUBJECT_KEY_USER key's subject, in `out`, which must have room for key.size bytes. */
struct bytes subject_name(const struct map_binding *binding, struct bytes key, uint8_t *out);
/* The subject binding with exactly this prefix, or NULL. */
const struct map_binding *subject_binding_at(const struct cluster_map *map, struct bytes prefix);
/* True if all keys that start with `prefix` belong to one subject, as with "cust/42/". */
bool subject_of_prefix(const struct cluster_map *map, struct bytes prefix, struct subject *subject);
/* True if all keys that start with `prefix` are stored together: they have one subject, or one hash tag and policy. */
bool map_prefix_is_together(const struct cluster_map *map, struct bytes prefix);

struct bytes subject_row_key(const struct subject *subject, enum subject_row row, uint8_t out[SUBJECT_ROW_KEY_MAX]);
/* The type of a SUBJECT_KEY_RESERVED key. */
enum subject_row subject_row_of(const struct map_binding *binding, struct bytes key);

/* Level 5. A binding's *shape* is its `subject` and the size of its prefix, which suffice to find a key's subject
 * without the map. A subject's hold row (wire/hold.h) is an internal row of its name, and its key has the shape. */
enum { SUBJECT_SHAPES_MAX = SUBJECT_BY_KEY * (BINDING_PREFIX_MAX + 1) };
uint16_t subject_shape_of(const struct map_binding *binding);
uint16_t subject_shape_of_hold_key(struct bytes key); /* 0 if it is not the key of a hold row. */
/* The hold row of the subject of `key`, or with shape 0 of the key. Empty if it names no subject under this shape. */
struct bytes subject_hold_key(uint16_t shape, struct bytes key, uint8_t out[LARGE_KEY_SIZE]);

/* Whether the policy is in the binding's `among`. */
bool subject_may_live_in(const struct map_binding *binding, uint64_t policy);

/* Whether the site may store one of the binding's homes. */
bool subject_may_be_at(const struct cluster_map *map, const struct map_binding *binding, const struct site *site);

/* Where a key lies in its policy's ring: by its subject if it has one, otherwise hash_key(). */
uint64_t map_key_hash(const struct cluster_map *map, struct bytes key);
/* The same for a key under this subject binding, of which only `subject` and `prefix_size` are used. */
uint64_t subject_key_hash(const uint8_t *hash_secret, const struct map_binding *binding, struct bytes key);

#endif
