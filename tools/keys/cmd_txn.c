/* tools/cmd_txn.c: domctl key txn: several keys at once, or none of it. The flags are its parts, in their order. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "client/subject/alias.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/keys/freshness.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "client/txn/scan.h"
#include "client/txn/txn.h"
#include "client/txn/written.h"
#include "client/view/judge.h"
#include "client/view/txn_document.h"
#include "tools/cli/subject_home.h"

enum { FILE_SIZE_MAX = 8 * DOM_TXN_BYTES_MAX }; /* JSON takes up to six bytes for one. */

struct part {
	const char *flag; /* "expect", "put", "delete" */
	uint64_t version;
	struct owned_bytes key, value;
};
struct txn_call {
	struct session session;
	struct freshness freshness;
	dom_options options;
	struct part given[GIVEN_MAX]; /* From flags. */
	uint32_t given_count;
	struct txn_part given_parts[GIVEN_MAX];
	struct txn_document document; /* From --file. */
	const struct txn_part *parts; /* One of those two. */
	uint32_t count;
	dom_call *deleted[TXN_DOCUMENT_RANGES_MAX]; /* The scans of the document's ranges. */
	dom_call *call;
};

/* The sign between KEY and what belongs to it. What pads a key in base64 looks the same, and stands before it. */
static const char *sign_of(const struct invocation *invocation, const char *text)
{
	const char *sign = strchr(text, '=');

	while (sign != NULL && form_of(invocation, "key-format") == FORM_BASE64 && sign[1] == '=')
		sign++;
	return sign;
}

static int parse_part(const struct invocation *invocation, const char *text, struct part *part)
{
	bool alone = strcmp(part->flag, "delete") == 0;
	const char *sign = alone ? NULL : sign_of(invocation, text);
	char *key;
	int code;

	if (!alone && sign == NULL)
		return fail(invocation, "DOM-U003", "a part of the transaction has no value",
			"write --expect KEY=VERSION and --put KEY=VALUE; an = in a key is \\x3d", "--%s takes KEY=...",
			part->flag);
	if (strcmp(part->flag, "expect") == 0 && !parse_u64(sign + 1, &part->version))
		return fail(invocation, "DOM-U003", "the version is not a number",
			"give the version that `key get -o json` shows, or 0 for a key that is absent", "got '%s'",
			sign + 1);
	key = alone ? strdup(text) : strndup(text, (size_t)(sign - text));
	if (key == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	code = argument_key(invocation, key, &part->key);
	free(key);
	if (code == EXIT_OK && strcmp(part->flag, "put") == 0)
		code = argument_bytes(invocation, sign + 1, "value-format", &part->value);
	return code;
}

static int read_document(struct txn_call *call, const struct invocation *invocation, const char *path)
{
	FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "rb");
	char *text = file != NULL ? malloc(FILE_SIZE_MAX + 1) : NULL; /* Only the pages that are used take memory. */
	const size_t size = text != NULL ? fread(text, 1, FILE_SIZE_MAX + 1, file) : 0;
	enum status status = STATUS_OK;
	int code = EXIT_OK;

	if (text == NULL || ferror(file))
		code = fail(invocation, "DOM-D003", "the transaction cannot be read",
			"check the path, or use - for standard input", "%s: %s", path, strerror(errno));
	else if (size > FILE_SIZE_MAX)
		code = fail(invocation, "DOM-K002", "the transaction is too large", "use several smaller transactions",
			"%s exceeds 128 MiB", path);
	else
		status = txn_document_parse(bytes_of(text, size), &call->document);
	if (status != STATUS_OK)
		code = fail(invocation, error_code_of((enum dom_status)status, false), "the transaction cannot be read",
			"see `domctl key txn --help` for the format", "%s: %s", path, call->document.why);
	if (file != NULL && file != stdin)
		fclose(file);
	free(text);
	call->parts = call->document.parts;
	call->count = call->document.count;
	call->options.ttl_ms = call->document.ttl_ms;
	return code;
}

