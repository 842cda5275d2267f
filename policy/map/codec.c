/* The encoding of the cluster map. Its first byte is the feature level, which selects the fields that follow. Maps
 * come from the network, so decoding checks bounds, forms and the order that lookups rely on, and leaves an empty map
 * if one of them fails. Pure. */
#include "policy/map/codec.h"

#include "policy/map/feed.h"
#include "policy/map/host.h"
#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"
#include "policy/map/subject.h"

/* One encoding or decoding of a whole map. */
struct pass {
	struct cluster_map *map;
	struct map_cutter *cutter; /* NULL when reading, and may be when writing. */
	enum status refusal;	   /* What to return if reading fails. Only the first error may change it. */
};

/* --- regions and nodes -------------------------------------------------------------------------------------- */

void address_list_codec(struct codec codec, struct address_list *list)
{
	CODEC_CLEAR(codec, list);
	CODEC_COUNT(codec, uint8_t, list->count, ADDRESSES_MAX);
	for (struct address_from *at = list->at; at < list->at + list->count; at++) {
		CODEC_TEXT(codec, at->from);
		CODEC_TEXT(codec, at->address);
		CODEC_CHECK(codec, at->address[0] != 0 && (at->from[0] == 0 || place_is_valid(at->from)));
	}
	if (codec_failed(codec))
		CODEC_CLEAR(codec, list);
}
CODEC_ENCODER(address_list_encode, address_list_codec, struct address_list)

enum status address_list_decode(struct unpacker *unpacker, struct address_list *list)
{
	address_list_codec(codec_reader(unpacker), list);
	return unpacker->bad ? STATUS_INVALID : STATUS_OK;
}

void map_authority_codec(struct codec codec, struct map_authority *authority)
{
	CODEC_CLEAR(codec, authority);
	CODEC_RAW(codec, authority->spki_sha256);
	CODEC_BLOB(codec, authority->ca_der, authority->ca_size);
}
CODEC_ENCODER(map_authority_encode, map_authority_codec, struct map_authority)

static void successor_codec(struct codec codec, struct map_successor *successor)
{
	codec_u64(codec, &successor->since_epoch);
	if (successor->since_epoch != 0)
		map_authority_codec(codec, &successor->authority);
	CODEC_REQUIRE(codec, (successor->since_epoch == 0) == (successor->authority.ca_size == 0));
}

void map_region_codec(struct codec codec, struct map_region *region)
{
	CODEC_TEXT(codec, region->name);
	CODEC_TEXT(codec, region->site.place.text);
	tags_codec(codec, region->site.tags, &region->site.tag_count);
	codec_double(codec, &region->latitude);
	codec_double(codec, &region->longitude);
	CODEC_RAW(codec, region->spki_sha256);
	CODEC_BLOB(codec, region->ca_der, region->ca_size);
}

static void region_codec(struct codec codec, struct map_region *region)
{
	map_region_codec(codec, region);
	CODEC_CHECK(codec, place_is_valid(region->site.place.text));
	successor_codec(codec, &region->successor);
	codec_enum(codec, &region->state, REGION_ACTIVE, REGION_FENCED);
}

/* Level 1 has no lost nodes. Its clients see them as draining. */
static void node_state_codec(struct codec codec, const struct cluster_map *map, struct map_node *node)
{
	enum { LOST_BIT = 0x80, ENCRYPTS_BIT = 0x40, HOST_BIT = 0x20, SHARD_BIT = 0x10 };
	const bool has_bit = map_feature(map, FEATURE_REBUILD);
	const uint8_t encrypts_bit = map_feature(map, FEATURE_ENCRYPTION) ? ENCRYPTS_BIT : 0;
	const uint8_t host_bit = map_feature(map, FEATURE_HOSTS) ? HOST_BIT : 0;
	const uint8_t shard_bit = map_feature(map, FEATURE_INVENTORY) ? SHARD_BIT : 0;
	uint8_t state = node->state;

	if (node->lost && has_bit)
		state |= LOST_BIT;
	else if (node->lost && state < NODE_DRAINING)
		state = NODE_DRAINING;
	if (node->lost_with_shard)
		state |= shard_bit;
	if (node->encrypts)
		state |= encrypts_bit;
	if (node->host[0] != '\0')
		state |= host_bit;
	codec_u8(codec, &state);
	if (state & host_bit)
		host_codec(codec, node->host);
	CODEC_SET(codec, node->encrypts, (state & encrypts_bit) != 0);
	CODEC_SET(codec, node->lost_with_shard, (state & shard_bit) != 0);
	state &= (uint8_t) ~(encrypts_bit | host_bit | shard_bit);
	CODEC_SET(codec, node->lost, has_bit && (state & LOST_BIT) != 0);
	CODEC_SET(codec, node->state, node->lost ? state ^ LOST_BIT : state);
	CODEC_CHECK(codec, node->state <= NODE_GONE);
}

