/* The table of change kinds, and their encoding. What a kind does not carry decodes as zero, so two replicas that
 * decode the same bytes hold the same struct. Decoding checks only the form; meta decides whether a change makes sense.
 * Pure.
 */
#include "policy/map/change.h"

#include "policy/map/host.h"
#include "policy/map/codec.h"

enum { CHANGE_FORMAT = 8 };

/* Compiles only for a uint64_t. */
#define ID_AT(member)			  _Generic(((struct change *)NULL)->member, uint64_t : offsetof(struct change, member))
#define INFO_ROW(name, number, body, ...) [name] = { __VA_ARGS__ },

const struct change_info change_kinds[CHANGE_KIND_LAST + 1] = { CHANGE_KIND_LIST(INFO_ROW) };

static uint64_t id_at(const struct change *change, uint32_t offset)
{
	uint64_t id = 0;

	if (offset != 0)
		memcpy(&id, (const uint8_t *)change + offset, sizeof(id));
	return id;
}

uint64_t change_node_id(const struct change *change)
{
	return id_at(change, change_info(change->kind)->node_at);
}

uint64_t change_shard_id(const struct change *change)
{
	return id_at(change, change_info(change->kind)->shard_at);
}

struct change change_report_step(struct change_move step)
{
	if (step.phase != PHASE_FENCE)
		return (struct change){ .kind = CHANGE_MOVE_REPORT, .move = step };
	return (struct change){ .kind = CHANGE_FENCE_REPORT,
		.shard.id = step.shard,
		.shard.operation = step.operation,
		.shard.keys_found = step.keys_found,
		.shard.version = step.version };
}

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

static void init_codec(struct codec codec, struct change_init *init)
{
	CODEC_TEXT(codec, init->name);
	CODEC_RAW(codec, init->cluster);
	CODEC_RAW(codec, init->hash_secret);
	CODEC_RAW(codec, init->admin_spki_sha256);
	map_region_codec(codec, &init->region);
	node_codec(codec, &init->node);
}

static void shard_codec(struct codec codec, struct change_shard *shard)
{
	codec_u64(codec, &shard->id);
	codec_u64(codec, &shard->operation);
	codec_u64(codec, &shard->generation);
	codec_u64(codec, &shard->membership_index);
	codec_u64(codec, &shard->leader);
	codec_u64(codec, &shard->keys_found);
	codec_u64(codec, &shard->version);
	CODEC_COUNT(codec, uint8_t, shard->replica_count, REPLICAS_MAX);
	map_replicas_codec(codec, false, shard->replicas, shard->replica_count);
}

static void ledger_codec(struct codec codec, struct change_ledger *ledger)
{
	codec_u64(codec, &ledger->node);
	ledger_head_codec(codec, &ledger->head);
	codec_tail_flag(codec, &ledger->of_access_log);
}

static void drain_codec(struct codec codec, struct change_drain *drain)
{
	codec_u64(codec, &drain->node);
	CODEC_TEXT(codec, drain->region);
	codec_u8(codec, &drain->state);
}

static void move_codec(struct codec codec, struct change_move *move)
{
	codec_u64(codec, &move->shard);
	codec_u64(codec, &move->operation);
	codec_u64(codec, &move->keys_found);
	codec_enum(codec, &move->phase, PHASE_NONE, PHASE_ABORT);
	if (CODEC_TAIL(codec, move->phase_epoch != 0)) {
		codec_u64(codec, &move->phase_epoch);
		codec_u64(codec, &move->version);
		codec_enum(codec, &move->outcome, COPY_STEP_DONE, COPY_NO_ROOM);
		if (move->outcome == COPY_NO_ROOM)
			codec_u64(codec, &move->full_node);
		CODEC_CHECK(codec, move->phase_epoch != 0);
	}
}

static void range_codec(struct codec codec, struct change_range *range)
{
	codec_u64(codec, &range->shard);
	codec_u64(codec, &range->merged);
}

static void rotation_codec(struct codec codec, struct change_rotation *rotation)
{
	CODEC_TEXT(codec, rotation->region);
	codec_enum(codec, &rotation->step, AUTHORITY_START, AUTHORITY_CANCEL);
	codec_bool(codec, &rotation->forced);
	CODEC_RAW(codec, rotation->asker_spki_sha256);
	map_authority_codec(codec, &rotation->authority);
}

static void issuer_codec(struct codec codec, struct map_node *node)
{
	codec_u64(codec, &node->id);
	CODEC_RAW(codec, node->issuer_spki_sha256);
}

static void encoded_codec(struct codec codec, struct bytes *encoded)
{
	codec_bytes(codec, encoded, UINT32_MAX);
}

static void signing_codec(struct codec codec, struct change_signing *signing)
{
	codec_bool(codec, &signing->required);
	codec_u64(codec, &signing->sequence);
}

static void consent_codec(struct codec codec, struct change_consent *consent)
{
	consent_action_codec(codec, &consent->action, &consent->record);
}

static void restore_codec(struct codec codec, struct change_restore *restore)
{
	codec_u64(codec, &restore->node);
	encoded_codec(codec, &restore->encoded);
}

static void taken_codec(struct codec codec, struct change_taken *taken)
{
	codec_u64(codec, &taken->shard);
	codec_u64(codec, &taken->range_epoch);
}

static void finalized_codec(struct codec codec, struct change_finalized *finalized)
{
	codec_u64(codec, &finalized->node);
	codec_u8(codec, &finalized->step);
	codec_u64(codec, &finalized->unit);
}

static void away_codec(struct codec codec, struct change *change)
{
	CODEC_COUNT(codec, uint16_t, change->away_count, MAP_NODES_MAX);
	codec_u64s(codec, change->away, change->away_count);
}

#define BODY(member, description) description(codec, &change->member)
#define RAW_BODY(member)	  CODEC_RAW(codec, change->member)
#define TEXT_BODY(member)	  CODEC_TEXT(codec, change->member)
#define NO_BODY			  (void)0
#define BODY_CASE(name, number, body, ...)                                                                             \
	case name:                                                                                                     \
		body;                                                                                                  \
		break;

static enum status body_codec(struct codec codec, const struct change_scratch *scratch, struct change *change)
{
	switch (change->kind) {
		CHANGE_KIND_LIST(BODY_CASE) /* NOLINT(bugprone-branch-clone): kinds share bodies */
	default:
		return STATUS_UNSUPPORTED;
	}
	const bool has_away = change_has_trait(change->kind, CHANGE_HAS_AWAY);

	if (has_away)
		away_codec(codec, change);
	const enum status status =
		change_has_trait(change->kind, CHANGE_HAS_RULES) ? rules_codec(codec, scratch, change) : STATUS_OK;

	if (status == STATUS_OK && !has_away && change_has_trait(change->kind, CHANGE_NOTES_AWAY) &&
		CODEC_TAIL(codec, change->away_count > 0)) {
		away_codec(codec, change);
		CODEC_CHECK(codec, change->away_count > 0);
	}
	return status;
}

/* `scratch` is NULL when writing. Malformed input is reported in the unpacker, and takes precedence over the status. */
static enum status change_codec(struct codec codec, const struct change_scratch *scratch, struct change *change)
{
	bool is_signed = change->signature.value.size > 0;

	codec_constant(codec, CHANGE_FORMAT);
	codec_u8(codec, &change->kind);
	CODEC_FLAGS(codec, &change->dry_run, &is_signed, &change->awaits_nodes);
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
