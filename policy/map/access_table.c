/* See policy/map/access_table.h. Records arrive over the network, so they are validated before they are indexed. */
#include "policy/map/access_table.h"

#include "base/hash.h"
#include "base/text.h"
#include "policy/map/access_sort_keys.h"

enum {
	RECORD_SIZE_MIN = 20, /* The fixed fields and the shortest name. */
	GRANT_SIZE_MIN = 3,
	GROUP_HASH_SIZE = 6, /* The low bytes of a name's hash, which are enough to search `by_name`. */
};

/* --- records ------------------------------------------------------------------------------------------------- */

void access_grant_encode(struct access_grant grant, struct packer *packer)
{
	assert(grant.prefix.size <= ACCESS_PREFIX_MAX);
	pack_u16(packer, (uint16_t)grant.prefix.size);
	pack_raw(packer, grant.prefix.data, grant.prefix.size);
	pack_u8(packer, grant.rights);
}

bool access_grant_next(struct unpacker *grants, struct access_grant *grant)
{
	if (grants->at == grants->size)
		return false;
	grant->prefix = unpack_raw(grants, unpack_u16(grants));
	grant->rights = unpack_u8(grants);
	return !grants->bad;
}

void access_principal_encode(const struct access_principal *principal, struct packer *packer)
{
	assert(principal->name.size < PRINCIPAL_TEXT_MAX);
	assert(principal->credential.size <= ACCESS_CREDENTIAL_MAX);
	pack_u8(packer, (uint8_t)principal->name.size);
	pack_raw(packer, principal->name.data, principal->name.size);
	pack_u8(packer, principal->roles);
	pack_u32(packer, principal->rate);
	pack_u32(packer, principal->burst);
	pack_u16(packer, (uint16_t)principal->credential.size);
	pack_raw(packer, principal->credential.data, principal->credential.size);
	pack_bytes(packer, principal->grants);
}

bool access_principal_next(struct unpacker *records, struct access_principal *principal)
{
	if (records->at == records->size)
		return false;
	principal->name = unpack_raw(records, unpack_u8(records));
	principal->roles = unpack_u8(records);
	principal->rate = unpack_u32(records);
	principal->burst = unpack_u32(records);
	principal->credential = unpack_raw(records, unpack_u16(records));
	principal->grants = unpack_raw(records, unpack_u32(records));
	return !records->bad;
}

bool access_principal_is_empty(const struct access_principal *principal)
{
	return principal->roles == 0 && principal->rate == 0 && principal->burst == 0 &&
	       principal->credential.size == 0 && principal->grants.size == 0;
}

static bool grants_are_valid(struct bytes encoded)
{
	struct unpacker grants;
	struct access_grant grant, previous = { 0 };

	unpack_init(&grants, encoded);
	for (; access_grant_next(&grants, &grant); previous = grant) {
		if (grant.rights == 0 || grant.rights > ACCESS_RIGHTS_ALL || grant.prefix.size > ACCESS_PREFIX_MAX ||
			(previous.rights != 0 && bytes_compare(previous.prefix, grant.prefix) >= 0))
			return false;
	}
	return unpack_end(&grants);
}

/* Validates records that arrive in several parts. */
struct record_check {
	struct bytes last_name;
	bool has_admin;
	const char *flaw;
};

static void check_records(struct record_check *check, struct bytes encoded)
{
	static const char malformed[] = "the access table is malformed";
	struct unpacker records;
	struct access_principal principal;

	unpack_init(&records, encoded);
	while (check->flaw == NULL && access_principal_next(&records, &principal)) {
		check->flaw = principal_flaw(principal.name, principal.roles, principal.grants.size > 0);
		if (principal.roles > ACCESS_ROLES_ALL || principal.credential.size > ACCESS_CREDENTIAL_MAX ||
			access_principal_is_empty(&principal) || !grants_are_valid(principal.grants) ||
			bytes_compare(check->last_name, principal.name) >= 0)
			check->flaw = malformed;
		check->has_admin |= (principal.roles & ACCESS_ROLE_ADMIN) != 0;
		check->last_name = principal.name;
	}
	if (check->flaw == NULL && !unpack_end(&records))
		check->flaw = malformed;
}

