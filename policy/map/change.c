/* The encoding of a change. Each kind carries only its own fields. The rest decode as zero, so two replicas that decode
 * the same bytes hold the same struct. Decoding checks only the form; meta decides whether a change makes sense. Pure.
 */
#include "policy/map/change.h"

#include "policy/map/host.h"
#include "policy/map/codec.h"

enum { CHANGE_FORMAT = 8 };

void change_binding_set_key(struct change_binding *binding, const struct cluster_map *map, struct bytes key)
{
	binding->exact = true;
	binding->hash = hash_keyed(key, map->hash_secret);
	if (map_feature(map, FEATURE_PREFIX_FILTER))
		binding->filter = prefix_filter_of(key, map->hash_secret);
}

static void features_codec(struct codec codec, struct map_node *node)
{
	codec_u64(codec, &node->id);
	codec_u8(codec, &node->features.oldest);
	codec_u8(codec, &node->features.newest);
	if (!CODEC_TAIL(codec, node->encrypts || node->host[0] != '\0'))
		return;
	codec_bool(codec, &node->encrypts);
	host_tail_codec(codec, node->host);
	CODEC_CHECK(codec, node->encrypts || node->host[0] != '\0');
}

static void node_codec(struct codec codec, struct map_node *node)
{
	codec_u64(codec, &node->id);
	codec_u64(codec, &node->incarnation);
	CODEC_TEXT(codec, node->place.text);
	CODEC_RAW(codec, node->issuer_spki_sha256);
	codec_u8(codec, &node->features.oldest);
	codec_u8(codec, &node->features.newest);
	address_list_codec(codec, &node->addresses);
	host_tail_codec(codec, node->host);
}

static void binding_codec(struct codec codec, struct change_binding *binding)
{
	CODEC_CLEAR(codec, binding);
	assert(binding->exact || !binding->filter.present);
	uint8_t kind = binding_kind_of(binding->exact, binding->filter.present, binding->subject != SUBJECT_NONE);

	codec_enum(codec, &kind, BINDING_PREFIX, BINDING_SUBJECT);
	CODEC_SET(codec, binding->exact, kind == BINDING_EXACT || kind == BINDING_EXACT_FILTERED);
	if (binding->exact) {
		codec_u64(codec, &binding->hash.high);
		codec_u64(codec, &binding->hash.low);
		if (kind == BINDING_EXACT_FILTERED)
			prefix_filter_codec(codec, &binding->filter);
	} else {
		CODEC_BLOB(codec, binding->prefix, binding->prefix_size);
	}
	if (kind == BINDING_SUBJECT) {
		codec_enum(codec, &binding->subject, SUBJECT_BY_SEGMENT, SUBJECT_BY_KEY);
		codec_u8(codec, &binding->default_home);
		codec_bytes(codec, &binding->among, (size_t)SUBJECT_HOMES_MAX * POLICY_NAME_MAX);
	}
	CODEC_TEXT(codec, binding->policy);
	codec_u32(codec, &binding->line);
}

/* Each policy is followed by its line in the file, which is not one of its rules but which a refusal names. */
static enum status rules_codec(struct codec codec, const struct change_scratch *scratch, struct change *change)
{
	uint32_t count = change->policy_count;

	codec_u32(codec, &count);
	if (codec.in && count > scratch->policy_max)
		return STATUS_TOO_LARGE;
	CODEC_SET(codec, change->policies, scratch->policies);
	CODEC_SET(codec, change->policy_count, count);
	for (uint32_t i = 0; i < count && !codec_failed(codec); i++) {
		policy_codec(codec, &change->policies[i], FEATURE_NEWEST);
		codec_u32(codec, &change->policies[i].line);
	}
	count = change->binding_count;
	codec_u32(codec, &count);
	if (codec.in && count > scratch->binding_max)
		return STATUS_TOO_LARGE;
	CODEC_SET(codec, change->bindings, scratch->bindings);
	CODEC_SET(codec, change->binding_count, count);
	for (uint32_t i = 0; i < count && !codec_failed(codec); i++)
		binding_codec(codec, &change->bindings[i]);
	return STATUS_OK;
}

