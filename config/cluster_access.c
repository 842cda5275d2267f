/* The `access` and `credentials` sections of a topology file. See cluster_file.h. */
#include <stdlib.h>
#include <string.h>

#include "config/cluster_file.h"
#include "config/sections.h"

/* A cluster with more regions than a file can list has the others from `region add`. */
static bool check_region(
	struct schema_reader *reader, const struct yaml_node *principal, const struct topology *topology)
{
	const char *names[TOPOLOGY_REGIONS_MAX];
	char name[PRINCIPAL_TEXT_MAX];
	struct yaml_node region = *principal;
	const char *why;
	size_t ignored;

	if (topology->region_count == TOPOLOGY_REGIONS_MAX ||
		!principal_parse(principal->text, PRINCIPAL_CLIENT, name, &why) ||
		principal_region(bytes_text(name)).size == 0)
		return true;
	for (uint32_t i = 0; i < topology->region_count; i++)
		names[i] = topology->regions[i].name;
	region.text = strchr(name, '@') + 1;
	region.size = strlen(region.text);
	return schema_word(reader, &region, names, topology->region_count, &ignored);
}

bool cluster_access_read(struct schema_reader *reader, const struct yaml_node *node, struct cluster_file *file)
{
	bool ok = true;

	file->access_line = node->key->line;
	if (!schema_is_map(reader, node, "a map with principals") || !access_file_read(reader, node, &file->access))
		return false;
	/* Unlike an access file, the section describes the whole state. */
	if (!file->access.sets_enabled)
		file->access.sets_enabled = file->access.draft.settings.enabled = true;
	file->access.sets_require_erase = true;
	for (const struct yaml_node *section = node->first; section != NULL; section = section->next) {
		if (!schema_is(section->key, "principals"))
			continue;
		for (const struct yaml_node *entry = section->first; entry != NULL; entry = entry->next)
			ok = check_region(reader, entry->key, &file->topology) && ok;
	}
	return ok;
}

static bool read_credential(struct schema_reader *reader, const struct yaml_node *entry, struct cluster_file *file)
{
	struct file_credential *credential = &file->credentials[file->credential_count++];
	const char *name = entry->key->text;
	const enum principal_kind kind = principal_kind_of(bytes_text(name), NULL);

	if ((kind != PRINCIPAL_TOKEN && kind != PRINCIPAL_REDIS) ||
		(kind == PRINCIPAL_TOKEN && strchr(name, ':') != strrchr(name, ':')))
		return schema_mistake(reader, entry->key, "a token or a Redis user", "write token:NAME or redis:NAME");
	if (access_draft_find(&file->access.draft, name) == NULL)
		return schema_mistake(
			reader, entry->key, "listed in access.principals", "give it a role or grants there");
	return schema_text(reader, entry->key, "a principal", credential->principal, sizeof(credential->principal)) &&
	       secret_file_read(reader, entry, &credential->secret);
}

bool cluster_credentials_read(struct schema_reader *reader, const struct yaml_node *node, struct cluster_file *file)
{
	bool ok = true;

	if (node->kind != YAML_MAP)
		return schema_fault(reader, node, "write token:NAME: secrets/FILE", "credentials is not a map");
	if (!schema_no_duplicates(reader, node))
		return false;
	file->credentials = calloc(node->count + 1, sizeof(*file->credentials));
	if (file->credentials == NULL)
		return schema_fault(reader, node, NULL, "out of memory");
	for (const struct yaml_node *entry = node->first; entry != NULL; entry = entry->next)
		ok = read_credential(reader, entry, file) && ok;
	return ok;
}