static void settings_codec(struct codec codec, struct access_settings *settings)
{
	CODEC_FLAGS(codec, &settings->enabled, &settings->require_erase);
	codec_u32(codec, &settings->rate);
	codec_u32(codec, &settings->burst);
}

static void digest_of(
	const struct access_settings *settings, const struct bytes parts[], unsigned count, uint8_t digest[SHA256_SIZE])
{
	bool empty = !settings->enabled && !settings->require_erase && settings->rate == 0 && settings->burst == 0;
	uint8_t head[16];
	struct packer packer;
	struct sha256 sha256;

	pack_init(&packer, head, sizeof(head));
	settings_codec(codec_writer(&packer), (struct access_settings *)settings);
	sha256_init(&sha256);
	sha256_add(&sha256, pack_result(&packer));
	for (unsigned i = 0; i < count; i++) {
		sha256_add(&sha256, parts[i]);
		empty = empty && parts[i].size == 0;
	}
	sha256_end(&sha256, digest);
	if (empty)
		memset(digest, 0, SHA256_SIZE);
}

/* --- memory and index ---------------------------------------------------------------------------------------- */

size_t access_table_memory(uint32_t capacity)
{
	const uint32_t principals = capacity / RECORD_SIZE_MIN;
	const size_t size = principals * sizeof(struct access_entry) +
			    capacity / GRANT_SIZE_MIN * sizeof(struct access_node) +
			    hash_index_slots(principals) * sizeof(uint32_t) + capacity +
			    sort_keys_memory(principals, capacity / GRANT_SIZE_MIN);

	return (size + 7) & ~(size_t)7;
}

void access_table_init(struct access_table *table, void *memory, uint32_t capacity)
{
	const uint32_t principals = capacity / RECORD_SIZE_MIN;

	assert(capacity <= ACCESS_TABLE_SIZE_MAX);
	*table = (struct access_table){ .capacity = capacity, .entries = memory };
	table->nodes = (struct access_node *)(table->entries + principals);
	table->by_name.slots = (uint32_t *)(table->nodes + capacity / GRANT_SIZE_MIN);
	table->records = (uint8_t *)(table->by_name.slots + hash_index_slots(principals));
}

void access_table_clear(struct access_table *table)
{
	access_table_init(table, table->entries, table->capacity);
}

static struct bytes name_of(const struct access_table *table, const struct access_entry *entry)
{
	return bytes_of(table->records + entry->offset + 1, table->records[entry->offset]);
}

/* In sorted order, a grant's parent is the previous grant or one of its ancestors. */
static void index_grants(struct access_table *table, struct bytes encoded)
{
	struct unpacker grants;
	struct access_grant grant;
	uint32_t parent = 0;

	unpack_init(&grants, encoded);
	for (; access_grant_next(&grants, &grant); parent = ++table->grant_count) {
		const uint8_t *prefix = grants.data + grants.at - 1 - grant.prefix.size;

		while (parent != 0 &&
			!bytes_starts_with(grant.prefix, bytes_of(table->records + table->nodes[parent - 1].offset,
								 table->nodes[parent - 1].size)))
			parent = table->nodes[parent - 1].parent;
		table->nodes[table->grant_count] = (struct access_node){ .offset = (uint32_t)(prefix - table->records),
			.parent = parent,
			.size = (uint16_t)grant.prefix.size,
			.rights = grant.rights | (parent != 0 ? table->nodes[parent - 1].rights : 0) };
	}
}

static void index_records(struct access_table *table)
{
	struct unpacker records;
	struct access_principal principal;

	table->principal_count = table->grant_count = 0;
	unpack_init(&records, access_table_records(table));
	for (size_t offset = 0; access_principal_next(&records, &principal); offset = records.at) {
		struct access_entry *entry = &table->entries[table->principal_count++];

		*entry = (struct access_entry){ .offset = (uint32_t)offset, .first_grant = table->grant_count };
		index_grants(table, principal.grants);
		entry->grant_count = table->grant_count - entry->first_grant;
	}
	assert(unpack_end(&records));
	sort_keys_build(table);
	hash_index_reset(&table->by_name, table->principal_count);
	for (uint32_t i = 0; i < table->principal_count; i++)
		hash_index_add(&table->by_name, hash64(name_of(table, &table->entries[i])), i);
}

