/* view/json.c: see view/json.h. */
#include "client/view/json.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/text.h"
#include "base/units.h"

json_t *json_id(uint64_t id)
{
	char text[24];

	snprintf(text, sizeof(text), "%llu", (unsigned long long)id);
	return json_string(text);
}

json_t *json_bytes_base64(const void *data, size_t size)
{
	size_t capacity = size / 3 * 4 + 8;
	char *text = malloc(capacity);
	json_t *json;

	if (text == NULL)
		return json_null();
	base64_encode(text, capacity, bytes_of(data, size));
	json = json_string(text);
	free(text);
	return json;
}

json_t *json_time_us(uint64_t wall_us)
{
	time_t seconds = (time_t)(wall_us / 1000000);
	struct tm parts;
	char text[64];
	size_t size;

	if (wall_us == 0 || gmtime_r(&seconds, &parts) == NULL)
		return json_null();
	size = strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &parts);
	snprintf(text + size, sizeof(text) - size, ".%06uZ", (unsigned)(wall_us % 1000000));
	return json_string(text);
}

void set(json_t *object, const char *name, json_t *value)
{
	(void)!json_object_set_new(object, name, value == NULL ? json_null() : value);
}

json_t *json_envelope(const char *kind, const char *cluster, json_t *items)
{
	json_t *envelope = json_object();

	set(envelope, "kind", json_string(kind));
	set(envelope, "v", json_integer(1));
	set(envelope, "cluster", cluster == NULL || cluster[0] == '\0' ? json_null() : json_string(cluster));
	set(envelope, "as_of", json_time_us(clock_wall_us()));
	set(envelope, "items", items);
	return envelope;
}

const json_t *field_of(const json_t *item, const char *path)
{
	char name[64];

	for (const char *at = path; item != NULL && *at != '\0';) {
		size_t size = strcspn(at, ".");

		snprintf(name, sizeof(name), "%.*s", (int)size, at);
		item = json_object_get(item, name);
		at += size + (at[size] == '.' ? 1 : 0);
	}
	return item;
}

const char *field_text(const json_t *object, const char *name)
{
	const char *text = json_string_value(field_of(object, name));

	return text == NULL ? "" : text;
}

uint64_t field_u64(const json_t *object, const char *name)
{
	const json_t *value = field_of(object, name);
	uint64_t number = 0;

	if (json_is_integer(value))
		return (uint64_t)json_integer_value(value);
	if (json_is_string(value) && !parse_u64(json_string_value(value), &number))
		return 0;
	return number;
}

json_t *json_size_text(uint64_t bytes)
{
	static const char *const units[] = { "B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB" };
	double value = (double)bytes;
	size_t unit = 0;

	while (value >= 1024) {
		value /= 1024;
		unit++;
	}
	return json_sprintf("%.*f %s", unit > 0, value, units[unit]);
}
