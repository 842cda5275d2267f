/* See config/access_file.h. */
#include "config/access_file.h"

#include <stdlib.h>

#include "config/sections.h"
#include "policy/prefix_lint.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* --- reading ------------------------------------------------------------------------------------------------- */

/* Accepts a list, one word, or words separated by commas as on the command line. */
static bool read_flags(
	struct schema_reader *reader, const struct yaml_node *node, const char *const names[], uint8_t *flags)
{
	struct yaml_node storage[2];
	const struct yaml_node *list = schema_as_list(node, storage);
	const char *what = names == access_right_names ? "a list of rights" : "a role";
	const size_t count = names == access_right_names ? ACCESS_RIGHT_COUNT : ACCESS_ROLE_COUNT;
	bool ok = true;
	size_t bit;

	*flags = node->kind == YAML_SCALAR ? access_flags_parse(names, node->text) : 0;
	if (*flags != 0)
		return true;
	if (list->kind != YAML_LIST || list->count == 0)
		return schema_mistake(reader, node, what,
			names == access_right_names
				? "write [read, write, home, erase, hold, list] or some of them; to grant nothing, "
				  "omit the prefix"
				: "write admin, auditor or proxy; for no role, omit the line");
	for (const struct yaml_node *item = list->first; item != NULL; item = item->next) {
		if (schema_word(reader, item, names, count, &bit))
			*flags |= (uint8_t)(1U << bit);
		else
			ok = false;
	}
	return ok;
}

static void warn_of_prefix(struct schema_reader *reader, const struct yaml_node *key)
{
	char quoted[YAML_QUOTE_MAX];
	const char *fix, *doubt = prefix_doubt(bytes_of(key->text, key->size), &fix);

	if (doubt == NULL || reader->errors->count >= CONFIG_ERRORS_MAX / 2) /* Errors need room too. */
		return;
	struct config_error *error = config_error_add(reader->errors, reader->source, key->line, key->column);
	error->warning = true;
	snprintf(error->reason, sizeof(error->reason), "prefix %s: %s",
		yaml_quote(quoted, bytes_of(key->text, key->size)), doubt);
	snprintf(error->cure, sizeof(error->cure), "%s", fix);
}

static bool read_grant(
	struct schema_reader *reader, const struct yaml_node *entry, bool hex, struct draft_principal *principal)
{
	struct bytes prefix = bytes_of(entry->key->text, entry->key->size);
	uint8_t decoded[ACCESS_PREFIX_MAX], rights;

	if (entry->key->plain && schema_is_null(entry->key))
		return schema_fault(
			reader, entry->key, "put it in quotes; \"\" means every key", "the prefix is missing");
	if (hex && !hex_decode(decoded, sizeof(decoded), prefix, &prefix.size))
		return schema_mistake(
			reader, entry->key, "a prefix in hexadecimal", "write two digits for each of up to 256 bytes");
	if (prefix.size > ACCESS_PREFIX_MAX)
		return schema_fault(reader, entry->key, "use at most 256 bytes", "the prefix is too long");
	if (hex)
		prefix.data = decoded;
	else
		warn_of_prefix(reader, entry->key);
	if (draft_grant_find(principal, prefix) != NULL)
		return schema_fault(
			reader, entry->key, "list all its rights in one line", "the principal has this prefix twice");
	if (!read_flags(reader, entry, access_right_names, &rights))
		return false;
	draft_grant_add(principal, prefix)->rights = rights;
	return true;
}

/* Visits a map's entries in the file's order, so that errors come by line. A long map is visited in sorted order
 * instead, because each insertion into the middle of a draft moves everything behind it. */
struct entry_walk {
	const struct yaml_node *map, *next, **sorted;
	uint32_t visited;
};

static struct entry_walk walk_begin(const struct yaml_node *map)
{
	enum { LONG_MAP = 1000 };

	return (struct entry_walk){ map, map->first, map->count > LONG_MAP ? schema_sorted_entries(map) : NULL, 0 };
}

/* Must be called until it returns NULL. */
static const struct yaml_node *walk_next(struct entry_walk *walk)
{
	if (walk->visited == walk->map->count) {
		free(walk->sorted);
		return NULL;
	}
	const struct yaml_node *entry = walk->sorted != NULL ? walk->sorted[walk->visited] : walk->next;
	walk->next = entry->next;
	walk->visited++;
	return entry;
}

static bool read_grants(
	struct schema_reader *reader, const struct yaml_node *node, bool hex, struct draft_principal *principal)
{
	bool ok = true;

