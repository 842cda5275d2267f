/* Reads policy files. The table in policy/field.h gives the keys of a policy, and the type and range of each. Only the
 * fields with a syntax of their own have a reader here. */
#include "config/policy_file.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "base/units.h"
#include "config/schema.h"
#include "config/sections.h"
#include "config/subject_binding.h"
#include "policy/backup/doubts.h"
#include "policy/field.h"
#include "policy/prefix_lint.h"
#include "policy/map/resolve.h"
#include "policy/map/subject_binding.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* Suggests a valid spelling for "EU", "eu_west_1", "/eu/" or "eu/" followed by a star. */
static bool suggest_spelling(const char *written, char *cure, size_t capacity)
{
	char text[SELECTOR_TEXT_MAX];
	struct selector selector;
	size_t size = 0;
	for (written += strspn(written, "/ "); *written && size + 1 < sizeof(text); written++)
		text[size++] = (char)(*written == '_' ? '-' : tolower((unsigned char)*written));
	while (size > 0 && strchr("/* ", text[size - 1]))
		size--;
	text[size] = '\0';
	if (*written || !selector_parse(text, &selector, NULL) || selector.kind != SELECTOR_PLACE ||
		text[size - 1] == '-')
		return false;
	snprintf(cure, capacity, "did you mean %s?", text);
	return true;
}

static bool read_selector(struct schema_reader *reader, const struct yaml_node *node, struct selector *selector)
{
	const char *why = NULL;
	if (!schema_is_text(reader, node, "a place, a tag or \"*\""))
		return false;
	if (selector_parse(node->text, selector, &why))
		return true;
	char quoted[YAML_QUOTE_MAX], cure[SELECTOR_TEXT_MAX + 16];
	yaml_fault(reader->errors, reader->source, node,
		suggest_spelling(node->text, cure, sizeof(cure))
			? cure
			: "write a place (eu/ie), a region's tag (cloud=aws) or \"*\"",
		yaml_quote(quoted, bytes_of(node->text, node->size)), ": ", why, NULL);
	return false;
}

static bool read_selectors(struct schema_reader *reader, const struct yaml_node *node, struct selectors *selectors)
{
	struct yaml_node single[2];
	node = schema_as_list(node, single);
	if (!schema_is_list(reader, node, "a list of places"))
		return false;
	if (node->count > SELECTORS_MAX)
		return schema_fault(reader, node, "use a broader place or a tag", "more than 16 places in one list");
	bool ok = true;
	selectors->count = 0;
	for (const struct yaml_node *item = node->first; item; item = item->next)
		ok = read_selector(reader, item, &selectors->at[selectors->count++]) && ok;
	return ok;
}

static bool read_copy_count(struct schema_reader *reader, const struct yaml_node *node, uint8_t *copies)
{
	uint64_t number;
	static_assert(COPIES_MAX == 7, "the text below says it");
	if (!schema_number(reader, node, "a number from 1 to 7", 1, COPIES_MAX, &number))
		return false;
	*copies = (uint8_t)number;
	return true;
}

static bool read_copy_in(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	if (!schema_is_map(reader, node, "a map of places to numbers, like { eu/de: 1 }"))
		return false;
	if (node->count > COPY_RULES_MAX)
		return schema_fault(reader, node, "use at most 8", "more than 8 places in copy_in");
	bool ok = schema_no_duplicates(reader, node);
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		struct copy_rule *rule = &policy->copy_in[policy->copy_in_count++];
		ok = read_selector(reader, entry->key, &rule->in) && ok;
		ok = read_copy_count(reader, entry, &rule->copies) && ok;
	}
	return ok;
}

static bool read_ack(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	static const char *const known[] = { "copies", "regions", "all_of" };
	static const char cure[] = "write majority, { copies: 2 }, { regions: 2 } or { all_of: [eu/de, eu/fr] }";
	policy->ack = ACK_MAJORITY;
	if (schema_is_keyword(node, "majority"))
		return true;
	if (node->kind != YAML_MAP)
		return schema_mistake(reader, node, "an ack rule", cure);
	if (node->count != 1)
		return schema_fault(reader, node, cure, "ack takes exactly one rule");
	const struct yaml_node *rule = node->first;
	if (schema_is(rule->key, "copies")) {
		policy->ack = ACK_COPIES;
		return read_copy_count(reader, rule, &policy->ack_count);
	}
	if (schema_is(rule->key, "regions")) {
		policy->ack = ACK_REGIONS;
		return read_copy_count(reader, rule, &policy->ack_count);
	}
	if (!schema_is(rule->key, "all_of"))
		return schema_unknown(reader, rule->key, "in ack", known, COUNT(known));
	policy->ack = ACK_ALL_OF;
	if (!read_selectors(reader, rule, &policy->ack_areas))
		return false;
	if (policy->ack_areas.count == 0 || policy->ack_areas.count > AREAS_MAX)
		return schema_fault(
			reader, rule, "list 1 to 8 places", "the number of places in all_of is out of range");
	return true;
}