static void node_codec(struct codec codec, const struct cluster_map *map, struct map_node *node)
{
	codec_u64(codec, &node->id);
	codec_u64(codec, &node->incarnation);
	place_codec(codec, &node->place);
	codec_u16(codec, &node->region);
	CODEC_CHECK(codec, node->region < map->region_count);
	CODEC_RAW(codec, node->issuer_spki_sha256);
	codec_u8(codec, &node->features.oldest);
	codec_u8(codec, &node->features.newest);
	address_list_codec(codec, &node->addresses);
	codec_u64(codec, &node->meta_replica);
	codec_bool(codec, &node->meta_voter);
	codec_bool(codec, &node->meta_voting);
	ledger_head_codec(codec, &node->ledger);
	if (map_feature(map, FEATURE_ACCESS_LOG))
		ledger_head_codec(codec, &node->access_log);
	node_state_codec(codec, map, node);
}

static void former_codec(struct codec codec, const struct cluster_map *map, struct map_former *former)
{
	codec_u64(codec, &former->id);
	codec_u64(codec, &former->incarnation);
	place_codec(codec, &former->place);
	ledger_head_codec(codec, &former->ledger);
	codec_u64(codec, &former->gone_us);
	if (map_feature(map, FEATURE_ACCESS_LOG))
		ledger_head_codec(codec, &former->access_log);
	if (map_feature(map, FEATURE_LOCAL_RESTORE))
		codec_bool(codec, &former->never_lost);
}

static void retired_codec(struct codec codec, struct map_retired *retired)
{
	place_codec(codec, &retired->region);
	map_authority_codec(codec, &retired->authority);
	codec_u64(codec, &retired->until_epoch);
}

/* --- policies and bindings ---------------------------------------------------------------------------------- */

static void rules_codec(struct codec codec, struct pass *pass, struct policy *policy)
{
	if (policy_codec(codec, policy, pass->map->feature_level) == STATUS_UNSUPPORTED)
		pass->refusal = STATUS_UNSUPPORTED;
}

static void active_policy_codec(struct codec codec, struct pass *pass, struct policy *policy)
{
	rules_codec(codec, pass, policy);
	if (!map_feature(pass->map, FEATURE_FORGOTTEN_VERSIONS))
		return;
	codec_bool(codec, &policy->forgotten.any);
	if (policy->forgotten.any)
		codec_u64(codec, &policy->forgotten.regions);
}

static void version_codec(struct codec codec, struct pass *pass, struct policy_version *version)
{
	rules_codec(codec, pass, &version->rules);
	codec_u64(codec, &version->since_us);
	codec_u64(codec, &version->until_epoch);
	codec_u64(codec, &version->until_us);
	CODEC_CHECK(codec, version->until_epoch > version->rules.epoch);
}

/* Reads a version that this copy of the map has no room for. Its policy may then have been anywhere. */
static void skip_version(struct codec codec, struct pass *pass)
{
	struct cluster_map *map = pass->map;
	struct policy_version dropped;

	version_codec(codec, pass, &dropped);
	for (uint32_t i = 0; map_feature(map, FEATURE_FORGOTTEN_VERSIONS) && i < map->policy_count; i++)
		if (map->policies[i].id == dropped.rules.id)
			map->policies[i].forgotten = (struct forgotten_versions){ .any = true, .regions = UINT64_MAX };
}

