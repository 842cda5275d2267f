/* See config/subject_binding.h. */
#include "config/subject_binding.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "config/sections.h"
#include "policy/map/subject_binding.h"

enum field { SUBJECT, AMONG, DEFAULT, DIRECTORY, FIELD_COUNT };
static const char *const field_names[FIELD_COUNT] = { "subject", "among", "default", "directory" };

static enum field field_of(const struct yaml_node *key)
{
	unsigned field = 0;

	while (field < FIELD_COUNT && !schema_is(key, field_names[field]))
		field++;
	return (enum field)field;
}

bool subject_binding_present(const struct yaml_node *entry)
{
	for (const struct yaml_node *part = entry->first; entry->kind == YAML_MAP && part; part = part->next)
		if (field_of(part->key) != FIELD_COUNT)
			return true;
	return false;
}

static bool read_kind(struct schema_reader *reader, const struct yaml_node *node, struct binding_text *binding)
{
	static const char *const words[] = { "segment", "tag", "key" };
	size_t at;

	if (!schema_word(reader, node, words, sizeof(words) / sizeof(words[0]), &at))
		return false;
	binding->subject = (uint8_t)(SUBJECT_BY_SEGMENT + at);
	return true;
}

/* From 1; 0 if the name is not listed. */
static uint8_t position_of(const struct home_names *homes, const char *name)
{
	for (unsigned i = 0; i < homes->count; i++)
		if (strcmp(homes->at[i], name) == 0)
			return (uint8_t)(i + 1);
	return 0;
}

static bool read_among(struct schema_reader *reader, const struct yaml_node *node, struct home_names *homes)
{
	struct yaml_node single[2];

	if (node->kind == YAML_SCALAR && !node->empty && strpbrk(node->text, ",; "))
		return schema_mistake(reader, node, "a list of policies", "write it in brackets: [de, us]");
	node = schema_as_list(node, single);
	if (!schema_is_list(reader, node, "a list of policies"))
		return false;
	static_assert(SUBJECT_HOMES_MAX == 32, "the message below names the limit");
	if (node->count == 0 || node->count > SUBJECT_HOMES_MAX)
		return schema_fault(reader, node, "list 1 to 32 policies", "among is empty or too long");
	for (const struct yaml_node *item = node->first; item; item = item->next) {
		if (!policy_file_read_name(reader, item, "a policy name", homes->at[homes->count]))
			return false;
		if (position_of(homes, item->text) != 0) {
			yaml_fault(reader->errors, reader->source, item, "remove one", "among lists policy ",
				item->text, " twice", NULL);
			return false;
		}
		homes->count++;
	}
	return true;
}

static bool read_default(struct schema_reader *reader, const struct yaml_node *node, const struct home_names *homes,
	struct binding_text *binding)
{
	char name[POLICY_NAME_MAX];

	if (!policy_file_read_name(reader, node, "a policy name", name))
		return false;
	binding->default_home = position_of(homes, name);
	return binding->default_home != 0 ||
	       schema_mistake(reader, node, "listed in among", "add it there, or choose a policy from that list");
}

static char *join(const struct home_names *homes)
{
	const size_t capacity = (size_t)homes->count * POLICY_NAME_MAX + 1;
	char *joined = malloc(capacity);
	struct text text;

	if (!joined)
		return NULL;
	text_init(&text, joined, capacity);
	for (unsigned i = 0; i < homes->count; i++) {
		text_add(&text, i == 0 ? "" : ",");
		text_add(&text, homes->at[i]);
	}
	return joined;
}

static bool find_fields(
	struct schema_reader *reader, const struct yaml_node *entry, const struct yaml_node *fields[FIELD_COUNT])
{
	bool ok = schema_no_duplicates(reader, entry);

	for (const struct yaml_node *part = entry->first; part; part = part->next) {
		const enum field field = field_of(part->key);

		if (field == FIELD_COUNT)
			ok = schema_unknown(reader, part->key, "in a subject binding", field_names, FIELD_COUNT) && ok;
		else if (!schema_is_null(part))
			fields[field] = part;
	}
	return ok;
}

bool subject_binding_read(struct schema_reader *reader, const struct yaml_node *entry, struct binding_text *binding)
{
	const struct yaml_node *fields[FIELD_COUNT] = { 0 };
	struct home_names homes = { 0 };

	if (!find_fields(reader, entry, fields))
		return false;
	if (!fields[SUBJECT])
		return schema_fault(reader, entry->key, "add subject: segment, subject: tag or subject: key",
			"the binding does not say what its subjects are");
	if (!fields[AMONG])
		return schema_fault(reader, entry->key, "list the possible homes, as in among: [de, us]",
			"the subject binding has no among");
	binding->line = entry->key->line;
	binding->column = entry->key->column;
	if (!read_kind(reader, fields[SUBJECT], binding) || !read_among(reader, fields[AMONG], &homes))
		return false;
	if (fields[DEFAULT] && !read_default(reader, fields[DEFAULT], &homes, binding))
		return false;
	if (fields[DIRECTORY] && !policy_file_read_name(reader, fields[DIRECTORY], "a policy name", binding->policy))
		return false;
	binding->among = join(&homes);
	return binding->among || schema_fault(reader, entry, NULL, "out of memory");
}

static bool check_nothing_inside(
	struct schema_reader *reader, const struct policy_file *file, const struct binding_text *outer)
{
	const struct bytes prefix = bytes_of(outer->bytes, outer->size);
	char quoted[YAML_QUOTE_MAX];
	bool ok = true;

	for (uint32_t i = 0; i < file->binding_count; i++) {
		const struct binding_text *inner = &file->bindings[i];
		const struct yaml_node at = { .line = inner->line, .column = inner->column };

		if (inner == outer || !bytes_starts_with(bytes_of(inner->bytes, inner->size), prefix))
			continue;
		yaml_fault(reader->errors, reader->source, &at,
			"remove it; `domctl subject set` chooses the policy of one subject",
			"this binding lies inside the subject binding ", yaml_quote(quoted, prefix), NULL);
		ok = false;
	}
	return ok;
}

bool subject_bindings_check_nesting(struct schema_reader *reader, const struct policy_file *file)
{
	for (uint32_t i = 0; i < file->binding_count; i++)
		if (file->bindings[i].subject != SUBJECT_NONE &&
			!check_nothing_inside(reader, file, &file->bindings[i]))
			return false;
	return true;
}
