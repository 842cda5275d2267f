/* See ignored.h. */
#include "server/http/ignored.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "server/http/proxy.h"

enum { NAMES_MAX = 8, NAME_TEXT_MAX = 48, ROUTE_PARAMETERS_MAX = 32 };
static_assert((NAMES_MAX + 1) * (NAME_TEXT_MAX + sizeof(", ?%00...")) <= IGNORED_TEXT_MAX, "the warning fits");

struct warning {
	struct text text;
	unsigned count;
};

static void add_name(struct warning *warning, const char *mark, struct bytes name)
{
	struct text *text = &warning->text;
	const uint8_t *at = name.data;
	size_t done = 0;

	if (warning->count++ >= NAMES_MAX)
		return;
	text_add(text, warning->count == 1 ? "ignored: " : ", ");
	text_add(text, mark);
	for (const size_t end = text->size + NAME_TEXT_MAX; done < name.size && text->size < end; done++) {
		char piece[4] = { (char)at[done] };

		if (!isalnum(at[done]) && (at[done] == '\0' || strchr("-._~%", at[done]) == NULL))
			snprintf(piece, sizeof(piece), "%%%02X", at[done]);
		text_add(text, piece);
	}
	text_add(text, done < name.size ? "..." : "");
}

/* The position of `name` in a comma-separated list, or -1. */
static int position_in(const char *list, struct bytes name, int (*compare)(const char *, const char *, size_t))
{
	for (int position = 0; list != NULL && *list != '\0'; position++) {
		const size_t size = strcspn(list, ",");

		if (size == name.size && compare(list, name.data, size) == 0)
			return position;
		list += size + (list[size] == ',');
	}
	return -1;
}

static void add_parameters(struct warning *warning, struct bytes query, const struct route_inputs *inputs)
{
	bool seen[ROUTE_PARAMETERS_MAX] = { false };
	struct bytes name, value;

	while (http_query_next(&query, &name, &value)) {
		const int position = position_in(inputs->parameters, name, strncmp);

		assert(position < ROUTE_PARAMETERS_MAX);
		if (position >= 0 && !seen[position])
			seen[position] = true;
		else if (name.size + value.size > 0 && position_in(inputs->repeatable, name, strncmp) < 0)
			add_name(warning, "?", name);
	}
}

static bool asks_for_behaviour(struct bytes name, struct bytes value)
{
	if (position_in("Content-Encoding", name, strncasecmp) == 0)
		return value.size > 0 && position_in("identity", value, strncasecmp) < 0;
	if (position_in(PROXY_USER_FIELD "," PROXY_GROUPS_FIELD, name, strncasecmp) >= 0)
		return false;
	return http_has_prefix(name, "Dom-") ||
	       position_in("If-Match,If-None-Match,If-Unmodified-Since", name, strncasecmp) >= 0;
}

bool ignored_describe(const struct http_request *request, const struct route_inputs *inputs, char out[IGNORED_TEXT_MAX])
{
	struct warning warning = { .count = 0 };

	text_init(&warning.text, out, IGNORED_TEXT_MAX);
	add_parameters(&warning, request->query, inputs);
	for (uint32_t i = 0; i < request->field_count; i++) {
		const struct bytes name = request->fields[i].name;

		if (asks_for_behaviour(name, request->fields[i].value) &&
			position_in(inputs->fields, name, strncasecmp) < 0)
			add_name(&warning, "", name);
	}
	text_add(&warning.text, warning.count > NAMES_MAX ? ", ..." : "");
	return warning.count > 0;
}
