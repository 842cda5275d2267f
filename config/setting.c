/* Reads the node settings of the common types. The range, the words and the destination come from the setting's row. */
#include "config/setting.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/units.h"

enum { EXPECTED_MAX = 96, PORT_MAX = 65535 };
#define HOUR_US UINT64_C(3600000000)

const struct setting *setting_find(const char *name)
{
	for (size_t i = 0; i < setting_count; i++) {
		if (strcmp(setting_table[i].name, name) == 0)
			return &setting_table[i];
	}
	return NULL;
}

bool setting_is_structured(const struct setting *setting)
{
	return strcmp(setting->type, "list") == 0 || strcmp(setting->type, "map") == 0;
}

static bool is_off(const struct yaml_node *node)
{
	return schema_is_false(node) || schema_is_keyword(node, "none") || (schema_is_null(node) && !node->empty);
}

/* Whether the value is an `auto` or `off` that the setting accepts. */
static bool is_unset(const struct setting *setting, const struct yaml_node *node)
{
	return (setting->or_auto && schema_is_keyword(node, "auto")) || (setting->or_off && is_off(node));
}

/* --- numbers and words -------------------------------------------------------------------------------------- */

typedef bool quantity_parser(const char *text, uint64_t *out);

static bool store(struct setting_reader *reader, uint64_t value)
{
	struct_member_store(reader->setting->member, reader->config, value);
	return true;
}

static uint64_t parse_limit(quantity_parser *parse, const char *text)
{
	uint64_t limit = 0;
	const bool valid = parse(text, &limit);

	assert(valid);
	return limit;
}

static bool read_quantity(
	struct setting_reader *reader, const struct yaml_node *node, quantity_parser *parse, const char *cure)
{
	const struct setting *setting = reader->setting;
	const uint64_t min = parse_limit(parse, setting->min), max = parse_limit(parse, setting->max);
	char range[EXPECTED_MAX];
	uint64_t value;

	if (is_unset(setting, node))
		return store(reader, 0);
	if (node->kind == YAML_SCALAR && parse(node->text, &value) && value >= min && value <= max)
		return store(reader, value);
	snprintf(range, sizeof(range), "a %s from %s to %s%s", setting->type, setting->min, setting->max,
		setting->or_off ? ", or off" : "");
	return schema_mistake(&reader->schema, node, setting->expected ? setting->expected : range, cure);
}

bool setting_read_number(struct setting_reader *reader, const struct yaml_node *node)
{
	return read_quantity(reader, node, parse_u64, reader->setting->cure);
}

bool setting_read_size(struct setting_reader *reader, const struct yaml_node *node)
{
	return read_quantity(reader, node, parse_size, "write bytes, or a number with KiB, MiB, GiB or TiB");
}

bool setting_read_duration(struct setting_reader *reader, const struct yaml_node *node)
{
	const bool is_short = parse_limit(parse_duration_us, reader->setting->max) < HOUR_US;

	return read_quantity(reader, node, parse_duration_us,
		is_short ? "write a number with us, ms, s or m" : "write a number with ms, s, m, h or d");
}

bool setting_read_word(struct setting_reader *reader, const struct yaml_node *node)
{
	const char *const *words = reader->setting->words;
	size_t count = 0, position;

	while (words[count] != NULL)
		count++;
	return schema_word(&reader->schema, node, words, count, &position) && store(reader, position);
}

bool setting_read_switch(struct setting_reader *reader, const struct yaml_node *node)
{
	if (schema_is_true(node) || is_off(node))
		return store(reader, schema_is_true(node));
	return schema_mistake(&reader->schema, node, "on or off", NULL);
}

/* --- texts -------------------------------------------------------------------------------------------------- */

char *setting_text(const struct setting_reader *reader)
{
	assert(reader->setting->member.size > sizeof(uint64_t));
	return struct_member_address(reader->setting->member, reader->config);
}

static bool store_text(struct setting_reader *reader, const char *text)
{
	snprintf(setting_text(reader), reader->setting->member.size, "%s", text);
	return true;
}

static bool read_text(struct setting_reader *reader, const struct yaml_node *node, const char *expected)
{
	return schema_text(&reader->schema, node, expected, setting_text(reader), reader->setting->member.size);
}

bool setting_read_text(struct setting_reader *reader, const struct yaml_node *node)
{
	return read_text(reader, node, reader->setting->expected);
}

bool setting_read_directory(struct setting_reader *reader, const struct yaml_node *node)
{
	return read_text(reader, node, "a directory") &&
	       (node->size > 0 || schema_mistake(&reader->schema, node, "a directory", NULL));
}

bool setting_read_file(struct setting_reader *reader, const struct yaml_node *node)
{
	/* Not is_off(): a template with an unset variable yields null or None, which must not turn TLS or revocation
	 * off. */
	if (schema_is_false(node))
		return store_text(reader, "");
	return read_text(reader, node, "a file") &&
	       (node->size > 0 || schema_mistake(&reader->schema, node, "a file", "give a path, or omit the setting"));
}

bool setting_read_tls(struct setting_reader *reader, const struct yaml_node *node)
{
	if (schema_is_true(node) || schema_is_keyword(node, "node"))
		return store_text(reader, "node");
	return setting_read_file(reader, node);
}

bool setting_read_url(struct setting_reader *reader, const struct yaml_node *node)
{
	const char *url = setting_text(reader);

	if (is_off(node))
		return store_text(reader, "");
	if (!read_text(reader, node, "an address"))
		return false;
	const char *scheme = strncmp(url, "https", strlen("https")) == 0 ? "https://" : "http://";
	const size_t host_at = strlen(scheme);

	return (strncmp(url, scheme, host_at) == 0 && strcspn(url + host_at, "/:?#@") > 0) ||
	       schema_mistake(&reader->schema, node, "an address", "write http://host:port or https://host:port");
}

/* Accepts host:port and [v6]:port, with any host that could be a name or an address. */
static bool address_valid(const char *text, bool port_zero)
{
	const char *colon = strrchr(text, ':');
	uint64_t port;

	if (!colon || colon == text)
		return false;
	const size_t host_size = (size_t)(colon - text);
	const bool bracketed = text[0] == '[' && text[host_size - 1] == ']';
	const size_t begin = bracketed ? 1 : 0, end = bracketed ? host_size - 1 : host_size;
	const char *allowed = bracketed ? "0123456789abcdefABCDEF:."
					: "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-_";

	if (begin >= end || strspn(text + begin, allowed) != end - begin)
		return false;
	return parse_u64(colon + 1, &port) && port <= PORT_MAX && (port_zero || port > 0);
}

bool setting_parse_address(
	struct schema_reader *schema, const struct yaml_node *node, bool port_zero, char out[ADDRESS_TEXT_MAX])
{
	return schema_text(schema, node, "an address", out, ADDRESS_TEXT_MAX) &&
	       (address_valid(out, port_zero) ||
		       schema_mistake(schema, node, "an address", "write host:port, like n1.example.net:7470"));
}

bool setting_read_listen(struct setting_reader *reader, const struct yaml_node *node)
{
	assert(reader->setting->member.size == ADDRESS_TEXT_MAX);
	if (is_unset(reader->setting, node))
		return store_text(reader, "");
	return setting_parse_address(&reader->schema, node, true, setting_text(reader));
}
