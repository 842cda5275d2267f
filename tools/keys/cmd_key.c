/* tools/cmd_key.c: domctl key: what touches keys and values. Where and explain are in cmd_where.c and explain.c. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/units.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/keys/freshness.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "client/view/judge.h"
#include "tools/cli/subject_home.h"
#include "tools/keys/progress.h"
#include "tools/keys/value_stream.h"

/* One verb on one key, from its arguments to its end. */
struct key_call {
	struct session session;
	struct freshness freshness;
	struct owned_bytes key, value;
	struct value_source source; /* If it has a file, `value` is empty. */
	dom_options options;
	dom_call *call;
};

static dom_bytes view(const struct owned_bytes *bytes)
{
	return (dom_bytes){ bytes->data, bytes->size };
}

static int begin(struct key_call *call, const struct invocation *invocation, const char *value)
{
	int code;

	memset(call, 0, sizeof(*call));
	call->options = (dom_options)DOM_OPTIONS;
	call->options.timeout_ms = invocation->timeout_ms;
	call->options.policy = flag_text(invocation, "must-be");
	call->options.home = flag_text(invocation, "home");
	code = argument_bytes(invocation, invocation->arguments[0], "key-format", &call->key);
	if (code == EXIT_OK && value != NULL)
		code = value_source_open(invocation, value, &call->source);
	if (code == EXIT_OK && value != NULL && call->source.file == NULL)
		code = argument_bytes(invocation, value, "value-format", &call->value);
	if (code == EXIT_OK)
		code = argument_life(invocation, &call->options);
	if (code == EXIT_OK)
		code = freshness_begin(&call->freshness, invocation, &call->options);
	if (code == EXIT_OK)
		code = session_open(&call->session, invocation, AS_CLIENT);
	return code;
}

/* The command's exit code. */
static int end(struct key_call *call, const struct invocation *invocation, int code)
{
	int kept;

	if (call->call != NULL)
		dom_call_free(call->call);
	session_close(&call->session);
	kept = freshness_end(&call->freshness, invocation);
	free(call->key.data);
	free(call->value.data);
	value_source_close(&call->source);
	return code != EXIT_OK ? code : kept;
}

/* The client refused or a node did; the map says which rule it was, and so what to do. */
static int refused(struct key_call *call, const char *what, bool write)
{
	const struct invocation *invocation = call->session.invocation;
	struct judgement judgement;

	if (dom_call_status(call->call) == DOM_RESIDENCY_REFUSED && session_refresh(&call->session) == EXIT_OK) {
		judge(call->session.map, owned(&call->key), &call->session.place, write, &judgement);
		/* Only the client knows which home of a subject refused. */
		if (judgement.code != NULL && (judgement.binding == NULL || judgement.binding->subject == SUBJECT_NONE))
			return fail(invocation, judgement.code, what, judgement.cure, "%s", judgement.reason);
	}
	if (dom_call_status(call->call) == DOM_NOT_FOUND)
		return fail(invocation, "DOM-K001", write ? "nothing to delete" : "no such key", NULL, NULL);
	return fail(invocation, error_code_of(dom_call_status(call->call), false), what, NULL, "%s",
		dom_call_message(call->call));
}

static json_t *key_item(const struct invocation *invocation, struct bytes key)
{
	json_t *item = json_object();

	set_bytes(item, "key", form_of(invocation, "key-format"), key);
	return item;
}

static void set_outcome(json_t *item, const dom_call *call)
{
	set(item, "version", json_id(dom_call_version(call, 0)));
	set(item, "written_at", json_time_us((uint64_t)dom_call_written_us(call, 0)));
	set(item, "served_by", json_string(dom_call_served_by(call)));
}

/* Null: never. */
static void set_end(json_t *item, const dom_call *call, size_t row)
{
	set(item, "expires_at", json_time_us((uint64_t)dom_call_expires_ms(call, row) * 1000));
}

static int print_item(const struct invocation *invocation, json_t *item)
{
	json_t *items = json_array();

	json_array_append_new(items, item);
	if (!output_machine(invocation, "Key", NULL, items, "key"))
		printf("ok  version %s  served by %s\n", field_text(item, "version"), field_text(item, "served_by"));
	json_decref(items);
	return EXIT_OK;
}

static void print_value(const struct invocation *invocation, struct bytes value)
{
	enum form form = form_of(invocation, "value-format");
	char *text;

	if (form == FORM_RAW) {
		fwrite(value.size == 0 ? "" : value.data, 1, value.size, stdout);
		return;
	}
	text = form_encode(form, value);
	puts(text);
	free(text);
}