static void subject_codec(struct codec codec, struct map_binding *binding)
{
	codec_enum(codec, &binding->subject, SUBJECT_BY_SEGMENT, SUBJECT_BY_KEY);
	codec_u64(codec, &binding->directory);
	codec_u64(codec, &binding->default_home);
	CODEC_COUNT(codec, uint8_t, binding->among_count, SUBJECT_HOMES_MAX);
	codec_ids(codec, binding->among, binding->among_count);
	CODEC_CHECK(codec, binding->policy == 0 && binding->among_count > 0);
	CODEC_CHECK(codec, binding->default_home == 0 || subject_may_live_in(binding, binding->default_home));
}

void map_binding_codec(struct codec codec, const struct cluster_map *map, struct map_binding *binding)
{
	const bool has_filters = map_feature(map, FEATURE_PREFIX_FILTER),
		   has_subjects = map_feature(map, FEATURE_SUBJECTS);
	uint8_t kind = binding_kind_of(binding->exact, binding->filter.present && has_filters,
		binding->subject != SUBJECT_NONE && has_subjects);

	codec_u64(codec, &binding->policy);
	codec_u64(codec, &binding->pending_operation);
	codec_enum(codec, &kind, BINDING_PREFIX, BINDING_SUBJECT);
	CODEC_CHECK(
		codec, (kind != BINDING_EXACT_FILTERED || has_filters) && (kind != BINDING_SUBJECT || has_subjects));
	CODEC_SET(codec, binding->exact, kind == BINDING_EXACT || kind == BINDING_EXACT_FILTERED);
	if (binding->exact) {
		codec_u64(codec, &binding->hash.high);
		codec_u64(codec, &binding->hash.low);
		if (kind == BINDING_EXACT_FILTERED)
			prefix_filter_codec(codec, &binding->filter);
	} else {
		CODEC_BLOB(codec, binding->prefix, binding->prefix_size);
	}
	if (kind == BINDING_SUBJECT)
		subject_codec(codec, binding);
}

/* --- shards ------------------------------------------------------------------------------------------------- */

/* Shards are most of a large map, so from level 2 on they are `compact`: numbers are LEB128 varints, `wanted` is
 * omitted if it equals `replicas`, and trailing zeros of `birth_areas` are dropped. */
enum { WANTED_AS_REPLICAS = 0xff }; /* In place of the count. */

static void pack_varint(struct packer *packer, uint64_t value)
{
	for (; value >= 0x80; value >>= 7)
		pack_u8(packer, (uint8_t)(value | 0x80));
	pack_u8(packer, (uint8_t)value);
}

static uint64_t unpack_varint(struct unpacker *unpacker)
{
	uint64_t value = 0;

	for (unsigned shift = 0;; shift += 7) {
		const uint8_t byte = unpack_u8(unpacker);

		unpacker->bad |= shift == 63 && byte > 1;
		value |= (uint64_t)(byte & 0x7f) << shift;
		if (byte < 0x80 || unpacker->bad)
			return value;
	}
}

static void number_codec(struct codec codec, bool compact, uint64_t *value)
{
	if (!compact)
		codec_u64(codec, value);
	else if (codec.in)
		*value = unpack_varint(codec.in);
	else
		pack_varint(codec.out, *value);
}

void map_replicas_codec(struct codec codec, bool compact, struct map_replica replicas[], unsigned count)
{
	assert(count <= REPLICAS_MAX);
	for (unsigned i = 0; i < count; i++) {
		number_codec(codec, compact, &replicas[i].replica);
		number_codec(codec, compact, &replicas[i].node);
		codec_enum(codec, &replicas[i].role, ROLE_NONE, ROLE_WITNESS);
	}
}

static void wanted_codec(struct codec codec, bool compact, struct map_shard *shard)
{
	bool same = compact && shard->wanted_count == shard->replica_count;

	for (unsigned i = 0; same && i < shard->wanted_count; i++) {
		const struct map_replica *a = &shard->wanted[i], *b = &shard->replicas[i];

		same = a->replica == b->replica && a->node == b->node && a->role == b->role;
	}
	uint8_t count = same ? WANTED_AS_REPLICAS : shard->wanted_count;

	codec_u8(codec, &count);
	if (!compact || count != WANTED_AS_REPLICAS) {
		CODEC_CHECK(codec, count <= REPLICAS_MAX);
		CODEC_SET(codec, shard->wanted_count, codec_failed(codec) ? 0 : count);
		map_replicas_codec(codec, compact, shard->wanted, shard->wanted_count);
	} else if (codec.in) {
		shard->wanted_count = shard->replica_count;
		memcpy(shard->wanted, shard->replicas, shard->replica_count * sizeof(shard->wanted[0]));
	}
}