static int begin(struct txn_call *call, const struct invocation *invocation)
{
	static const char *const flags[] = { "expect", "put", "delete" };
	static const uint8_t kinds[] = { TXN_EXPECT, TXN_PUT, TXN_DELETE };
	const char *path = flag_text(invocation, "file");
	int code = EXIT_OK;

	call->options = (dom_options)DOM_OPTIONS;
	call->options.timeout_ms = invocation->timeout_ms;
	call->options.policy = flag_text(invocation, "must-be");
	call->options.home = flag_text(invocation, "home");
	for (uint32_t i = 0; i < invocation->given_count && code == EXIT_OK; i++) {
		for (unsigned f = 0; f < 3 && code == EXIT_OK; f++) {
			if (strcmp(invocation->given[i].flag->name, flags[f]) != 0)
				continue;
			struct part *part = &call->given[call->given_count];
			part->flag = flags[f];
			code = parse_part(invocation, invocation->given[i].value, part);
			call->given_parts[call->given_count++] = (struct txn_part){ .kind = kinds[f],
				.version = part->version,
				.key = owned(&part->key),
				.value = owned(&part->value) };
		}
	}
	call->parts = call->given_parts;
	call->count = call->given_count;
	if (code == EXIT_OK && path != NULL && call->count > 0)
		code = fail(invocation, "DOM-U003", "--file cannot be combined with --expect, --put or --delete",
			"put the whole transaction into the file", NULL);
	if (code == EXIT_OK && path != NULL)
		code = read_document(call, invocation, path);
	if (code == EXIT_OK && call->count + call->document.alias_count + call->document.range_count == 0)
		code = fail(invocation, "DOM-U004", "the transaction is empty",
			"give --put KEY=VALUE, --delete KEY or --expect KEY=VERSION, each as often as needed", NULL);
	if (code == EXIT_OK)
		code = argument_life(invocation, &call->options);
	if (code == EXIT_OK)
		code = freshness_begin(&call->freshness, invocation, &call->options);
	if (code == EXIT_OK)
		code = session_open(&call->session, invocation, AS_CLIENT);
	return code;
}

static int end(struct txn_call *call, const struct invocation *invocation, int code)
{
	int kept;

	if (call->call != NULL)
		dom_call_free(call->call);
	for (uint32_t i = 0; i < TXN_DOCUMENT_RANGES_MAX; i++)
		dom_call_free(call->deleted[i]);
	session_close(&call->session);
	kept = freshness_end(&call->freshness, invocation);
	for (uint32_t i = 0; i < call->given_count; i++) {
		free(call->given[i].key.data);
		free(call->given[i].value.data);
	}
	txn_document_free(&call->document);
	free(call);
	return code != EXIT_OK ? code : kept;
}

/* Which rule refuses a key of it, by the newest map. False: none does. */
static bool judged(struct txn_call *call, struct judgement *judgement)
{
	for (uint32_t i = 0; i < call->count; i++) {
		judge(call->session.map, call->parts[i].key, &call->session.place, true, judgement);
		/* Only the client knows which home of a subject refused. */
		if (judgement->code != NULL &&
			(judgement->binding == NULL || judgement->binding->subject == SUBJECT_NONE))
			return true;
	}
	return false;
}

/* The parts, the aliases, and then each deleted range as a deletion of its prefix. */
static struct txn_part part_at(const struct txn_call *call, uint32_t at)
{
	const uint32_t count = call->count + call->document.alias_count;

	if (at < count)
		return call->parts[at];
	return (struct txn_part){ .kind = TXN_DELETE, .key = call->document.ranges[at - count].prefix };
}

static int dry(struct txn_call *call)
{
	const struct invocation *invocation = call->session.invocation;
	const char *what = "the transaction would be rejected";
	struct judgement judgement, first = { 0 };
	bool across = false;
	size_t bytes = 0;
	int code = session_refresh(&call->session);

	for (uint32_t i = 0;
		i < call->count + call->document.alias_count + call->document.range_count && code == EXIT_OK; i++) {
		const struct txn_part copy = part_at(call, i), *part = &copy;
		const struct policy *home = NULL;

		code = subject_home_for_write(&call->session, part->key, &home);
		if (code != EXIT_OK)
			return code;
		judge_at_home(call->session.map, part->key, home, &call->session.place, true, &judgement);
		if (part->kind == TXN_PUT)
			judge_without_home(&judgement, home);
		if (judgement.code != NULL)
			return fail(invocation, judgement.code, what, judgement.cure, "%s", judgement.reason);
		code = subject_home_check_placed(&call->session, judgement.policy, what);
		if (first.shard == NULL)
			first = judgement;
		across |= judgement.shard != NULL && judgement.shard != first.shard;
		bytes += part->key.size + part->value.size;
	}
	if (code != EXIT_OK)
		return code;
	if (bytes > DOM_TXN_BYTES_MAX)
		return fail(invocation, "DOM-K002", what, "use several smaller transactions",
			"its keys and values exceed 16 MiB");
	if (across && !map_feature(call->session.map, FEATURE_TRANSACTIONS))
		return fail(invocation, "DOM-K004", what, "give its keys the same {tag}, or finalize the upgrade",
			"the keys are in different shards, which needs feature level 2");
	if (across || first.shard == NULL)
		puts("would be sent to the shards of its keys; nothing was sent");
	else
		printf("would be sent to shard %llu of policy %s; nothing was sent\n",
			(unsigned long long)first.shard->id, first.policy->name);
	return EXIT_OK;
}

