/* domctl key scan and subject list. */
#include <stdio.h>
#include <stdlib.h>

#include "client/scan/listing.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "tools/keys/freshness.h"
#include "tools/keys/progress.h"

enum { SCAN_LIMIT_DEFAULT = 1000 };

struct scan_output {
	const char *kind, *name_field, *failure;
	const struct column *columns;
	json_t *(*item)(const struct invocation *invocation, const dom_call *page, size_t row);
	bool subjects;
};

struct scan_command {
	const struct invocation *invocation;
	const struct scan_output *output;
	struct session session;
	struct freshness freshness;
	struct owned_bytes prefix, start, end, after;
	dom_options options;
	dom_call *page; /* The latest. */
};

static struct bytes bytes_from(dom_bytes bytes)
{
	return bytes_of(bytes.data, bytes.size);
}

/* Machine formats have no value, so that nothing takes the note for one. */
static void set_large(const struct invocation *invocation, json_t *item, uint64_t size)
{
	set(item, "size", json_integer((json_int_t)size));
	if (prints_for_people(invocation))
		set(item, "value", json_sprintf("(large value, %llu bytes)", (unsigned long long)size));
}

static json_t *key_row(const struct invocation *invocation, const dom_call *page, size_t row)
{
	json_t *item = json_object();

	set_bytes(item, "key", form_of(invocation, "key-format"), bytes_from(dom_call_key(page, row)));
	if (dom_call_is_large(page, row))
		set_large(invocation, item, dom_call_size(page, row));
	else if (!flag_given(invocation, "keys-only"))
		set_bytes(item, "value", form_of(invocation, "value-format"), bytes_from(dom_call_value(page, row)));
	set(item, "version", json_id(dom_call_version(page, row)));
	set(item, "written_at", json_time_us((uint64_t)dom_call_written_us(page, row)));
	set(item, "expires_at", json_time_us((uint64_t)dom_call_expires_ms(page, row) * 1000));
	set(item, "served_by", json_string(dom_call_served_by(page)));
	set(item, "staleness_ms", json_integer(dom_call_staleness_ms(page)));
	return item;
}

static json_t *subject_row(const struct invocation *invocation, const dom_call *page, size_t row)
{
	const dom_bytes home = dom_call_value(page, row);
	json_t *item = json_object();

	set_bytes(item, "subject", form_of(invocation, "key-format"), bytes_from(dom_call_key(page, row)));
	set(item, "home", json_stringn(home.data, home.size));
	return item;
}

