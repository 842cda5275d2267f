/* policy/map_codec.c: the cluster map and address lists as bytes. The map comes from the network, so decoding asserts
 * nothing about it: bounds, forms and the order that lookups rely on are asked, and what fails is an empty map. */
#include "policy/map.h"

#include <assert.h>
#include <string.h>

#include "policy/map_delta.h"
#include "policy/restore_table.h"
#include "policy/subject_binding.h"

static void pack_double(struct packer *packer, double value)
{
	uint64_t bits;
	static_assert(sizeof(bits) == sizeof(value), "a double travels as its bits");
	memcpy(&bits, &value, sizeof(bits));
	pack_u64(packer, bits);
}

static double unpack_double(struct unpacker *unpacker)
{
	uint64_t bits = unpack_u64(unpacker);
	double value;
	memcpy(&value, &bits, sizeof(value));
	return value;
}

static void unpack_into(struct unpacker *unpacker, void *out, size_t size)
{
	struct bytes bytes = unpack_raw(unpacker, size);
	if (bytes.size == size && size > 0)
		memcpy(out, bytes.data, size);
}

static void unpack_place(struct unpacker *unpacker, struct place *place)
{
	char text[PLACE_TEXT_MAX];
	unpack_text(unpacker, text, sizeof(text));
	if (unpacker->bad || !place_parse(text, place, NULL))
		unpacker->bad = true;
}

static bool unpack_flag(struct unpacker *unpacker)
{
	uint8_t flag = unpack_u8(unpacker);
	if (flag > 1)
		unpacker->bad = true;
	return flag == 1;
}

static uint8_t unpack_bounded(struct unpacker *unpacker, uint8_t first, uint8_t last)
{
	uint8_t value = unpack_u8(unpacker);
	if (value < first || value > last)
		unpacker->bad = true;
	return unpacker->bad ? first : value;
}

/* --- addresses ------------------------------------------------------------------------------------- */

void address_list_encode(const struct address_list *list, struct packer *packer)
{
	assert(list->count <= ADDRESSES_MAX);
	pack_u8(packer, list->count);
	for (unsigned i = 0; i < list->count; i++) {
		pack_text(packer, list->at[i].from);
		pack_text(packer, list->at[i].address);
	}
}

enum status address_list_decode(struct unpacker *unpacker, struct address_list *list)
{
	*list = (struct address_list){ 0 };
	uint8_t count = unpack_bounded(unpacker, 0, ADDRESSES_MAX);
	for (; !unpacker->bad && list->count < count; list->count++) {
		struct address_from *at = &list->at[list->count];
		struct place place;
		unpack_text(unpacker, at->from, sizeof(at->from));
		unpack_text(unpacker, at->address, sizeof(at->address));
		if (at->address[0] == 0 || (at->from[0] != 0 && !place_parse(at->from, &place, NULL)))
			unpacker->bad = true;
	}
	if (!unpacker->bad)
		return STATUS_OK;
	*list = (struct address_list){ 0 };
	return STATUS_INVALID;
}

/* --- items of the map, each with its decoder below it -------------------------------------------------- */

static void successor_encode(const struct map_successor *successor, struct packer *packer)
{
	assert((successor->since_epoch == 0) == (successor->authority.ca_size == 0));
	pack_u64(packer, successor->since_epoch);
	if (successor->since_epoch != 0)
		map_authority_encode(&successor->authority, packer);
}

static void successor_decode(struct unpacker *unpacker, struct map_successor *successor)
{
	successor->since_epoch = unpack_u64(unpacker);
	if (successor->since_epoch == 0)
		return;
	map_authority_decode(unpacker, &successor->authority);
	if (successor->authority.ca_size == 0)
		unpacker->bad = true;
}

static void region_encode(const struct map_region *region, struct packer *packer)
{
	assert(region->site.tag_count <= TAGS_MAX);
	assert(region->ca_size <= CERTIFICATE_SIZE_MAX);
	pack_text(packer, region->name);
	pack_text(packer, region->site.place.text);
	pack_u8(packer, region->site.tag_count);
	for (unsigned i = 0; i < region->site.tag_count; i++)
		pack_text(packer, region->site.tags[i]);
	pack_double(packer, region->latitude);
	pack_double(packer, region->longitude);
	pack_raw(packer, region->spki_sha256, sizeof(region->spki_sha256));
	pack_bytes(packer, bytes_of(region->ca_der, region->ca_size));
	successor_encode(&region->successor, packer);
	pack_u8(packer, region->state);
}