	if (schema_is_null(node))
		return true;
	if (node->kind != YAML_MAP)
		return schema_mistake(
			reader, node, "a map of prefixes", "write one line for each: \"orders/\": [read, write]");
	struct entry_walk walk = walk_begin(node);
	for (const struct yaml_node *entry; (entry = walk_next(&walk)) != NULL;)
		ok = read_grant(reader, entry, hex, principal) && ok;
	return ok;
}

static bool read_limit(struct schema_reader *reader, const struct yaml_node *node, uint32_t *limit)
{
	uint64_t value;

	if (!schema_number(reader, node, "a whole number of requests", 0, UINT32_MAX, &value))
		return false;
	*limit = (uint32_t)value;
	return true;
}

static bool read_field(struct schema_reader *reader, const struct yaml_node *entry, struct draft_principal *principal)
{
	static const char *const known[] = { "grants", "hex_grants", "role", "rate", "burst" };

	if (schema_is(entry->key, "grants") || schema_is(entry->key, "hex_grants"))
		return read_grants(reader, entry, schema_is(entry->key, "hex_grants"), principal);
	if (schema_is(entry->key, "role"))
		return read_flags(reader, entry, access_role_names, &principal->roles);
	if (schema_is(entry->key, "rate"))
		return read_limit(reader, entry, &principal->rate);
	if (schema_is(entry->key, "burst"))
		return read_limit(reader, entry, &principal->burst);
	return schema_unknown(reader, entry->key, "in a principal", known, COUNT(known));
}

static bool has_role(const struct yaml_node *node)
{
	for (const struct yaml_node *entry = node->first; entry != NULL; entry = entry->next) {
		if (schema_is(entry->key, "role"))
			return true;
	}
	return false;
}

static bool read_principal(struct schema_reader *reader, const struct yaml_node *node, struct access_draft *draft)
{
	char name[PRINCIPAL_TEXT_MAX];
	const char *why;

	if (node->kind != YAML_MAP && !schema_is_null(node))
		return schema_mistake(
			reader, node, "a principal's settings", "write `grants:` or `role:` under its name");
	const bool is_map = node->kind == YAML_MAP;
	if (!principal_parse(
		    node->key->text, is_map && has_role(node) ? PRINCIPAL_ADMIN : PRINCIPAL_CLIENT, name, &why))
		return schema_mistake(reader, node->key, "a principal", why);
	if (access_draft_find(draft, name) != NULL)
		return schema_fault(reader, node->key, "merge the two entries", "this principal is listed twice");
	struct draft_principal *principal = access_draft_add(draft, name);
	bool ok = !is_map || schema_no_duplicates(reader, node);
	for (const struct yaml_node *entry = node->first; entry != NULL; entry = entry->next)
		ok = read_field(reader, entry, principal) && ok;
	why = principal_flaw(bytes_text(name), principal->roles, principal->grant_count > 0);
	return why == NULL ? ok : schema_fault(reader, node->key, NULL, why);
}

static bool read_principals(struct schema_reader *reader, const struct yaml_node *node, struct access_draft *draft)
{
	bool ok = true;

	if (node->kind != YAML_MAP)
		return schema_mistake(
			reader, node, "a map of principals", "indent one name on each line below it; {} means none");
	struct entry_walk walk = walk_begin(node);
	for (const struct yaml_node *entry; (entry = walk_next(&walk)) != NULL;)
		ok = read_principal(reader, entry, draft) && ok;
	return ok;
}

static bool read_section(struct schema_reader *reader, const struct yaml_node *entry, struct access_file *file)
{
	static const char *const known[] = { "enabled", "require_erase", "principals", "default_rate",
		"default_burst" };

	if (schema_is(entry->key, "principals"))
		return read_principals(reader, entry, &file->draft);
	if (schema_is(entry->key, "default_rate"))
		return read_limit(reader, entry, &file->draft.settings.rate);
	if (schema_is(entry->key, "default_burst"))
		return read_limit(reader, entry, &file->draft.settings.burst);
	if (schema_is(entry->key, "require_erase")) {
		file->sets_require_erase = true;
		return schema_boolean(reader, entry, &file->draft.settings.require_erase);
	}
	if (!schema_is(entry->key, "enabled"))
		return schema_is_extension(entry->key) ||
		       schema_unknown(reader, entry->key, "in an access file", known, COUNT(known));
	file->sets_enabled = true;
	return schema_boolean(reader, entry, &file->draft.settings.enabled);
}