static void init_codec(struct codec codec, struct change *change)
{
	CODEC_TEXT(codec, change->name);
	CODEC_RAW(codec, change->cluster);
	CODEC_RAW(codec, change->hash_secret);
	CODEC_RAW(codec, change->admin_spki_sha256);
	map_region_codec(codec, &change->region);
	node_codec(codec, &change->node);
}

static void head_codec(struct codec codec, struct change *change)
{
	bool of_access_log = change->state == HEAD_OF_ACCESS_LOG;

	codec_u64(codec, &change->node.id);
	ledger_head_codec(codec, &change->node.ledger);
	codec_tail_flag(codec, &of_access_log);
	CODEC_SET(codec, change->state, of_access_log ? HEAD_OF_ACCESS_LOG : 0);
}

static void report_codec(struct codec codec, struct change *change)
{
	codec_u64(codec, &change->shard);
	codec_u64(codec, &change->operation);
	codec_u64(codec, &change->generation);
	codec_u64(codec, &change->membership_index);
	codec_u64(codec, &change->target_node);
	codec_u64(codec, &change->keys_found);
	codec_u64(codec, &change->version);
	CODEC_COUNT(codec, uint8_t, change->replica_count, REPLICAS_MAX);
	map_replicas_codec(codec, false, change->replicas, change->replica_count);
}

static void move_report_codec(struct codec codec, struct change *change)
{
	codec_u64(codec, &change->shard);
	codec_u64(codec, &change->operation);
	codec_u64(codec, &change->keys_found);
	codec_enum(codec, &change->phase, PHASE_NONE, PHASE_ABORT);
	if (CODEC_TAIL(codec, change->generation != 0)) {
		codec_u64(codec, &change->generation);
		codec_u64(codec, &change->version);
		codec_enum(codec, &change->state, COPY_STEP_DONE, COPY_NO_ROOM);
		if (change->state == COPY_NO_ROOM)
			codec_u64(codec, &change->target_node);
		CODEC_CHECK(codec, change->generation != 0);
	}
}

static void authority_codec(struct codec codec, struct change *change)
{
	CODEC_TEXT(codec, change->name);
	codec_enum(codec, &change->state, AUTHORITY_START, AUTHORITY_CANCEL);
	codec_bool(codec, &change->forced);
	CODEC_RAW(codec, change->asker_spki_sha256);
	map_authority_codec(codec, &change->authority);
}

static void away_codec(struct codec codec, struct change *change)
{
	CODEC_COUNT(codec, uint16_t, change->away_count, MAP_NODES_MAX);
	codec_u64s(codec, change->away, change->away_count);
}

