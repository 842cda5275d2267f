/* Scans, watches and imports of subjects through the public API. The client is embedded in a model node that has every
 * shard, so the test decides what each request finds, and in which order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <event2/event.h>
#include <stdio.h>

#include "client/embed.h"
#include "policy/map/subject.h"
#include "tests/unit/client/subject_world.h"
#include "wire/subject.h"
#include "wire/txn.h"

enum { WEST = EU_OPEN, EAST = TIGHT };
enum { SUBJECTS_MAX = 700, REQUESTS_MAX = 2048, NAME_SIZE = 32 };

/* A subject has the one key NAME/k. */
struct model_subject {
	char key[NAME_SIZE];
	uint8_t entry_key[SUBJECT_ROW_KEY_MAX];
	size_t entry_key_size;
	uint64_t home, id; /* No home: no entry. */
	uint32_t generation;
	bool marked;
};

struct queued {
	struct message message;
	void *bytes; /* Of its key, cursor and value. */
};

static struct model {
	struct event_base *base;
	dom_client *client;
	struct cluster_map *map;
	struct model_subject subjects[SUBJECTS_MAX];
	struct queued queue[REQUESTS_MAX];
	unsigned subject_count, queued;
	uint64_t index, arrival_index[2]; /* One log position serves all shards. Arrivals: of WEST and EAST. */
	unsigned transactions, scans, rows_scanned;
	unsigned lose_answers; /* Of so many requests for transactions. */
	void (*before_scan)(uint64_t policy);
} model;

static dom_bytes text(const char *string)
{
	return (dom_bytes){ string, strlen(string) };
}

static struct model_subject *add_subject(unsigned number, uint64_t home)
{
	struct model_subject *subject = &model.subjects[model.subject_count++];
	struct subject named;

	snprintf(subject->key, sizeof(subject->key), "cust/%03u/k", number);
	assert_int_equal(subject_of_key(model.map, bytes_text(subject->key), &named), SUBJECT_KEY_USER);
	subject->entry_key_size = subject_row_key(&named, SUBJECT_ROW_ENTRY, subject->entry_key).size;
	subject->home = home;
	subject->id = home != 0 ? ++model.index : 0;
	subject->generation = 1;
	subject->marked = true;
	return subject;
}

static void move(struct model_subject *subject, uint64_t home)
{
	subject->home = home;
	subject->generation++;
	model.arrival_index[home == EAST] = ++model.index;
}

static struct model_subject *subject_of(struct bytes key)
{
	for (struct model_subject *at = model.subjects; at < model.subjects + model.subject_count; at++)
		if (bytes_equal(key, bytes_of(at->entry_key, at->entry_key_size)) ||
			(key.size >= 9 && memcmp(key.data, at->key, 9) == 0))
			return at;
	return NULL;
}

/* --- the node ----------------------------------------------------------------------------------------------- */

static void read_entry(const struct message_request *ask, struct message_reply *reply, struct reply_row *row)
{
	static uint8_t value[SUBJECT_ENTRY_SIZE];
	const struct model_subject *subject = subject_of(ask->key);

	reply->status = subject && subject->home != 0 ? STATUS_OK : STATUS_NOT_FOUND;
	if (reply->status != STATUS_OK)
		return;
	const struct subject_entry entry = { .id = subject->id,
		.generation = subject->generation,
		.home = subject->home,
		.pinned = subject->generation > 1 };
	*row = (struct reply_row){ .value = subject_entry_encode(&entry, value), .version = subject->id };
	reply->row_count = 1;
}

static void write_entries(const struct message_request *ask, struct message_reply *reply)
{
	struct unpacker parts;
	struct txn_part part;
	struct subject_entry entry;

	model.transactions += !ask->retry;
	assert_int_equal(txn_check(ask->value), STATUS_OK);
	for (unpack_init(&parts, ask->value); txn_part_next(&parts, &part);) {
		assert_int_equal(map_shard_of(model.map, DIRECTORY, part.key)->id, ask->shard);
		if (part.kind == TXN_EXPECT && part.version != subject_of(part.key)->id)
			reply->status = STATUS_CONFLICT;
	}
	for (unpack_init(&parts, ask->value); reply->status == STATUS_OK && txn_part_next(&parts, &part);) {
		if (part.kind != TXN_PUT)
			continue;
		assert_int_equal(subject_entry_decode(part.value, ++model.index, &entry), STATUS_OK);
		subject_of(part.key)->home = entry.home;
		subject_of(part.key)->id = entry.id;
	}
	if (model.lose_answers > 0) {
		model.lose_answers--;
		reply->status = STATUS_UNKNOWN_OUTCOME;
	}
}

