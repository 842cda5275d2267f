/* See node_settings.h. */
#include "config/node_settings.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "config/yaml_write.h"

enum { NAME_SIZE = 128 };

static uint32_t key_names(const char *names[SETTINGS_MAX])
{
	for (size_t i = 0; i < setting_count; i++)
		names[i] = setting_table[i].name;
	return (uint32_t)setting_count;
}

/* Finds the first key that consists of `name` followed by `next`: '\0' for a key, '.' for a section. -1 if none. */
static int find_key(const char *name, char next)
{
	const char *names[SETTINGS_MAX];
	const uint32_t count = key_names(names);
	const size_t size = strlen(name);

	for (uint32_t i = 0; i < count; i++) {
		if (strncmp(names[i], name, size) == 0 && names[i][size] == next)
			return (int)i;
	}
	return -1;
}

void node_settings_set(struct node_settings *settings, const char *name, const struct yaml_node *value)
{
	int key = find_key(name, '\0');

	assert(key >= 0);
	settings->values[key] = value;
}

const struct yaml_node *node_settings_get(const struct node_settings *settings, const char *name)
{
	const int key = find_key(name, '\0');

	assert(key >= 0);
	return settings->values[key];
}

static bool read_setting(
	struct schema_reader *reader, struct node_settings *layer, const char *name, const struct yaml_node *entry)
{
	static const char *const derived[] = { "cluster", "place", "advertise.default", "join" };
	const int key = find_key(name, '\0');

	if (key < 0) {
		const char *names[SETTINGS_MAX];
		struct yaml_node dotted = *entry->key;

		dotted.text = name;
		dotted.size = strlen(name);
		return schema_unknown(reader, &dotted, "in settings", names, key_names(names));
	}
	const char *problem = layer->values[key] != NULL ? " is set twice" : NULL;
	for (size_t i = 0; i < sizeof(derived) / sizeof(derived[0]); i++) {
		if (strcmp(name, derived[i]) == 0)
			problem = " is derived from the topology";
	}
	if (problem != NULL)
		yaml_fault(reader->errors, reader->source, entry->key, "remove this setting", name, problem, NULL);
	layer->values[key] = entry;
	return problem == NULL;
}

static bool read_section(
	struct schema_reader *reader, struct node_settings *layer, const char *section, const struct yaml_node *map)
{
	bool ok = true;

	if (map == NULL || schema_is_null(map))
		return true;
	if (!schema_is_map(reader, map, "a map of domiciled.yaml settings"))
		return false;
	for (const struct yaml_node *entry = map->first; entry != NULL; entry = entry->next) {
		char name[NAME_SIZE];

		snprintf(name, sizeof(name), "%.60s%s%.60s", section, section[0] ? "." : "", entry->key->text);
		if (find_key(name, '.') >= 0)
			ok = read_section(reader, layer, name, entry) && ok;
		else
			ok = read_setting(reader, layer, name, entry) && ok;
	}
	return ok;
}

bool node_settings_merge(struct schema_reader *reader, struct node_settings *settings, const struct yaml_node *map)
{
	struct node_settings layer = { 0 };

	if (!read_section(reader, &layer, "", map))
		return false;
	/* An empty encryption.key is kept, for validation to refuse: dropping it would turn encryption off. */
	const int encryption = find_key("encryption.key", '\0');

	for (int i = 0; i < SETTINGS_MAX; i++) {
		if (layer.values[i] != NULL && (i == encryption || !schema_is_null(layer.values[i])))
			settings->values[i] = layer.values[i];
	}
	return true;
}

static FILE *open_text(char **text, size_t *size)
{
	FILE *out = open_memstream(text, size);

	if (out == NULL)
		abort();
	return out;
}

static void close_text(FILE *out)
{
	if (fclose(out) != 0)
		abort();
}

/* Returns "--KEY=VALUE", which the caller frees, or NULL after an error. */
static char *as_flag(struct schema_reader *reader, const struct setting *key, const struct yaml_node *value)
{
	const bool structured = setting_is_structured(key);
	char *flag = NULL;
	size_t size;

	if (!structured && !schema_is_text(reader, value, "a single value"))
		return NULL;
	FILE *out = open_text(&flag, &size);
	fprintf(out, "--%s=", key->name);
	if (structured)
		yaml_write_node(out, value);
	else
		fputs(value->text, out);
	close_text(out);
	return flag;
}

bool node_settings_validate(struct schema_reader *reader, const struct node_settings *settings,
	const struct yaml_node *node, struct server_config *config)
{
	uint32_t count = 0;
	char *flags[SETTINGS_MAX + 1] = { NULL };
	bool ok = true;

	for (uint32_t i = 0; i < setting_count && ok; i++) {
		if (settings->values[i] == NULL)
			continue;
		flags[count] = as_flag(reader, &setting_table[i], settings->values[i]);
		ok = flags[count++] != NULL;
	}
	const uint32_t first_error = reader->errors->count;
	ok = ok && config_server_load(NULL, flags, NULL, config, reader->errors);
	/* The source of these errors is "flag --KEY". Replace it with the value's position in the topology file. */
	for (uint32_t i = first_error; i < reader->errors->count; i++) {
		struct config_error *error = &reader->errors->at[i];
		const char *dashes = strstr(error->source, "--");
		const int key = dashes == NULL ? -1 : find_key(dashes + 2, '\0');
		const struct yaml_node *at = key >= 0 && settings->values[key] != NULL ? settings->values[key] : node;

		snprintf(error->source, sizeof(error->source), "%s", reader->source);
		error->line = at->line;
		error->column = at->column;
	}
	for (uint32_t i = 0; i < count; i++)
		free(flags[i]);
	return ok;
}

char *node_settings_render(const struct node_settings *settings)
{
	const char *names[SETTINGS_MAX];
	const uint32_t count = key_names(names);
	bool written[SETTINGS_MAX] = { false };
	char *text = NULL;
	size_t size;
	FILE *out = open_text(&text, &size);

	fputs("# Generated by `domctl cluster prepare`. Make changes under `settings` in the topology file.\n", out);
	for (uint32_t i = 0; i < count; i++) {
		if (settings->values[i] == NULL || written[i])
			continue;
		/* Write the whole section at its first key. A key without a dot is a section of one. */
		const size_t length = strcspn(names[i], ".");
		fprintf(out, "%.*s:", (int)length, names[i]);
		for (uint32_t j = i; j < count; j++) {
			if (settings->values[j] == NULL || strncmp(names[i], names[j], length + 1) != 0)
				continue;
			if (names[j][length] == '.')
				fprintf(out, "\n  %s:", names[j] + length + 1);
			fputc(' ', out);
			yaml_write_node(out, settings->values[j]);
			written[j] = true;
		}
		fputc('\n', out);
	}
	close_text(out);
	return text;
}