static void region_decode(struct unpacker *unpacker, struct map_region *region)
{
	unpack_text(unpacker, region->name, sizeof(region->name));
	unpack_place(unpacker, &region->site.place);
	uint8_t tag_count = unpack_bounded(unpacker, 0, TAGS_MAX);
	for (; region->site.tag_count < tag_count; region->site.tag_count++)
		unpack_text(unpacker, region->site.tags[region->site.tag_count], TAG_TEXT_MAX);
	region->latitude = unpack_double(unpacker);
	region->longitude = unpack_double(unpacker);
	unpack_into(unpacker, region->spki_sha256, sizeof(region->spki_sha256));
	struct bytes ca = unpack_bytes(unpacker, sizeof(region->ca_der));
	region->ca_size = (uint32_t)ca.size;
	if (ca.size > 0)
		memcpy(region->ca_der, ca.data, ca.size);
	successor_decode(unpacker, &region->successor);
	region->state = unpack_bounded(unpacker, REGION_ACTIVE, REGION_FENCED);
}

enum { NODE_LOST_BIT = 0x80 };

/* Level 1 has no lost nodes. Its clients see them as draining. */
static uint8_t node_state_byte(const struct cluster_map *map, const struct map_node *node)
{
	if (node->lost && map_feature(map, FEATURE_REBUILD))
		return node->state | NODE_LOST_BIT;
	return node->lost && node->state < NODE_DRAINING ? NODE_DRAINING : node->state;
}

static void node_encode(const struct cluster_map *map, const struct map_node *node, struct packer *packer)
{
	pack_u64(packer, node->id);
	pack_u64(packer, node->incarnation);
	pack_text(packer, node->place.text);
	pack_u16(packer, node->region);
	pack_raw(packer, node->issuer_spki_sha256, sizeof(node->issuer_spki_sha256));
	pack_u8(packer, node->features.oldest);
	pack_u8(packer, node->features.newest);
	address_list_encode(&node->addresses, packer);
	pack_u64(packer, node->meta_replica);
	pack_u8(packer, node->meta_voter);
	pack_u8(packer, node->meta_voting);
	ledger_head_encode(&node->ledger, packer);
	if (map_feature(map, FEATURE_ACCESS_LOG))
		ledger_head_encode(&node->access_log, packer);
	pack_u8(packer, node_state_byte(map, node));
}

static void node_decode(struct unpacker *unpacker, const struct cluster_map *map, struct map_node *node)
{
	node->id = unpack_u64(unpacker);
	node->incarnation = unpack_u64(unpacker);
	unpack_place(unpacker, &node->place);
	node->region = unpack_u16(unpacker);
	unpack_into(unpacker, node->issuer_spki_sha256, sizeof(node->issuer_spki_sha256));
	node->features.oldest = unpack_u8(unpacker);
	node->features.newest = unpack_u8(unpacker);
	if (address_list_decode(unpacker, &node->addresses) != STATUS_OK || node->region >= map->region_count)
		unpacker->bad = true;
	node->meta_replica = unpack_u64(unpacker);
	node->meta_voter = unpack_flag(unpacker);
	node->meta_voting = unpack_flag(unpacker);
	ledger_head_decode(unpacker, &node->ledger);
	if (map_feature(map, FEATURE_ACCESS_LOG))
		ledger_head_decode(unpacker, &node->access_log);
	const uint8_t state = unpack_u8(unpacker);
	node->lost = map_feature(map, FEATURE_REBUILD) && (state & NODE_LOST_BIT) != 0;
	node->state = node->lost ? state ^ NODE_LOST_BIT : state;
	if (node->state > NODE_GONE)
		unpacker->bad = true;
}

void map_binding_encode(const struct cluster_map *map, const struct map_binding *binding, struct packer *packer)
{
	const bool filtered = binding->filter.present && map_feature(map, FEATURE_PREFIX_FILTER);
	const bool subject = binding->subject != SUBJECT_NONE && map_feature(map, FEATURE_SUBJECTS);
	assert(binding->prefix_size <= BINDING_PREFIX_MAX);
	pack_u64(packer, binding->policy);
	pack_u64(packer, binding->pending_operation);
	pack_u8(packer, subject ? BINDING_SUBJECT : filtered ? BINDING_EXACT_FILTERED : binding->exact);
	if (binding->exact) {
		pack_u64(packer, binding->hash.high);
		pack_u64(packer, binding->hash.low);
		if (filtered)
			prefix_filter_encode(&binding->filter, packer);
	} else {
		pack_bytes(packer, bytes_of(binding->prefix, binding->prefix_size));
	}
	if (subject)
		map_subject_encode(binding, packer);
}

void map_binding_decode(struct unpacker *unpacker, const struct cluster_map *map, struct map_binding *binding)
{
	binding->policy = unpack_u64(unpacker);
	binding->pending_operation = unpack_u64(unpacker);
	const uint8_t kind = unpack_bounded(unpacker, 0, map_feature(map, FEATURE_SUBJECTS) ? BINDING_SUBJECT : 1);
	binding->exact = kind != 0 && kind != BINDING_SUBJECT;
	if (binding->exact) {
		binding->hash.high = unpack_u64(unpacker);
		binding->hash.low = unpack_u64(unpacker);
		if (kind == BINDING_EXACT_FILTERED)
			prefix_filter_decode(unpacker, &binding->filter);
		return;
	}
	struct bytes prefix = unpack_bytes(unpacker, sizeof(binding->prefix));
	binding->prefix_size = (uint16_t)prefix.size;
	if (prefix.size > 0)
		memcpy(binding->prefix, prefix.data, prefix.size);
	if (kind == BINDING_SUBJECT)
		map_subject_decode(unpacker, binding);
}