static void scan(const struct message_request *ask, struct message_reply *reply, struct reply_row *rows)
{
	const struct model_subject *named = subject_of(ask->after);

	model.scans++;
	assert_true(ask->listing.flags == 0 && ask->listing.before.size == 0);
	if (ask->subject.id == 0) {
		assert_true(bytes_equal(ask->key, bytes_text("cust/")));
		assert_int_equal(ask->level, READ_STRONG);
	}
	assert_true(!named || named->home == ask->policy || named->generation > 1);
	reply->version = model.arrival_index[ask->policy == EAST];
	for (const struct model_subject *at = model.subjects; at < model.subjects + model.subject_count; at++) {
		const struct bytes key = bytes_text(at->key);
		if (at->home != ask->policy || map_shard_of(model.map, at->home, key)->id != ask->shard ||
			!bytes_starts_with(key, ask->key) || bytes_compare(key, ask->after) <= 0)
			continue;
		reply->more = reply->row_count == ask->limit;
		if (reply->more)
			break;
		rows[reply->row_count++] = (struct reply_row){ .key = key, .version = at->generation };
	}
	model.rows_scanned += reply->row_count;
}

/* True if the request does not match the marker. */
static bool refuses(const struct message_request *ask, struct message_reply *reply, struct reply_row *row)
{
	static uint8_t value[SUBJECT_MARKER_SIZE];
	const struct model_subject *subject = subject_of(ask->key);

	if (ask->subject.id == 0 || (subject->home == ask->policy && subject->marked))
		return false;
	const struct subject_marker marker = { .state = SUBJECT_TOMBSTONE,
		.id = ask->subject.id,
		.generation = subject->generation,
		.peer = subject->home };
	reply->status = STATUS_NOT_HOME;
	reply->row_count = subject->marked;
	row->value = subject_marker_encode(&marker, value);
	return true;
}

/* False: a watch that has nothing to report. A subject changes with every log position. */
static bool answer(const struct message *message)
{
	static struct reply_row rows[SCAN_ROWS_MAX];
	const struct message_request *ask = &message->ask;
	struct message out = { .kind = MESSAGE_REPLY, .request = message->request, .reply.rows = rows };

	if (ask->operation == OPERATION_SCAN && model.before_scan)
		model.before_scan(ask->policy);
	if (ask->operation == OPERATION_CHANGES && ask->session_index == model.index)
		return false;
	out.reply.index = model.index;
	if (ask->operation == OPERATION_GET) {
		read_entry(ask, &out.reply, rows);
	} else if (ask->operation == OPERATION_TXN) {
		write_entries(ask, &out.reply);
	} else if (ask->operation != OPERATION_PING && !refuses(ask, &out.reply, rows)) {
		if (ask->operation == OPERATION_SCAN)
			scan(ask, &out.reply, rows);
		else if (ask->session_index != 0)
			rows[out.reply.row_count++] =
				(struct reply_row){ .key = bytes_text(subject_of(ask->key)->key) };
	}
	client_embed_answer(model.client, &out);
	return true;
}

static void answer_map(uint64_t request)
{
	struct buffer_of_map bytes = world_encode(model.map);

	client_embed_answer(model.client,
		&(struct message){ .kind = MESSAGE_MAP_REPLY,
			.request = request,
			.map_reply = { .epoch = model.map->epoch, .map = bytes_of(bytes.data, bytes.size) } });
	free(bytes.data);
}

static enum status take_request(void *arg, const struct message *message)
{
	struct queued *queued = &model.queue[model.queued++];
	struct message_request *ask = &queued->message.ask;

