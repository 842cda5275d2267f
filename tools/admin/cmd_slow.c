/* tools/cmd_slow.c: domctl slow: what clients waited for too long, of all nodes together. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/units.h"
#include "client/view/items.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"

enum { TIMEOUT_MS = 5000, LAST_DEFAULT_US = 15 * 60 * 1000000, SHARE_LEAST = 5 /* per cent */ };

static const struct column columns[] = { { .title = "AT", .field = "at" }, { .title = "OP", .field = "op" },
	{ .title = "READ", .field = "read", .wide = true }, { .title = "PATH", .field = "path", .wide = true },
	{ .title = "RESULT", .field = "result", .wide = true }, { .title = "CLIENT IN", .field = "region" },
	{ .title = "NODE", .field = "label" }, { .title = "POLICY", .field = "policy" },
	{ .title = "SHARD", .field = "shard", .right = true },
	{ .title = "TOOK MS", .field = "took_ms", .right = true },
	{ .title = "EXPECTED", .field = "expected_ms", .right = true },
	{ .title = "FLOOR", .field = "floor_ms", .right = true, .wide = true },
	{ .title = "CLIENT RTT", .field = "client_rtt_ms", .right = true, .wide = true },
	{ .title = "WAITED FOR", .field = "waits" }, { 0 } };

/* "2x", "1.5x" or without the x; 0: it is neither. */
static double ratio_of(const char *text)
{
	char *end;
	double ratio = strtod(text, &end);

	return end != text && (strcmp(end, "x") == 0 || end[0] == '\0') && ratio >= 1 && ratio <= 1e6 ? ratio : 0;
}

/* Without a floor everything is above it. */
static bool over_floor(const json_t *item, double ratio)
{
	return json_number_value(json_object_get(item, "took_ms")) >=
	       ratio * json_number_value(json_object_get(item, "floor_ms"));
}

static json_t *wanted_of(json_t *items, uint64_t last_us, double ratio, const char *region)
{
	json_t *wanted = json_array(), *since = json_time_us(clock_wall_us() - last_us), *item;
	size_t at;

	json_array_foreach(items, at, item)
	{
		if (strcmp(field_text(item, "at"), json_string_value(since)) >= 0 && over_floor(item, ratio) &&
			(region == NULL || strcmp(field_text(item, "region"), region) == 0))
			json_array_append(wanted, item);
	}
	json_decref(since);
	json_decref(items);
	return wanted;
}

/* "replicate 812.3  queue 40.1": for people, what is worth a word. */
static void set_waits(json_t *item)
{
	double took_ms = json_number_value(json_object_get(item, "took_ms"));
	char text[256] = "";
	const json_t *phase;
	const char *name;
	size_t size = 0;

	json_object_foreach(json_object_get(item, "phases_ms"), name, phase)
	{
		double ms = json_number_value(phase);

		if (ms * 100 >= took_ms * SHARE_LEAST && size < sizeof(text))
			size += (size_t)snprintf(
				text + size, sizeof(text) - size, "%s%s %.1f", size == 0 ? "" : "  ", name, ms);
	}
	set(item, "waits", json_string(text));
}

int run_slow(const struct invocation *invocation)
{
	static struct statuses statuses;
	const char *over = flag_text(invocation, "over-floor"), *last = flag_text(invocation, "last"),
		   *name = flag_text(invocation, "region");
	const struct map_region *region = NULL;
	const double ratio = over == NULL ? 0 : ratio_of(over);
	uint64_t last_us = LAST_DEFAULT_US;
	struct session session;
	json_t *items, *item;
	size_t at;
	int code;

	if (over != NULL && ratio == 0)
		return fail(invocation, "DOM-U003", "--over-floor takes a number such as 2x", NULL, "got '%s'", over);
	if (last != NULL && !parse_duration_us(last, &last_us))
		return fail(invocation, "DOM-U003", "--last takes a duration such as 15m", NULL, "got '%s'", last);
	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code != EXIT_OK)
		return code;
	if (name != NULL && (region = session_region(&session, name)) == NULL) {
		session_close(&session);
		return EXIT_NOT_FOUND;
	}
	session_ask_all(&session, "slow.read",
		invocation->timeout_ms < TIMEOUT_MS ? invocation->timeout_ms : TIMEOUT_MS, &statuses);
	items = wanted_of(slow_items(session.map, &statuses), last_us, ratio, region == NULL ? NULL : region->name);
	if (!output_machine(invocation, "SlowList", session_cluster(&session), items, "at")) {
		json_array_foreach(items, at, item)
		{
			set_waits(item);
		}
		if (json_array_size(items) == 0)
			printf("no slow operations\n");
		else
			output_table(stdout, items, columns, invocation->output == OUTPUT_WIDE);
	}
	json_decref(items);
	code = session_silent_nodes(&session, &statuses);
	statuses_free(&statuses);
	session_close(&session);
	return code;
}