static int stream_value(struct key_call *call, const struct invocation *invocation)
{
	const char *file = flag_text(invocation, "file"), *path = file != NULL && strcmp(file, "-") != 0 ? file : NULL;
	dom_download *download = dom_download_new(call->session.client, view(&call->key), &call->options);

	if (download == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	const int code = value_stream_get(invocation, download, path, &call->call);
	dom_download_free(download);
	if (code != EXIT_OK)
		return code;
	if (dom_call_status(call->call) != DOM_OK)
		return refused(call, "the key cannot be read", false);
	if (path == NULL)
		return EXIT_OK;
	json_t *item = key_item(invocation, owned(&call->key));
	set(item, "size", json_integer((json_int_t)dom_call_size(call->call, 0)));
	set_outcome(item, call->call);
	set_end(item, call->call, 0);
	set(item, "staleness_ms", json_integer(dom_call_staleness_ms(call->call)));
	return print_item(invocation, item);
}

static int get_large(struct key_call *call, const struct invocation *invocation)
{
	if (form_of(invocation, "value-format") == FORM_RAW && prints_for_people(invocation))
		return stream_value(call, invocation);
	return fail(invocation, "DOM-K002", "the value is too large to print",
		"write it to a file with --file FILE, or to standard output with --file -", "it has %llu bytes",
		(unsigned long long)dom_call_size(call->call, 0));
}

int run_key_get(const struct invocation *invocation)
{
	struct key_call call;
	int code = begin(&call, invocation, NULL);

	if (code == EXIT_OK && (flag_given(invocation, "file") || flag_given(invocation, "offset") ||
				       flag_given(invocation, "length")))
		return end(&call, invocation, stream_value(&call, invocation));
	if (code == EXIT_OK) {
		call.call = dom_get(call.session.client, view(&call.key), &call.options);
		if (call.call == NULL)
			code = fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	}
	if (code == EXIT_OK && dom_call_wait(call.call) != DOM_OK) {
		code = dom_call_is_large(call.call, 0) ? get_large(&call, invocation)
						       : refused(&call, "the key cannot be read", false);
	} else if (code == EXIT_OK) {
		dom_bytes value = dom_call_value(call.call, 0);
		json_t *items = json_array(), *item = key_item(invocation, owned(&call.key));

		set_bytes(item, "value", form_of(invocation, "value-format"), bytes_of(value.data, value.size));
		set_outcome(item, call.call);
		set_end(item, call.call, 0);
		set(item, "staleness_ms", json_integer(dom_call_staleness_ms(call.call)));
		json_array_append_new(items, item);
		if (!output_machine(invocation, "Key", NULL, items, NULL)) {
			print_value(invocation, bytes_of(value.data, value.size));
			if (invocation->output == OUTPUT_WIDE)
				printf("version %s  written %s  expires %s  served by %s  at most %u ms old\n",
					field_text(item, "version"), field_text(item, "written_at"),
					dom_call_expires_ms(call.call, 0) == 0 ? "never"
									       : field_text(item, "expires_at"),
					field_text(item, "served_by"), dom_call_staleness_ms(call.call));
		}
		json_decref(items);
	}
	return end(&call, invocation, code);
}

/* A dry run of a write is judged here, by the newest map, and sends nothing. */
static int dry(struct key_call *call, const char *what)
{
	struct judgement judgement;
	const struct policy *home = NULL;
	int code = session_refresh(&call->session);

	if (code == EXIT_OK)
		code = subject_home_for_write(&call->session, owned(&call->key), &home);
	if (code != EXIT_OK)
		return code;
	judge_at_home(call->session.map, owned(&call->key), home, &call->session.place, true, &judgement);
	judge_without_home(&judgement, home);
	if (judgement.code != NULL)
		return fail(call->session.invocation, judgement.code, what, judgement.cure, "%s", judgement.reason);
	code = subject_home_check_placed(&call->session, judgement.policy, what);
	if (code != EXIT_OK)
		return code;
	printf("would be sent to shard %llu of policy %s; nothing was sent\n", (unsigned long long)judgement.shard->id,
		judgement.policy->name);
	return EXIT_OK;
}

static json_t *written_item(const struct key_call *call)
{
	json_t *item = key_item(call->session.invocation, owned(&call->key));

	set_outcome(item, call->call);
	if (dom_call_degraded(call->call)) {
		set(item, "degraded", json_true());
		fputs("degraded: one replica is unavailable; this write is stored on the other and acknowledged by the "
		      "witness\n",
			stderr);
	}
	return item;
}

static int written(struct key_call *call, const char *what)
{
	const struct invocation *invocation = call->session.invocation;

	if (call->call == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	if (dom_call_wait(call->call) != DOM_OK)
		return refused(call, what, true);
	return print_item(invocation, written_item(call));
}

/* Sets call->call. `version` is NULL for a put without a condition. */
static int start_write(struct key_call *call, const uint64_t *version)
{
	dom_client *client = call->session.client;

	if (call->source.file == NULL) {
		call->call = version != NULL
				     ? dom_cas(client, view(&call->key), *version, view(&call->value), &call->options)
				     : dom_put(client, view(&call->key), view(&call->value), &call->options);
		return EXIT_OK;
	}
	dom_upload *upload = dom_upload_new(client, view(&call->key), &call->options);
	if (upload != NULL && version != NULL)
		dom_upload_expect(upload, *version);
	return value_stream_put(call->session.invocation, &call->source, upload, &call->call);
}

int run_key_put(const struct invocation *invocation)
{
	struct key_call call;
	int code = begin(&call, invocation, invocation->arguments[1]);

	if (code == EXIT_OK && invocation->dry_run) {
		code = dry(&call, "the key cannot be written");
	} else if (code == EXIT_OK) {
		code = start_write(&call, NULL);
		code = code == EXIT_OK ? written(&call, "the key was not written") : code;
	}
	return end(&call, invocation, code);
}

int run_key_delete(const struct invocation *invocation)
{
	struct key_call call;
	int code = begin(&call, invocation, NULL);

	if (code == EXIT_OK && invocation->dry_run) {
		code = dry(&call, "the key cannot be deleted");
	} else if (code == EXIT_OK) {
		call.call = dom_delete(call.session.client, view(&call.key), &call.options);
		code = written(&call, "the key was not deleted");
	}
	return end(&call, invocation, code);
}

int run_key_cas(const struct invocation *invocation)
{
	struct key_call call;
	uint64_t version;
	int code;

	if (!parse_u64(invocation->arguments[1], &version))
		return fail(invocation, "DOM-U003", "the version is not a number",
			"give the version that `key get -o json` shows", "got '%s'", invocation->arguments[1]);
	code = begin(&call, invocation, invocation->arguments[2]);
	if (code == EXIT_OK && invocation->dry_run) {
		code = dry(&call, "the key cannot be written");
	} else if (code == EXIT_OK) {
		code = start_write(&call, &version);
		if (call.call != NULL && dom_call_wait(call.call) == DOM_CONFLICT)
			code = fail(invocation, "DOM-K003", "the key was not written",
				"read the key again and retry with its current version",
				"expected version %llu, the current one is %llu", (unsigned long long)version,
				(unsigned long long)dom_call_version(call.call, 0));
		else if (code == EXIT_OK)
			code = written(&call, "the key was not written");
	}
	return end(&call, invocation, code);
}

/* Leaves *number alone if `text` is NULL. */
static int parse_integer(const struct invocation *invocation, const char *text, int64_t *number)
{
	if (text == NULL || number_parse(bytes_text(text), number))
		return EXIT_OK;
	return fail(invocation, "DOM-U003", "the amount or a bound is not an integer",
		"give a 64-bit decimal integer, such as 5 or -1", "got '%s'", text);
}

static int print_sum(struct key_call *call)
{
	const struct invocation *invocation = call->session.invocation;

	if (call->call == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	if (dom_call_wait(call->call) == DOM_OUT_OF_BOUNDS)
		return fail(invocation, "DOM-K008", "the counter was not changed",
			"add a smaller amount, or change --min or --max",
			"it is %lld, and the sum would pass a bound or overflow",
			(long long)dom_call_counter(call->call));
	if (dom_call_status(call->call) != DOM_OK)
		return refused(call, "cannot add to the key", true);
	const dom_bytes sum = dom_call_value(call->call, 0);
	json_t *item = written_item(call), *items = json_pack("[o]", item);

	set(item, "value", json_stringn(sum.data, sum.size));
	if (!output_machine(invocation, "Key", NULL, items, "value"))
		puts(field_text(item, "value"));
	json_decref(items);
	return EXIT_OK;
}

int run_key_add(const struct invocation *invocation)
{
	struct key_call call;
	int64_t amount = 0, min = INT64_MIN, max = INT64_MAX;
	int code = parse_integer(invocation, invocation->arguments[1], &amount);

	if (code == EXIT_OK)
		code = parse_integer(invocation, flag_text(invocation, "min"), &min);
	if (code == EXIT_OK)
		code = parse_integer(invocation, flag_text(invocation, "max"), &max);
	if (code != EXIT_OK)
		return code;
	code = begin(&call, invocation, NULL);
	if (code == EXIT_OK && invocation->dry_run) {
		code = dry(&call, "cannot add to the key");
	} else if (code == EXIT_OK) {
		call.call = dom_add(call.session.client, view(&call.key), amount, min, max, &call.options);
		code = print_sum(&call);
	}
	return end(&call, invocation, code);
}