static bool read_local_in(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	static const char *const known[] = { "local_in" };
	static const char cure[] = "write leader, local or { local_in: [us, eu] }";
	if (node->kind != YAML_MAP)
		return schema_mistake(reader, node, "a reads rule", cure);
	if (node->count != 1)
		return schema_fault(reader, node, cure, "reads takes exactly one rule");
	const struct yaml_node *rule = node->first;
	if (!schema_is(rule->key, "local_in"))
		return schema_unknown(reader, rule->key, "in reads", known, COUNT(known));
	policy->reads = READS_LOCAL;
	if (!read_selectors(reader, rule, &policy->local_in))
		return false;
	return policy->local_in.count > 0 ||
	       schema_fault(reader, rule, "list at least one place, or write reads: leader", "local_in is empty");
}

static bool read_reads(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	static const char *const words[] = { "leader", "local" };
	size_t at;
	if (node->kind != YAML_SCALAR)
		return read_local_in(reader, node, policy);
	if (!schema_word(reader, node, words, COUNT(words), &at))
		return false;
	policy->reads = at == 0 ? READS_LEADER : READS_LOCAL;
	return true;
}

static bool read_owners(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	if (!read_selectors(reader, node, &policy->owners))
		return false;
	for (unsigned i = 0; i < policy->owners.count; i++) {
		const struct selector *owner = &policy->owners.at[i];
		bool repeated = false;

		for (unsigned j = 0; j < i; j++)
			repeated |= strcmp(policy->owners.at[j].text, owner->text) == 0;
		if (owner->kind == SELECTOR_PLACE && !repeated)
			continue;
		yaml_fault(reader->errors, reader->source, node, "name each region once, such as owners: [eu-west-1]",
			"owner ", owner->text, repeated ? " is listed twice" : " is not a region", NULL);
		return false;
	}
	return true;
}

static bool read_isolated(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	policy->isolated_stale_ms = 0;
	if (schema_is_keyword(node, "refuse"))
		return true;
	if (node->kind != YAML_MAP || node->count != 1 || !schema_is(node->first->key, "stale"))
		return schema_mistake(reader, node, "refuse or { stale: 30s }", NULL);
	const struct yaml_node *stale = node->first;
	uint64_t us;
	if (stale->kind != YAML_SCALAR || !parse_duration_us(stale->text, &us))
		return schema_mistake(
			reader, stale, "a duration", "write a number with a unit, such as 500ms or 1m30s");
	if (us < 1000 || us > (uint64_t)ISOLATED_STALE_MS_MAX * 1000)
		return schema_mistake(
			reader, stale, "a duration from 1ms to 24h", "to disable stale reads, write isolated: refuse");
	policy->isolated_stale_ms = (uint32_t)(us / 1000);
	return true;
}

static bool read_access_log_limit(struct schema_reader *reader, const struct yaml_node *entry, struct policy *policy)
{
	static const char *const known[] = { "keep", "size" };
	uint64_t value;
	if (schema_is(entry->key, "keep")) {
		if (entry->kind != YAML_SCALAR || !parse_duration_us(entry->text, &value) || value % 1000000 != 0 ||
			value / 1000000 < ACCESS_LOG_KEEP_S_MIN || value / 1000000 > ACCESS_LOG_KEEP_S_MAX)
			return schema_mistake(reader, entry, "a whole number of seconds from 10s to 3660d",
				"set how long access records are kept, such as 90d");
		policy->access_log_keep_s = (uint32_t)(value / 1000000);
		if (retention_is_implausible(policy->access_log_keep_s))
			schema_warn(reader, entry, "keeps the access log for less than a day", SHORT_RETENTION_FIX);
		return true;
	}
	if (!schema_is(entry->key, "size"))
		return schema_unknown(reader, entry->key, "access_log", known, COUNT(known));
	if (entry->kind != YAML_SCALAR || !parse_size(entry->text, &value) || value >> 20 == 0 ||
		value > (uint64_t)ACCESS_LOG_MIB_MAX << 20)
		return schema_mistake(reader, entry, "a size from 1MiB to 64GiB",
			"set the limit of the access log on each node, such as 1GiB");
	policy->access_log_mib = (uint32_t)(value >> 20);
	return true;
}

