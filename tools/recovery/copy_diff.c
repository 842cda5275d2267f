/* See copy_diff.h. The copies are read at different log indexes, so a key whose rows differ is only a suspect. It is
 * reported once the copies are known to differ at one index:
 *
 *   - they were read at the same index, or have different contents under one version; or
 *   - each copy gives the same row in three rounds, and each round is read at or after every index of the one before.
 *     Versions only rise, so the rows were constant in between. Two rounds would not do for a key that one copy lacks,
 *     since it may have been created and deleted between that copy's reads. */
#include "tools/recovery/copy_diff.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/scan/copy_page.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/cli/wait.h"
#include "wire/large.h"

enum {
	KEYS_MAX = 1000,	     /* The listing stops after so many keys, */
	LISTED_BYTES_MAX = 64 << 20, /* or so many bytes of values. */
	STEADY_ROUNDS = 3,
	ROUNDS_MAX = 8, /* A key that has not been steady by then counts as changing. */
	CATCH_UP_PAUSE_MS = 20,
};

/* One page of each copy. */
struct round {
	dom_call *pages[REPLICAS_MAX];
	uint32_t positions[REPLICAS_MAX]; /* Of the next row in each page. */
};

/* What the copies say about one key. It borrows from a round. */
struct sighting {
	const struct reply_row *rows[REPLICAS_MAX]; /* NULL if the copy lacks the key. */
	uint64_t index_min, index_max;
	bool simultaneous; /* All were read at one log index and under one map. */
};

struct differ {
	const struct invocation *invocation;
	const struct cluster_map *map;
	struct session session;
	struct wait progress;
	uint64_t shard, nodes[REPLICAS_MAX];
	unsigned count;
	json_t *keys;
	uint64_t compared, changing, listed_bytes;
	bool truncated;
};

static void round_free(struct round *round)
{
	for (unsigned i = 0; i < REPLICAS_MAX; i++)
		dom_call_free(round->pages[i]);
	*round = (struct round){ 0 };
}

static int fail_read(const struct differ *differ, unsigned copy, enum dom_status status, const char *why)
{
	char label[PLACE_TEXT_MAX], what[PLACE_TEXT_MAX + 32];

	node_label(differ->map, differ->nodes[copy], label);
	snprintf(what, sizeof(what), "cannot read the copy on %s", label);
	return fail_call(differ->invocation, status, why, what);
}

/* Replaces the page of one copy. `start` may point into the old page. */
static int read_page(struct differ *differ, struct round *round, unsigned copy, struct copy_page_request request)
{
	request.shard = differ->shard;
	request.node = differ->nodes[copy];
	dom_call *call = copy_page_read(differ->session.client, &request);

	if (call == NULL)
		abort();
	dom_call_free(round->pages[copy]);
	round->pages[copy] = call;
	round->positions[copy] = 0;
	if (dom_call_wait(call) == DOM_OK)
		return EXIT_OK;
	return fail_read(differ, copy, dom_call_status(call), dom_call_message(call));
}

static const struct reply_row *next_row(const struct round *round, unsigned copy)
{
	const struct message_reply *page = copy_page_of(round->pages[copy]);

	return round->positions[copy] < page->row_count ? &page->rows[round->positions[copy]] : NULL;
}

static struct sighting sight(const struct differ *differ, const struct round *round, struct bytes key)
{
	const struct message_reply *first = copy_page_of(round->pages[0]);
	struct sighting sighting = { .index_min = UINT64_MAX, .simultaneous = true };

	for (unsigned i = 0; i < differ->count; i++) {
		const struct message_reply *page = copy_page_of(round->pages[i]);
		const struct reply_row *row = next_row(round, i);

		sighting.rows[i] = row != NULL && bytes_equal(row->key, key) ? row : NULL;
		sighting.index_min = page->index < sighting.index_min ? page->index : sighting.index_min;
		sighting.index_max = page->index > sighting.index_max ? page->index : sighting.index_max;
		sighting.simultaneous &= page->index == first->index && page->map_epoch == first->map_epoch;
	}
	return sighting;
}

static bool rows_equal(const struct reply_row *a, const struct reply_row *b)
{
	if (a == NULL || b == NULL)
		return a == b;
	return a->version == b->version && a->expires_us == b->expires_us && a->large == b->large &&
	       bytes_equal(a->value, b->value);
}

static bool copies_agree(const struct differ *differ, const struct sighting *sighting)
{
	for (unsigned i = 1; i < differ->count; i++)
		if (!rows_equal(sighting->rows[0], sighting->rows[i]))
			return false;
	return true;
}

