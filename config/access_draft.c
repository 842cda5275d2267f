/* See config/access_draft.h. */
#include "config/access_draft.h"

#include <stdlib.h>

#include "base/array.h"

struct sorted_array {
	const void *items;
	uint32_t count;
	size_t item_size;
	struct bytes (*key_of)(const void *item);
};

static struct bytes name_of(const void *item)
{
	return bytes_text(((const struct draft_principal *)item)->name);
}

static struct bytes prefix_of(const void *item)
{
	const struct draft_grant *grant = item;

	return bytes_of(grant->prefix, grant->size);
}

/* False if the key is absent; *position is then where it belongs. */
static bool search(struct sorted_array array, struct bytes key, uint32_t *position)
{
	uint32_t low = 0, high = array.count;

	while (low < high) {
		*position = low + (high - low) / 2;
		const int order =
			bytes_compare(array.key_of((const char *)array.items + *position * array.item_size), key);

		if (order == 0)
			return true;
		if (order < 0)
			low = *position + 1;
		else
			high = *position;
	}
	*position = low;
	return false;
}

/* Opens a zeroed item at `position`. */
static void *insert(void *items, uint32_t count, size_t item_size, uint32_t position)
{
	if (!array_make_room(&items, item_size, count))
		abort();
	char *grown = items;

	memmove(grown + (position + 1) * item_size, grown + position * item_size, (count - position) * item_size);
	memset(grown + position * item_size, 0, item_size);
	return grown;
}

static struct sorted_array principals_of(const struct access_draft *draft)
{
	return (struct sorted_array){ draft->principals, draft->count, sizeof(*draft->principals), name_of };
}

static struct sorted_array grants_of(const struct draft_principal *principal)
{
	return (struct sorted_array){ principal->grants, principal->grant_count, sizeof(*principal->grants),
		prefix_of };
}

struct draft_principal *access_draft_find(const struct access_draft *draft, const char *name)
{
	uint32_t at;

	return search(principals_of(draft), bytes_text(name), &at) ? &draft->principals[at] : NULL;
}

struct draft_principal *access_draft_add(struct access_draft *draft, const char *name)
{
	uint32_t at;

	assert(strlen(name) < PRINCIPAL_TEXT_MAX);
	if (!search(principals_of(draft), bytes_text(name), &at)) {
		draft->principals = insert(draft->principals, draft->count++, sizeof(*draft->principals), at);
		memcpy(draft->principals[at].name, name, strlen(name) + 1);
	}
	return &draft->principals[at];
}

struct draft_grant *draft_grant_find(const struct draft_principal *principal, struct bytes prefix)
{
	uint32_t at;

	return search(grants_of(principal), prefix, &at) ? &principal->grants[at] : NULL;
}

struct draft_grant *draft_grant_add(struct draft_principal *principal, struct bytes prefix)
{
	uint32_t at;

	assert(prefix.size <= ACCESS_PREFIX_MAX);
	if (!search(grants_of(principal), prefix, &at)) {
		principal->grants = insert(principal->grants, principal->grant_count++, sizeof(*principal->grants), at);
		principal->grants[at].size = (uint16_t)prefix.size;
		if (prefix.size > 0)
			memcpy(principal->grants[at].prefix, prefix.data, prefix.size);
	}
	return &principal->grants[at];
}

struct access_draft access_draft_of(const struct access_table *table)
{
	struct access_draft draft = { .settings = table->settings };

	for (uint32_t i = 0; i < table->principal_count; i++) {
		const struct access_principal stored = access_table_principal(table, &table->entries[i]);
		char name[PRINCIPAL_TEXT_MAX] = "";
		struct access_grant grant;
		struct unpacker grants;

		memcpy(name, stored.name.data, stored.name.size);
		struct draft_principal *principal = access_draft_add(&draft, name);
		principal->roles = stored.roles;
		principal->rate = stored.rate;
		principal->burst = stored.burst;
		principal->credential = stored.credential;
		for (unpack_init(&grants, stored.grants); access_grant_next(&grants, &grant);)
			draft_grant_add(principal, grant.prefix)->rights = grant.rights;
	}
	return draft;
}

void access_draft_free(struct access_draft *draft)
{
	for (uint32_t i = 0; i < draft->count; i++)
		free(draft->principals[i].grants);
	free(draft->principals);
	*draft = (struct access_draft){ 0 };
}

static struct buffer *encode_new(void (*encode)(const void *item, struct packer *packer), const void *item)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	encode(item, &packer);
	struct buffer *buffer = buffer_new(packer.size);
	if (buffer == NULL)
		abort();
	pack_init(&packer, buffer->data, buffer->size);
	encode(item, &packer);
	return buffer;
}

static void encode_grants(const void *item, struct packer *packer)
{
	const struct draft_principal *principal = item;

	for (uint32_t i = 0; i < principal->grant_count; i++) {
		const struct draft_grant *grant = &principal->grants[i];

		if (grant->rights != 0)
			access_grant_encode((struct access_grant){ prefix_of(grant), grant->rights }, packer);
	}
}

static void encode_principals(const void *item, struct packer *packer)
{
	const struct access_draft *draft = item;

	for (uint32_t i = 0; i < draft->count; i++) {
		const struct draft_principal *principal = &draft->principals[i];
		struct buffer *grants = encode_new(encode_grants, principal);
		const struct access_principal record = { .name = name_of(principal),
			.roles = principal->roles,
			.rate = principal->rate,
			.burst = principal->burst,
			.credential = principal->credential,
			.grants = buffer_bytes(grants) };

		if (!access_principal_is_empty(&record))
			access_principal_encode(&record, packer);
		buffer_unref(grants);
	}
}

struct buffer *access_draft_encode(const struct access_draft *draft)
{
	return encode_new(encode_principals, draft);
}
