/* The access table: every principal with its roles, grants and credential. It is a part of the cluster map, stored as
 * its canonical encoding plus an index. Pure; the map provides the memory.
 *
 * The encoding is a sequence of records, sorted by name. A record's grants are sorted by prefix:
 *
 *	u8 size, name, u8 roles, u32 rate, u32 burst, u16 size, credential, u32 size, grants
 *	grant: u16 size, prefix, u8 rights */
#ifndef DOMICILE_POLICY_ACCESS_TABLE_H
#define DOMICILE_POLICY_ACCESS_TABLE_H

#include "base/codec.h"
#include "base/feature.h"
#include "base/hash_index.h"
#include "base/sha256.h"
#include "base/status.h"
#include "policy/map/principal.h"

enum {
	ACCESS_TABLE_SIZE_MAX = 2 << 20, /* Bytes of all records. */
	ACCESS_PREFIX_MAX = 256,	 /* Bytes. */
	ACCESS_CREDENTIAL_MAX = 512,	 /* Bytes. */
};

struct access_grant {
	struct bytes prefix; /* Empty: every key. */
	uint8_t rights;	     /* enum access_right; never 0. */
};

/* A decoded record. It borrows from the encoding. */
struct access_principal {
	struct bytes name;
	uint8_t roles;		 /* enum access_role */
	uint32_t rate, burst;	 /* Requests per second at each node, and requests. 0: the table's default. */
	struct bytes credential; /* A salted hash with its settings, which only the front ends interpret. */
	struct bytes grants;	 /* Encoded; read them with access_grant_next(). */
};

struct access_settings {
	bool enabled;	      /* Whatever is not granted is denied. */
	uint32_t rate, burst; /* For principals without their own. 0: unlimited. */
	bool require_erase;   /* An erasure needs ACCESS_ERASE besides the rights to delete. FEATURE_ERASE_RIGHT. */
};

struct access_table {
	struct access_settings settings;
	uint8_t digest[SHA256_SIZE]; /* Of settings and records. Zeros if there are neither. */
	uint64_t changed_epoch;	     /* Of the map with the latest change; 0 if there was none. */
	/* This copy lacks the fields below, because its holder may not see them or has no room. It grants nothing. */
	bool withheld;
	char changed_by[PRINCIPAL_TEXT_MAX];
	uint32_t size, capacity; /* Of `records`, in bytes. */
	uint32_t principal_count, grant_count;
	uint8_t *records;
	struct access_entry {
		uint32_t offset;		   /* Of the record. */
		uint32_t first_grant, grant_count; /* In `nodes`. */
	} * entries;
	/* The grants of a principal form a forest, in which a grant's parent has the longest shorter prefix of it. */
	struct access_node {
		uint32_t offset; /* Of the prefix. */
		uint32_t parent; /* Position in `nodes` plus 1; 0 if there is none. */
		uint16_t size;	 /* Of the prefix. */
		uint8_t rights;	 /* Including those of its ancestors. */
	} * nodes;
	struct hash_index by_name; /* Of `entries`. */
};

/* Replaces `removed` records, starting with the one at position `first`, by `records`. */
struct access_change {
	uint8_t base_digest[SHA256_SIZE]; /* The change applies only to the table with this digest. */
	struct access_settings settings;
	uint32_t first, removed;
	struct bytes records;
	char changed_by[PRINCIPAL_TEXT_MAX]; /* Set by meta's leader, from the certificate. */
};

size_t access_table_memory(uint32_t capacity); /* Bytes needed for `capacity` bytes of records; a multiple of 8. */
void access_table_init(struct access_table *table, void *memory, uint32_t capacity);
void access_table_clear(struct access_table *table);
void access_table_copy(const struct access_table *table, struct access_table *to);
static inline struct bytes access_table_records(const struct access_table *table)
{
	return bytes_of(table->records, table->size);
}

/* The encoding in a map is the head followed, unless `withhold` is set or the table is withheld, by the records. */
void access_table_encode_head(const struct access_table *table, bool withhold, struct packer *packer);
/* A whole encoding in which each credential is one zero byte, and the digest matches that. */
void access_table_encode_redacted(const struct access_table *table, struct packer *packer);
/* Marks the unpacker bad unless the records are canonical and match the digest. */
void access_table_decode(struct unpacker *unpacker, struct access_table *table);

#define ACCESS_NEEDS_LEVEL_5                                                                                           \
	"groups, proxies, require_erase, and rights other than read, write and home, need feature level 5"
/* Whether the settings or the encoded records use anything that feature level 4 cannot decode. */
bool access_needs_level_5(const struct access_settings *settings, struct bytes records);
/* For a client below level 5: withholds such a table, so that the client can neither misread nor rewrite it. */
void access_table_hide_level_5(struct access_table *table);

/* NULL if the table has no such principal. */
const struct access_entry *access_table_find(const struct access_table *table, struct bytes name);
/* A short form of a group's name, for a person whose groups do not fit in a principal: "@" and 48 bits of its hash. */
enum { GROUP_TAG_SIZE = 9 };
void access_group_tag(struct bytes name, char tag[GROUP_TAG_SIZE + 1]);
/* Takes a member of principal_groups(). NULL if the table has no such group, or several with that tag. */
const struct access_entry *access_table_find_group(const struct access_table *table, struct bytes listed);
struct access_principal access_table_principal(const struct access_table *table, const struct access_entry *entry);
/* The bytes of `count` records, starting at position `first`. */
struct bytes access_table_slice(const struct access_table *table, uint32_t first, uint32_t count);

void access_principal_encode(const struct access_principal *principal, struct packer *packer);
bool access_principal_next(struct unpacker *records, struct access_principal *principal); /* False at the end. */
/* It has nothing, so the table has no record for it. */
bool access_principal_is_empty(const struct access_principal *principal);
void access_grant_encode(struct access_grant grant, struct packer *packer);
bool access_grant_next(struct unpacker *grants, struct access_grant *grant); /* False at the end. */

void access_change_codec(struct codec codec, struct access_change *change);
/* The smallest change after which the table has these settings and records. It borrows from `records`. */
struct access_change access_change_to(
	const struct access_table *table, struct access_settings settings, struct bytes records);
/* CONFLICT: made for another table. DENIED: no administrator would remain. TOO_LARGE or INVALID otherwise. */
enum status access_change_check(
	const struct access_table *table, const struct access_change *change, const char **why) MUST;
/* The digest that the table would have. This and access_change_apply() need a change that has passed the check. */
void access_change_digest(
	const struct access_table *table, const struct access_change *change, uint8_t digest[SHA256_SIZE]);
void access_change_apply(struct access_table *table, const struct access_change *change, uint64_t epoch);

#endif