static void store_records(struct access_table *table, struct bytes records)
{
	table->withheld = table->withheld || records.size > table->capacity;
	if (table->withheld) {
		table->changed_by[0] = '\0';
	} else if (records.size > 0) {
		memcpy(table->records, records.data, records.size);
		table->size = (uint32_t)records.size;
		index_records(table);
	}
}

void access_table_copy(const struct access_table *table, struct access_table *to)
{
	access_table_clear(to);
	to->settings = table->settings;
	to->changed_epoch = table->changed_epoch;
	to->withheld = table->withheld;
	memcpy(to->digest, table->digest, sizeof(to->digest));
	memcpy(to->changed_by, table->changed_by, sizeof(to->changed_by));
	store_records(to, access_table_records(table));
}

const struct access_entry *access_table_find(const struct access_table *table, struct bytes name)
{
	HASH_INDEX_EACH(at, &table->by_name, hash64(name))
	{
		if (bytes_equal(name_of(table, &table->entries[at]), name))
			return &table->entries[at];
	}
	return NULL;
}

void access_group_tag(struct bytes name, char tag[GROUP_TAG_SIZE + 1])
{
	const uint64_t hash = hash64(name);
	uint8_t low[GROUP_HASH_SIZE];

	for (unsigned i = 0; i < sizeof(low); i++)
		low[i] = (uint8_t)(hash >> 8 * i);
	tag[0] = '@';
	base64_encode(tag + 1, GROUP_TAG_SIZE, bytes_of(low, sizeof(low)));
}

static const struct access_entry *find_tagged_group(const struct access_table *table, struct bytes tag)
{
	const struct access_entry *found = NULL;
	char other[GROUP_TAG_SIZE + 1];
	uint8_t low[GROUP_HASH_SIZE];
	uint64_t hash = 0;
	size_t size;

	if (!base64_decode(low, sizeof(low), bytes_of((const char *)tag.data + 1, tag.size - 1), &size))
		return NULL;
	for (size_t i = 0; i < size; i++)
		hash |= (uint64_t)low[i] << 8 * i;
	HASH_INDEX_EACH(at, &table->by_name, hash)
	{
		const struct bytes name = name_of(table, &table->entries[at]);

		access_group_tag(name, other);
		if (!bytes_equal(bytes_text(other), tag) ||
			!bytes_starts_with(name, bytes_text(PRINCIPAL_GROUP_PREFIX)))
			continue;
		if (found != NULL)
			return NULL;
		found = &table->entries[at];
	}
	return found;
}

const struct access_entry *access_table_find_group(const struct access_table *table, struct bytes listed)
{
	char name[PRINCIPAL_TEXT_MAX];
	struct text text;

	if (bytes_starts_with(listed, bytes_text("@"))) /* No group's name begins so. */
		return find_tagged_group(table, listed);
	text_init(&text, name, sizeof(name));
	text_add(&text, PRINCIPAL_GROUP_PREFIX);
	text_add_bytes(&text, listed);
	return access_table_find(table, bytes_of(name, text.size));
}

struct access_principal access_table_principal(const struct access_table *table, const struct access_entry *entry)
{
	struct access_principal principal = { 0 };
	struct unpacker records;

	unpack_init(&records, bytes_of(table->records + entry->offset, table->size - entry->offset));
	const bool found = access_principal_next(&records, &principal);
	assert(found);
	return principal;
}

static uint32_t offset_of(const struct access_table *table, uint32_t position)
{
	assert(position <= table->principal_count);
	return position < table->principal_count ? table->entries[position].offset : table->size;
}

struct bytes access_table_slice(const struct access_table *table, uint32_t first, uint32_t count)
{
	const uint32_t offset = offset_of(table, first);

