/* See policy/map/subject.h. */
#include "policy/map/subject.h"

#include <assert.h>
#include <string.h>

#include "base/pack.h"

enum { ROW_SUFFIX_SIZE = 2 + 16, SHAPE_KIND = 512 /* A shape is `subject` times this, plus the size of the prefix. */ };

static struct bytes after_prefix(const struct map_binding *binding, struct bytes key)
{
	key = key_owner(key);
	assert(key.size >= binding->prefix_size);
	return bytes_of((const uint8_t *)key.data + binding->prefix_size, key.size - binding->prefix_size);
}

/* The part of `rest` that identifies the subject; empty if there is none. */
static struct bytes identifier(const struct map_binding *binding, struct bytes rest)
{
	if (rest.size == 0 || binding->subject == SUBJECT_BY_KEY)
		return rest;
	if (binding->subject == SUBJECT_BY_TAG) {
		struct bytes tag = hash_tag(rest);
		return tag.size < rest.size ? tag : (struct bytes){ 0 };
	}
	const uint8_t *begin = rest.data, *slash = memchr(begin, '/', rest.size);
	return bytes_of(begin, slash ? (size_t)(slash - begin) : rest.size);
}

static enum subject_match parse_reserved(struct bytes rest, struct subject *subject)
{
	struct unpacker unpacker;

	if (rest.size != ROW_SUFFIX_SIZE)
		return SUBJECT_KEY_MALFORMED;
	unpack_init(&unpacker, rest);
	(void)unpack_u8(&unpacker);
	const uint8_t row = unpack_u8(&unpacker);
	if (row != SUBJECT_ROW_ENTRY && row != SUBJECT_ROW_JOB && row != SUBJECT_ROW_MARKER &&
		row != SUBJECT_ROW_ERASED && row != SUBJECT_ROW_ARRIVED && row != SUBJECT_ROW_ALIAS)
		return SUBJECT_KEY_MALFORMED;
	subject->hash.low = unpack_u64(&unpacker);
	subject->hash.high = unpack_u64(&unpacker);
	return SUBJECT_KEY_RESERVED;
}

enum subject_match subject_with_secret(
	const uint8_t *hash_secret, const struct map_binding *binding, struct bytes key, struct subject *subject)
{
	assert(binding->subject != SUBJECT_NONE);
	key = key_owner(key);
	const struct bytes rest = after_prefix(binding, key);

	*subject = (struct subject){ .binding = binding };
	if (rest.size > 0 && *(const uint8_t *)rest.data == SUBJECT_RESERVED_BYTE)
		return parse_reserved(rest, subject);
	const struct bytes id = identifier(binding, rest);
	if (id.size == 0)
		return SUBJECT_KEY_MALFORMED;
	/* The prefix is hashed too, so that one identifier under two bindings cannot be linked. */
	if (binding->subject == SUBJECT_BY_TAG) {
		const struct hash128 scope = hash_keyed(bytes_of(key.data, binding->prefix_size), hash_secret);
		uint8_t secret[HASH_SECRET_SIZE];
		struct packer packer;

		pack_init(&packer, secret, sizeof(secret));
		pack_u64(&packer, scope.low);
		pack_u64(&packer, scope.high);
		subject->hash = hash_keyed(id, secret);
	} else {
		subject->hash = hash_keyed(bytes_of(key.data, binding->prefix_size + id.size), hash_secret);
	}
	return SUBJECT_KEY_USER;
}

enum subject_match subject_in_binding(
	const struct cluster_map *map, const struct map_binding *binding, struct bytes key, struct subject *subject)
{
	return subject_with_secret(map->hash_secret, binding, key, subject);
}

enum subject_match subject_of_key(const struct cluster_map *map, struct bytes key, struct subject *subject)
{
	const struct map_binding *binding = map_binding_of(map, key);

	*subject = (struct subject){ 0 };
	if (!binding || binding->subject == SUBJECT_NONE)
		return SUBJECT_KEY_OUTSIDE;
	return subject_in_binding(map, binding, key, subject);
}

bool subject_has_key(const struct cluster_map *map, const struct subject *subject, struct bytes key)
{
	struct subject other;

	return subject_of_key(map, key, &other) == SUBJECT_KEY_USER && other.binding == subject->binding &&
	       hash128_equal(other.hash, subject->hash);
}

struct bytes subject_name(const struct map_binding *binding, struct bytes key, uint8_t *out)
{
	struct bytes id = identifier(binding, after_prefix(binding, key));

	assert(id.size > 0);
	if (binding->subject == SUBJECT_BY_TAG) /* With its braces. */
		id = bytes_of((const uint8_t *)id.data - 1, id.size + 2);
	memcpy(out, binding->prefix, binding->prefix_size);
	memcpy(out + binding->prefix_size, id.data, id.size);
	return bytes_of(out, binding->prefix_size + id.size);
}

