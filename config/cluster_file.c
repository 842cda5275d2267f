/* See cluster_file.h. */
#include "config/cluster_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "config/node_settings.h"
#include "config/sections.h"
#include "config/server.h"

#define DEFAULT_PORT ":7470"

/* In both lists the required keys come first. */
enum { TOP_CLUSTER, TOP_REGIONS, TOP_NODES, TOP_SETTINGS, TOP_POLICIES, TOP_BINDINGS, TOP_COUNT };
static const char *const top_keys[] = { "cluster", "regions", "nodes", "settings", "policies", "bindings" };
enum { NODE_REGION, NODE_ZONE, NODE_ADDRESS, NODE_SETTINGS, NODE_COUNT };
static const char *const node_keys[] = { "region", "zone", "address", "settings" };

struct map_shape {
	const char *const *keys;
	size_t count, required;
	const char *what, *where; /* For error messages. */
};
static const struct map_shape top_shape = { top_keys, TOP_COUNT, TOP_SETTINGS, "a map with cluster, regions and nodes",
	"at the top" };
static const struct map_shape node_shape = { node_keys, NODE_COUNT, NODE_SETTINGS,
	"a map with region, zone and address", "in a node" };

struct parser {
	struct schema_reader reader;
	struct cluster_file *file;
	const struct yaml_node *top[TOP_COUNT];
	const struct yaml_node *nodes[MAP_NODES_MAX][NODE_COUNT];
};

/* Sets fields[i] to the value of shape->keys[i]. Absent and null values leave it NULL. */
static bool read_fields(struct schema_reader *reader, const struct yaml_node *map, const struct map_shape *shape,
	const struct yaml_node *fields[])
{
	bool ok = true;

	if (!schema_is_map(reader, map, shape->what) || !schema_no_duplicates(reader, map))
		return false;
	for (const struct yaml_node *entry = map->first; entry != NULL; entry = entry->next) {
		size_t i = 0;

		while (i < shape->count && !schema_is(entry->key, shape->keys[i]))
			i++;
		if (i < shape->count)
			fields[i] = schema_is_null(entry) ? NULL : entry;
		else if (!schema_is_extension(entry->key))
			ok = schema_unknown(reader, entry->key, shape->where, shape->keys, shape->count) && ok;
	}
	for (size_t i = 0; i < shape->required && ok; i++) {
		ok = fields[i] != NULL;
		if (!ok)
			yaml_fault(reader->errors, reader->source, map, "add it", shape->keys[i], " is missing ",
				shape->where, NULL);
	}
	return ok;
}

/* Names become DNS labels in certificates, and directory names. */
static bool check_name(struct schema_reader *reader, const struct yaml_node *node, const char *what)
{
	struct place place;
	const char *why;

	if (node->kind == YAML_SCALAR && place_parse(node->text, &place, &why) && place_depth(&place) == 1)
		return true;
	return schema_mistake(reader, node, what, "use 1 to 63 lower-case letters, digits and dashes");
}

static bool check_regions(struct parser *parser)
{
	const struct topology *topology = &parser->file->topology;
	const struct topology_region *region = topology->regions;
	struct schema_reader *reader = &parser->reader;

	for (const struct yaml_node *entry = parser->top[TOP_REGIONS]->first; entry != NULL;
		entry = entry->next, region++) {
		if (strcmp(region->name, "admin") == 0)
			return schema_fault(reader, entry->key, "rename the region",
				"the name 'admin' is reserved for the admin CA");
		for (uint32_t i = 0; i < topology->region_count; i++) {
			const struct topology_region *other = &topology->regions[i];

			if (other == region || !place_within(&region->site.place, other->site.place.text))
				continue;
			yaml_fault(reader->errors, reader->source, entry->key,
				"regions cannot be nested, so change one place", region->site.place.text,
				" is inside the region ", other->site.place.text, NULL);
			return false;
		}
	}
	return true;
}