	return count > 0 ? bytes_of(table->records + offset, offset_of(table, first + count) - offset)
			 : bytes_of(NULL, 0);
}

/* --- in the map ---------------------------------------------------------------------------------------------- */

/* Returns whether the records follow. */
static bool head_codec(struct codec codec, struct access_table *table, bool withhold)
{
	bool withheld = withhold || table->withheld;

	codec_u64(codec, &table->changed_epoch);
	if (table->changed_epoch == 0)
		return false;
	settings_codec(codec, &table->settings);
	CODEC_RAW(codec, table->digest);
	codec_bool(codec, &withheld);
	CODEC_SET(codec, table->withheld, withheld);
	if (!withheld)
		CODEC_TEXT(codec, table->changed_by);
	return !withheld;
}

void access_table_encode_head(const struct access_table *table, bool withhold, struct packer *packer)
{
	if (head_codec(codec_writer(packer), (struct access_table *)table, withhold))
		pack_u32(packer, table->size);
}

static void encode_redacted_records(const struct access_table *table, struct packer *packer)
{
	static const uint8_t zero;

	for (uint32_t i = 0; i < table->principal_count; i++) {
		struct access_principal principal = access_table_principal(table, &table->entries[i]);

		principal.credential = bytes_of(&zero, principal.credential.size > 0);
		access_principal_encode(&principal, packer);
	}
}

void access_table_encode_redacted(const struct access_table *table, struct packer *packer)
{
	struct access_table head = *table;
	struct packer head_packer = *packer;

	access_table_encode_head(table, false, packer);
	const size_t start = packer->size;
	encode_redacted_records(table, packer);
	if (packer->data == NULL || packer->overflow || table->withheld)
		return;
	const struct bytes records = bytes_of(packer->data + start, packer->size - start);
	head.size = (uint32_t)records.size;
	digest_of(&head.settings, &records, 1, head.digest);
	access_table_encode_head(&head, false, &head_packer); /* Overwrites the first one, which has the same size. */
}

void access_table_decode(struct unpacker *unpacker, struct access_table *table)
{
	struct record_check check = { 0 };
	uint8_t digest[SHA256_SIZE];

	access_table_clear(table);
	if (!head_codec(codec_reader(unpacker), table, false))
		return;
	const struct bytes records = unpack_bytes(unpacker, ACCESS_TABLE_SIZE_MAX);
	check_records(&check, records);
	digest_of(&table->settings, &records, 1, digest);
	unpacker->bad |= check.flaw != NULL || memcmp(digest, table->digest, sizeof(digest)) != 0;
	if (!unpacker->bad)
		store_records(table, records);
}

bool access_needs_level_5(const struct access_settings *settings, struct bytes records)
{
	struct access_principal principal;
	struct unpacker principals, grants;
	struct access_grant grant;
	bool needs = settings->require_erase;

	for (unpack_init(&principals, records); !needs && access_principal_next(&principals, &principal);) {
		needs = (principal.roles & ACCESS_ROLE_PROXY) != 0 ||
			bytes_starts_with(principal.name, bytes_text(PRINCIPAL_GROUP_PREFIX));
		for (unpack_init(&grants, principal.grants); access_grant_next(&grants, &grant);)
			needs |= grant.rights > ACCESS_RIGHTS_LEVEL_4;
	}
	return needs;
}

void access_table_hide_level_5(struct access_table *table)
{
	if (!access_needs_level_5(&table->settings, access_table_records(table)))
		return;
	table->settings.require_erase = false;
	table->withheld = true;
	table->changed_by[0] = '\0';
	table->size = 0;
	index_records(table);
}

/* --- changes ------------------------------------------------------------------------------------------------- */

void access_change_codec(struct codec codec, struct access_change *change)
{
	CODEC_CLEAR(codec, change);
	CODEC_RAW(codec, change->base_digest);
	settings_codec(codec, &change->settings);
	codec_u32(codec, &change->first);
	codec_u32(codec, &change->removed);
	codec_bytes(codec, &change->records, UINT32_MAX);
	CODEC_TEXT(codec, change->changed_by);
}