static enum status body_codec(struct codec codec, const struct change_scratch *scratch, struct change *change)
{
	switch ((enum change_kind)change->kind) {
	case CHANGE_INIT:
		init_codec(codec, change);
		return STATUS_OK;
	case CHANGE_REGION_ADD:
		map_region_codec(codec, &change->region);
		return STATUS_OK;
	case CHANGE_NODE_ADMIT:
	case CHANGE_NODE_ADDRESSES:
		node_codec(codec, &change->node);
		return STATUS_OK;
	case CHANGE_APPLY:
	case CHANGE_BINDING_SET:
	case CHANGE_BINDING_UNSET:
		return rules_codec(codec, scratch, change);
	case CHANGE_SHARD_PLACE:
	case CHANGE_SHARD_LEAD:
	case CHANGE_SHARD_REPORT:
	case CHANGE_FENCE_REPORT:
	case CHANGE_META_REPORT:
		report_codec(codec, change);
		return STATUS_OK;
	case CHANGE_LEDGER_HEAD:
		head_codec(codec, change);
		return STATUS_OK;
	case CHANGE_NODE_STATE:
	case CHANGE_REGION_STATE:
	case CHANGE_NODE_REMOVE:
	case CHANGE_REGION_REMOVE:
		codec_u64(codec, &change->target_node);
		CODEC_TEXT(codec, change->name);
		codec_u8(codec, &change->state);
		away_codec(codec, change);
		return STATUS_OK;
	case CHANGE_MOVE_REPORT:
		move_report_codec(codec, change);
		return STATUS_OK;
	case CHANGE_CANCEL:
		codec_u64(codec, &change->operation);
		return STATUS_OK;
	case CHANGE_SHARD_SPLIT:
	case CHANGE_SHARD_MERGE:
		codec_u64(codec, &change->shard);
		codec_u64(codec, &change->merged);
		return STATUS_OK;
	case CHANGE_REBALANCE:
		away_codec(codec, change);
		return STATUS_OK;
	case CHANGE_AUTHORITY:
		authority_codec(codec, change);
		return STATUS_OK;
	case CHANGE_NODE_ISSUER:
		codec_u64(codec, &change->node.id);
		CODEC_RAW(codec, change->node.issuer_spki_sha256);
		return STATUS_OK;
	case CHANGE_NODE_FEATURES:
		features_codec(codec, &change->node);
		return STATUS_OK;
	case CHANGE_FEATURE_LEVEL:
		codec_u8(codec, &change->feature_level);
		away_codec(codec, change);
		return STATUS_OK;
	case CHANGE_POLICY_DELETE:
		CODEC_TEXT(codec, change->name);
		return STATUS_OK;
	case CHANGE_AUTOPILOT_PAUSE:
		codec_u8(codec, &change->state);
		return STATUS_OK;
	case CHANGE_AUTOPILOT_DECISION:
		decision_codec(codec, &change->decision);
		return STATUS_OK;
	case CHANGE_BACKUP:
	case CHANGE_BACKUP_STEP:
		codec_bytes(codec, &change->backup, UINT32_MAX);
		return STATUS_OK;
	case CHANGE_SHARD_RECOVER:
		codec_u64(codec, &change->shard);
		away_codec(codec, change);
		return STATUS_OK;
	case CHANGE_HASH_SECRET:
	case CHANGE_ALIAS_SECRET:
		CODEC_RAW(codec, change->hash_secret);
		return STATUS_OK;
	case CHANGE_ACCESS:
		access_change_codec(codec, &change->access);
		return STATUS_OK;
	case CHANGE_SIGNING:
		codec_enum(codec, &change->state, 0, 1);
		codec_u64(codec, &change->generation);
		return STATUS_OK;
	case CHANGE_CONSENT:
		consent_action_codec(codec, &change->state, &change->consent);
		return STATUS_OK;
	case CHANGE_RESTORE:
	case CHANGE_RESTORE_STEP:
		codec_u64(codec, &change->target_node);
		codec_bytes(codec, &change->backup, UINT32_MAX);
		away_codec(codec, change);
		return STATUS_OK;
	case CHANGE_FEED_CREATE:
	case CHANGE_FEED_DELETE:
		feed_definition_codec(codec, &change->feed);
		return STATUS_OK;
	}
	return STATUS_UNSUPPORTED;
}

/* `scratch` is NULL when writing. Malformed input is reported in the unpacker, and takes precedence over the status. */
static enum status change_codec(struct codec codec, const struct change_scratch *scratch, struct change *change)
{
	bool is_signed = change->signature.value.size > 0;

	codec_constant(codec, CHANGE_FORMAT);
	codec_u8(codec, &change->kind);
	CODEC_FLAGS(codec, &change->dry_run, &is_signed);
	codec_u64(codec, &change->epoch);
	codec_u64(codec, &change->plan);
	codec_u64(codec, &change->now_us);
	if (is_signed) {
		CODEC_RAW(codec, change->signed_digest);
		signature_codec(codec, &change->signature);
		CODEC_CHECK(codec, change->signature.value.size > 0);
	}
	return codec_failed(codec) ? STATUS_INVALID : body_codec(codec, scratch, change);
}

void change_encode(const struct change *change, struct packer *packer)
{
	const enum status status = change_codec(codec_writer(packer), NULL, (struct change *)change);

	assert(status == STATUS_OK);
}

enum status change_decode(struct bytes bytes, const struct change_scratch *scratch, struct change *change)
{
	const uint8_t format = bytes.size > 0 ? *(const uint8_t *)bytes.data : 0;
	struct unpacker unpacker;

	memset(change, 0, sizeof(*change));
	if (format != CHANGE_FORMAT)
		return format == 0 ? STATUS_INVALID : STATUS_UNSUPPORTED;
	unpack_init(&unpacker, bytes);
	const enum status status = change_codec(codec_reader(&unpacker), scratch, change);

	return unpacker.bad || (status == STATUS_OK && !unpack_end(&unpacker)) ? STATUS_INVALID : status;
}