/* Shards are most of a large map, so from level 2 on they are `compact`: numbers are LEB128 varints, `wanted` is
 * omitted if it equals `replicas`, and trailing zeros of `birth_areas` are dropped. */
enum { WANTED_AS_REPLICAS = 0xff }; /* In place of the count. */

static void pack_number(struct packer *packer, bool compact, uint64_t value)
{
	if (!compact) {
		pack_u64(packer, value);
		return;
	}
	for (; value >= 0x80; value >>= 7)
		pack_u8(packer, (uint8_t)(value | 0x80));
	pack_u8(packer, (uint8_t)value);
}

static uint64_t unpack_number(struct unpacker *unpacker, bool compact)
{
	uint64_t value = 0;
	if (!compact)
		return unpack_u64(unpacker);
	for (unsigned shift = 0;; shift += 7) {
		const uint8_t byte = shift < 63 ? unpack_u8(unpacker) : unpack_bounded(unpacker, 0, 1);
		value |= (uint64_t)(byte & 0x7f) << shift;
		if (byte < 0x80)
			return value;
	}
}

static void replicas_encode(const struct map_replica *replicas, uint8_t count, bool compact, struct packer *packer)
{
	assert(count <= REPLICAS_MAX);
	pack_u8(packer, count);
	for (unsigned i = 0; i < count; i++) {
		pack_number(packer, compact, replicas[i].replica);
		pack_number(packer, compact, replicas[i].node);
		pack_u8(packer, replicas[i].role);
	}
}

static uint8_t replicas_decode(struct unpacker *unpacker, uint8_t count, bool compact, struct map_replica *replicas)
{
	if (count > REPLICAS_MAX) {
		unpacker->bad = true;
		return 0;
	}
	for (unsigned i = 0; i < count; i++) {
		replicas[i].replica = unpack_number(unpacker, compact);
		replicas[i].node = unpack_number(unpacker, compact);
		replicas[i].role = unpack_bounded(unpacker, ROLE_NONE, ROLE_WITNESS);
	}
	return count;
}

static void wanted_encode(const struct map_shard *shard, bool compact, struct packer *packer)
{
	bool same = compact && shard->wanted_count == shard->replica_count;
	for (unsigned i = 0; same && i < shard->wanted_count; i++) {
		const struct map_replica *a = &shard->wanted[i], *b = &shard->replicas[i];
		same = a->replica == b->replica && a->node == b->node && a->role == b->role;
	}
	if (same)
		pack_u8(packer, WANTED_AS_REPLICAS);
	else
		replicas_encode(shard->wanted, shard->wanted_count, compact, packer);
}

static void wanted_decode(struct unpacker *unpacker, bool compact, struct map_shard *shard)
{
	const uint8_t count = unpack_u8(unpacker);
	if (compact && count == WANTED_AS_REPLICAS) {
		shard->wanted_count = shard->replica_count;
		memcpy(shard->wanted, shard->replicas, shard->replica_count * sizeof(shard->wanted[0]));
	} else {
		shard->wanted_count = replicas_decode(unpacker, count, compact, shard->wanted);
	}
}

static void areas_encode(const struct map_shard *shard, bool compact, struct packer *packer)
{
	uint8_t size = sizeof(shard->birth_areas);
	while (compact && size > 0 && shard->birth_areas[size - 1] == 0)
		size--;
	if (compact)
		pack_u8(packer, size);
	else
		pack_u32(packer, size);
	pack_raw(packer, shard->birth_areas, size);
}

static void areas_decode(struct unpacker *unpacker, bool compact, struct map_shard *shard)
{
	const uint32_t size = compact ? unpack_u8(unpacker) : unpack_u32(unpacker);
	if (compact ? size > sizeof(shard->birth_areas) : size != sizeof(shard->birth_areas))
		unpacker->bad = true;
	else
		unpack_into(unpacker, shard->birth_areas, size);
}

