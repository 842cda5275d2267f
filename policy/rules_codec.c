/* Encodes a policy for meta's log and the map. The fields of the first release have fixed positions, and the later ones
 * follow from the table in field.h. A decoded policy has passed policy_malformed(). Pure. */
#include <assert.h>

#include "policy/field.h"
#include "policy/rules_internal.h"

/* 2 added follow and isolated, 3 witness_in, 4 erase_within, 5 ttl: each while the map that holds policies had a
 * version of its own that is refused now, so no other one is met. */
enum { POLICY_VERSION = 5 };
enum { POLICY_VERSION_SHARDS = 6 }; /* Appends `shards`. Written only if that differs from the default. */
/* Version 6, then a byte of flags and the fields that they announce. Written only if one is set. */
enum { POLICY_VERSION_EXTENDED = 7 };

/* The rules of version 5, without what meta assigns. */
static void rules_codec(struct codec codec, struct policy *policy)
{
	CODEC_TEXT(codec, policy->name);
	selectors_codec(codec, &policy->store_in);
	selectors_codec(codec, &policy->never_in);
	selectors_codec(codec, &policy->lead_in);
	selectors_codec(codec, &policy->read_from);
	selectors_codec(codec, &policy->write_from);
	CODEC_COUNT(codec, uint8_t, policy->copy_in_count, COPY_RULES_MAX);
	for (unsigned i = 0; i < policy->copy_in_count; i++) {
		selector_codec(codec, &policy->copy_in[i].in);
		codec_u8(codec, &policy->copy_in[i].copies);
	}
	codec_u8(codec, &policy->copies);
	codec_u8(codec, &policy->spread);
	codec_u8(codec, &policy->survive);
	codec_u8(codec, &policy->ack);
	codec_u8(codec, &policy->ack_count);
	selectors_codec(codec, &policy->ack_areas);
	codec_u8(codec, &policy->reads);
	codec_u8(codec, &policy->transit);
	codec_bool(codec, &policy->follow);
	codec_u32(codec, &policy->isolated_stale_ms);
	selectors_codec(codec, &policy->witness_in);
	codec_u32(codec, &policy->erase_within_s);
	codec_u64(codec, &policy->ttl_ms);
}

/* The default is encoded as 0. */
static void shards_codec(struct codec codec, struct policy *policy)
{
	uint16_t shards = policy->shards == SHARDS_PER_POLICY ? 0 : policy->shards;

	codec_u16(codec, &shards);
	CODEC_CHECK(codec, shards != SHARDS_PER_POLICY);
	CODEC_SET(codec, policy->shards, shards);
}

/* The flags of the extensions that the policy sets and the feature level has. */
static uint8_t flags_of(const struct policy *policy, uint8_t level)
{
	unsigned flags = 0;

	for (const struct field_spec *field = policy_fields; field < policy_fields + policy_field_count; field++) {
		if (field->extension.level != 0 && field->extension.level <= level && field_is_set(field, policy))
			flags |= 1U << field->extension.flag;
	}
	return (uint8_t)flags;
}

static void extensions_codec(struct codec codec, struct policy *policy, uint8_t level)
{
	uint8_t flags = flags_of(policy, level);

	codec_u8(codec, &flags);
	for (unsigned flag = 0; flags >> flag != 0; flag++) {
		if ((flags >> flag & 1) == 0)
			continue;
		const struct field_spec *field = field_with_flag(flag);

		/* Released readers accept the fields of level 2 at any level. */
		CODEC_REQUIRE(codec, field != NULL && (flag < FIELD_FLAG_LATER || field->extension.level <= level));
		if (field != NULL)
			field_codec(codec, field, policy);
	}
}

/* The oldest version that can hold those fields of the policy that the feature level has. */
static uint8_t version_of(const struct policy *policy, uint8_t level)
{
	if (level < FEATURE_SCALE)
		return POLICY_VERSION;
	if (flags_of(policy, level) != 0)
		return POLICY_VERSION_EXTENDED;
	return policy_shards(policy) == SHARDS_PER_POLICY ? POLICY_VERSION : POLICY_VERSION_SHARDS;
}

enum status policy_codec(struct codec codec, struct policy *policy, uint8_t level)
{
	CODEC_CLEAR(codec, policy);
	uint8_t version = version_of(policy, level);

	codec_u8(codec, &version);
	if (codec.in && !codec.in->bad && (version < POLICY_VERSION || version > POLICY_VERSION_EXTENDED)) {
		codec.in->bad = true;
		return STATUS_UNSUPPORTED;
	}
	codec_u64(codec, &policy->id);
	codec_u64(codec, &policy->epoch);
	rules_codec(codec, policy);
	if (version >= POLICY_VERSION_SHARDS)
		shards_codec(codec, policy);
	if (version == POLICY_VERSION_EXTENDED)
		extensions_codec(codec, policy, level);
	CODEC_CHECK(codec, version == version_of(policy, FEATURE_NEWEST) && !policy_malformed(policy));
	if (!codec_failed(codec))
		return STATUS_OK;
	CODEC_CLEAR(codec, policy);
	return STATUS_INVALID;
}

void policy_encode(const struct policy *policy, struct packer *packer)
{
	policy_codec(codec_writer(packer), (struct policy *)policy, FEATURE_NEWEST);
}

void policy_encode_level1(const struct policy *policy, struct packer *packer)
{
	policy_codec(codec_writer(packer), (struct policy *)policy, FEATURE_FIRST);
}

enum status policy_decode(struct unpacker *unpacker, struct policy *policy)
{
	return policy_codec(codec_reader(unpacker), policy, FEATURE_NEWEST);
}