/* A file without `principals` is refused, since applying it would revoke everything. */
bool access_file_read(struct schema_reader *reader, const struct yaml_node *root, struct access_file *file)
{
	bool ok = root->kind != YAML_MAP || schema_no_duplicates(reader, root), has_principals = false;

	for (const struct yaml_node *entry = root->kind == YAML_MAP ? root->first : NULL; entry != NULL;
		entry = entry->next) {
		ok = read_section(reader, entry, file) && ok;
		has_principals = has_principals || schema_is(entry->key, "principals");
	}
	return ok && (has_principals || schema_fault(reader, root, "start from the output of `domctl access export`",
						"the file has no `principals` section"));
}

/* Frees the tree. */
static bool read_file(struct yaml *yaml, struct access_file *file, struct config_errors *errors)
{
	struct schema_reader reader = { .source = yaml->source, .errors = errors };
	const bool ok = access_file_read(&reader, yaml->root, file);

	yaml_free(yaml);
	if (!ok)
		access_draft_free(&file->draft);
	return ok;
}

bool access_file_parse(const char *source, struct bytes text, struct access_file *file, struct config_errors *errors)
{
	struct yaml yaml;

	*file = (struct access_file){ 0 };
	return yaml_parse_table(source, text, &yaml, errors) && read_file(&yaml, file, errors);
}

bool access_file_load(const char *path, struct access_file *file, struct config_errors *errors)
{
	struct yaml yaml;

	*file = (struct access_file){ 0 };
	return yaml_load_table(path, &yaml, errors) && read_file(&yaml, file, errors);
}

/* --- writing ------------------------------------------------------------------------------------------------- */

static bool is_printable(const struct draft_grant *grant)
{
	for (size_t i = 0; i < grant->size; i++) {
		if (grant->prefix[i] < ' ' || grant->prefix[i] > '~')
			return false;
	}
	return true;
}

static void write_quoted(FILE *out, struct bytes text)
{
	fputc('"', out);
	for (const char *at = text.data; at < (const char *)text.data + text.size; at++)
		fprintf(out, *at == '"' || *at == '\\' ? "\\%c" : "%c", *at);
	fputc('"', out);
}

static void write_flags(FILE *out, const char *const names[], uint8_t flags)
{
	const char *separator = "[";

	for (unsigned bit = 0; names[bit] != NULL; bit++) {
		if ((flags & (1U << bit)) != 0) {
			fprintf(out, "%s%s", separator, names[bit]);
			separator = ", ";
		}
	}
	fputs("]\n", out);
}

static void write_grants(FILE *out, const struct draft_principal *principal, bool hex)
{
	const char *title = hex ? "    hex_grants:\n" : "    grants:\n";
	char digits[2 * ACCESS_PREFIX_MAX + 1];

	for (uint32_t i = 0; i < principal->grant_count; i++) {
		const struct draft_grant *grant = &principal->grants[i];
		struct bytes prefix = bytes_of(grant->prefix, grant->size);

		if (grant->rights == 0 || is_printable(grant) == hex)
			continue;
		if (hex)
			prefix = bytes_of(digits, hex_encode(digits, sizeof(digits), prefix));
		fprintf(out, "%s      ", title);
		write_quoted(out, prefix);
		fputs(": ", out);
		write_flags(out, access_right_names, grant->rights);
		title = "";
	}
}

static void write_limit(FILE *out, const char *key, uint32_t limit)
{
	if (limit != 0)
		fprintf(out, "%s: %u\n", key, limit);
}

void access_file_write(FILE *out, const struct access_draft *draft)
{
	fprintf(out, "enabled: %s\n", draft->settings.enabled ? "true" : "false");
	if (draft->settings.require_erase)
		fputs("require_erase: true\n", out);
	write_limit(out, "default_rate", draft->settings.rate);
	write_limit(out, "default_burst", draft->settings.burst);
	fputs(draft->count == 0 ? "principals: {}\n" : "principals:\n", out);
	for (uint32_t i = 0; i < draft->count; i++) {
		const struct draft_principal *principal = &draft->principals[i];

		fputs("  ", out);
		write_quoted(out, bytes_text(principal->name));
		fputs(":\n", out);
		if (principal->roles != 0) {
			fputs("    role: ", out);
			write_flags(out, access_role_names, principal->roles);
		}
		write_limit(out, "    rate", principal->rate);
		write_limit(out, "    burst", principal->burst);
		write_grants(out, principal, false);
		write_grants(out, principal, true);
	}
}
