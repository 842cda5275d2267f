/* The operations on policy fields of the common types, and the checks of a whole policy that follow from the table. */
#include "policy/field.h"

#include <assert.h>

#include "base/units.h"
#include "policy/rules_internal.h"

const struct field_spec *field_with_flag(unsigned flag)
{
	for (size_t i = 0; i < policy_field_count; i++) {
		if (policy_fields[i].extension.level != 0 && policy_fields[i].extension.flag == flag)
			return &policy_fields[i];
	}
	return NULL;
}

/* --- values ------------------------------------------------------------------------------------------------- */

const struct selectors *field_places(const struct field_spec *field, const struct policy *policy)
{
	assert(field->type == FIELD_TYPE_PLACES && field->member.size == sizeof(struct selectors));
	return struct_member_address(field->member, policy);
}

static bool is_omitted(const struct field_spec *field, const struct policy *policy)
{
	return (field->optional || field->extension.level != 0) && struct_member_load(field->member, policy) == 0;
}

uint64_t field_number(const struct field_spec *field, const struct policy *policy)
{
	return is_omitted(field, policy) ? field->standard : struct_member_load(field->member, policy);
}

bool field_is_set(const struct field_spec *field, const struct policy *policy)
{
	if (field->type == FIELD_TYPE_PLACES)
		return field_places(field, policy)->count > 0;
	return field_number(field, policy) != field->standard;
}

bool field_is_valid(const struct field_spec *field, const struct policy *policy)
{
	if (field->valid != NULL)
		return field->valid(policy);
	if (field->type == FIELD_TYPE_PLACES)
		return selectors_valid(field_places(field, policy)) && field_places(field, policy)->count >= field->min;
	const uint64_t number = field_number(field, policy);

	return is_omitted(field, policy) || (number >= field->min && number <= field->max);
}

bool field_is_equal(const struct field_spec *field, const struct policy *a, const struct policy *b)
{
	if (field->equal != NULL)
		return field->equal(a, b);
	if (field->type == FIELD_TYPE_PLACES)
		return selectors_equal(field_places(field, a), field_places(field, b));
	return field_number(field, a) == field_number(field, b);
}

bool field_is_at_least(const struct field_spec *field, const struct policy *a, const struct policy *b)
{
	return field_number(field, a) >= field_number(field, b);
}

bool field_is_at_most(const struct field_spec *field, const struct policy *a, const struct policy *b)
{
	return field_is_at_least(field, b, a);
}

/* --- bytes -------------------------------------------------------------------------------------------------- */

void field_codec(struct codec codec, const struct field_spec *field, struct policy *policy)
{
	void *value = struct_member_address(field->member, policy);

	if (field->codec != NULL)
		field->codec(codec, policy);
	else if (field->type == FIELD_TYPE_PLACES)
		selectors_codec(codec, value);
	else if (field->type == FIELD_TYPE_BOOLEAN)
		CODEC_SET(codec, *(bool *)value, true);
	else if (field->member.size == sizeof(uint8_t))
		codec_u8(codec, value);
	else if (field->member.size == sizeof(uint16_t))
		codec_u16(codec, value);
	else if (field->member.size == sizeof(uint32_t))
		codec_u32(codec, value);
	else
		codec_u64(codec, value);
	CODEC_CHECK(codec, field_is_set(field, policy));
}

struct bytes field_encode(const struct field_spec *field, const struct policy *policy, struct field_bytes *buffer)
{
	struct packer packer;

	pack_init(&packer, buffer->data, sizeof(buffer->data));
	field_codec(codec_writer(&packer), field, (struct policy *)policy);
	assert(!packer.overflow);
	return pack_result(&packer);
}

/* --- texts -------------------------------------------------------------------------------------------------- */

static void write_scalar(const struct field_spec *field, const struct policy *policy, struct text *text)
{
	const uint64_t number = field_number(field, policy);
	char duration[UNITS_TEXT_MAX];

	if (field->type == FIELD_TYPE_BOOLEAN)
		text_add(text, number != 0 ? "true" : "false");
	else if (field->type == FIELD_TYPE_WORD)
		text_add(text, field->word((unsigned)number));
	else if (field->type == FIELD_TYPE_DURATION && number != 0)
		text_add(text, format_duration(duration, sizeof(duration), number * field->unit_us));
	else
		text_add_u64(text, number);
}

void field_write(const struct field_spec *field, const struct policy *policy, struct text *text)
{
	if (field->write != NULL)
		field->write(policy, text);
	else if (field->type == FIELD_TYPE_PLACES)
		selectors_write(field_places(field, policy), text);
	else
		write_scalar(field, policy, text);
}

void field_describe(const struct field_spec *field, const struct policy *policy, struct text *text)
{
	if (field->describe != NULL)
		field->describe(policy, text);
	if (field->summary == NULL || !field_is_set(field, policy))
		return;
	text_add(text, "; ");
	text_add(text, field->summary);
	if (field->type == FIELD_TYPE_PLACES) {
		selectors_describe(" ", field_places(field, policy), text);
	} else if (field->type != FIELD_TYPE_BOOLEAN) {
		text_add(text, " ");
		write_scalar(field, policy, text);
	}
}

/* --- whole policies ----------------------------------------------------------------------------------------- */

static bool name_valid(const char *name)
{
	const char *end = memchr(name, 0, POLICY_NAME_MAX);

	if (end == NULL || end == name || name[0] == '-')
		return false;
	for (const char *c = name; c < end; c++) {
		if (!((*c >= 'a' && *c <= 'z') || (*c >= '0' && *c <= '9') || *c == '-'))
			return false;
	}
	return true;
}

const char *policy_malformed(const struct policy *policy)
{
	if (!name_valid(policy->name))
		return "name";
	for (const struct field_spec *field = policy_fields; field < policy_fields + policy_field_count; field++) {
		if (!field_is_valid(field, policy))
			return field->part_of != NULL ? field->part_of : field->name;
	}
	return NULL;
}

bool policy_equal(const struct policy *a, const struct policy *b)
{
	bool equal = strcmp(a->name, b->name) == 0;

	for (size_t i = 0; equal && i < policy_field_count; i++)
		equal = field_is_equal(&policy_fields[i], a, b);
	return equal;
}

bool policy_fits_level(const struct policy *policy, uint8_t level, struct flaw *flaw)
{
	static const char upgrade[] = ", or upgrade all nodes and run `domctl cluster upgrade finalize`";
	char number[NUMBER_TEXT_MAX], current[NUMBER_TEXT_MAX];

	/* The newest field first, since it needs the highest level. */
	for (unsigned flag = FIELD_FLAGS_MAX; flag-- > 0;) {
		const struct field_spec *field = field_with_flag(flag);

		if (field == NULL || level >= field->extension.level || field->extension.own_refusal ||
			!field_is_set(field, policy))
			continue;
		const struct field_extension *extension = &field->extension;

		return flaw_set(flaw, policy,
			REASON("policy ", policy->name, " sets ", extension->written ? extension->written : field->name,
				", which needs feature level ", number_text(number, extension->level)),
			CURE(extension->undo ? extension->undo : "remove the key", upgrade));
	}
	if (policy_shards(policy) == SHARDS_PER_POLICY || level >= FEATURE_SCALE)
		return true;
	return flaw_set(flaw, policy,
		REASON("policy ", policy->name, " sets shards: ", number_text(number, policy->shards),
			", which needs feature level 2; the cluster is at level ", number_text(current, level)),
		CURE("remove the key", upgrade));
}
