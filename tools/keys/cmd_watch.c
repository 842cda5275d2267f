/* tools/cmd_watch.c: domctl key watch: a line for each change of the keys with a prefix, until it is stopped. */
#include <stdio.h>
#include <stdlib.h>

#include "base/durable.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/keys/freshness.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "tools/keys/change_row.h"

struct watching {
	const struct invocation *invocation;
	const char *file; /* where the watch is; NULL: it is kept nowhere */
	uint64_t left;	  /* changes to show; UINT64_MAX: all */
	bool placed;	  /* it has told where it is: from now on a gap is one */
	bool troubled;	  /* said, and not over */
};

static bool in_json(const struct invocation *invocation)
{
	return invocation->output == OUTPUT_JSON || invocation->output == OUTPUT_JSONL;
}

static void show_json(json_t *item)
{
	json_dumpf(item, stdout, JSON_COMPACT);
	putchar('\n');
	json_decref(item);
}

static void show_text(const struct view_change *change, enum form key_form, enum form value_form)
{
	char *key = form_encode(key_form, change->key), *value = form_encode(value_form, change->value);

	if (change->gone)
		printf("gone %s\n", key);
	else if (change->large_size != 0)
		printf("put  %s  (large value, %llu bytes)\n", key, (unsigned long long)change->large_size);
	else
		printf("put  %s  %s\n", key, value);
	free(key);
	free(value);
}

struct view_change change_of_row(const dom_call *call, size_t row)
{
	dom_bytes key = dom_call_key(call, row), value = dom_call_value(call, row);

	return (struct view_change){ .key = bytes_of(key.data, key.size),
		.value = bytes_of(value.data, value.size),
		.gone = dom_call_gone(call, row),
		.version = dom_call_version(call, row),
		.expires_ms = dom_call_expires_ms(call, row),
		.large_size = dom_call_is_large(call, row) ? dom_call_size(call, row) : 0 };
}

static void show_change(const struct invocation *invocation, const dom_call *call, size_t row)
{
	enum form key_form = form_of(invocation, "key-format"), value_form = form_of(invocation, "value-format");
	const struct view_change change = change_of_row(call, row);

	if (in_json(invocation))
		show_json(view_change(&change, key_form, value_form));
	else
		show_text(&change, key_form, value_form);
}

/* What a call has told; then where the watch is: whoever is stopped between the two is told it again. */
static int show(struct watching *watching, const dom_watch *watch, const dom_call *call)
{
	watching->troubled = false;
	if (dom_call_gap(call) && watching->placed) {
		if (in_json(watching->invocation))
			show_json(json_pack("{s:s}", "event", "gap"));
		fputs("gap: some changes may have been missed; read the keys again\n", stderr);
	}
	watching->placed = true;
	/* A place lies behind whole answers. */
	for (size_t row = 0; row < dom_call_rows(call) && (watching->left > 0 || watching->file != NULL); row++) {
		show_change(watching->invocation, call, row);
		watching->left -= watching->left > 0;
	}
	/* After a power cut, the stored position must not be ahead of the output. */
	if ((watching->file != NULL ? durable_flush(stdout, DURABLE_STDOUT) : fflush(stdout)) != 0)
		return fail(watching->invocation, "DOM-X001", "the output cannot be written", NULL, NULL);
	return watching->file == NULL ? EXIT_OK
				      : token_store(watching->invocation, watching->file, dom_watch_token(watch));
}

/* What passes is waited out: a watch misses nothing by it. */
static int trouble(struct watching *watching, const dom_call *call)
{
	enum dom_status status = dom_call_status(call);

	if (status == DOM_RESIDENCY_REFUSED)
		return fail(watching->invocation, "DOM-R002", "the keys cannot be watched",
			"use a client in an allowed region (--as-region), or watch a longer prefix or one --home", "%s",
			dom_call_message(call));
	if (!dom_status_retryable(status))
		return fail_call(watching->invocation, status, dom_call_message(call), "the keys cannot be watched");
	if (!watching->troubled)
		fprintf(stderr, "waiting: %s\n", dom_call_message(call));
	watching->troubled = true;
	return EXIT_OK;
}

static int follow(struct watching *watching, dom_watch *watch)
{
	dom_options options = DOM_OPTIONS;
	int code = EXIT_OK;

	options.policy = flag_text(watching->invocation, "must-be");
	while (code == EXIT_OK && watching->left > 0) {
		dom_call *call = dom_watch_next(watch, &options);

		if (call == NULL)
			return fail(watching->invocation, "DOM-X001", "out of memory", NULL, NULL);
		code = dom_call_wait(call) == DOM_OK ? show(watching, watch, call) : trouble(watching, call);
		dom_call_free(call);
	}
	return code;
}

int run_key_watch(const struct invocation *invocation)
{
	struct watching watching = { .invocation = invocation,
		.file = flag_text(invocation, "from"),
		.left = flag_number(invocation, "limit", UINT64_MAX) };
	struct owned_bytes prefix = { 0 }, token = { 0 };
	struct session session = { 0 };
	int code = argument_bytes(invocation, invocation->arguments[0], "key-format", &prefix);

	if (code == EXIT_OK && watching.file != NULL)
		code = token_load(invocation, watching.file, &token);
	watching.placed = token.size > 0;
	if (code == EXIT_OK)
		code = session_open(&session, invocation, AS_CLIENT);
	if (code == EXIT_OK) {
		dom_watch *watch = dom_watch_new_in(session.client, (dom_bytes){ prefix.data, prefix.size },
			flag_text(invocation, "home"), (dom_bytes){ token.data, token.size });

		code = watch == NULL ? token_unusable(invocation, watching.file) : follow(&watching, watch);
		dom_watch_free(watch);
	}
	session_close(&session);
	free(prefix.data);
	free(token.data);
	return code;
}