/* Whole records that start the encoding are also whole records of anything that starts with the same bytes. The same
 * does not hold at the end, where the boundaries have to be found by parsing. */
struct access_change access_change_to(
	const struct access_table *table, struct access_settings settings, struct bytes records)
{
	struct access_change change = { .settings = settings };
	struct access_principal principal;
	struct unpacker unpacker;

	memcpy(change.base_digest, table->digest, sizeof(change.base_digest));
	for (; change.first < table->principal_count; change.first++) {
		const struct bytes record = access_table_slice(table, change.first, 1);

		if (!bytes_starts_with(records, record))
			break;
		records = bytes_of((const uint8_t *)records.data + record.size, records.size - record.size);
	}
	uint32_t kept = change.first; /* The first record of the unchanged tail. */
	unpack_init(&unpacker, records);
	do {
		const size_t rest = unpacker.size - unpacker.at;

		while (table->size - offset_of(table, kept) > rest)
			kept++;
		const struct bytes tail = access_table_slice(table, kept, table->principal_count - kept);
		if (tail.size == rest && (rest == 0 || memcmp(tail.data, unpacker.data + unpacker.at, rest) == 0))
			break;
	} while (access_principal_next(&unpacker, &principal));
	assert(!unpacker.bad);
	change.removed = kept - change.first;
	change.records = bytes_of(records.data, unpacker.at);
	return change;
}

enum { PART_BEFORE, PART_NEW, PART_AFTER, PARTS };

static void parts_of(const struct access_table *table, const struct access_change *change, struct bytes parts[PARTS])
{
	const uint32_t end = change->first + change->removed;

	parts[PART_BEFORE] = access_table_slice(table, 0, change->first);
	parts[PART_NEW] = change->records;
	parts[PART_AFTER] = access_table_slice(table, end, table->principal_count - end);
}

enum status access_change_check(const struct access_table *table, const struct access_change *change, const char **why)
{
	struct record_check check = { 0 };
	struct bytes parts[PARTS];
	size_t size = 0;

	*why = "the access table has changed in the meantime";
	if (table->withheld || memcmp(change->base_digest, table->digest, SHA256_SIZE) != 0)
		return STATUS_CONFLICT;
	*why = "the change names records that the access table does not have";
	if (change->first > table->principal_count || change->removed > table->principal_count - change->first)
		return STATUS_INVALID;
	parts_of(table, change, parts);
	for (unsigned i = 0; i < PARTS; i++) {
		check_records(&check, parts[i]);
		size += parts[i].size;
	}
	*why = check.flaw;
	if (check.flaw != NULL)
		return STATUS_INVALID;
	*why = "the access table would exceed 2 MiB";
	if (size > table->capacity)
		return STATUS_TOO_LARGE;
	*why = "no principal would have the admin role";
	return change->settings.enabled && !check.has_admin ? STATUS_DENIED : STATUS_OK;
}

void access_change_digest(
	const struct access_table *table, const struct access_change *change, uint8_t digest[SHA256_SIZE])
{
	struct bytes parts[PARTS];

	parts_of(table, change, parts);
	digest_of(&change->settings, parts, PARTS, digest);
}

void access_change_apply(struct access_table *table, const struct access_change *change, uint64_t epoch)
{
	struct bytes parts[PARTS];

	assert(epoch != 0);
	parts_of(table, change, parts);
	digest_of(&change->settings, parts, PARTS, table->digest);
	uint8_t *gap = table->records + parts[PART_BEFORE].size;
	if (parts[PART_AFTER].size > 0)
		memmove(gap + change->records.size, parts[PART_AFTER].data, parts[PART_AFTER].size);
	if (change->records.size > 0)
		memcpy(gap, change->records.data, change->records.size);
	table->size = (uint32_t)(parts[PART_BEFORE].size + change->records.size + parts[PART_AFTER].size);
	table->settings = change->settings;
	table->changed_epoch = epoch;
	memcpy(table->changed_by, change->changed_by, sizeof(table->changed_by));
	index_records(table);
}