static void areas_codec(struct codec codec, bool compact, struct map_shard *shard)
{
	uint32_t size = sizeof(shard->birth_areas);

	while (compact && size > 0 && shard->birth_areas[size - 1] == 0)
		size--;
	size = codec_count(codec, compact ? sizeof(uint8_t) : sizeof(uint32_t), size, sizeof(shard->birth_areas));
	CODEC_CHECK(codec, compact || size == sizeof(shard->birth_areas));
	codec_raw(codec, shard->birth_areas, size);
}

static void shard_codec(struct codec codec, bool compact, struct map_shard *shard)
{
	number_codec(codec, compact, &shard->id);
	number_codec(codec, compact, &shard->policy);
	codec_u64(codec, &shard->hash_first);
	codec_u64(codec, &shard->hash_last);
	CODEC_CHECK(codec, !map_shard_empty(shard) || (shard->hash_first == UINT64_MAX && shard->hash_last == 0));
	number_codec(codec, compact, &shard->range_epoch);
	number_codec(codec, compact, &shard->generation);
	number_codec(codec, compact, &shard->membership_index);
	number_codec(codec, compact, &shard->wanted_epoch);
	CODEC_COUNT(codec, uint8_t, shard->replica_count, REPLICAS_MAX);
	map_replicas_codec(codec, compact, shard->replicas, shard->replica_count);
	wanted_codec(codec, compact, shard);
	codec_u8(codec, &shard->birth_rule.voters);
	codec_u8(codec, &shard->birth_rule.regions);
	codec_u8(codec, &shard->birth_rule.copies);
	codec_u8(codec, &shard->birth_rule.areas);
	codec_enum(codec, &shard->birth_rule.degrade, DEGRADE_NEVER, DEGRADE_MAY);
	codec_enum(codec, &shard->member_count, 0, shard->replica_count);
	areas_codec(codec, compact, shard);
	number_codec(codec, compact, &shard->lead_wanted);
	number_codec(codec, compact, &shard->operation);
}

static bool shards_in_order(const struct map_shard *before, const struct map_shard *after)
{
	if (before->policy != after->policy)
		return before->policy < after->policy;
	if (map_shard_empty(before))
		return map_shard_empty(after) && before->id < after->id;
	return map_shard_empty(after) || before->hash_last < after->hash_first;
}

/* --- operations --------------------------------------------------------------------------------------------- */

static void move_codec(struct codec codec, struct map_operation *operation)
{
	codec_enum(
		codec, &operation->phase, operation->kind == OPERATION_SPLIT ? PHASE_BIRTH : PHASE_FENCE, PHASE_ABORT);
	codec_u64(codec, &operation->phase_epoch);
	codec_u64(codec, &operation->keys);
	codec_u64(codec, &operation->version);
	if (operation_of_range(operation->kind)) {
		codec_u64(codec, &operation->shard_from);
		codec_u64(codec, &operation->shard_to);
		codec_u64(codec, &operation->hash_first);
		codec_u64(codec, &operation->hash_last);
		CODEC_CHECK(codec, operation->hash_first <= operation->hash_last);
		return;
	}
	CODEC_COUNT(codec, uint8_t, operation->source_count, OPERATION_POLICIES_MAX);
	codec_u64s(codec, operation->sources, operation->source_count);
	CODEC_COUNT(codec, uint8_t, operation->target_count, OPERATION_POLICIES_MAX);
	codec_u64s(codec, operation->targets, operation->target_count);
	codec_bool(codec, &operation->exact);
	codec_u64(codec, &operation->hash.high);
	codec_u64(codec, &operation->hash.low);
	CODEC_BLOB(codec, operation->prefix, operation->prefix_size);
}

