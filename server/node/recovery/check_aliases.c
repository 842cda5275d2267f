/* Lists the text rows and index rows that a check's scan meets; see check_session.h. What leaves the node is what a
 * directory stores: keyed hashes, and names that only a node which knows the alias can decrypt (K7). */
#include "base/array.h"
#include "policy/subject/alias.h"
#include "server/node/subject/alias_secret.h"
#include "server/node/recovery/check_session.h"
#include "wire/alias.h"

static_assert((int)ALIAS_ENTRY_SIZE_MAX <= (int)CHECK_INDEX_VALUE_MAX, "a repair can carry any index row");

bool check_take_tags(struct check_session *session, struct bytes items)
{
	struct unpacker tags;

	unpack_init(&tags, items);
	session->tag_count = 0;
	while (session->tag_count < CHECK_REPAIRS_MAX && session->tag_count < items.size / sizeof(uint64_t))
		session->tags[session->tag_count++] = unpack_u64(&tags);
	return unpack_end(&tags);
}

bool check_aliases_ready(struct check_session *session)
{
	struct packer *items = &session->aliases;
	size_t texts = 0;

	for (uint32_t i = 0; i < session->rows->count; i++)
		texts += key_is_alias_row(buffer_bytes(session->rows->rows[i].key));
	const size_t room = (session->rows->count + 1) * sizeof(struct check_alias) + texts * ALIAS_ENTRY_SIZE_MAX;

	return (texts == 0 || alias_secret_ready(session->node)) &&
	       ARRAY_RESERVE(items->data, items->capacity, items->size, room);
}

static struct bytes index_value(const struct cluster_map *map, const struct check_alias *alias,
	const struct stored_value *text, struct bytes name, uint8_t out[ALIAS_ENTRY_SIZE_MAX])
{
	uint8_t sealed[ALIAS_SEALED_MAX];
	struct alias_entry entry = { .subject = alias->subject,
		.home = alias->home,
		.claimed = alias->version,
		.nonce = alias->hash.high,
		.sealed = alias_seal(text->value, name, sealed),
		.expires_us = text->expires_us };

	entry.sealed = alias_mask(&entry, map->alias_secret, sealed);
	return alias_entry_encode(&entry, out);
}

bool check_list_alias(struct check_session *session, struct bytes key, const struct stored_value *stored, bool open)
{
	const struct cluster_map *map = node_map_in_force(session->node);
	struct check_alias alias = { .version = stored->version };
	uint8_t value[ALIAS_ENTRY_SIZE_MAX];
	struct alias_entry entry;
	struct subject row;

	/* The two rows of an alias expire separately, and a legal hold preserves only the text row. */
	if (stored->expires_us != 0 && stored->expires_us <= node_time(session->node).wall_us)
		return false;
	if (key_is_alias_row(key) && subject_of_key(map, key, &row) == SUBJECT_KEY_USER) {
		alias.hash = alias_stored_hash(map, alias_token(map, alias_row_digest(key)));
		alias.subject = row.hash.low;
		alias.home = session->hosted->policy;
		if (open)
			alias.entry = index_value(map, &alias, stored, key_owner(key), value);
	} else if (alias_index_of_key(map, key, &row)) {
		if (!alias_entry_decode(stored->value, stored->version, &entry)) /* It then matches no text row. */
			entry = (struct alias_entry){ .claimed = stored->version };
		alias.hash = row.hash;
		alias.subject = entry.subject;
		alias.home = entry.home;
		alias.claimed = entry.claimed;
	} else {
		return false;
	}
	alias.binding = hash64_seeded(bytes_of(row.binding->prefix, row.binding->prefix_size), 0);
	if (session->aliases.size == 0)
		pack_u64(&session->aliases, session->alias_count);
	check_alias_encode(&alias, &session->aliases);
	assert(!session->aliases.overflow);
	session->alias_count++;
	for (uint32_t i = 0; alias.entry.size > 0 && i < session->tag_count; i++)
		if (session->tags[i] == check_alias_tag(&alias))
			return true;
	return false;
}

struct bytes check_take_aliases(struct check_session *session, uint8_t empty[8])
{
	struct packer items = session->aliases;

	session->aliases.size = 0;
	if (items.size == 0 && session->alias_count > 0) {
		pack_init(&items, empty, 8);
		pack_u64(&items, session->alias_count);
	}
	return bytes_of(items.data, items.size);
}