static int failed(struct txn_call *call)
{
	const struct invocation *invocation = call->session.invocation;
	enum dom_status status = dom_call_status(call->call);
	const char *what = "the transaction was not applied";
	struct judgement judgement;

	if (status == DOM_CONFLICT) {
		dom_bytes key = dom_call_key(call->call, 0);
		char *text = form_encode(form_of(invocation, "key-format"), bytes_of(key.data, key.size));
		int code = txn_document_sets_alias(&call->document, bytes_of(key.data, key.size))
				   ? fail(invocation, "DOM-K003", what, "choose another alias",
					     "the alias %s belongs to another subject", text)
			   : txn_document_has_range(&call->document, bytes_of(key.data, key.size))
				   ? fail(invocation, "DOM-K003", what, "read the range again and retry",
					     "a key has entered, left or changed under %s", text)
				   : fail(invocation, "DOM-K003", what,
					     "read the expected keys again and retry with their current versions",
					     "the current version of %s is %llu", text,
					     (unsigned long long)dom_call_version(call->call, 0));

		free(text);
		return code;
	}
	if ((status == DOM_INVALID || status == DOM_OUT_OF_BOUNDS) && dom_call_rows(call->call) > 0) {
		const dom_bytes key = dom_call_key(call->call, 0);
		char *text = form_encode(form_of(invocation, "key-format"), bytes_of(key.data, key.size));
		const int code = fail(invocation, error_code_of(status, false), what, NULL, "%s: %s", text,
			dom_call_message(call->call));

		free(text);
		return code;
	}
	if (status == DOM_RESIDENCY_REFUSED && session_refresh(&call->session) == EXIT_OK && judged(call, &judgement))
		return fail(invocation, judgement.code, what, judgement.cure, "%s", judgement.reason);
	if (status == DOM_UNKNOWN_OUTCOME)
		what = "the outcome of the transaction is unknown";
	return fail(invocation, error_code_of(status, false), what, NULL, "%s", dom_call_message(call->call));
}

static json_t *written_item(const struct txn_call *call, struct bytes key)
{
	json_t *item = json_object();

	set_bytes(item, "key", form_of(call->session.invocation, "key-format"), key);
	set(item, "version", json_id(dom_call_version(call->call, 0)));
	set(item, "written_at", json_time_us((uint64_t)dom_call_written_us(call->call, 0)));
	set(item, "served_by", json_string(dom_call_served_by(call->call)));
	if (dom_call_degraded(call->call))
		set(item, "degraded", json_true());
	return item;
}

/* One item for each key that was written. */
static int print_written(const struct txn_call *call)
{
	const struct invocation *invocation = call->session.invocation;
	const struct txn_writes writes = { call->deleted, call->document.range_count, call->parts, call->count };
	size_t count;
	struct bytes *keys = txn_written_keys(&writes, &count);

	if (keys == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, "the transaction was applied");
	json_t *items = json_array(), *version = json_id(dom_call_version(call->call, 0));
	for (size_t i = 0; i < count; i++)
		json_array_append_new(items, written_item(call, keys[i]));
	free(keys);
	if (dom_call_degraded(call->call))
		fputs("degraded: one replica is unavailable; this write is stored on the other and acknowledged by the "
		      "witness\n",
			stderr);
	if (!output_machine(invocation, "Key", NULL, items, "key"))
		printf("ok  version %s  served by %s\n", json_string_value(version), dom_call_served_by(call->call));
	json_decref(version);
	json_decref(items);
	return EXIT_OK;
}

/* False: call->call is the scan that failed, or NULL without memory. */
static bool delete_ranges(struct txn_call *call, dom_txn *txn)
{
	dom_options options = DOM_OPTIONS;

	options.timeout_ms = call->options.timeout_ms;
	options.policy = call->options.policy;
	for (uint32_t i = 0; i < call->document.range_count; i++) {
		dom_call *scan = client_txn_scan(txn, &call->document.ranges[i], &options);

		if (scan == NULL || dom_call_wait(scan) != DOM_OK) {
			call->call = scan;
			return false;
		}
		call->deleted[i] = scan;
		dom_txn_delete_scanned(txn, scan);
	}
	return true;
}

static int commit(struct txn_call *call)
{
	dom_txn *txn = dom_txn_new(call->session.client);

	if (txn != NULL && !delete_ranges(call, txn)) {
		dom_txn_free(txn);
		txn = NULL;
	}
	for (uint32_t i = 0; txn != NULL && i < call->count; i++)
		client_txn_add(txn, &call->parts[i]);
	for (uint32_t i = 0; txn != NULL && i < call->document.alias_count; i++)
		client_txn_add_alias(txn, &call->parts[call->count + i]);
	if (txn != NULL)
		call->call = dom_txn_commit(txn, &call->options);
	if (call->call == NULL)
		return fail(call->session.invocation, "DOM-X001", "out of memory", NULL, NULL);
	return dom_call_wait(call->call) == DOM_OK ? print_written(call) : failed(call);
}

int run_key_txn(const struct invocation *invocation)
{
	struct txn_call *call = calloc(1, sizeof(*call));
	int code;

	if (call == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	code = begin(call, invocation);
	if (code == EXIT_OK)
		code = invocation->dry_run ? dry(call) : commit(call);
	return end(call, invocation, code);
}