/* Level 1 has no wide operations. Its clients get the step counts without the shards, which they do not use. */
static void steps_codec(struct codec codec, const struct cluster_map *map, struct map_operation *operation)
{
	const bool wide = map_operation_is_wide(operation), omitted = wide && !map_feature(map, FEATURE_SCALE);
	uint16_t words = omitted || codec.in ? 0 : OPERATION_SHARDS_MAX;

	while (words > 0 && operation->shards_done[words - 1] == 0)
		words--;
	CODEC_COUNT(codec, uint16_t, words, OPERATION_SHARDS_MAX);
	codec_u64s(codec, operation->shards_done, words);
	if (!wide || omitted)
		return;
	CODEC_COUNT(codec, uint8_t, operation->step_policy_count, OPERATION_STEP_POLICIES_MAX);
	codec_u64s(codec, operation->step_policies, operation->step_policy_count);
}

static void operation_codec(struct codec codec, const struct cluster_map *map, struct map_operation *operation)
{
	CODEC_SET(codec, operation->map, map);
	codec_u64(codec, &operation->id);
	codec_enum(codec, &operation->kind, OPERATION_POLICY, OPERATION_REBALANCE);
	codec_enum(codec, &operation->state, OPERATION_RUNNING, OPERATION_FAILED);
	codec_u64(codec, &operation->policy);
	codec_u64(codec, &operation->binding_policy);
	codec_u32(codec, &operation->steps);
	codec_u32(codec, &operation->steps_done);
	codec_u64(codec, &operation->started_us);
	codec_u64(codec, &operation->ended_us);
	CODEC_TEXT(codec, operation->text);
	codec_bool(codec, &operation->cancelled);
	codec_u64(codec, &operation->node);
	codec_u16(codec, &operation->region);
	steps_codec(codec, map, operation);
	if (!operation_moves_keys(operation->kind))
		return;
	move_codec(codec, operation);
	if (map_feature(map, FEATURE_ONLINE_MOVES)) {
		codec_enum(codec, &operation->stage, STAGE_OFFLINE, STAGE_RESET);
		codec_u64(codec, &operation->copy_epoch);
		codec_u32(codec, &operation->batch_size);
	}
	if (map_feature(map, FEATURE_KEPT_REBINDS) && operation->kind == OPERATION_BINDING)
		codec_u32(codec, &operation->deleted_within_s);
}

static void rebound_source_codec(struct codec codec, struct rebound_source *source)
{
	CODEC_CLEAR(codec, source);
	codec_u64(codec, &source->policy);
	codec_u64(codec, &source->until_us);
	codec_bool(codec, &source->exact);
	if (!source->exact) {
		CODEC_BLOB(codec, source->prefix, source->prefix_size);
		return;
	}
	codec_u64(codec, &source->hash.high);
	codec_u64(codec, &source->hash.low);
	codec_bool(codec, &source->filter.present);
	if (source->filter.present)
		prefix_filter_codec(codec, &source->filter);
}

/* --- sections ----------------------------------------------------------------------------------------------- */

/* Ends the current piece, and starts the next with the number of elements in a section. */
static uint32_t section_count(struct codec codec, struct pass *pass, uint32_t count)
{
	map_end_piece(codec, pass->cutter);
	if (pass->cutter != NULL) {
		pass->cutter->section++;
		pass->cutter->unversioned = false;
	}
	codec_u32(codec, &count);
	return count;
}

/* `room` is this map's own limit. A larger count may be honest, so it has its own status. */
static void begin_section(struct codec codec, struct pass *pass, uint32_t *count, uint32_t room)
{
	const uint32_t total = section_count(codec, pass, *count);

	if (codec.in && total > room)
		pass->refusal = STATUS_TOO_LARGE;
	CODEC_CHECK(codec, total <= room);
	CODEC_SET(codec, *count, codec_failed(codec) ? 0 : total);
}

/* For a section of which only the newest elements need to be kept. Returns how many come before those. */
static uint32_t begin_history(struct codec codec, struct pass *pass, uint32_t *count, uint32_t room, uint32_t max)
{
	const uint32_t total = section_count(codec, pass, *count);

	CODEC_CHECK(codec, total <= max);
	if (codec_failed(codec))
		return 0;
	CODEC_SET(codec, *count, total < room ? total : room);
	return total - *count;
}

/* Runs `describe` for each array[i]. Each starts a piece, so deltas cover whatever is added to an element. */
#define ELEMENTS(array, count, describe)                                                                               \
	do {                                                                                                           \
		for (uint32_t i = 0; i < (count) && !codec_failed(codec); i++) {                                       \
			map_end_piece(codec, pass->cutter);                                                            \
			CODEC_CLEAR(codec, &(array)[i]);                                                               \
			describe;                                                                                      \
		}                                                                                                      \
		map_end_piece(codec, pass->cutter);                                                                    \
	} while (0)