static void shard_encode(const struct map_shard *shard, bool compact, struct packer *packer)
{
	pack_number(packer, compact, shard->id);
	pack_number(packer, compact, shard->policy);
	pack_u64(packer, shard->hash_first);
	pack_u64(packer, shard->hash_last);
	pack_number(packer, compact, shard->range_epoch);
	pack_number(packer, compact, shard->generation);
	pack_number(packer, compact, shard->membership_index);
	pack_number(packer, compact, shard->wanted_epoch);
	replicas_encode(shard->replicas, shard->replica_count, compact, packer);
	wanted_encode(shard, compact, packer);
	pack_u8(packer, shard->birth_rule.voters);
	pack_u8(packer, shard->birth_rule.regions);
	pack_u8(packer, shard->birth_rule.copies);
	pack_u8(packer, shard->birth_rule.areas);
	pack_u8(packer, shard->birth_rule.degrade);
	pack_u8(packer, shard->member_count);
	areas_encode(shard, compact, packer);
	pack_number(packer, compact, shard->lead_wanted);
	pack_number(packer, compact, shard->operation);
}

static void shard_decode(struct unpacker *unpacker, bool compact, struct map_shard *shard)
{
	shard->id = unpack_number(unpacker, compact);
	shard->policy = unpack_number(unpacker, compact);
	shard->hash_first = unpack_u64(unpacker);
	shard->hash_last = unpack_u64(unpacker);
	if (map_shard_empty(shard) && (shard->hash_first != UINT64_MAX || shard->hash_last != 0))
		unpacker->bad = true;
	shard->range_epoch = unpack_number(unpacker, compact);
	shard->generation = unpack_number(unpacker, compact);
	shard->membership_index = unpack_number(unpacker, compact);
	shard->wanted_epoch = unpack_number(unpacker, compact);
	shard->replica_count = replicas_decode(unpacker, unpack_u8(unpacker), compact, shard->replicas);
	wanted_decode(unpacker, compact, shard);
	shard->birth_rule.voters = unpack_u8(unpacker);
	shard->birth_rule.regions = unpack_u8(unpacker);
	shard->birth_rule.copies = unpack_u8(unpacker);
	shard->birth_rule.areas = unpack_u8(unpacker);
	shard->birth_rule.degrade = unpack_bounded(unpacker, DEGRADE_NEVER, DEGRADE_MAY);
	shard->member_count = unpack_bounded(unpacker, 0, shard->replica_count);
	areas_decode(unpacker, compact, shard);
	shard->lead_wanted = unpack_number(unpacker, compact);
	shard->operation = unpack_number(unpacker, compact);
}

static void policies_encode(const uint64_t policies[], uint8_t count, struct packer *packer)
{
	assert(count <= OPERATION_POLICIES_MAX);
	pack_u8(packer, count);
	for (unsigned i = 0; i < count; i++)
		pack_u64(packer, policies[i]);
}

static uint8_t policies_decode(struct unpacker *unpacker, uint64_t policies[])
{
	uint8_t count = unpack_bounded(unpacker, 0, OPERATION_POLICIES_MAX);
	for (unsigned i = 0; i < count; i++)
		policies[i] = unpack_u64(unpacker);
	return count;
}

static void move_encode(const struct map_operation *operation, struct packer *packer)
{
	pack_u8(packer, operation->phase);
	pack_u64(packer, operation->phase_epoch);
	pack_u64(packer, operation->keys);
	pack_u64(packer, operation->version);
	if (operation_of_range(operation->kind)) {
		pack_u64(packer, operation->shard_from);
		pack_u64(packer, operation->shard_to);
		pack_u64(packer, operation->hash_first);
		pack_u64(packer, operation->hash_last);
		return;
	}
	policies_encode(operation->sources, operation->source_count, packer);
	policies_encode(operation->targets, operation->target_count, packer);
	pack_u8(packer, operation->exact ? 1 : 0);
	pack_u64(packer, operation->hash.high);
	pack_u64(packer, operation->hash.low);
	assert(operation->prefix_size <= BINDING_PREFIX_MAX);
	pack_bytes(packer, bytes_of(operation->prefix, operation->prefix_size));
}

static void move_decode(struct unpacker *unpacker, struct map_operation *operation)
{
	operation->phase =
		unpack_bounded(unpacker, operation->kind == OPERATION_SPLIT ? PHASE_BIRTH : PHASE_FENCE, PHASE_ABORT);
	operation->phase_epoch = unpack_u64(unpacker);
	operation->keys = unpack_u64(unpacker);
	operation->version = unpack_u64(unpacker);
	if (operation_of_range(operation->kind)) {
		operation->shard_from = unpack_u64(unpacker);
		operation->shard_to = unpack_u64(unpacker);
		operation->hash_first = unpack_u64(unpacker);
		operation->hash_last = unpack_u64(unpacker);
		if (operation->hash_first > operation->hash_last)
			unpacker->bad = true;
		return;
	}
	operation->source_count = policies_decode(unpacker, operation->sources);
	operation->target_count = policies_decode(unpacker, operation->targets);
	operation->exact = unpack_bounded(unpacker, 0, 1) == 1;
	operation->hash.high = unpack_u64(unpacker);
	operation->hash.low = unpack_u64(unpacker);
	struct bytes prefix = unpack_bytes(unpacker, BINDING_PREFIX_MAX);
	operation->prefix_size = (uint16_t)prefix.size;
	if (prefix.size > 0)
		memcpy(operation->prefix, prefix.data, prefix.size);
}