static bool read_access_log(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	if (schema_is_false(node))
		return true;
	if (node->kind != YAML_MAP && !schema_is_true(node))
		return schema_mistake(reader, node, "true, false or { keep: 90d, size: 1GiB }", NULL);
	policy->access_log_keep_s = ACCESS_LOG_KEEP_S_DEFAULT;
	policy->access_log_mib = ACCESS_LOG_MIB_DEFAULT;
	if (node->kind != YAML_MAP)
		return true;
	bool good = schema_no_duplicates(reader, node);
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next)
		good = read_access_log_limit(reader, entry, policy) && good;
	return good;
}

static bool read_follow(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	policy->follow = schema_is_true(node);
	policy->follow_auto = schema_is(node, "auto");
	return policy->follow || policy->follow_auto || schema_is_false(node) ||
	       schema_mistake(reader, node, "auto, true or false", NULL);
}

static bool read_duration(
	struct schema_reader *reader, const struct yaml_node *node, const struct field_spec *field, uint64_t *value)
{
	uint64_t us;

	if (node->kind != YAML_SCALAR || !parse_duration_us(node->text, &us))
		return schema_mistake(reader, node, "a duration", field->errors.syntax_cure);
	*value = us / field->unit_us;
	return (us % field->unit_us == 0 && *value >= field->min && *value <= field->max) ||
	       schema_mistake(reader, node, field->errors.range, field->errors.range_cure);
}

/* Whether a valid duration uses years or months. No other unit starts with y or mo. */
static bool has_calendar_unit(const char *text)
{
	for (const char *c = text + 1; *c != '\0'; c++) {
		if (!isalpha((unsigned char)c[-1]) && (strncasecmp(c, "y", 1) == 0 || strncasecmp(c, "mo", 2) == 0))
			return true;
	}
	return false;
}

/* Elsewhere a year has 365 days and a month 30. Here both are as long as the calendar can make them. */
static bool read_retain(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy)
{
	const struct field_spec *field = field_with_flag(FIELD_FLAG_RETAIN);
	uint64_t seconds = 0;

	if (!read_duration(reader, node, field, &seconds))
		return false;
	if (has_calendar_unit(node->text)) {
		const char *unit = node->text + strspn(node->text, "0123456789 ");
		const uint32_t count = (uint32_t)strtoul(node->text, NULL, 10);
		const uint32_t months = tolower((unsigned char)*unit) == 'y' ? 12 * count : count;

		if (strpbrk(unit, "0123456789") != NULL)
			return schema_mistake(reader, node, "a whole number of years or of months",
				"use one unit and no fraction, such as 10y, 18mo or 550d");
		seconds = retain_years_s(months / 12) + (uint64_t)(months % 12) * 31 * 86400;
	}
	if (seconds > field->max)
		return schema_mistake(reader, node, field->errors.range, field->errors.range_cure);
	policy->retain_s = (uint32_t)seconds;
	if (retention_is_implausible(policy->retain_s))
		schema_warn(reader, node, "retains keys for less than a day", SHORT_RETENTION_FIX);
	return true;
}

static const struct {
	const char *name;
	bool (*read)(struct schema_reader *reader, const struct yaml_node *node, struct policy *policy);
} own_readers[] = {
	{ "copy_in", read_copy_in },
	{ "ack", read_ack },
	{ "reads", read_reads },
	{ "follow", read_follow },
	{ "isolated", read_isolated },
	{ "access_log", read_access_log },
	{ "owners", read_owners },
	{ "retain", read_retain },
};

static bool read_number(
	struct schema_reader *reader, const struct yaml_node *node, const struct field_spec *field, uint64_t *value)
{
	char range[64];

	snprintf(range, sizeof(range), "a number from %" PRIu64 " to %" PRIu64, field->min, field->max);
	return schema_number(reader, node, range, field->min, field->max, value);
}