static bool has_ambiguous_version(const struct differ *differ, const struct sighting *sighting)
{
	const struct reply_row *const *rows = sighting->rows;

	for (unsigned i = 0; i < differ->count; i++)
		for (unsigned j = 0; j < i; j++)
			if (rows[i] != NULL && rows[j] != NULL && rows[i]->version == rows[j]->version &&
				!bytes_equal(rows[i]->value, rows[j]->value))
				return true;
	return false;
}

static bool is_unchanged(const struct differ *differ, const struct sighting *before, const struct sighting *after)
{
	for (unsigned i = 0; i < differ->count; i++)
		if (!rows_equal(before->rows[i], after->rows[i]))
			return false;
	return true;
}

static json_t *row_item(const struct differ *differ, uint64_t node, const struct reply_row *row)
{
	json_t *item = json_object();
	char label[PLACE_TEXT_MAX];
	struct large_manifest manifest;

	node_label(differ->map, node, label);
	set(item, "node", json_id(node));
	set(item, "label", json_string(label));
	set(item, "version", row == NULL ? json_null() : json_id(row->version));
	set(item, "expires_at", json_time_us(row == NULL ? 0 : row->expires_us));
	if (row != NULL && !row->large)
		set_bytes(item, "value", form_of(differ->invocation, "value-format"), row->value);
	else if (row != NULL && large_manifest_decode(row->value, &manifest))
		set(item, "large_size", json_integer((json_int_t)manifest.size));
	return item;
}

static void list_key(struct differ *differ, struct bytes key, const struct sighting *sighting)
{
	differ->truncated = json_array_size(differ->keys) == KEYS_MAX || differ->listed_bytes >= LISTED_BYTES_MAX;
	if (differ->truncated)
		return;
	json_t *item = json_object(), *copies = json_array();

	for (unsigned i = 0; i < differ->count; i++) {
		json_array_append_new(copies, row_item(differ, differ->nodes[i], sighting->rows[i]));
		differ->listed_bytes += sighting->rows[i] == NULL ? 0 : sighting->rows[i]->value.size;
	}
	set_bytes(item, "key", form_of(differ->invocation, "key-format"), key);
	set(item, "copies", copies);
	json_array_append_new(differ->keys, item);
}

/* Reads the key from every copy, at or after the log index. */
static int read_key(struct differ *differ, struct round *round, struct bytes key, uint64_t index)
{
	const struct copy_page_request request = { .start = key, .inclusive = true, .limit = 1 };
	struct wait wait = wait_begin(NULL, differ->invocation->timeout_ms, CATCH_UP_PAUSE_MS);

	for (unsigned i = 0; i < differ->count;) {
		const int code = read_page(differ, round, i, request);

		if (code != EXIT_OK)
			return code;
		if (copy_page_of(round->pages[i])->index >= index)
			i++;
		else if (!wait_pause(&wait))
			return fail_read(differ, i, DOM_TIMED_OUT, "it does not catch up with the other copies");
	}
	return EXIT_OK;
}

static int compare_key(struct differ *differ, struct bytes key, struct sighting sighting)
{
	struct round rounds[2] = { 0 }; /* The latest, and the one before. */
	int code = EXIT_OK;

	for (unsigned count = 1, steady = 1; !copies_agree(differ, &sighting); count++) {
		if (sighting.simultaneous || has_ambiguous_version(differ, &sighting) || steady == STEADY_ROUNDS) {
			list_key(differ, key, &sighting);
			break;
		}
		if (count == ROUNDS_MAX) {
			differ->changing++;
			break;
		}
		code = read_key(differ, &rounds[count % 2], key, sighting.index_max);
		if (code != EXIT_OK)
			break;
		const struct sighting next = sight(differ, &rounds[count % 2], key);

		steady = is_unchanged(differ, &sighting, &next) ? steady + 1 : 1;
		sighting = next;
	}
	round_free(&rounds[0]);
	round_free(&rounds[1]);
	return code;
}

/* NULL if every copy is at its end. */
static const struct reply_row *least_row(const struct differ *differ, const struct round *round)
{
	const struct reply_row *least = NULL;

	for (unsigned i = 0; i < differ->count; i++) {
		const struct reply_row *row = next_row(round, i);

		if (row != NULL && (least == NULL || bytes_compare(row->key, least->key) < 0))
			least = row;
	}
	return least;
}