static void topology_sections(struct codec codec, struct pass *pass)
{
	struct cluster_map *map = pass->map;
	struct map_former dropped;

	begin_section(codec, pass, &map->region_count, map->region_max);
	ELEMENTS(map->regions, map->region_count, region_codec(codec, &map->regions[i]));

	begin_section(codec, pass, &map->node_count, map->node_max);
	if (pass->cutter != NULL)
		pass->cutter->unversioned = true;
	ELEMENTS(map->nodes, map->node_count, node_codec(codec, map, &map->nodes[i]));

	for (uint32_t left = begin_history(codec, pass, &map->former_count, map->former_max, MAP_FORMERS_MAX);
		left > 0 && !codec_failed(codec); left--)
		former_codec(codec, map, &dropped);
	ELEMENTS(map->formers, map->former_count, former_codec(codec, map, &map->formers[i]));

	begin_section(codec, pass, &map->retired_count, MAP_RETIRED_MAX);
	ELEMENTS(map->retired, map->retired_count, retired_codec(codec, &map->retired[i]));
}

static void rule_sections(struct codec codec, struct pass *pass)
{
	struct cluster_map *map = pass->map;

	begin_section(codec, pass, &map->policy_count, map->policy_max);
	ELEMENTS(map->policies, map->policy_count, active_policy_codec(codec, pass, &map->policies[i]));
	for (uint32_t i = 0; i < map->policy_count; i++)
		codec_u64(codec, &map->policies[i].changed_us);

	for (uint32_t left = begin_history(codec, pass, &map->version_count, map->version_max, MAP_VERSIONS_MAX);
		left > 0 && !codec_failed(codec); left--)
		skip_version(codec, pass);
	ELEMENTS(map->versions, map->version_count, version_codec(codec, pass, &map->versions[i]));

	begin_section(codec, pass, &map->binding_count, map->binding_max);
	ELEMENTS(map->bindings, map->binding_count, map_binding_codec(codec, map, &map->bindings[i]));
	for (uint32_t i = 1; i < map->binding_count; i++)
		CODEC_CHECK(codec, map_binding_compare(&map->bindings[i - 1], &map->bindings[i]) < 0);
}

static void shard_sections(struct codec codec, struct pass *pass)
{
	struct cluster_map *map = pass->map;
	const bool compact = map_feature(map, FEATURE_SCALE);

	begin_section(codec, pass, &map->shard_count, map_shard_limit(map));
	ELEMENTS(map->shards, map->shard_count, shard_codec(codec, compact, &map->shards[i]));
	for (uint32_t i = 1; i < map->shard_count; i++)
		CODEC_CHECK(codec, shards_in_order(&map->shards[i - 1], &map->shards[i]));

	begin_section(codec, pass, &map->operation_count, map->operation_max);
	ELEMENTS(map->operations, map->operation_count, operation_codec(codec, map, &map->operations[i]));
}

static void forgotten_rebinds_section(struct codec codec, struct pass *pass)
{
	struct forgotten_rebinds *forgotten = &pass->map->forgotten_rebinds;

	begin_history(codec, pass, &forgotten->count, REBOUND_SOURCES_MAX, REBOUND_SOURCES_MAX);
	codec_u64(codec, &forgotten->overflow_until_us);
	ELEMENTS(forgotten->sources, forgotten->count, rebound_source_codec(codec, &forgotten->sources[i]));
}

static void recovered_homes_codec(struct codec codec, struct recovered_homes *homes)
{
	codec_u64(codec, &homes->dropped_epoch);
	CODEC_COUNT(codec, uint8_t, homes->count, RECOVERED_HOMES_MAX);
	for (struct recovered_home *at = homes->at; at < homes->at + homes->count; at++) {
		codec_u64(codec, &at->policy);
		codec_u64(codec, &at->epoch);
	}
}

static bool shows_alias_secret(const struct pass *pass)
{
	return pass->map->has_alias_secret && !(pass->cutter && pass->cutter->withholds_secret);
}