static bool read_word(
	struct schema_reader *reader, const struct yaml_node *node, const struct field_spec *field, uint64_t *value)
{
	const char *words[8];
	const size_t count = field->max - field->min + 1;
	size_t position;

	assert(count <= COUNT(words));
	for (size_t i = 0; i < count; i++)
		words[i] = field->word((unsigned)(field->min + i));
	if (!schema_word(reader, node, words, count, &position))
		return false;
	*value = field->min + position;
	return true;
}

static bool read_value(struct schema_reader *reader, const struct yaml_node *node, const struct field_spec *field,
	struct policy *policy)
{
	uint64_t value = 0;
	bool ok = false;

	for (size_t i = 0; i < COUNT(own_readers); i++) {
		if (strcmp(own_readers[i].name, field->name) == 0)
			return own_readers[i].read(reader, node, policy);
	}
	switch (field->type) {
	case FIELD_TYPE_PLACES:
		return read_selectors(reader, node, struct_member_address(field->member, policy));
	case FIELD_TYPE_BOOLEAN:
		value = schema_is_true(node);
		ok = value || schema_is_false(node) || schema_mistake(reader, node, "true or false", NULL);
		break;
	case FIELD_TYPE_NUMBER:
		ok = read_number(reader, node, field, &value);
		break;
	case FIELD_TYPE_DURATION:
		ok = read_duration(reader, node, field, &value);
		break;
	case FIELD_TYPE_WORD:
		ok = read_word(reader, node, field, &value);
		break;
	}
	if (ok)
		struct_member_store(field->member, policy, value);
	return ok;
}

static bool refuse_unknown_field(struct schema_reader *reader, const struct yaml_node *key)
{
	const char *known[POLICY_FIELDS_MAX];
	size_t count = 0;

	if (schema_is(key, "local_in"))
		return schema_fault(reader, key, "write reads: { local_in: [us, eu] }", "local_in belongs under reads");
	/* The message lists `encrypted` after `follow`, unlike the table. */
	for (const struct field_spec *field = policy_fields; field < policy_fields + policy_field_count; field++) {
		if (field->part_of == NULL && strcmp(field->name, "encrypted") != 0)
			known[count++] = field->name;
		if (field->given == FIELD_FOLLOW)
			known[count++] = "encrypted";
	}
	return schema_unknown(reader, key, "in a policy", known, count);
}

static bool read_field(
	struct schema_reader *reader, const struct yaml_node *entry, struct policy *policy, uint32_t *given)
{
	for (const struct field_spec *field = policy_fields; field < policy_fields + policy_field_count; field++) {
		if (field->part_of == NULL && schema_is(entry->key, field->name)) {
			*given |= field->given;
			return read_value(reader, entry, field, policy);
		}
	}
	return refuse_unknown_field(reader, entry->key);
}

bool policy_file_read_name(struct schema_reader *reader, const struct yaml_node *node, const char *what, char *name)
{
	if (!schema_is_text(reader, node, what))
		return false;
	bool fits = node->size > 0 && node->size < POLICY_NAME_MAX && node->text[0] != '-';
	for (size_t i = 0; fits && i < node->size; i++) {
		char c = node->text[i];
		fits = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-';
	}
	if (!fits)
		return schema_mistake(reader, node, what, "use up to 63 of a-z, 0-9 and -, not starting with -");
	memcpy(name, node->text, node->size + 1);
	return true;
}

static bool read_policy(
	struct schema_reader *reader, const struct yaml_node *entry, struct policy *policy, uint32_t *given)
{
	if (!policy_file_read_name(reader, entry->key, "a policy name", policy->name))
		return false;
	policy->line = entry->key->line;
	if (!schema_is_map(reader, entry, "a map of rules"))
		return false;
	bool ok = schema_no_duplicates(reader, entry);
	for (const struct yaml_node *field = entry->first; field; field = field->next)
		ok = read_field(reader, field, policy, given) && ok;
	if (!ok)
		return false;
	policy_complete(policy, *given);
	struct flaw flaw = { 0 };
	bool sound = policy_check(policy, &flaw);
	if (sound && !policy_doubt(policy, &flaw))
		return true;
	if (!sound && policy_check_unresolved(policy, &flaw)) {
		sound = true;
		snprintf(flaw.cure, sizeof(flaw.cure),
			"this may not apply once region names are resolved; check with `domctl policy plan`");
	}
	struct yaml_node at = { .line = entry->key->line, .column = entry->key->column };
	if (flaw.line > 0 && flaw.column > 0)
		at = (struct yaml_node){ .line = flaw.line, .column = flaw.column };
	const uint32_t count = reader->errors->count;
	yaml_fault(reader->errors, reader->source, &at, flaw.cure, "policy ", policy->name, ": ", flaw.reason, NULL);
	if (count < reader->errors->count)
		reader->errors->at[count].warning = sound;
	return sound;
}

