/* See policy/access/evaluate.h. */
#include "policy/access/evaluate.h"

#include "policy/map/access_sort_keys.h"

static void add_entry(struct access_caller *caller, const struct access_entry *entry)
{
	if (entry != NULL && caller->count < CALLER_ENTRIES)
		caller->entries[caller->count++] = entry;
}

static void add_record(struct access_caller *caller, struct bytes name)
{
	add_entry(caller, access_table_find(caller->table, name));
}

static void add_groups(struct access_caller *caller, struct bytes groups)
{
	while (groups.size > 0)
		add_entry(caller, access_table_find_group(caller->table, principal_list_next(&groups, ',')));
}

struct access_caller access_caller_of(const struct access_table *table, struct bytes principal)
{
	struct access_caller caller = { .table = table };
	const struct bytes region = principal_region(principal);

	add_record(&caller, principal);
	if (region.size > 0)
		add_record(&caller, bytes_of(principal.data, principal.size - region.size - 1));
	else
		add_groups(&caller, principal_groups(principal));
	return caller;
}

uint8_t access_roles(const struct access_caller *caller)
{
	uint8_t roles = 0;

	for (unsigned i = 0; i < caller->count; i++)
		roles |= access_table_principal(caller->table, caller->entries[i]).roles;
	return roles;
}

static struct bytes prefix_at(const struct access_table *table, uint32_t position)
{
	return bytes_of(table->records + table->nodes[position].offset, table->nodes[position].size);
}

static uint32_t first_in_range(const struct access_table *table, const struct grant_range *range, struct bytes key)
{
	uint32_t low = range->low, high = range->high;

	while (low < high) {
		const uint32_t middle = low + (high - low) / 2;

		if (bytes_compare(prefix_at(table, middle), key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* The position of the entry's first grant that sorts after `key`. */
static uint32_t first_after(const struct access_table *table, const struct access_entry *entry, struct bytes key)
{
	const struct grant_range range = sort_keys_narrow(table, entry, key);

	return first_in_range(table, &range, key);
}

/* Every grant that matches the key is the last one at or before it, or an ancestor of that one. */
static uint8_t rights_in(const struct access_table *table, const struct access_entry *entry, struct bytes key)
{
	const struct grant_range range = sort_keys_narrow(table, entry, key);
	uint32_t link = first_in_range(table, &range, key); /* A position plus 1. */

	if (link == entry->first_grant)
		return 0;
	while (link != 0 && !sort_keys_match(table, &range, link - 1, key))
		link = table->nodes[link - 1].parent;
	return link != 0 ? table->nodes[link - 1].rights : 0;
}

uint8_t access_rights(const struct access_caller *caller, struct bytes key)
{
	uint8_t rights = 0;

	for (unsigned i = 0; i < caller->count; i++)
		rights |= rights_in(caller->table, caller->entries[i], key);
	return rights;
}

static bool has_grant_below(
	const struct access_table *table, const struct access_entry *entry, uint8_t rights, struct bytes prefix)
{
	const uint32_t end = entry->first_grant + entry->grant_count;

	for (uint32_t at = first_after(table, entry, prefix);
		at < end && bytes_starts_with(prefix_at(table, at), prefix); at++) {
		if ((table->nodes[at].rights & rights) != 0)
			return true;
	}
	return false;
}

bool access_any_under(const struct access_caller *caller, uint8_t rights, struct bytes prefix)
{
	if ((access_rights(caller, prefix) & rights) != 0)
		return true;
	for (unsigned i = 0; i < caller->count; i++) {
		if (has_grant_below(caller->table, caller->entries[i], rights, prefix))
			return true;
	}
	return false;
}

/* Merges the sorted grants of the caller's records. */
void access_encode_readable(
	const struct access_caller *caller, uint8_t rights, struct bytes prefix, struct packer *packer)
{
	const struct access_table *table = caller->table;
	uint32_t at[CALLER_ENTRIES] = { 0 };

	for (unsigned i = 0; i < caller->count; i++)
		at[i] = first_after(table, caller->entries[i], prefix);
	for (;;) {
		unsigned next = CALLER_ENTRIES;

		for (unsigned i = 0; i < caller->count; i++) {
			if (at[i] < caller->entries[i]->first_grant + caller->entries[i]->grant_count &&
				(next == CALLER_ENTRIES ||
					bytes_compare(prefix_at(table, at[i]), prefix_at(table, at[next])) < 0))
				next = i;
		}
		if (next == CALLER_ENTRIES)
			return;
		const uint32_t position = at[next]++;

		if (!bytes_starts_with(prefix_at(table, position), prefix))
			return;
		if ((table->nodes[position].rights & rights) != 0)
			access_grant_encode((struct access_grant){ prefix_at(table, position), ACCESS_READ }, packer);
	}
}

bool access_allows(const struct access_table *table, struct bytes principal, uint8_t rights, struct bytes key)
{
	if (!table->settings.enabled)
		return true;
	const struct access_caller caller = access_caller_of(table, principal);
	return (access_rights(&caller, key) & rights) == rights;
}