/* Level 1 has no wide operations. Its clients get the step counts without the shards, which they do not use. */
static void steps_encode(const struct cluster_map *map, const struct map_operation *operation, struct packer *packer)
{
	const bool wide = map_operation_is_wide(operation), omitted = wide && !map_feature(map, FEATURE_SCALE);
	uint16_t words = omitted ? 0 : OPERATION_SHARDS_MAX;
	while (words > 0 && operation->shards_done[words - 1] == 0)
		words--;
	pack_u16(packer, words);
	for (unsigned i = 0; i < words; i++)
		pack_u64(packer, operation->shards_done[i]);
	if (!wide || omitted)
		return;
	pack_u8(packer, operation->step_policy_count);
	for (unsigned i = 0; i < operation->step_policy_count; i++)
		pack_u64(packer, operation->step_policies[i]);
}

static void steps_decode(struct unpacker *unpacker, struct map_operation *operation)
{
	const uint16_t words = unpack_u16(unpacker);
	if (words > OPERATION_SHARDS_MAX)
		unpacker->bad = true;
	for (unsigned i = 0; !unpacker->bad && i < words; i++)
		operation->shards_done[i] = unpack_u64(unpacker);
	if (!map_operation_is_wide(operation) || !map_feature(operation->map, FEATURE_SCALE))
		return;
	operation->step_policy_count = unpack_bounded(unpacker, 0, OPERATION_STEP_POLICIES_MAX);
	for (unsigned i = 0; i < operation->step_policy_count; i++)
		operation->step_policies[i] = unpack_u64(unpacker);
}

static void operation_encode(
	const struct cluster_map *map, const struct map_operation *operation, struct packer *packer)
{
	pack_u64(packer, operation->id);
	pack_u8(packer, operation->kind);
	pack_u8(packer, operation->state);
	pack_u64(packer, operation->policy);
	pack_u64(packer, operation->binding_policy);
	pack_u32(packer, operation->steps);
	pack_u32(packer, operation->steps_done);
	pack_u64(packer, operation->started_us);
	pack_u64(packer, operation->ended_us);
	pack_text(packer, operation->text);
	pack_u8(packer, operation->cancelled);
	pack_u64(packer, operation->node);
	pack_u16(packer, operation->region);
	steps_encode(map, operation, packer);
	if (operation_moves_keys(operation->kind))
		move_encode(operation, packer);
	if (operation_moves_keys(operation->kind) && map_feature(map, FEATURE_ONLINE_MOVES)) {
		pack_u8(packer, operation->stage);
		pack_u64(packer, operation->copy_epoch);
		pack_u32(packer, operation->batch_size);
	}
}

static void operation_decode(struct unpacker *unpacker, struct map_operation *operation)
{
	operation->id = unpack_u64(unpacker);
	operation->kind = unpack_bounded(unpacker, OPERATION_POLICY, OPERATION_REBALANCE);
	operation->state = unpack_bounded(unpacker, OPERATION_RUNNING, OPERATION_FAILED);
	operation->policy = unpack_u64(unpacker);
	operation->binding_policy = unpack_u64(unpacker);
	operation->steps = unpack_u32(unpacker);
	operation->steps_done = unpack_u32(unpacker);
	operation->started_us = unpack_u64(unpacker);
	operation->ended_us = unpack_u64(unpacker);
	unpack_text(unpacker, operation->text, sizeof(operation->text));
	operation->cancelled = unpack_bounded(unpacker, 0, 1) == 1;
	operation->node = unpack_u64(unpacker);
	operation->region = unpack_u16(unpacker);
	steps_decode(unpacker, operation);
	if (operation_moves_keys(operation->kind))
		move_decode(unpacker, operation);
	if (operation_moves_keys(operation->kind) && map_feature(operation->map, FEATURE_ONLINE_MOVES)) {
		operation->stage = unpack_bounded(unpacker, STAGE_OFFLINE, STAGE_RESET);
		operation->copy_epoch = unpack_u64(unpacker);
		operation->batch_size = unpack_u32(unpacker);
	}
}

static void rules_encode(const struct cluster_map *map, const struct policy *policy, struct packer *packer)
{
	if (map_feature(map, FEATURE_SCALE))
		policy_encode(policy, packer);
	else
		policy_encode_level1(policy, packer);
}

static void version_encode(const struct cluster_map *map, const struct policy_version *version, struct packer *packer)
{
	rules_encode(map, &version->rules, packer);
	pack_u64(packer, version->since_us);
	pack_u64(packer, version->until_epoch);
	pack_u64(packer, version->until_us);
}