static bool read_policies(struct schema_reader *reader, const struct yaml_node *node, struct policy_file *file)
{
	if (!schema_is_map(reader, node, "a map of policies"))
		return false;
	if (node->count > MAP_POLICIES_MAX)
		return schema_fault(reader, node, "share policies between prefixes", "more than 1,000 policies");
	bool ok = schema_no_duplicates(reader, node);
	file->policies = calloc(node->count + 1, sizeof(*file->policies));
	file->given = calloc(node->count + 1, sizeof(*file->given));
	if (!file->policies || !file->given)
		return schema_fault(reader, node, NULL, "out of memory");
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		uint32_t at = file->policy_count++;
		ok = read_policy(reader, entry, &file->policies[at], &file->given[at]) && ok;
	}
	return ok;
}

/* Where the texts of bindings go; sized before for all of them. */
struct text_store {
	uint8_t *at;
	size_t left;
};

static bool add_key(struct schema_reader *reader, const struct yaml_node *key, bool exact, struct text_store *texts,
	struct policy_file *file)
{
	struct binding_text *binding = &file->bindings[file->binding_count];
	if (exact && key->size == 0)
		return schema_fault(reader, key, "write \"\": POLICY to bind all keys",
			"an exact binding cannot have an empty key");
	if (key->size > (exact ? (size_t)BINDING_KEY_MAX : (size_t)BINDING_PREFIX_MAX))
		return schema_fault(reader, key, "use at most 256 bytes for a prefix, or 4096 for an exact key",
			"the binding is too long");
	assert(key->size <= texts->left);
	memcpy(texts->at, key->text, key->size);
	binding->bytes = texts->at;
	binding->size = (uint32_t)key->size;
	texts->at += key->size;
	texts->left -= key->size;
	binding->exact = exact;
	file->binding_count++;
	return true;
}

static bool add_binding(struct schema_reader *reader, const struct yaml_node *key, const struct yaml_node *policy,
	bool exact, struct text_store *texts, struct policy_file *file)
{
	struct binding_text *binding = &file->bindings[file->binding_count];
	binding->line = policy->line;
	binding->column = policy->column;
	return policy_file_read_name(reader, policy, "a policy name", binding->policy) &&
	       add_key(reader, key, exact, texts, file);
}

static bool read_binding(
	struct schema_reader *reader, const struct yaml_node *entry, struct text_store *texts, struct policy_file *file)
{
	static const char *const known[] = { "exact", "prefix", "subject", "among" };
	if (entry->kind == YAML_SCALAR)
		return add_binding(reader, entry->key, entry, false, texts, file);
	if (entry->kind != YAML_MAP || entry->count == 0)
		return schema_mistake(
			reader, entry, "a policy name", "write \"prefix/\": POLICY, or \"key\": { exact: POLICY }");
	if (subject_binding_present(entry))
		return add_key(reader, entry->key, false, texts, file) &&
		       subject_binding_read(reader, entry, &file->bindings[file->binding_count - 1]);
	bool ok = schema_no_duplicates(reader, entry);
	for (const struct yaml_node *part = entry->first; ok && part; part = part->next) {
		if (schema_is(part->key, "exact") || schema_is(part->key, "prefix"))
			ok = add_binding(reader, entry->key, part, schema_is(part->key, "exact"), texts, file);
		else
			ok = schema_unknown(reader, part->key, "in a binding", known, COUNT(known));
	}
	return ok;
}

static bool refuse_binding_count(struct schema_reader *reader, const struct yaml_node *node, uint32_t count)
{
	char reason[64];
	struct text text;
	text_init(&text, reason, sizeof(reason));
	text_add(&text, "the file has ");
	text_add_u64(&text, count);
	text_add(&text, " bindings; the limit is 10,000");
	return schema_fault(reader, node, "use fewer, shorter prefixes", reason);
}