static void feed_codec(struct codec codec, const struct cluster_map *map, struct feed_definition *feed)
{
	feed_definition_codec(codec, feed);
	if (map_feature(map, FEATURE_INVENTORY))
		codec_bool(codec, &feed->lost);
}

/* It is left out while it is empty and nothing follows. */
static void feed_section(struct codec codec, struct pass *pass)
{
	struct cluster_map *map = pass->map;

	if (!CODEC_TAIL(codec, map->feed_count > 0 || shows_alias_secret(pass)))
		return;
	begin_history(codec, pass, &map->feed_count, MAP_FEEDS_MAX, MAP_FEEDS_MAX);
	CODEC_CHECK(codec, map->feed_count > 0 || CODEC_TAIL(codec, false));
	ELEMENTS(map->feeds, map->feed_count, feed_codec(codec, map, &map->feeds[i]));
	for (uint32_t i = 0; i < map->feed_count; i++)
		CODEC_CHECK(codec, map->feeds[i].id > (i > 0 ? map->feeds[i - 1].id : 0));
}

static void controller_codec(struct codec codec, struct cluster_map *map)
{
	if (codec.in || map_feature(map, FEATURE_HOSTS)) {
		controller_state_codec(codec, &map->controller);
		for (unsigned i = 0; !map_feature(map, FEATURE_HOSTS) && i < map->controller.decision_count; i++)
			CODEC_CHECK(codec, map->controller.decisions[i].kind != DECISION_SPREAD);
		return;
	}
	struct controller_state older = map->controller;

	controller_forget_after(&older, map_feature(map, FEATURE_CAPACITY) ? DECISION_ABANDON : DECISION_RESUME);
	controller_state_codec(codec, &older);
}

/* A writer cuts the records, which can be far larger than a piece may be. A reader validates and indexes them. */
static void access_codec(struct codec codec, struct access_table *table, struct map_cutter *cutter)
{
	enum { PIECE_SIZE = 2048 };
	const bool withhold = cutter && cutter->withholds_access;

	if (codec.in) {
		access_table_decode(codec.in, table);
		return;
	}
	access_table_encode_head(table, withhold, codec.out);
	for (uint32_t i = 0; !withhold && i < table->principal_count; i++) {
		const struct bytes record = access_table_slice(table, i, 1);
		for (size_t at = 0; at < record.size; at += PIECE_SIZE) {
			map_end_piece(codec, cutter);
			pack_raw(codec.out, (const uint8_t *)record.data + at,
				record.size - at < PIECE_SIZE ? record.size - at : PIECE_SIZE);
		}
	}
}

/* --- the map ------------------------------------------------------------------------------------------------ */

static void map_codec(struct codec codec, struct pass *pass)
{
	struct cluster_map *map = pass->map;

	codec_u8(codec, &map->feature_level);
	codec_u64(codec, &map->epoch);
	map_end_piece(codec, pass->cutter);
	CODEC_RAW(codec, map->cluster);
	CODEC_TEXT(codec, map->name);
	CODEC_RAW(codec, map->hash_secret);
	map_authority_codec(codec, &map->admin);
	successor_codec(codec, &map->admin_successor);
	map_end_piece(codec, pass->cutter);
	codec_u64(codec, &map->id_next);
	topology_sections(codec, pass);
	rule_sections(codec, pass);
	shard_sections(codec, pass);
	if (map_feature(map, FEATURE_KEPT_REBINDS))
		forgotten_rebinds_section(codec, pass);
	if (map_feature(map, FEATURE_SIGNED_RULES))
		signed_rules_codec(codec, map, pass->cutter);
	if (map_feature(map, FEATURE_CONSENT)) {
		consent_records_codec(codec, &map->consent);
		map_end_piece(codec, pass->cutter);
	}
	if (map_feature(map, FEATURE_AUTOPILOT))
		controller_codec(codec, map);
	if (map_feature(map, FEATURE_BACKUP))
		backup_state_codec(codec, &map->backup);
	if (map_feature(map, FEATURE_ACCESS))
		access_codec(codec, &map->access, pass->cutter);
	if (map_feature(map, FEATURE_LINEAGE)) {
		backup_target_options_codec(codec, &map->backup, map->feature_level);
		lineage_codec(codec, &map->lineage);
	}
	if (map_feature(map, FEATURE_INVENTORY)) {
		backup_identities_codec(codec, &map->backup);
		removed_targets_codec(codec, &map->inventory->removed, pass->cutter);
	}
	if (map_feature(map, FEATURE_INVENTORY) && map->lineage.count > 0) {
		lineage_inventoried_codec(codec, &map->lineage);
		inventory_codec(codec, map->inventory, map->feature_level, pass->cutter);
	}
	if (map_feature(map, FEATURE_RESTORE_PLAN))
		restore_table_codec(codec, map->restores, map->feature_level, pass->cutter);
	if (map_feature(map, FEATURE_UNFILLED) && map->restores->has_lost_policy && map->lineage.count == 0)
		inventory_codec(codec, map->inventory, map->feature_level, pass->cutter);
	/* Fields added here form one piece. */
	if (map_feature(map, FEATURE_ALIAS_EPOCH))
		codec_u64(codec, &map->alias_epoch);
	if (map_feature(map, FEATURE_ALIAS_HINTS) && map->alias_epoch != 0)
		recovered_homes_codec(codec, &map->recovered_homes);
	if (map_feature(map, FEATURE_FINALIZATION_STEPS))
		finalization_codec(codec, &map->finalization);
	map_end_piece(codec, pass->cutter);
	if (map_feature(map, FEATURE_FEEDS))
		feed_section(codec, pass);
	if (map_feature(map, FEATURE_ALIASES) && CODEC_TAIL(codec, shows_alias_secret(pass))) {
		CODEC_SET(codec, map->has_alias_secret, true);
		CODEC_RAW(codec, map->alias_secret);
		map_end_piece(codec, pass->cutter);
	}
}