static enum status version_decode(struct unpacker *unpacker, struct policy_version *version)
{
	*version = (struct policy_version){ 0 };
	enum status status = policy_decode(unpacker, &version->rules);
	version->since_us = unpack_u64(unpacker);
	version->until_epoch = unpack_u64(unpacker);
	version->until_us = unpack_u64(unpacker);
	if (version->until_epoch <= version->rules.epoch)
		unpacker->bad = true;
	return status;
}

static void former_encode(const struct cluster_map *map, const struct map_former *former, struct packer *packer)
{
	pack_u64(packer, former->id);
	pack_u64(packer, former->incarnation);
	pack_text(packer, former->place.text);
	ledger_head_encode(&former->ledger, packer);
	pack_u64(packer, former->gone_us);
	if (map_feature(map, FEATURE_ACCESS_LOG))
		ledger_head_encode(&former->access_log, packer);
}

static void former_decode(struct unpacker *unpacker, const struct cluster_map *map, struct map_former *former)
{
	*former = (struct map_former){ .id = unpack_u64(unpacker) };
	former->incarnation = unpack_u64(unpacker);
	unpack_place(unpacker, &former->place);
	ledger_head_decode(unpacker, &former->ledger);
	former->gone_us = unpack_u64(unpacker);
	if (map_feature(map, FEATURE_ACCESS_LOG))
		ledger_head_decode(unpacker, &former->access_log);
}

static void retired_encode(const struct map_retired *retired, struct packer *packer)
{
	pack_text(packer, retired->region.text);
	map_authority_encode(&retired->authority, packer);
	pack_u64(packer, retired->until_epoch);
}

static void retired_decode(struct unpacker *unpacker, struct map_retired *retired)
{
	*retired = (struct map_retired){ 0 };
	unpack_place(unpacker, &retired->region);
	map_authority_decode(unpacker, &retired->authority);
	retired->until_epoch = unpack_u64(unpacker);
}

/* --- the map ---------------------------------------------------------------------------------------------- */

static void end_piece(struct map_cutter *cutter, struct packer *packer)
{
	if (cutter)
		cutter->end_piece(cutter, packer);
}

/* Ends the current piece and writes the element count of the next section. */
static void begin_section(struct map_cutter *cutter, struct packer *packer, uint32_t count, bool unversioned)
{
	end_piece(cutter, packer);
	if (cutter) {
		cutter->section++;
		cutter->unversioned = unversioned;
	}
	pack_u32(packer, count);
}

/* Each element starts a piece, so whatever is appended to an element or a section is covered by deltas. */
#define ENCODE_SECTION(count, unversioned, encode_element)                                                             \
	do {                                                                                                           \
		begin_section(cutter, packer, count, unversioned);                                                     \
		for (uint32_t i = 0; i < (count); i++) {                                                               \
			end_piece(cutter, packer);                                                                     \
			encode_element;                                                                                \
		}                                                                                                      \
		end_piece(cutter, packer);                                                                             \
	} while (0)

/* A record can be far larger than a piece may be. */
static void access_encode(const struct access_table *table, struct packer *packer, struct map_cutter *cutter)
{
	enum { PIECE_SIZE = 2048 };
	const bool withhold = cutter && cutter->withholds_access;

	access_table_encode_head(table, withhold, packer);
	for (uint32_t i = 0; !withhold && i < table->principal_count; i++) {
		const struct bytes record = access_table_slice(table, i, 1);
		for (size_t at = 0; at < record.size; at += PIECE_SIZE) {
			end_piece(cutter, packer);
			pack_raw(packer, (const uint8_t *)record.data + at,
				record.size - at < PIECE_SIZE ? record.size - at : PIECE_SIZE);
		}
	}
}