static bool read_bindings(struct schema_reader *reader, const struct yaml_node *node, struct policy_file *file)
{
	if (schema_is_null(node))
		return true;
	if (!schema_is_map(reader, node, "a map of prefixes to policies"))
		return false;
	size_t count = 0, size = 0;
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next) {
		size_t each = entry->kind == YAML_MAP ? 2 : 1; /* exact, prefix */
		count += each;
		size += entry->key->size * each;
	}
	if (node->count > MAP_BINDINGS_MAX)
		return refuse_binding_count(reader, node, node->count);
	bool ok = schema_no_duplicates(reader, node);
	file->bindings = calloc(count + 1, sizeof(*file->bindings));
	file->texts = malloc(size + 1);
	if (!file->bindings || !file->texts)
		return schema_fault(reader, node, NULL, "out of memory");
	struct text_store texts = { file->texts, size };
	for (const struct yaml_node *entry = node->first; entry; entry = entry->next)
		ok = read_binding(reader, entry, &texts, file) && ok;
	assert(file->binding_count <= count);
	if (file->binding_count > MAP_BINDINGS_MAX)
		return refuse_binding_count(reader, node, file->binding_count);
	return ok && subject_bindings_check_nesting(reader, file);
}

bool policy_file_read_section(struct schema_reader *reader, const struct yaml_node *entry, struct policy_file *file)
{
	if (schema_is(entry->key, "policies"))
		return read_policies(reader, entry, file);
	return read_bindings(reader, entry, file);
}

static bool read_file(struct schema_reader *reader, const struct yaml_node *root, struct policy_file *file)
{
	static const char *const known[] = { "policies", "bindings" };
	if (!schema_is_map(reader, root, "a map with policies and bindings"))
		return false;
	if (root->count == 0)
		return schema_fault(
			reader, root, "write policies:, bindings: or both", "the file has no policies or bindings");
	if (!schema_no_duplicates(reader, root))
		return false;
	bool ok = true;
	for (const struct yaml_node *entry = root->first; entry; entry = entry->next) {
		if (schema_is(entry->key, "policies"))
			ok = read_policies(reader, entry, file) && ok;
		else if (schema_is(entry->key, "bindings"))
			ok = read_bindings(reader, entry, file) && ok;
		else if (!schema_is_extension(entry->key))
			ok = schema_unknown(reader, entry->key, "at the top level", known, COUNT(known));
	}
	return ok;
}

static bool read_tree(struct yaml *yaml, struct policy_file *file, struct config_errors *errors)
{
	struct schema_reader reader = { .source = yaml->source, .errors = errors };
	bool ok = read_file(&reader, yaml->root, file);
	yaml_free(yaml);
	if (!ok)
		policy_file_free(file);
	return ok;
}

bool policy_file_load(const char *path, struct policy_file *file, struct config_errors *errors)
{
	struct yaml yaml;
	memset(file, 0, sizeof(*file));
	return yaml_load_large(path, &yaml, errors) && read_tree(&yaml, file, errors);
}

bool policy_file_parse(const char *source, struct bytes text, struct policy_file *file, struct config_errors *errors)
{
	struct yaml yaml;
	memset(file, 0, sizeof(*file));
	return yaml_parse_large(source, text, &yaml, errors) && read_tree(&yaml, file, errors);
}

void policy_file_free(struct policy_file *file)
{
	for (uint32_t i = 0; i < file->binding_count; i++)
		free(file->bindings[i].among);
	free(file->policies);
	free(file->given);
	free(file->bindings);
	free(file->texts);
	memset(file, 0, sizeof(*file));
}

/* A policy that has `follow: false` keeps it, so a file written for an earlier release applies without a change. */
static bool follow_defaults_to_auto(const struct cluster_map *map, const char *name)
{
	const struct policy *active = map_policy_by_name(map, name);

	return map_feature(map, FEATURE_FOLLOW_READS) && (!active || active->follow || active->follow_auto);
}

void policy_file_resolve(const struct policy_file *file, const struct cluster_map *map)
{
	for (uint32_t i = 0; i < file->policy_count; i++) {
		policy_resolve_names(map, &file->policies[i]);
		if (file->given) /* The default of survive depends on which selectors are equal. */
			policy_complete(&file->policies[i], file->given[i]);
		if (file->given && !(file->given[i] & FIELD_FOLLOW))
			file->policies[i].follow_auto = follow_defaults_to_auto(map, file->policies[i].name);
	}
}