static bool read_place(struct parser *parser, const struct yaml_node *name, uint32_t index)
{
	const struct topology *topology = &parser->file->topology;
	const struct yaml_node *region = parser->nodes[index][NODE_REGION], *zone = parser->nodes[index][NODE_ZONE];
	struct cluster_file_node *node = &parser->file->nodes[index];
	struct schema_reader *reader = &parser->reader;
	const char *names[TOPOLOGY_REGIONS_MAX], *why = "";
	char place[2 * PLACE_TEXT_MAX];
	size_t found = SIZE_MAX;

	for (uint32_t i = 0; i < topology->region_count; i++) {
		names[i] = topology->regions[i].name;
		if (schema_is(region, topology->regions[i].site.place.text))
			found = i;
	}
	if (found == SIZE_MAX && !schema_word(reader, region, names, topology->region_count, &found))
		return false;
	if (!check_name(reader, name, "a node name") || !check_name(reader, zone, "a zone name"))
		return false;
	if (schema_is(zone, "client"))
		return schema_fault(
			reader, zone, "rename the zone", "the name 'client' is reserved for client certificates");
	node->region = (uint32_t)found;
	snprintf(place, sizeof(place), "%s/%s/%s", topology->regions[found].site.place.text, zone->text, name->text);
	return place_parse(place, &node->place, &why) || schema_fault(reader, name, "shorten the region's place", why);
}

/* The syntax is checked later, with the rest of the node's configuration. */
static bool read_address(struct parser *parser, uint32_t index)
{
	const struct yaml_node *value = parser->nodes[index][NODE_ADDRESS];
	struct schema_reader *reader = &parser->reader;
	char *address = parser->file->nodes[index].address;

	if (!schema_text(reader, value, "an address", address, ADDRESS_TEXT_MAX - strlen(DEFAULT_PORT)))
		return false;
	const char *colon = strrchr(address, ':');
	if (colon == NULL || strchr(colon, ']') != NULL)
		memcpy(address + strlen(address), DEFAULT_PORT, sizeof(DEFAULT_PORT));
	if (strstr(address, "0.0.0.0:") == address || strstr(address, "[::]:") == address)
		return schema_mistake(reader, value, "an address that other nodes can dial",
			"use the machine's host name or IP address");
	for (uint32_t i = 0; i < index; i++) {
		if (strcasecmp(parser->file->nodes[i].address, address) == 0)
			return schema_mistake(reader, value, "unique", "give each node its own host or port");
	}
	return true;
}

static bool read_nodes(struct parser *parser)
{
	const struct yaml_node *nodes = parser->top[TOP_NODES];
	struct schema_reader *reader = &parser->reader;
	bool ok = true;

	if (nodes->kind != YAML_MAP)
		return schema_mistake(
			reader, nodes, "a map of node names", "write n1: { region: REGION, zone: a, address: HOST }");
	if (nodes->count == 0 || nodes->count > MAP_NODES_MAX)
		return schema_fault(reader, nodes, "list 1 to 256",
			nodes->count == 0 ? "there are no nodes" : "there are too many nodes");
	if (!schema_no_duplicates(reader, nodes))
		return false;
	for (const struct yaml_node *entry = nodes->first; entry != NULL; entry = entry->next) {
		const uint32_t i = parser->file->node_count++;

		if (!read_fields(reader, entry, &node_shape, parser->nodes[i]) || !read_place(parser, entry->key, i) ||
			!read_address(parser, i))
			ok = false;
	}
	return ok;
}

/* A computed value whose errors are reported at `origin`. */
static struct yaml_node derived_value(const char *text, const struct yaml_node *origin)
{
	return (struct yaml_node){
		.kind = YAML_SCALAR, .text = text, .size = strlen(text), .line = origin->line, .column = origin->column
	};
}

/* Nodes join through the first node of each region. */
static struct yaml_node seed_list(const struct parser *parser, struct yaml_node seeds[TOPOLOGY_REGIONS_MAX])
{
	_Static_assert((int)TOPOLOGY_REGIONS_MAX <= (int)CONFIG_JOIN_MAX, "`join` holds one seed per region");
	struct yaml_node list = { .kind = YAML_LIST, .first = seeds };
	bool seeded[TOPOLOGY_REGIONS_MAX] = { false };

	for (uint32_t i = 0; i < parser->file->node_count; i++) {
		const struct cluster_file_node *node = &parser->file->nodes[i];

		if (seeded[node->region])
			continue;
		seeded[node->region] = true;
		seeds[list.count] = derived_value(node->address, parser->nodes[i][NODE_ADDRESS]);
		if (list.count > 0)
			seeds[list.count - 1].next = &seeds[list.count];
		list.count++;
	}
	return list;
}