void cluster_map_encode_pieces(const struct cluster_map *map, struct packer *packer, struct map_cutter *cutter)
{
	const bool compact = map_feature(map, FEATURE_SCALE);
	assert(feature_range_has(feature_range_own, map->feature_level));
	pack_u8(packer, map->feature_level);
	pack_u64(packer, map->epoch);
	end_piece(cutter, packer);
	pack_raw(packer, map->cluster, sizeof(map->cluster));
	pack_text(packer, map->name);
	pack_raw(packer, map->hash_secret, sizeof(map->hash_secret));
	map_authority_encode(&map->admin, packer);
	successor_encode(&map->admin_successor, packer);
	end_piece(cutter, packer);
	pack_u64(packer, map->id_next);
	ENCODE_SECTION(map->region_count, false, region_encode(&map->regions[i], packer));
	ENCODE_SECTION(map->node_count, true, node_encode(map, &map->nodes[i], packer));
	ENCODE_SECTION(map->former_count, false, former_encode(map, &map->formers[i], packer));
	ENCODE_SECTION(map->retired_count, false, retired_encode(&map->retired[i], packer));
	ENCODE_SECTION(map->policy_count, false, rules_encode(map, &map->policies[i], packer));
	for (uint32_t i = 0; i < map->policy_count; i++)
		pack_u64(packer, map->policies[i].changed_us);
	ENCODE_SECTION(map->version_count, false, version_encode(map, &map->versions[i], packer));
	ENCODE_SECTION(map->binding_count, false, map_binding_encode(map, &map->bindings[i], packer));
	ENCODE_SECTION(map->shard_count, false, shard_encode(&map->shards[i], compact, packer));
	ENCODE_SECTION(map->operation_count, false, operation_encode(map, &map->operations[i], packer));
	if (map_feature(map, FEATURE_SIGNED_RULES))
		signed_rules_encode(map, packer, cutter);
	if (map_feature(map, FEATURE_CONSENT)) {
		consent_records_encode(&map->consent, packer);
		end_piece(cutter, packer);
	}
	/* Fields added here form the last piece. */
	if (map_feature(map, FEATURE_AUTOPILOT)) {
		struct controller_state controller = map->controller;
		if (!map_feature(map, FEATURE_CAPACITY))
			controller_forget_level3(&controller);
		controller_state_encode(&controller, packer);
	}
	if (map_feature(map, FEATURE_BACKUP))
		backup_state_encode(&map->backup, packer);
	if (map_feature(map, FEATURE_ACCESS))
		access_encode(&map->access, packer, cutter);
	if (map_feature(map, FEATURE_LINEAGE)) {
		backup_read_only_encode(&map->backup, packer);
		lineage_encode(&map->lineage, packer);
	}
	if (map_feature(map, FEATURE_RESTORE_PLAN))
		restore_table_encode(map->restores, packer, cutter);
	end_piece(cutter, packer);
}

void cluster_map_encode(const struct cluster_map *map, struct packer *packer)
{
	cluster_map_encode_pieces(map, packer, NULL);
}

/* The map's limits are this node's own; a count beyond them may be honest, so it has its own status. */
static uint32_t unpack_count(struct unpacker *unpacker, uint32_t max, bool *too_large)
{
	uint32_t count = unpack_u32(unpacker);
	if (count > max && !unpacker->bad) {
		*too_large = true;
		unpacker->bad = true;
	}
	return unpacker->bad ? 0 : count;
}

static bool shards_in_order(const struct map_shard *before, const struct map_shard *after)
{
	if (before->policy != after->policy)
		return before->policy < after->policy;
	if (map_shard_empty(before))
		return map_shard_empty(after) && before->id < after->id;
	return map_shard_empty(after) || before->hash_last < after->hash_first;
}

/* The newest, as many as there is room for: nothing else hangs on them. */
static void formers_decode(struct unpacker *unpacker, struct cluster_map *map)
{
	struct map_former surplus;
	uint32_t count = unpack_u32(unpacker);
	if (count > MAP_FORMERS_MAX)
		unpacker->bad = true;
	for (uint32_t i = 0; !unpacker->bad && i < count; i++) {
		bool kept = count - i <= map->former_max;
		former_decode(unpacker, map, kept ? &map->formers[map->former_count] : &surplus);
		map->former_count += kept && !unpacker->bad;
	}
}

static void regions_and_nodes_decode(struct unpacker *unpacker, struct cluster_map *map, bool *too_large)
{
	uint32_t count = unpack_count(unpacker, map->region_max, too_large);
	for (; !unpacker->bad && map->region_count < count; map->region_count++) {
		map->regions[map->region_count] = (struct map_region){ 0 };
		region_decode(unpacker, &map->regions[map->region_count]);
	}
	count = unpack_count(unpacker, map->node_max, too_large);
	for (; !unpacker->bad && map->node_count < count; map->node_count++) {
		map->nodes[map->node_count] = (struct map_node){ 0 };
		node_decode(unpacker, map, &map->nodes[map->node_count]);
	}
	formers_decode(unpacker, map);
	count = unpack_count(unpacker, MAP_RETIRED_MAX, too_large);
	for (; !unpacker->bad && map->retired_count < count; map->retired_count++)
		retired_decode(unpacker, &map->retired[map->retired_count]);
}

/* Likewise. */
static void versions_decode(struct unpacker *unpacker, struct cluster_map *map, enum status *status)
{
	struct policy_version surplus;
	uint32_t count = unpack_u32(unpacker);
	if (count > MAP_VERSIONS_MAX)
		unpacker->bad = true;
	for (uint32_t i = 0; !unpacker->bad && i < count; i++) {
		bool kept = count - i <= map->version_max;
		*status = version_decode(unpacker, kept ? &map->versions[map->version_count] : &surplus);
		map->version_count += kept && !unpacker->bad;
	}
}