static bool in_file(const struct policy_file *file, const char *name)
{
	for (uint32_t i = 0; i < file->policy_count; i++) {
		if (strcmp(file->policies[i].name, name) == 0)
			return true;
	}
	return false;
}

/* The policies of `among`; none for an ordinary binding. */
static struct home_names homes_of(const struct binding_text *binding)
{
	struct home_names homes;
	if (!binding->among || !home_names_parse(bytes_text(binding->among), &homes))
		homes.count = 0;
	return homes;
}

bool policy_file_check_bindings(const struct policy_file *file, const char *source,
	bool (*known)(const void *context, const char *policy), const void *context, struct config_errors *errors)
{
	bool ok = true;
	for (uint32_t i = 0; i < file->binding_count; i++) {
		const struct binding_text *binding = &file->bindings[i];
		const struct home_names homes = homes_of(binding);
		for (unsigned j = 0; j <= homes.count; j++) {
			const char *name = j < homes.count ? homes.at[j] : binding->policy;
			if (name[0] == '\0' || in_file(file, name) || (known && known(context, name)))
				continue;
			const struct yaml_node at = { .line = binding->line, .column = binding->column };
			yaml_fault(errors, source, &at, "define it under policies:, or correct the name",
				"unknown policy ", name, NULL);
			ok = false;
		}
	}
	return ok;
}

static void doubt(struct config_errors *errors, const char *source, uint32_t line, uint32_t column,
	const char *const reason[], const char *cure)
{
	struct config_error *error = config_error_add(errors, source, line, column);
	struct text text;
	error->warning = true;
	text_init(&text, error->reason, sizeof(error->reason));
	for (; *reason; reason++)
		text_add(&text, *reason);
	text_init(&text, error->cure, sizeof(error->cure));
	text_add(&text, cure);
}

/* An address of mail, or as many digits in a row as a number of a card or an account has. */
static bool looks_personal(struct bytes prefix)
{
	enum { DIGITS_MIN = 12 };
	const uint8_t *bytes = prefix.data;
	size_t digits = 0;
	for (size_t i = 0; i < prefix.size; i++) {
		digits = bytes[i] >= '0' && bytes[i] <= '9' ? digits + 1 : 0;
		if (digits == DIGITS_MIN)
			return true;
		if (bytes[i] == '@' && i > 0 && memchr(bytes + i, '.', prefix.size - i))
			return true;
	}
	return false;
}

static bool is_bound(const struct policy_file *file, const char *policy)
{
	for (uint32_t i = 0; i < file->binding_count; i++) {
		if (strcmp(file->bindings[i].policy, policy) == 0)
			return true;
		if (file->bindings[i].subject == SUBJECT_NONE)
			continue;
		const struct home_names homes = homes_of(&file->bindings[i]);
		for (unsigned j = 0; j < homes.count; j++)
			if (strcmp(homes.at[j], policy) == 0)
				return true;
	}
	return false;
}

void policy_file_doubts(const struct policy_file *file, const char *source, struct config_errors *errors)
{
	for (uint32_t i = 0; file->binding_count > 0 && i < file->policy_count; i++) {
		const struct policy *policy = &file->policies[i];
		const char *const reason[] = { "policy ", policy->name, ": no binding in this file uses it", NULL };
		if (!is_bound(file, policy->name))
			doubt(errors, source, policy->line, 1, reason,
				"bind a prefix to it, or remove it if it is unused");
	}
	for (uint32_t i = 0; i < file->binding_count; i++) {
		const struct binding_text *binding = &file->bindings[i];
		static const char *const reason[] = { "the prefix appears to contain personal data, and prefixes are "
						      "visible to every node and client",
			NULL };
		struct flaw flaw;
		if (prefix_is_suspicious(bytes_of(binding->bytes, binding->size), binding->exact, &flaw))
			doubt(errors, source, binding->line, binding->column,
				(const char *const[]){ flaw.reason, NULL }, flaw.cure);
		if (!binding->exact && looks_personal(bytes_of(binding->bytes, binding->size)))
			doubt(errors, source, binding->line, binding->column, reason,
				"use a shorter prefix, or an exact binding, which stores only a keyed hash");
	}
}