const struct map_binding *subject_binding_at(const struct cluster_map *map, struct bytes prefix)
{
	const struct map_binding *binding = map_binding_of(map, prefix);

	return binding && binding->subject != SUBJECT_NONE && binding->prefix_size == prefix.size ? binding : NULL;
}

bool subject_of_prefix(const struct cluster_map *map, struct bytes prefix, struct subject *subject)
{
	if (subject_of_key(map, prefix, subject) != SUBJECT_KEY_USER || subject->binding->subject == SUBJECT_BY_KEY)
		return false;
	const struct bytes rest = after_prefix(subject->binding, prefix);
	return identifier(subject->binding, rest).size < rest.size;
}

bool map_prefix_is_together(const struct cluster_map *map, struct bytes prefix)
{
	struct subject subject;
	uint64_t policy;

	if (subject_of_key(map, prefix, &subject) != SUBJECT_KEY_OUTSIDE)
		return subject_of_prefix(map, prefix, &subject);
	for (const struct map_binding *binding = map->bindings; binding < map->bindings + map->binding_count; binding++)
		if (binding->subject != SUBJECT_NONE &&
			bytes_starts_with(bytes_of(binding->prefix, binding->prefix_size), prefix))
			return false;
	return hash_tag(prefix).size < prefix.size && map_policies_under(map, prefix, &policy, 1) <= 1;
}

struct bytes subject_row_key(const struct subject *subject, enum subject_row row, uint8_t out[SUBJECT_ROW_KEY_MAX])
{
	const size_t prefix_size = subject->binding->prefix_size;
	struct packer packer;

	memcpy(out, subject->binding->prefix, prefix_size);
	pack_init(&packer, out + prefix_size, ROW_SUFFIX_SIZE);
	pack_u8(&packer, SUBJECT_RESERVED_BYTE);
	pack_u8(&packer, (uint8_t)row);
	pack_u64(&packer, subject->hash.low);
	pack_u64(&packer, subject->hash.high);
	return bytes_of(out, prefix_size + ROW_SUFFIX_SIZE);
}

enum subject_row subject_row_of(const struct map_binding *binding, struct bytes key)
{
	assert(key.size == (size_t)binding->prefix_size + ROW_SUFFIX_SIZE);
	return (enum subject_row)((const uint8_t *)key.data)[binding->prefix_size + 1];
}

uint16_t subject_shape_of(const struct map_binding *binding)
{
	return binding->subject == SUBJECT_NONE ? 0 : (uint16_t)(binding->subject * SHAPE_KIND + binding->prefix_size);
}

uint16_t subject_shape_of_hold_key(struct bytes key)
{
	struct large_key row;
	const bool valid = large_key_decode(key, &row) && row.row == LARGE_ROW_HOLD && row.upload >= SHAPE_KIND &&
			   row.upload / SHAPE_KIND <= SUBJECT_BY_KEY && row.upload % SHAPE_KIND <= BINDING_PREFIX_MAX;

	return valid ? (uint16_t)row.upload : 0;
}

struct bytes subject_hold_key(uint16_t shape, struct bytes key, uint8_t out[LARGE_KEY_SIZE])
{
	struct map_binding binding = { .subject = (uint8_t)(shape / SHAPE_KIND), .prefix_size = shape % SHAPE_KIND };
	uint8_t name[LARGE_OWNER_MAX];

	key = key_owner(key);
	if (shape == 0) /* A key without a subject owns its row. */
		return large_key_encode(&(struct large_key){ .owner = key, .row = LARGE_ROW_HOLD }, out);
	if (key.size <= binding.prefix_size || key.size > LARGE_OWNER_MAX ||
		identifier(&binding, after_prefix(&binding, key)).size == 0)
		return bytes_of(NULL, 0);
	memcpy(binding.prefix, key.data, binding.prefix_size);
	return large_key_encode(
		&(struct large_key){ subject_name(&binding, key, name), LARGE_ROW_HOLD, shape, 0 }, out);
}

bool subject_may_live_in(const struct map_binding *binding, uint64_t policy)
{
	for (unsigned i = 0; i < binding->among_count; i++)
		if (binding->among[i] == policy)
			return true;
	return false;
}

uint64_t subject_key_hash(const uint8_t *hash_secret, const struct map_binding *binding, struct bytes key)
{
	struct subject subject;

	return subject_with_secret(hash_secret, binding, key, &subject) == SUBJECT_KEY_MALFORMED ? hash_key(key)
												 : subject.hash.low;
}

uint64_t map_key_hash(const struct cluster_map *map, struct bytes key)
{
	const struct map_binding *binding = map_binding_of(map, key);

	return binding && binding->subject != SUBJECT_NONE ? subject_key_hash(map->hash_secret, binding, key)
							   : hash_key(key);
}

bool subject_may_be_at(const struct cluster_map *map, const struct map_binding *binding, const struct site *site)
{
	for (unsigned i = 0; i < binding->among_count; i++) {
		const struct policy *home = map_policy_find(map, binding->among[i]);

		if (home != NULL && policy_may_store(home, site))
			return true;
	}
	return false;
}