static void rules_decode(struct unpacker *unpacker, struct cluster_map *map, bool *too_large, enum status *status)
{
	uint32_t count = unpack_count(unpacker, map->policy_max, too_large);
	for (; !unpacker->bad && map->policy_count < count; map->policy_count++)
		*status = policy_decode(unpacker, &map->policies[map->policy_count]);
	for (uint32_t i = 0; i < map->policy_count; i++)
		map->policies[i].changed_us = unpack_u64(unpacker);
	versions_decode(unpacker, map, status);
	count = unpack_count(unpacker, map->binding_max, too_large);
	for (uint32_t i = 0; !unpacker->bad && i < count; map->binding_count = ++i) {
		map->bindings[i] = (struct map_binding){ 0 };
		map_binding_decode(unpacker, map, &map->bindings[i]);
		if (i > 0 && map_binding_compare(&map->bindings[i - 1], &map->bindings[i]) >= 0)
			unpacker->bad = true;
	}
}

static void shards_decode(struct unpacker *unpacker, struct cluster_map *map, bool *too_large)
{
	uint32_t count = unpack_count(unpacker, map_shard_limit(map), too_large);
	for (uint32_t i = 0; !unpacker->bad && i < count; map->shard_count = ++i) {
		map->shards[i] = (struct map_shard){ 0 };
		shard_decode(unpacker, map_feature(map, FEATURE_SCALE), &map->shards[i]);
		if (i > 0 && !shards_in_order(&map->shards[i - 1], &map->shards[i]))
			unpacker->bad = true;
	}
	count = unpack_count(unpacker, map->operation_max, too_large);
	for (; !unpacker->bad && map->operation_count < count; map->operation_count++) {
		map->operations[map->operation_count] = (struct map_operation){ .map = map };
		operation_decode(unpacker, &map->operations[map->operation_count]);
	}
}

/* The identity is gone too: an empty map has no secret. Limits and arrays stay. */
static void map_empty(struct cluster_map *map)
{
	map->epoch = map->id_next = 0;
	map->index.size = 0;
	map->feature_level = feature_range_own.oldest; /* of a cluster that begins, its first node says */
	memset(map->cluster, 0, sizeof(map->cluster));
	memset(map->name, 0, sizeof(map->name));
	memset(map->hash_secret, 0, sizeof(map->hash_secret));
	map->admin = (struct map_authority){ 0 };
	memset(&map->controller, 0, sizeof(map->controller));
	backup_state_clear(&map->backup);
	map->lineage.count = 0;
	restore_table_clear(map->restores);
	signed_rules_clear(&map->signed_rules);
	map->consent.size = 0;
	access_table_clear(&map->access);
	map->admin_successor = (struct map_successor){ 0 };
	map->region_count = map->node_count = map->policy_count = map->former_count = map->retired_count = 0;
	map->binding_count = map->shard_count = map->operation_count = map->version_count = 0;
}

enum status cluster_map_decode(struct bytes bytes, struct cluster_map *map)
{
	struct unpacker unpacker;
	enum status status = STATUS_OK;
	bool too_large = false;
	map_empty(map);
	unpack_init(&unpacker, bytes);
	uint8_t level = unpack_u8(&unpacker);
	if (unpacker.bad || level == 0)
		return STATUS_INVALID;
	if (!feature_range_has(feature_range_own, level))
		return STATUS_UNSUPPORTED;
	map->feature_level = level;
	map->epoch = unpack_u64(&unpacker);
	unpack_into(&unpacker, map->cluster, sizeof(map->cluster));
	unpack_text(&unpacker, map->name, sizeof(map->name));
	unpack_into(&unpacker, map->hash_secret, sizeof(map->hash_secret));
	map_authority_decode(&unpacker, &map->admin);
	successor_decode(&unpacker, &map->admin_successor);
	map->id_next = unpack_u64(&unpacker);
	regions_and_nodes_decode(&unpacker, map, &too_large);
	rules_decode(&unpacker, map, &too_large, &status);
	shards_decode(&unpacker, map, &too_large);
	if (map_feature(map, FEATURE_SIGNED_RULES))
		signed_rules_decode(&unpacker, map);
	if (map_feature(map, FEATURE_CONSENT))
		consent_records_decode(&unpacker, &map->consent);
	if (map_feature(map, FEATURE_AUTOPILOT))
		controller_state_decode(&unpacker, &map->controller);
	if (map_feature(map, FEATURE_BACKUP))
		backup_state_decode(&unpacker, &map->backup);
	if (map_feature(map, FEATURE_ACCESS))
		access_table_decode(&unpacker, &map->access);
	if (map_feature(map, FEATURE_LINEAGE)) {
		backup_read_only_decode(&unpacker, &map->backup);
		lineage_decode(&unpacker, &map->lineage);
	}
	if (map_feature(map, FEATURE_RESTORE_PLAN))
		restore_table_decode(&unpacker, map->restores);
	if (status == STATUS_OK && unpack_end(&unpacker)) {
		map_index_shards(map);
		return STATUS_OK;
	}
	map_empty(map);
	if (status == STATUS_OK)
		status = too_large ? STATUS_TOO_LARGE : STATUS_INVALID;
	return status;
}