void cluster_map_encode_pieces(const struct cluster_map *map, struct packer *packer, struct map_cutter *cutter)
{
	assert(feature_format_known(map->feature_level));
	map_codec(codec_writer(packer), &(struct pass){ .map = (struct cluster_map *)map, .cutter = cutter });
}

void cluster_map_encode(const struct cluster_map *map, struct packer *packer)
{
	cluster_map_encode_pieces(map, packer, NULL);
}

/* The identity is gone too: an empty map has no secret. Limits and arrays stay. */
static void map_empty(struct cluster_map *map)
{
	map->epoch = map->id_next = map->alias_epoch = 0;
	map->recovered_homes.dropped_epoch = map->recovered_homes.count = 0;
	map->index.size = 0;
	map->feature_level = feature_range_own.oldest; /* of a cluster that begins, its first node says */
	memset(map->cluster, 0, sizeof(map->cluster));
	memset(map->name, 0, sizeof(map->name));
	memset(map->hash_secret, 0, sizeof(map->hash_secret));
	map->has_alias_secret = false;
	memset(map->alias_secret, 0, sizeof(map->alias_secret));
	map->admin = (struct map_authority){ 0 };
	memset(&map->controller, 0, sizeof(map->controller));
	backup_state_clear(&map->backup);
	map->lineage.count = 0;
	map->finalization = (struct finalization){ 0 };
	map->forgotten_rebinds.overflow_until_us = map->forgotten_rebinds.count = 0;
	inventory_clear(map->inventory);
	restore_table_clear(map->restores);
	signed_rules_clear(&map->signed_rules);
	map->consent.size = 0;
	access_table_clear(&map->access);
	map->admin_successor = (struct map_successor){ 0 };
	map->region_count = map->node_count = map->policy_count = map->former_count = map->retired_count = 0;
	map->binding_count = map->shard_count = map->operation_count = map->version_count = map->feed_count = 0;
}

enum status cluster_map_decode(struct bytes bytes, struct cluster_map *map)
{
	const uint8_t level = bytes.size > 0 ? *(const uint8_t *)bytes.data : 0;
	struct pass pass = { .map = map, .refusal = STATUS_INVALID };
	struct unpacker unpacker;

	map_empty(map);
	if (!feature_format_known(level))
		return level == 0 ? STATUS_INVALID : STATUS_UNSUPPORTED;
	unpack_init(&unpacker, bytes);
	map_codec(codec_reader(&unpacker), &pass);
	if (!unpack_end(&unpacker)) {
		map_empty(map);
		return pass.refusal;
	}
	map_index_shards(map);
	return STATUS_OK;
}