	(void)arg;
	assert_true(model.queued <= REQUESTS_MAX);
	*queued = (struct queued){ .message = *message };
	if (message->kind != MESSAGE_REQUEST)
		return STATUS_OK;
	uint8_t *at = queued->bytes = malloc(ask->key.size + ask->after.size + ask->value.size + 1);
	struct bytes *fields[] = { &ask->key, &ask->after, &ask->value };
	for (unsigned i = 0; i < 3; at += fields[i++]->size)
		if (fields[i]->size > 0)
			fields[i]->data = memcpy(at, fields[i]->data, fields[i]->size);
	return STATUS_OK;
}

/* Answers requests in order until only waiting watches are left. */
static void serve(void)
{
	for (unsigned i = 0; i < model.queued;) {
		const struct queued queued = model.queue[i];
		if (queued.message.kind == MESSAGE_MAP_REQUEST) {
			answer_map(queued.message.request);
		} else if (!answer(&queued.message)) {
			i++;
			continue;
		}
		free(queued.bytes);
		memmove(&model.queue[i], &model.queue[i + 1], (--model.queued - i) * sizeof(queued));
	}
}

static void on_done(dom_call *call, void *arg)
{
	(void)call;
	*(bool *)arg = true;
}

static dom_call *finish(dom_call *call, enum dom_status status)
{
	bool done = false;

	dom_call_on_done(call, on_done, &done);
	for (serve(); !done; serve())
		event_base_loop(model.base, EVLOOP_ONCE);
	assert_int_equal(dom_call_status(call), status);
	return call;
}

static int set_up(void **state)
{
	(void)state;
	memset(&model, 0, sizeof(model));
	model.index = 1;
	struct cluster_map *map = model.map = subject_world_map((const uint64_t[]){ WEST, EAST }, 2);
	for (uint32_t i = 0; i < map->shard_count; i++)
		map->shards[i].replica_count = 1;
	model.base = event_base_new();
	model.client = client_embed(&(struct client_embed_options){ .base = model.base,
		.tls = (struct tls_context *)&model, /* Unused: there is no other node. */
		.who = { .role = CERTIFICATE_NODE, .place = "eu/ie/eu-west-1/a/n1" },
		.ask = take_request });
	client_embed_map(model.client, IE1, map->epoch);
	serve();
	assert_int_equal(client_embed_known(model.client)->epoch, map->epoch);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	dom_close(model.client);
	while (model.queued > 0)
		free(model.queue[--model.queued].bytes);
	event_base_free(model.base);
	free(model.map);
	return 0;
}

/* --- scans -------------------------------------------------------------------------------------------------- */

static size_t count_rows(const char *prefix, const char *after)
{
	dom_options options = DOM_OPTIONS;

	options.read = DOM_NEAREST;
	dom_call *call = finish(dom_scan(model.client, text(prefix), text(after), 0, &options), DOM_OK);
	const size_t rows = dom_call_rows(call);
	dom_call_free(call);
	return rows;
}

static void test_scan_of_one_subject(void **state)
{
	(void)state;
	struct model_subject *subject = add_subject(1, WEST);
	add_subject(0, EAST);
	assert_int_equal(count_rows("cust/001/", "cust/000/k"), 1);
	assert_int_equal(model.scans, 1);
	move(subject, EAST);
	assert_int_equal(count_rows("cust/001/", ""), 1);
	assert_int_equal(count_rows("cust/001/", "cust/002"), 0);
	assert_int_equal(count_rows("cust/999/", ""), 0);
}

/* Subjects such as "cust/{a}1" and "cust/{a}2" are placed by name, not by their tag. */
static void test_a_tag_does_not_narrow_a_scan_across_subjects(void **state)
{
	(void)state;
	count_rows("cust/a", "");
	const unsigned untagged = model.scans;
	count_rows("cust/{a}", "");
	assert_int_equal(model.scans - untagged, untagged);
}

static void test_pages_across_subjects(void **state)
{
	dom_call *page = NULL;
	unsigned seen = 0;

	(void)state;
	for (unsigned i = 0; i < 600; i++)
		add_subject(i, i % 3 == 0 ? WEST : EAST);
	do {
		dom_call *previous = page;
		const dom_bytes after = page ? dom_call_key(page, dom_call_rows(page) - 1) : text("");
		page = finish(dom_scan(model.client, text("cust/"), after, 20, NULL), DOM_OK);
		for (size_t row = 0; row < dom_call_rows(page); row++)
			assert_memory_equal(dom_call_key(page, row).data, model.subjects[seen++].key, 10);
		dom_call_free(previous);
	} while (dom_call_more(page));
	dom_call_free(page);
	assert_int_equal(seen, 600);
	assert_in_range(model.rows_scanned, 600, 5 * 600); /* Four shards; no page starts over. */
	assert_int_equal(count_rows("cust/", "cust/123/k"), 476);
	assert_int_equal(count_rows("cust/12", ""), 10);
}

