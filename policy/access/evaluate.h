/* Decides what a principal may do. Every port and operation uses these functions. Pure.
 *
 * Rights add up: a principal has the union of all its grants that match a key, and there are no deny rules. A lookup
 * costs one hash probe per name and a binary search of that principal's own grants. */
#ifndef DOMICILE_POLICY_ACCESS_EVALUATE_H
#define DOMICILE_POLICY_ACCESS_EVALUATE_H

#include "policy/map/access_table.h"

enum { CALLER_ENTRIES = 8 };

/* A principal's records. client:NAME@REGION also has the record of client:NAME, and a person has those of the groups
 * that the request names. Valid until the table changes. */
struct access_caller {
	const struct access_table *table;
	unsigned count;
	const struct access_entry *entries[CALLER_ENTRIES]; /* Only the first `count` are set. */
};

struct access_caller access_caller_of(const struct access_table *table, struct bytes principal);

/* These four ignore whether access control is enabled, so that enabling it can be previewed. */
uint8_t access_roles(const struct access_caller *caller);
/* The rights on this key. They also hold for every key that starts with it. */
uint8_t access_rights(const struct access_caller *caller, struct bytes key);
/* Whether some key with this prefix has one of the rights. */
bool access_any_under(const struct access_caller *caller, uint8_t rights, struct bytes prefix);
/* Encodes the grants below `prefix` that have one of the rights, in ascending order, for
 * policy/access/key_filter.h. */
void access_encode_readable(
	const struct access_caller *caller, uint8_t rights, struct bytes prefix, struct packer *packer);

/* What an erasure needs besides the rights to delete the name: ACCESS_ERASE or nothing. */
static inline uint8_t access_erasure_right(const struct access_table *table)
{
	return table->settings.require_erase ? ACCESS_ERASE : 0;
}

/* True if access control is off, or the principal has all these rights on the key. */
bool access_allows(const struct access_table *table, struct bytes principal, uint8_t rights, struct bytes key);

#endif