static bool configure_node(struct parser *parser, uint32_t index, const struct yaml_node *seeds)
{
	struct cluster_file_node *node = &parser->file->nodes[index];
	const struct yaml_node *origin = parser->nodes[index][NODE_ADDRESS];
	struct schema_reader *reader = &parser->reader;
	struct node_settings settings = { 0 };
	char wildcard[ADDRESS_TEXT_MAX + 8];

	snprintf(wildcard, sizeof(wildcard), "%s%s", node->address[0] == '[' ? "[::]" : "0.0.0.0",
		strrchr(node->address, ':'));
	const struct yaml_node place = derived_value(node->place.text, origin);
	const struct yaml_node advertise = derived_value(node->address, origin);
	const struct yaml_node listen = derived_value(wildcard, origin);

	node_settings_set(&settings, "cluster", parser->top[TOP_CLUSTER]);
	node_settings_set(&settings, "place", &place);
	node_settings_set(&settings, "advertise.default", &advertise);
	/* Report a bad address once, not again for the values derived from it. */
	if (!node_settings_validate(reader, &settings, origin))
		return false;
	node_settings_set(&settings, "listen", config_listens_here_only(node->address) ? &advertise : &listen);
	if (!node_settings_merge(reader, &settings, parser->top[TOP_SETTINGS]) ||
		!node_settings_merge(reader, &settings, parser->nodes[index][NODE_SETTINGS]) ||
		!node_settings_validate(reader, &settings, origin))
		return false;
	/* Only a node without `join` accepts the request to initialize a cluster. */
	if (index > 0)
		node_settings_set(&settings, "join", seeds);
	node->configuration = node_settings_render(&settings);
	return true;
}

static bool read_cluster(struct parser *parser, const struct yaml_node *root)
{
	struct schema_reader *reader = &parser->reader;
	struct cluster_file *file = parser->file;
	struct yaml_node storage[TOPOLOGY_REGIONS_MAX];

	if (!read_fields(reader, root, &top_shape, parser->top) ||
		!check_name(reader, parser->top[TOP_CLUSTER], "a cluster name") ||
		!schema_text(reader, parser->top[TOP_CLUSTER], "a cluster name", file->name, sizeof(file->name)) ||
		!topology_read_regions(reader, parser->top[TOP_REGIONS], &file->topology) || !check_regions(parser) ||
		!read_nodes(parser))
		return false;
	const struct yaml_node seeds = seed_list(parser, storage);
	for (uint32_t i = 0; i < file->node_count; i++) {
		if (!configure_node(parser, i, &seeds))
			return false;
	}
	for (size_t i = TOP_POLICIES; i <= TOP_BINDINGS; i++) {
		if (parser->top[i] != NULL && !policy_file_read_section(reader, parser->top[i], &file->policies))
			return false;
	}
	return policy_file_check_bindings(&file->policies, reader->source, NULL, NULL, reader->errors);
}

static bool read_document(struct yaml *yaml, struct cluster_file *file, struct config_errors *errors)
{
	struct parser parser = { .reader = { .source = yaml->source, .errors = errors }, .file = file };

	memset(file, 0, sizeof(*file));
	const bool ok = read_cluster(&parser, yaml->root);
	if (!ok)
		cluster_file_free(file);
	yaml_free(yaml);
	return ok;
}

bool cluster_file_load(const char *path, struct cluster_file *file, struct config_errors *errors)
{
	struct yaml yaml;

	return yaml_load_large(path, &yaml, errors) && read_document(&yaml, file, errors);
}

bool cluster_file_parse(const char *source, struct bytes text, struct cluster_file *file, struct config_errors *errors)
{
	struct yaml yaml;

	return yaml_parse_large(source, text, &yaml, errors) && read_document(&yaml, file, errors);
}

void cluster_file_free(struct cluster_file *file)
{
	for (uint32_t i = 0; i < file->node_count; i++)
		free(file->nodes[i].configuration);
	file->node_count = 0;
	policy_file_free(&file->policies);
}