/* The model is at level 2, whose nodes could not decode a range. */
static void test_ranges_below_level_3(void **state)
{
	dom_range range = { .size = sizeof(range), .start = text("cust/003/k"), .end = text("cust/007/k") };

	(void)state;
	for (unsigned i = 0; i < 10; i++)
		add_subject(i, i % 2 == 0 ? WEST : EAST);
	range.flags = DOM_RANGE_KEYS_ONLY;
	for (unsigned one_subject = 0; one_subject < 2; one_subject++) {
		range.prefix = text(one_subject ? "cust/003/" : "cust/");
		dom_call *page = finish(dom_scan_range(model.client, &range, NULL), DOM_OK);
		assert_int_equal(dom_call_rows(page), one_subject ? 1 : 4);
		dom_call_free(page);
	}
	range.flags = DOM_RANGE_REVERSE;
	dom_call_free(finish(dom_scan_range(model.client, &range, NULL), DOM_INVALID));
	dom_call_free(finish(dom_subject_export(model.client, text("cust/003"), text(""), NULL), DOM_INVALID));
}

/* Moves one more subject to WEST whenever EAST is about to be read after it. */
static void move_behind_the_scan(uint64_t policy)
{
	for (unsigned i = 0; policy == EAST && i < model.subject_count; i++)
		if (model.subjects[i].home == EAST) {
			move(&model.subjects[i], WEST);
			return;
		}
}

static void test_scan_misses_no_moving_subject(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 100; i++)
		add_subject(i, EAST);
	model.before_scan = move_behind_the_scan;
	assert_int_equal(count_rows("cust/", ""), 100);
	assert_in_range(model.scans, 8, 20); /* It did not wait for the moves to end. */
}

static void move_ahead_of_the_scan(uint64_t policy)
{
	if (policy == EAST && model.subjects[0].home == WEST)
		move(&model.subjects[0], EAST);
}

static void test_scan_repeats_no_moving_subject(void **state)
{
	(void)state;
	add_subject(0, WEST);
	model.before_scan = move_ahead_of_the_scan;
	assert_int_equal(count_rows("cust/", ""), 1);
}

/* The subject dodges the first read, and then the second read of its new home. */
static void move_there_and_back(uint64_t policy)
{
	struct model_subject *subject = &model.subjects[0];

	if (subject->generation == 1 && policy == EAST)
		move(subject, WEST);
	else if (subject->generation == 2 && model.scans == 8)
		move(subject, EAST);
}

static void test_scan_checks_again_after_a_second_read(void **state)
{
	(void)state;
	add_subject(0, EAST);
	model.before_scan = move_there_and_back;
	assert_int_equal(count_rows("cust/", ""), 1);
	assert_int_equal(model.subjects[0].generation, 3);
}

/* --- watches ------------------------------------------------------------------------------------------------ */

static void expect_next(dom_watch *watch, bool gap, size_t rows)
{
	dom_call *call = finish(dom_watch_next(watch, NULL), DOM_OK);

	assert_int_equal(dom_call_gap(call), gap);
	assert_int_equal(dom_call_rows(call), rows);
	dom_call_free(call);
}

static void test_watch_follows_a_subject(void **state)
{
	(void)state;
	struct model_subject *subject = add_subject(1, 0);
	dom_watch *watch = dom_watch_new(model.client, text("cust/001/"), text(""));
	expect_next(watch, true, 0);
	subject->home = WEST;
	subject->id = ++model.index;
	subject->marked = false;
	expect_next(watch, true, 0);
	subject->marked = true;
	model.index++;
	expect_next(watch, false, 1);
	move(subject, EAST);
	expect_next(watch, true, 0);

	dom_watch *resumed = dom_watch_new(model.client, text("cust/001/"), dom_watch_token(watch));
	dom_watch_free(watch);
	model.index++;
	expect_next(resumed, false, 1);
	subject->home = 0;
	model.index++;
	expect_next(resumed, true, 0);
	dom_watch_free(resumed);
}

