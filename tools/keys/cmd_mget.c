/* domctl key mget: several keys as of one instant. */
#include <stdlib.h>

#include "client/view/judge.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "tools/keys/freshness.h"

static int print_rows(const struct invocation *invocation, const dom_call *call)
{
	static const struct column columns[] = { { .title = "KEY", .field = "key" },
		{ .title = "VALUE", .field = "value" }, { .title = "VERSION", .field = "version", .right = true },
		{ .title = "EXPIRES", .field = "expires_at", .wide = true }, { 0 } };
	json_t *items = json_array();

	for (size_t row = 0; row < dom_call_rows(call); row++) {
		const dom_bytes key = dom_call_key(call, row), value = dom_call_value(call, row);
		json_t *item = json_object();

		set_bytes(item, "key", form_of(invocation, "key-format"), bytes_of(key.data, key.size));
		if (dom_call_version(call, row) != 0)
			set_bytes(item, "value", form_of(invocation, "value-format"), bytes_of(value.data, value.size));
		set(item, "version", json_id(dom_call_version(call, row)));
		set(item, "written_at", json_time_us((uint64_t)dom_call_written_us(call, row)));
		set(item, "expires_at", json_time_us((uint64_t)dom_call_expires_ms(call, row) * 1000));
		json_array_append_new(items, item);
	}
	return output_items(invocation, "KeySet", NULL, items, columns, "key");
}

static int failed(struct session *session, const dom_call *call)
{
	const char *what = "the keys cannot be read";
	const dom_bytes key = dom_call_key(call, 0);
	struct judgement judgement;

	if (dom_call_status(call) == DOM_RESIDENCY_REFUSED && key.size > 0 && session_refresh(session) == EXIT_OK) {
		judge(session->map, bytes_of(key.data, key.size), &session->place, false, &judgement);
		/* Only the client knows which home of a subject refused. */
		if (judgement.code != NULL && (judgement.binding == NULL || judgement.binding->subject == SUBJECT_NONE))
			return fail(session->invocation, judgement.code, what, judgement.cure, "%s", judgement.reason);
	}
	return fail(session->invocation, error_code_of(dom_call_status(call), false), what, NULL, "%s",
		dom_call_message(call));
}

static int read_keys(struct session *session, const struct owned_bytes *owned_keys, const dom_options *options)
{
	const struct invocation *invocation = session->invocation;
	dom_bytes keys[ARGUMENTS_MAX];

	for (uint32_t i = 0; i < invocation->argument_count; i++)
		keys[i] = (dom_bytes){ owned_keys[i].data, owned_keys[i].size };
	dom_call *call = dom_get_many(session->client, keys, invocation->argument_count, options);
	if (call == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	const int code = dom_call_wait(call) == DOM_OK ? print_rows(invocation, call) : failed(session, call);
	dom_call_free(call);
	return code;
}

int run_key_mget(const struct invocation *invocation)
{
	struct owned_bytes keys[ARGUMENTS_MAX] = { 0 };
	struct freshness freshness = { 0 };
	struct session session = { 0 };
	dom_options options = DOM_OPTIONS;
	int code = EXIT_OK;

	options.timeout_ms = invocation->timeout_ms;
	options.policy = flag_text(invocation, "must-be");
	for (uint32_t i = 0; i < invocation->argument_count && code == EXIT_OK; i++)
		code = argument_key(invocation, invocation->arguments[i], &keys[i]);
	if (code == EXIT_OK)
		code = freshness_begin(&freshness, invocation, &options);
	if (code == EXIT_OK)
		code = session_open(&session, invocation, AS_CLIENT);
	if (code == EXIT_OK)
		code = read_keys(&session, keys, &options);
	session_close(&session);
	const int kept = freshness_end(&freshness, invocation);
	for (uint32_t i = 0; i < invocation->argument_count; i++)
		free(keys[i].data);
	return code != EXIT_OK ? code : kept;
}