/* Steps over a row of one copy, and reads the next page after the last row. */
static int step(struct differ *differ, struct round *round, unsigned copy)
{
	const struct bytes key = next_row(round, copy)->key;

	round->positions[copy]++;
	if (next_row(round, copy) != NULL || !copy_page_of(round->pages[copy])->more)
		return EXIT_OK;
	return read_page(differ, round, copy, (struct copy_page_request){ .start = key, .limit = SCAN_ROWS_MAX });
}

static int compare_copies(struct differ *differ)
{
	struct round round = { 0 };
	int code = EXIT_OK;

	for (unsigned i = 0; i < differ->count && code == EXIT_OK; i++)
		code = read_page(differ, &round, i, (struct copy_page_request){ .limit = SCAN_ROWS_MAX });
	for (const struct reply_row *row; code == EXIT_OK && !differ->truncated && (row = least_row(differ, &round));) {
		const struct sighting sighting = sight(differ, &round, row->key);

		code = compare_key(differ, row->key, sighting);
		for (unsigned i = 0; i < differ->count && code == EXIT_OK; i++)
			if (sighting.rows[i] != NULL)
				code = step(differ, &round, i);
		differ->compared++;
		if (wait_progress_due(&differ->progress))
			wait_progress(&differ->progress, "comparing keys: %" PRIu64 " read, %zu differ",
				differ->compared, json_array_size(differ->keys));
	}
	wait_end(&differ->progress);
	round_free(&round);
	return code;
}

int copy_diff_run(
	const struct invocation *invocation, const struct cluster_map *map, const struct copy_task *task, json_t **diff)
{
	struct differ differ = { .invocation = invocation,
		.map = map,
		.progress = wait_begin(invocation, WAIT_FOREVER, 0),
		.shard = task->group,
		.keys = json_array() };
	int code = EXIT_OK;

	for (unsigned i = 0; i < task->result.count; i++)
		if (task->result.copies[i].variant != 0)
			differ.nodes[differ.count++] = task->result.copies[i].node;
	if (task->group != META_GROUP) { /* Meta has no keys. */
		code = session_open_with_map(&differ.session, invocation, AS_CLIENT);
		if (code == EXIT_OK)
			code = compare_copies(&differ);
		session_close(&differ.session);
	}
	if (code == EXIT_OK)
		*diff = json_pack("{sOsIsIsb}", "keys", differ.keys, "compared", (json_int_t)differ.compared,
			"changing", (json_int_t)differ.changing, "truncated", differ.truncated);
	json_decref(differ.keys);
	return code;
}

static json_t *table_row(const json_t *key, json_t *copy)
{
	json_t *row = json_copy(copy);

	set(row, "key", json_string(field_text(key, "key")));
	if (json_is_null(json_object_get(copy, "version")))
		set(row, "value", json_string("(no such key)"));
	else if (json_object_get(copy, "value") == NULL)
		set(row, "value", json_sprintf("(large value, %" PRIu64 " bytes)", field_u64(copy, "large_size")));
	return row;
}

void copy_diff_print(const json_t *diff)
{
	static const struct column columns[] = { { .title = "KEY", .field = "key" },
		{ .title = "NODE", .field = "label" }, { .title = "VERSION", .field = "version", .right = true },
		{ .title = "EXPIRES", .field = "expires_at" }, { .title = "VALUE", .field = "value" }, { 0 } };
	const json_t *keys = json_object_get(diff, "keys");
	json_t *rows = json_array();

	for (size_t i = 0; i < json_array_size(keys); i++) {
		const json_t *key = json_array_get(keys, i), *copies = json_object_get(key, "copies");

		for (size_t j = 0; j < json_array_size(copies); j++)
			json_array_append_new(rows, table_row(key, json_array_get(copies, j)));
	}
	printf("\n");
	if (json_array_size(rows) > 0)
		output_table(stdout, rows, columns, false);
	json_decref(rows);
	printf("%zu of %" PRIu64 " keys differ.\n", json_array_size(keys), field_u64(diff, "compared"));
	if (json_is_true(json_object_get(diff, "truncated")))
		printf("More keys differ; the listing stops here.\n");
	if (field_u64(diff, "changing") > 0)
		printf("%" PRIu64 " keys kept changing, and could not be compared.\n", field_u64(diff, "changing"));
	if (json_array_size(keys) == 0)
		printf("The copies differ only in internal rows, in keys that this client may not read, or in keys "
		       "that "
		       "were\nwritten since the check. Without --diff, the command checks again.\n");
}