/* --- imports ------------------------------------------------------------------------------------------------ */

static dom_call *import_all(void)
{
	static dom_subject_home rows[SUBJECTS_MAX];

	for (unsigned i = 0; i < model.subject_count; i++)
		rows[i] = (dom_subject_home){ text(model.subjects[i].key), "tight" };
	model.transactions = 0;
	return finish(dom_subject_set_many(model.client, rows, model.subject_count, NULL), DOM_OK);
}

static void test_import_in_batches(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 600; i++)
		add_subject(i, 0);
	dom_call_free(import_all());
	assert_int_equal(model.transactions, 4);
	dom_call_free(import_all());
	assert_int_equal(model.transactions, 4);
	model.subjects[7].home = WEST;
	add_subject(600, 0);
	dom_call *call = import_all();
	assert_int_equal(dom_call_rows(call), 601);
	for (unsigned i = 0; i < 601; i++) {
		assert_int_equal(model.subjects[i].home, i == 7 ? WEST : EAST);
		assert_int_equal(dom_call_row_status(call, i), i == 7 ? DOM_CONFLICT : DOM_OK);
		assert_string_equal(dom_call_home(call, i), i == 7 ? "eu-open" : "tight");
	}
	dom_call_free(call);
}

static void test_import_retries_after_a_conflict(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 100; i++)
		add_subject(i, i == 50 ? WEST : 0);
	dom_call *call = import_all();
	assert_int_equal(model.transactions, 3);
	for (unsigned i = 0; i < 100; i++) {
		assert_int_equal(model.subjects[i].home, i == 50 ? WEST : EAST);
		assert_int_equal(dom_call_row_status(call, i), i == 50 ? DOM_CONFLICT : DOM_OK);
	}
	dom_call_free(call);
}

static void test_import_resolves_an_unknown_outcome(void **state)
{
	(void)state;
	add_subject(0, 0);
	model.lose_answers = 3;
	dom_call *call = import_all();
	assert_int_equal(model.lose_answers, 0);
	assert_int_equal(dom_call_row_status(call, 0), DOM_OK);
	dom_call_free(call);
}

static void test_import_judges_each_row(void **state)
{
	const dom_subject_home rows[] = { { text("cust/000"), "tight" }, { text("cust/000/k"), "eu-open" },
		{ text("cust/000"), "tight" }, { text("eu/000"), "tight" }, { text("cust/"), "tight" },
		{ text("cust/001"), "everywhere" }, { text("cust/001"), NULL }, { text(""), "tight" } };

	(void)state;
	add_subject(0, 0);
	dom_call *call = finish(dom_subject_set_many(model.client, rows, 8, NULL), DOM_OK);
	for (unsigned i = 0; i < 8; i++) {
		assert_int_equal(dom_call_row_status(call, i), i > 2 ? DOM_INVALID : i == 1 ? DOM_CONFLICT : DOM_OK);
		assert_int_equal(dom_call_row_message(call, i)[0] == '\0', i == 0 || i == 2);
	}
	assert_int_equal(model.subjects[0].home, EAST);
	dom_call_free(call);
	dom_call_free(finish(dom_subject_set_many(model.client, NULL, 0, NULL), DOM_OK));
	dom_call_free(finish(dom_subject_set_many(model.client, rows, 10001, NULL), DOM_TOO_LARGE));

	call = dom_subject_set_many(model.client, rows, 8, NULL);
	dom_close(model.client);
	model.client = NULL;
	assert_int_equal(dom_call_row_status(call, 0), DOM_CLOSED);
	dom_call_free(call);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(test_scan_of_one_subject),
		TEST(test_a_tag_does_not_narrow_a_scan_across_subjects),
		TEST(test_pages_across_subjects),
		TEST(test_ranges_below_level_3),
		TEST(test_scan_misses_no_moving_subject),
		TEST(test_scan_repeats_no_moving_subject),
		TEST(test_scan_checks_again_after_a_second_read),
		TEST(test_watch_follows_a_subject),
		TEST(test_import_in_batches),
		TEST(test_import_retries_after_a_conflict),
		TEST(test_import_resolves_an_unknown_outcome),
		TEST(test_import_judges_each_row),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
