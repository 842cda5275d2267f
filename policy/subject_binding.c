/* See policy/subject_binding.h. */
#include "policy/subject_binding.h"

#include <assert.h>
#include <string.h>

#include "policy/subject.h"

const char *subject_kind_name(enum subject_kind kind)
{
	static const char *const names[] = { "segment", "tag", "key" };

	assert(kind >= SUBJECT_BY_SEGMENT && kind <= SUBJECT_BY_KEY);
	return names[kind - SUBJECT_BY_SEGMENT];
}

bool binding_uses_policy(const struct map_binding *binding, uint64_t policy)
{
	if (binding->subject == SUBJECT_NONE)
		return binding->policy == policy;
	return binding->directory == policy || subject_may_live_in(binding, policy);
}

bool map_stores_subjects_in(const struct cluster_map *map, uint64_t policy)
{
	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];

		if (binding->subject != SUBJECT_NONE && (policy == 0 || binding_uses_policy(binding, policy)))
			return true;
	}
	return false;
}

const struct map_binding *map_subject_binding_of_operation(
	const struct cluster_map *map, const struct map_operation *operation)
{
	if (operation->kind != OPERATION_BINDING || operation->exact)
		return NULL;
	const struct map_binding *binding =
		map_binding_by_prefix(map, bytes_of(operation->prefix, operation->prefix_size));
	if (!binding || binding->subject == SUBJECT_NONE || binding->pending_operation != operation->id)
		return NULL;
	return binding;
}

#define NOWHERE                                                                                                        \
	{                                                                                                              \
		.count = 1, .at = { { .kind = SELECTOR_PLACE, .text = "needs-a-newer-client" } }                       \
	}
const struct policy subject_placeholder = { .name = "subjects-need-a-newer-client",
	.id = PLACEHOLDER_POLICY,
	.epoch = 1,
	.store_in = NOWHERE,
	.read_from = NOWHERE,
	.write_from = NOWHERE,
	.copies = 1,
	.spread = SPREAD_NODE,
	.erase_within_s = ERASE_WITHIN_S_DEFAULT };

bool map_needs_placeholder(const struct cluster_map *map)
{
	return map->policy_count < MAP_POLICIES_MAX && map_stores_subjects_in(map, 0);
}

bool home_names_parse(struct bytes among, struct home_names *names)
{
	const char *text = among.data;
	size_t begin = 0;

	names->count = 0;
	for (size_t end = 0; end <= among.size; end++) {
		if (end < among.size && text[end] != ',')
			continue;
		const size_t size = end - begin;
		if (size == 0 || size >= POLICY_NAME_MAX || names->count == SUBJECT_HOMES_MAX ||
			memchr(text + begin, 0, size))
			return false;
		memcpy(names->at[names->count], text + begin, size);
		names->at[names->count++][size] = '\0';
		begin = end + 1;
	}
	return true;
}

static uint8_t unpack_kind(struct unpacker *unpacker)
{
	const uint8_t kind = unpack_u8(unpacker);

	if (kind < SUBJECT_BY_SEGMENT || kind > SUBJECT_BY_KEY)
		unpacker->bad = true;
	return kind;
}

void map_subject_encode(const struct map_binding *binding, struct packer *packer)
{
	assert(binding->among_count <= SUBJECT_HOMES_MAX);
	pack_u8(packer, binding->subject);
	pack_u64(packer, binding->directory);
	pack_u64(packer, binding->default_home);
	pack_u8(packer, binding->among_count);
	for (unsigned i = 0; i < binding->among_count; i++)
		pack_u64(packer, binding->among[i]);
}

void map_subject_decode(struct unpacker *unpacker, struct map_binding *binding)
{
	binding->subject = unpack_kind(unpacker);
	binding->directory = unpack_u64(unpacker);
	binding->default_home = unpack_u64(unpacker);
	const uint8_t count = unpack_u8(unpacker);
	if (binding->policy != 0 || count == 0 || count > SUBJECT_HOMES_MAX)
		unpacker->bad = true;
	while (!unpacker->bad && binding->among_count < count) {
		const uint64_t home = unpack_u64(unpacker);

		if (home == 0 || subject_may_live_in(binding, home))
			unpacker->bad = true;
		binding->among[binding->among_count++] = home;
	}
	if (binding->default_home != 0 && !subject_may_live_in(binding, binding->default_home))
		unpacker->bad = true;
}

void change_subject_encode(const struct change_binding *binding, struct packer *packer)
{
	pack_u8(packer, binding->subject);
	pack_u8(packer, binding->default_home);
	pack_bytes(packer, binding->among);
}

void change_subject_decode(struct unpacker *unpacker, struct change_binding *binding)
{
	binding->subject = unpack_kind(unpacker);
	binding->default_home = unpack_u8(unpacker);
	binding->among = unpack_bytes(unpacker, (size_t)SUBJECT_HOMES_MAX * POLICY_NAME_MAX);
}