static int next_page(struct scan_command *scan, uint64_t limit)
{
	const struct invocation *invocation = scan->invocation;
	const struct bytes given = bytes_text(flag_text(invocation, "cursor"));
	const dom_range range = { .size = sizeof(range),
		.prefix = { scan->prefix.data, scan->prefix.size },
		.start = { scan->start.data, scan->start.size },
		.end = { scan->end.data, scan->end.size },
		.cursor = scan->page != NULL ? dom_call_cursor(scan->page) : (dom_bytes){ given.data, given.size },
		.home = flag_text(invocation, "home"),
		.limit = limit < UINT32_MAX ? (uint32_t)limit : UINT32_MAX,
		.flags = (flag_given(invocation, "reverse") ? DOM_RANGE_REVERSE : 0) |
			 (flag_given(invocation, "keys-only") ? DOM_RANGE_KEYS_ONLY : 0) |
			 (flag_given(invocation, "index") ? DOM_RANGE_INDEX : 0) };
	dom_call *page = scan->output->subjects ? dom_subject_list(scan->session.client, &range, &scan->options)
						: listing_scan_after(scan->session.client, &range, owned(&scan->after),
							  &scan->options);

	dom_call_free(scan->page);
	scan->page = page;
	if (page == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	if (dom_call_wait(page) == DOM_OK)
		return EXIT_OK;
	if (dom_call_status(page) == DOM_RESIDENCY_REFUSED)
		return fail(invocation, "DOM-R002", scan->output->failure,
			"use a client in an allowed region (--as-region), or scan a longer prefix or one --home", "%s",
			dom_call_message(page));
	return fail_call(invocation, dom_call_status(page), dom_call_message(page), scan->output->failure);
}

/* Takes over `items`. */
static int print_rest(const struct scan_command *scan, json_t *items)
{
	const struct scan_output *output = scan->output;
	const dom_bytes cursor = dom_call_cursor(scan->page);

	if (cursor.size > 0)
		fprintf(stderr, "more %ss are left: raise --limit, or continue with %s--cursor %.*s\n",
			output->name_field, output->subjects ? "" : "--after LAST_KEY or ", (int)cursor.size,
			(const char *)cursor.data);
	if (scan->invocation->output != OUTPUT_JSON || scan->invocation->quiet)
		return output_items(scan->invocation, output->kind, NULL, items, output->columns, output->name_field);
	json_t *text = cursor.size > 0 ? json_stringn(cursor.data, cursor.size) : json_null();
	output_json_with(output->kind, NULL, items, "cursor", text);
	json_decref(text);
	return EXIT_OK;
}

/* Line formats are printed page by page, so their memory use does not grow with the limit. */
static int print_pages(struct scan_command *scan, uint64_t limit)
{
	const struct invocation *invocation = scan->invocation;
	const struct scan_output *output = scan->output;
	json_t *items = json_array();

	do {
		const int code = next_page(scan, limit);

		if (code != EXIT_OK) {
			json_decref(items);
			return code;
		}
		for (size_t row = 0; row < dom_call_rows(scan->page); row++)
			json_array_append_new(items, output->item(invocation, scan->page, row));
		if (invocation->output != OUTPUT_JSON &&
			output_machine(invocation, output->kind, NULL, items, output->name_field))
			json_array_clear(items);
		limit -= dom_call_rows(scan->page);
	} while (dom_call_more(scan->page) && limit > 0);
	return print_rest(scan, items);
}

static int read_key_flag(const struct invocation *invocation, const char *name, struct owned_bytes *key)
{
	const char *text = flag_text(invocation, name);

	return text != NULL ? argument_bytes(invocation, text, "key-format", key) : EXIT_OK;
}

static int run(const struct invocation *invocation, const struct scan_output *output)
{
	struct scan_command scan = { .invocation = invocation, .output = output, .options = DOM_OPTIONS };
	const uint64_t limit = flag_number(invocation, "limit", 0);
	int code = argument_bytes(invocation, invocation->arguments[0], "key-format", &scan.prefix);

	scan.options.timeout_ms = invocation->timeout_ms;
	scan.options.policy = flag_text(invocation, "must-be");
	if (code == EXIT_OK)
		code = read_key_flag(invocation, "start", &scan.start);
	if (code == EXIT_OK)
		code = read_key_flag(invocation, "end", &scan.end);
	if (code == EXIT_OK)
		code = read_key_flag(invocation, "after", &scan.after);
	if (code == EXIT_OK)
		code = freshness_begin(&scan.freshness, invocation, &scan.options);
	if (code == EXIT_OK)
		code = session_open(&scan.session, invocation, AS_CLIENT);
	if (code == EXIT_OK)
		code = print_pages(&scan, limit == 0 ? SCAN_LIMIT_DEFAULT : limit);
	dom_call_free(scan.page);
	session_close(&scan.session);
	const int kept = freshness_end(&scan.freshness, invocation);
	free(scan.prefix.data);
	free(scan.start.data);
	free(scan.end.data);
	free(scan.after.data);
	return code != EXIT_OK ? code : kept;
}

int run_key_scan(const struct invocation *invocation)
{
	const struct column columns[] = { { .title = "KEY", .field = "key" },
		{ .title = "VALUE", .field = "value", .wide = flag_given(invocation, "keys-only") },
		{ .title = "VERSION", .field = "version", .right = true },
		{ .title = "EXPIRES", .field = "expires_at", .wide = true },
		{ .title = "AGE MAX MS", .field = "staleness_ms", .right = true, .wide = true },
		{ .title = "SERVED BY", .field = "served_by", .wide = true }, { 0 } };
	const struct scan_output output = { .kind = flag_given(invocation, "keys-only") ? "KeyNameList" : "KeyList",
		.name_field = "key",
		.failure = "the prefix cannot be scanned",
		.columns = columns,
		.item = key_row };

	return run(invocation, &output);
}

int run_subject_list(const struct invocation *invocation)
{
	static const struct column columns[] = { { .title = "SUBJECT", .field = "subject" },
		{ .title = "HOME", .field = "home" }, { 0 } };
	static const struct scan_output output = { .kind = "SubjectList",
		.name_field = "subject",
		.failure = "the subjects cannot be listed",
		.columns = columns,
		.item = subject_row,
		.subjects = true };

	return run(invocation, &output);
}
