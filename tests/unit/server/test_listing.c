/* Scans, subject lists and exports through the public API and a real node, against a sorted model. The LS rules are
 * stated in client/scan/ and server/node/scan/. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "base/time_units.h"
#define CONNECT_TIMEOUT_MS CLIENT_CONNECT_TIMEOUT_MS /* The daemon has these too. */
#define EFFECT_NONE	   CLIENT_EFFECT_NONE
#include "client/client_internal.h"
#undef CONNECT_TIMEOUT_MS
#undef EFFECT_NONE
#include "server/daemon/own_client.h"
#include "server/node/scan/export.h"
#include "server/node/scan/export_page.h"
#include "server/node/scan/scan.h"
#include "server/replica/erasure/internal.h"
#include "server/replica/txn/intents.h"
#include "server/replica/group_driver_internal.h"
#include "tests/unit/server/direct_requests.h"
#include "tests/unit/server/txn_parts.h"

enum { KEYS = 400, NAME_SIZE = 24, QUERIES = 300, LARGE_SIZE = (1 << 20) + 70000, PLAIN_SHARDS = 8 };

struct model_row {
	char key[NAME_SIZE];
	const char *policy;
};
struct model {
	struct model_row rows[KEYS];
	size_t count;
};

static const char *const prefixes[] = { "m/s/", "m/t/", "m/k/", "m/p/", "x/", "n/" };
static dom_client *admin, *client;
static struct client_embed_options embedding;
static struct model keys, subjects;
static struct prng prng;
static unsigned requests_sent, rows_fetched;
static struct message_request last_scan; /* Without what it borrows. */
static uint8_t large[LARGE_SIZE];

static const struct cluster_map *map(void)
{
	return node_map(server->node);
}

/* A subject's home follows from its hash. */
static const char *policy_of(struct bytes key)
{
	uint8_t name[KEY_SIZE_MAX];
	struct subject subject;

	if (subject_of_key(map(), key, &subject) != SUBJECT_KEY_USER)
		return "plain";
	return hash64(subject_name(subject.binding, key, name)) % 2 == 0 ? "east" : "west";
}

/* LS1, for every request of every test. */
static enum status inspect_request(void *arg, const struct message *message)
{
	if (message->kind != MESSAGE_REQUEST || message->ask.operation != OPERATION_SCAN)
		return embedding.ask(arg, message);
	const struct bytes sent[] = { message->ask.key, message->ask.after, message->ask.listing.before };
	for (unsigned i = 0; i < 3; i++)
		if (strcmp(policy_of(sent[i]), "plain") != 0)
			assert_string_equal(policy_of(sent[i]), map_policy_find(map(), message->ask.policy)->name);
	for (unsigned i = 0; i < 3; i++) /* The beginning of a tag has no home, so it is sent nowhere. */
		if (bytes_starts_with(sent[i], bytes_text("m/t/")) && memchr(sent[i].data, '{', sent[i].size) != NULL)
			assert_non_null(memchr(sent[i].data, '}', sent[i].size));
	last_scan = message->ask;
	requests_sent++;
	return embedding.ask(arg, message);
}

static void count_rows(void *arg, uint64_t connection, const struct message *message)
{
	if (message->kind == MESSAGE_REPLY)
		rows_fetched += message->reply.row_count;
	direct_keep_reply(arg, connection, message);
}

static dom_call *succeeded(dom_call *call)
{
	UNTIL(dom_call_wait_for(call, 0));
	if (dom_call_status(call) != DOM_OK)
		fail_msg("%s: %s", dom_status_name(dom_call_status(call)), dom_call_message(call));
	return call;
}

static dom_call *start_put(const char *key, dom_bytes value)
{
	const dom_options options = { .size = sizeof(options), .home = policy_of(bytes_text(key)) };

	return dom_put(client, text(key), value, strcmp(options.home, "plain") != 0 ? &options : NULL);
}

static void put_large(const char *key)
{
	dom_upload *upload = dom_upload_new(client, text(key), NULL);

	dom_call_free(succeeded(dom_upload_write(upload, (dom_bytes){ large, sizeof(large) })));
	dom_call_free(succeeded(dom_upload_commit(upload)));
}

static void put_numbered(const char *prefix, unsigned count)
{
	enum { BATCH = 200 };
	dom_call *calls[BATCH];
	char key[NAME_SIZE];

	for (unsigned i = 0; i < count; i++) {
		snprintf(key, sizeof(key), "%s%04u", prefix, i);
		calls[i % BATCH] = start_put(key, text(key));
		for (unsigned j = 0; (i % BATCH == BATCH - 1 || i == count - 1) && j <= i % BATCH; j++)
			dom_call_free(succeeded(calls[j]));
	}
}

static void assert_text(dom_bytes got, const char *wanted)
{
	if (!bytes_equal(bytes_of(got.data, got.size), bytes_text(wanted)))
		fail_msg("'%.*s' instead of '%s'", (int)got.size, (const char *)got.data, wanted);
}

/* --- the model ---------------------------------------------------------------------------------------------- */

static unsigned below(size_t bound)
{
	return (unsigned)prng_below(&prng, bound);
}

/* The letters sort on both sides of '/', so that one subject's keys lie between another's. */
static void random_key(char key[NAME_SIZE])
{
	const unsigned binding = below(4);
	char id[4] = "", rest[3] = "";

	for (unsigned i = 1 + below(3); i-- > 0;)
		id[i] = "-0a"[below(3)];
	for (unsigned i = below(3); i-- > 0;)
		rest[i] = "/b\xff"[below(i == 0 ? 2 : 3)];
	if (binding == 1)
		snprintf(key, NAME_SIZE, "%s%s{%s}", prefixes[binding], rest, id);
	else
		snprintf(key, NAME_SIZE, "%s%s%s%s", prefixes[binding], id, rest[0] != '\0' ? "/" : "", rest);
}

static void model_add(struct model *model, const char *key)
{
	size_t at = 0;

	while (at < model->count && strcmp(model->rows[at].key, key) < 0)
		at++;
	if (strcmp(model->rows[at].key, key) == 0)
		return;
	memmove(&model->rows[at + 1], &model->rows[at], (model->count++ - at) * sizeof(model->rows[0]));
	snprintf(model->rows[at].key, NAME_SIZE, "%s", key);
	model->rows[at].policy = policy_of(bytes_text(key));
}

static void fill_model(void)
{
	static dom_call *calls[KEYS];
	struct subject subject;

	for (unsigned i = 0; i < KEYS; i++) {
		char key[NAME_SIZE], name[NAME_SIZE] = "";

		random_key(key);
		model_add(&keys, key);
		calls[i] = start_put(key, text(key));
		if (subject_of_key(map(), bytes_text(key), &subject) == SUBJECT_KEY_USER)
			model_add(&subjects, subject_name(subject.binding, bytes_text(key), (uint8_t *)name).data);
	}
	for (unsigned i = 0; i < KEYS; i++)
		dom_call_free(succeeded(calls[i]));
}

static void apply_rules(void)
{
	static struct policy policies[] = { { .name = "east", .shards = 2 }, { .name = "west", .shards = 1 },
		{ .name = "plain", .shards = PLAIN_SHARDS } };
	static const uint8_t kinds[] = { SUBJECT_BY_SEGMENT, SUBJECT_BY_TAG, SUBJECT_BY_KEY, 0, SUBJECT_BY_SEGMENT, 0 };
	static struct change_binding bindings[6];
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 3, .bindings = bindings, .binding_count = 6
	};

	for (struct policy *policy = policies; policy < policies + change.policy_count; policy++) {
		policy->copies = 1;
		assert_true(selector_parse("*", &policy->store_in.at[policy->store_in.count++], NULL));
		policy_complete(policy, FIELD_STORE_IN | FIELD_COPIES);
	}
	for (unsigned i = 0; i < change.binding_count; i++) {
		bindings[i] = (struct change_binding){ .prefix_size = (uint16_t)strlen(prefixes[i]),
			.subject = kinds[i],
			.among = bytes_text(kinds[i] != 0 ? "east,west" : NULL),
			.policy = "plain" };
		memcpy(bindings[i].prefix, prefixes[i], bindings[i].prefix_size);
	}
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
}

static int set_up_cluster(void **state)
{
	const char *seed = getenv("RUN_SEED");

	if (set_up(state) != 0)
		return -1;
	print_message("RUN_SEED=%s\n", seed != NULL ? seed : "1");
	prng_seed(&prng, seed != NULL ? strtoull(seed, NULL, 10) : 1);
	for (size_t i = 0; i < sizeof(large); i++)
		large[i] = (uint8_t)(i % 251);
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	client = own_client_handle(server->own_client);
	admin = administrator();
	begin_cluster(admin);
	apply_rules();
	direct_begin();
	UNTIL(client_embed_known(client)->epoch == map()->epoch);
	server->node->io.reply = count_rows;
	embedding = client->embed;
	client->embed.ask = inspect_request;
	fill_model();
	return 0;
}

static int tear_down_cluster(void **state)
{
	direct_end();
	dom_close(admin);
	return tear_down(state);
}

static bool in_range(const struct model_row *row, const dom_range *range)
{
	const struct bytes key = bytes_text(row->key);

	return bytes_starts_with(key, bytes_of(range->prefix.data, range->prefix.size)) &&
	       bytes_compare(key, bytes_of(range->start.data, range->start.size)) >= 0 &&
	       (range->end.size == 0 || bytes_compare(key, bytes_of(range->end.data, range->end.size)) < 0) &&
	       (range->home == NULL || strcmp(range->home, row->policy) == 0);
}

static void assert_pages(const struct model *model, dom_range range)
{
	const struct model_row *wanted[KEYS];
	size_t count = 0, seen = 0;
	dom_call *page = NULL;

	for (size_t i = 0; i < model->count; i++) {
		wanted[count] = &model->rows[(range.flags & DOM_RANGE_REVERSE) != 0 ? model->count - 1 - i : i];
		count += in_range(wanted[count], &range);
	}
	do {
		dom_call *next = (model == &keys ? dom_scan_range : dom_subject_list)(client, &range, NULL);

		dom_call_free(page);
		page = succeeded(next);
		assert_int_equal(dom_call_rows(page), count - seen < range.limit ? count - seen : range.limit);
		for (size_t row = 0; row < dom_call_rows(page) && seen < count; row++, seen++) {
			const char *value = model == &keys ? wanted[seen]->key : wanted[seen]->policy;

			assert_text(dom_call_key(page, row), wanted[seen]->key);
			assert_text(dom_call_value(page, row), (range.flags & DOM_RANGE_KEYS_ONLY) != 0 ? "" : value);
		}
		range.cursor = dom_call_cursor(page);
		assert_int_equal(dom_call_more(page), range.cursor.size > 0);
	} while (range.cursor.size > 0);
	dom_call_free(page);
	assert_int_equal(seen, count);
}

/* Nothing, a key, or the beginning of one; mostly with the prefix. */
static dom_bytes random_bound(const struct model *model, dom_bytes prefix)
{
	dom_bytes bound = text(model->rows[below(model->count)].key);

	for (unsigned tries = 0; tries < 8 && memcmp(bound.data, prefix.data, prefix.size) != 0; tries++)
		bound = text(model->rows[below(model->count)].key);
	bound.size = below(2) == 0 ? 0 : bound.size - below(2);
	return bound;
}

static dom_range random_range(const struct model *model, dom_bytes prefix)
{
	dom_range range = { .size = sizeof(range), .prefix = prefix, .limit = 1 + below(below(4) == 0 ? 6 : 60) };

	range.start = random_bound(model, prefix);
	range.end = random_bound(model, prefix);
	return range;
}

/* --- scans -------------------------------------------------------------------------------------------------- */

static void test_scans_match_the_model(void **state)
{
	(void)state;
	for (unsigned query = 0; query < QUERIES; query++) {
		const struct model_row *row = &keys.rows[below(keys.count)];
		dom_range range = random_range(&keys, (dom_bytes){ row->key, 2 + below(strlen(row->key) - 1) });

		range.flags = below(4);
		range.home = below(4) == 0 ? row->policy : NULL;
		assert_pages(&keys, range);
	}
}

static void test_subject_lists_match_the_model(void **state)
{
	(void)state;
	for (unsigned query = 0; query < QUERIES; query++) {
		dom_range range = random_range(&subjects, text(prefixes[query % 3]));

		range.home = below(3) == 0 ? "west" : NULL;
		assert_pages(&subjects, range);
	}
}

/* LS8. The longer names fill the page of every shard first. */
static void test_the_least_name_may_have_the_last_key(void **state)
{
	const dom_range range = { .size = sizeof(range), .prefix = text("x/"), .limit = 1 };

	(void)state;
	put_numbered("x/0-", 60);
	put_numbered("x/0/", 1);
	dom_call *page = succeeded(dom_subject_list(client, &range, NULL));
	assert_text(dom_call_key(page, 0), "x/0");
	dom_call_free(page);
}

/* Rows fetched per 100 rows returned, over all pages. */
static size_t fetched_percent(const char *prefix, uint32_t limit, uint32_t flags)
{
	dom_range range = { .size = sizeof(range), .prefix = text(prefix), .limit = limit, .flags = flags };
	dom_call *page = NULL;
	size_t returned = 0;

	rows_fetched = requests_sent = 0;
	do {
		dom_call *previous = page;

		page = succeeded(dom_scan_range(client, &range, NULL));
		dom_call_free(previous);
		returned += dom_call_rows(page);
		range.cursor = dom_call_cursor(page);
	} while (dom_call_more(page));
	dom_call_free(page);
	print_message("%s by %u: %u rows fetched in %u requests for %zu\n", prefix, limit, rows_fetched, requests_sent,
		returned);
	return returned > 0 ? (size_t)rows_fetched * 100 / returned : 0;
}

static void test_a_page_fetches_about_its_rows(void **state)
{
	(void)state;
	put_numbered("n/a", 3000);
	put_numbered("n/b{one}", 1000);
	assert_in_range(fetched_percent("n/a", 1000, 0), 100, 125);
	assert_in_range(fetched_percent("n/a", 100, DOM_RANGE_REVERSE), 100, 175);
	assert_in_range(fetched_percent("n/a", 20, 0), 100, 275);
	assert_in_range(fetched_percent("n/", 200, DOM_RANGE_REVERSE), 100, 200);  /* One shard has whole pages. */
	assert_in_range(fetched_percent("m/k/", 10, DOM_RANGE_REVERSE), 100, 350); /* No home starts over. */
}

static void test_the_last_orders_are_one_request(void **state)
{
	const dom_range range = {
		.size = sizeof(range), .prefix = text("x/1/order/"), .limit = 20, .flags = DOM_RANGE_REVERSE
	};

	(void)state;
	put_numbered("x/1/order/", 50);
	put_large("x/1/order/0040");
	rows_fetched = requests_sent = 0;
	dom_call *page = succeeded(dom_scan_range(client, &range, NULL));
	assert_int_equal(requests_sent, 1);
	assert_int_equal(rows_fetched, 20);
	assert_text(dom_call_key(page, 0), "x/1/order/0049");
	assert_int_equal(dom_call_size(page, 9), LARGE_SIZE);
	assert_text(dom_call_key(page, 19), "x/1/order/0030");
	dom_call_free(page);
}

/* LS1 too: inspect_request() sees every bound. */
static void test_index_scans_match_the_model(void **state)
{
	(void)state;
	for (unsigned query = 0; query < QUERIES;) {
		const struct model_row *row = &keys.rows[below(keys.count)];

		if (strncmp(row->key, "m/t/", 4) != 0)
			continue;
		dom_range range = random_range(&keys, (dom_bytes){ row->key, 4 + below(strlen(row->key) - 3) });
		range.flags = DOM_RANGE_INDEX | below(4);
		range.home = row->policy;
		assert_pages(&keys, range);
		query++;
	}
}

static void test_an_index_scan_fetches_only_its_rows(void **state)
{
	dom_range range = { .size = sizeof(range),
		.prefix = text("m/t/due/"),
		.start = text("m/t/due/5/"),
		.end = text("m/t/due/6/"),
		.home = "east",
		.flags = DOM_RANGE_INDEX };
	char key[NAME_SIZE];
	unsigned wanted = 0;

	(void)state;
	for (unsigned i = 0; i < 60; i++) {
		snprintf(key, sizeof(key), "m/t/due/%u/{x%u}", i % 10, i / 10);
		dom_call_free(succeeded(start_put(key, text(key))));
		wanted += i % 10 == 5 && strcmp(policy_of(bytes_text(key)), "east") == 0;
	}
	for (unsigned reverse = 0; reverse <= DOM_RANGE_REVERSE; reverse++) {
		range.flags |= reverse;
		rows_fetched = 0;
		dom_call *page = succeeded(dom_scan_range(client, &range, NULL));
		assert_true(wanted > 0 && dom_call_rows(page) == wanted);
		assert_int_equal(rows_fetched, wanted);
		dom_call_free(page);
	}
	range.prefix = text("m/s/");
	assert_int_equal(outcome(dom_scan_range(client, &range, NULL)), DOM_INVALID);
	range.prefix = text("m/");
	assert_int_equal(outcome(dom_scan_range(client, &range, NULL)), DOM_INVALID);
}

/* LS2 */
static void test_bad_ranges_are_refused(void **state)
{
	const dom_range good = { .size = sizeof(good), .prefix = text("m/s/"), .limit = 1 };
	dom_call *page = succeeded(dom_scan_range(client, &good, NULL));
	const dom_bytes cursor = dom_call_cursor(page);
	const dom_range bad[] = {
		{ .prefix = good.prefix },
		{ .size = good.size, .prefix = good.prefix, .flags = 8 },
		{ .size = good.size, .prefix = text("m/t/"), .flags = DOM_RANGE_INDEX },
		{ .size = good.size, .prefix = good.prefix, .home = "plain" },
		{ .size = good.size, .prefix = good.prefix, .cursor = text("nonsense") },
		{ .size = good.size, .prefix = good.prefix, .cursor = { cursor.data, cursor.size - 2 } },
		{ .size = good.size, .prefix = good.prefix, .cursor = cursor, .flags = DOM_RANGE_REVERSE },
		{ .size = good.size, .prefix = good.prefix, .cursor = cursor, .home = "east" },
		{ .size = good.size, .prefix = text("m/"), .cursor = cursor },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		assert_int_equal(outcome(dom_scan_range(client, &bad[i], NULL)), DOM_INVALID);
		assert_int_equal(outcome(dom_subject_list(client, &bad[i], NULL)), DOM_INVALID);
	}
	assert_int_equal(outcome(dom_subject_export(client, text("m/s/a"), cursor, NULL)), DOM_INVALID);
	assert_int_equal(outcome(dom_subject_export(client, text("m/p/a"), text(""), NULL)), DOM_INVALID);
	assert_int_equal(outcome(dom_subject_export(client, text("x/none"), text(""), NULL)), DOM_NOT_FOUND);
	dom_call_free(page);
}

/* --- exports ------------------------------------------------------------------------------------------------ */

static dom_call *export_after(const char *subject, const dom_call *page)
{
	return dom_subject_export(client, text(subject), page != NULL ? dom_call_cursor(page) : text(""), NULL);
}

static struct hosted *last_replica(void)
{
	return node_hosted(server->node, last_scan.shard);
}

static void test_exports_match_the_model(void **state)
{
	(void)state;
	for (const struct model_row *named = subjects.rows; named < subjects.rows + subjects.count; named++) {
		dom_call *page = succeeded(export_after(named->key, NULL));
		struct subject subject;
		size_t row = 0;

		assert_int_equal(subject_of_key(map(), bytes_text(named->key), &subject), SUBJECT_KEY_USER);
		for (size_t i = 0; i < keys.count; i++)
			if (subject_has_key(map(), &subject, bytes_text(keys.rows[i].key)))
				assert_text(dom_call_value(page, row++), keys.rows[i].key);
		assert_int_equal(dom_call_rows(page), row);
		assert_int_equal(last_replica()->scans->export_count, 0);
		dom_call_free(page);
	}
}

/* LS3. Each page is also asked for twice, as after a lost reply. */
static void test_an_export_shows_one_instant(void **state)
{
	size_t seen = 0, offset = 0;
	char key[NAME_SIZE];

	(void)state;
	put_numbered("x/2/", 1200);
	put_large("x/2/1100");
	dom_call *page = succeeded(export_after("x/2", NULL));
	dom_call_free(succeeded(start_put("x/2/1100", text("small"))));
	dom_call_free(succeeded(start_put("x/2/1150-new", text("new"))));
	dom_call_free(succeeded(dom_delete(client, text("x/2/1199"), NULL)));
	while (page != NULL) {
		for (size_t row = 0; row < dom_call_rows(page); row++) {
			const dom_bytes value = dom_call_value(page, row);

			snprintf(key, sizeof(key), "x/2/%04zu", seen);
			assert_text(dom_call_key(page, row), key);
			if (seen != 1100) {
				assert_text(value, key);
			} else if (!dom_call_is_large(page, row)) {
				assert_memory_equal(value.data, large + offset, value.size);
				offset += value.size;
			}
			seen += seen != 1100 || offset == LARGE_SIZE;
		}
		dom_call *next = dom_call_more(page) ? succeeded(export_after("x/2", page)) : NULL;
		if (next != NULL && dom_call_more(next))
			assert_int_equal(outcome(export_after("x/2", page)), DOM_OK);
		dom_call_free(page);
		page = next;
	}
	assert_int_equal(seen, 1200);
	assert_int_equal(last_replica()->scans->export_count, 0);
}

static void test_the_node_refuses_bad_listings(void **state)
{
	const struct message_request bad[] = {
		{ .listing.flags = LISTING_EXPORT | LISTING_REVERSE },
		{ .listing.flags = LISTING_EXPORT | LISTING_CHUNKS, .after = bytes_text("x/8/k") },
		{ .listing.flags = LISTING_EXPORT, .after = bytes_text("x/9/k") },
		{ .listing.flags = LISTING_SUBJECTS },
		{ .listing.flags = LISTING_CHUNKS },
	};

	(void)state;
	dom_call_free(succeeded(start_put("x/8/k", text("v"))));
	dom_call_free(succeeded(export_after("x/8", NULL)));
	last_scan.key = bytes_text("x/8/");
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		last_scan.listing = bad[i].listing;
		last_scan.after = bad[i].after;
		assert_int_equal(
			direct_call(map_shard_find(map(), last_scan.shard), last_scan)->status, STATUS_INVALID);
	}
	assert_int_equal(last_replica()->scans->export_count, 0);
}

/* LS7 */
static void test_an_export_hides_no_key(void **state)
{
	static struct scan_page page;
	struct scan_query query = { .limit = 9, .readable = buffer_new(0) }; /* No grant. */
	struct subject named;

	(void)state;
	dom_call_free(succeeded(start_put("x/7/k", text("v"))));
	dom_call_free(succeeded(export_after("x/7", NULL)));
	assert_int_equal(subject_of_key(map(), bytes_text("x/7"), &named), SUBJECT_KEY_USER);
	struct exported_subject subject = {
		.binding = *named.binding, .hash = named.hash, .prefix = bytes_text("x/7")
	};
	memcpy(subject.hash_secret, map()->hash_secret, sizeof(subject.hash_secret));
	assert_int_equal(export_iter_open(driver_engine(last_replica()->driver), &subject, &query.iter), STATUS_OK);
	const enum status status = export_page_fill(&page, &query, &subject, 0);
	engine_iter_close(query.iter);
	scan_query_release(&query);
	assert_int_equal(status, STATUS_ACCESS_DENIED);
}

/* Returns the first page of two. */
static dom_call *begin_export(const char *subject)
{
	char key[NAME_SIZE];

	snprintf(key, sizeof(key), "%s/k", subject);
	dom_call_free(succeeded(start_put(subject, (dom_bytes){ large, 600000 })));
	dom_call_free(succeeded(start_put(key, (dom_bytes){ large, 600000 })));
	dom_call *page = succeeded(export_after(subject, NULL));
	assert_true(dom_call_more(page));
	return page;
}

static uint32_t snapshots_after(uint64_t ms)
{
	server->node->time.now_ns += ms * MS_NS;
	exports_expire(server->node);
	server->node->time.now_ns -= ms * MS_NS;
	return last_replica()->scans->export_count;
}

static void test_a_snapshot_lets_the_engine_reopen(void **state)
{
	(void)state;
	dom_call_free(begin_export("x/3"));
	last_replica()->driver->flush.restore_due = true;
	const uint32_t left = snapshots_after(0);
	last_replica()->driver->flush.restore_due = false;
	assert_int_equal(left, 0);
}

/* LS5. Overlapping snapshots would pin the files of every attempt to compact. */
static void test_no_snapshot_is_kept_during_an_urgent_erasure(void **state)
{
	(void)state;
	dom_call_free(begin_export("x/3"));
	assert_int_equal(snapshots_after(30000), 0);
	struct driver *driver = last_replica()->driver;
	const struct map_shard *shard = map_shard_find(map(), last_scan.shard);

	driver_erase(driver, driver_applied(driver));
	driver_erase_urgently(driver);
	replica_erasure(driver)->retry_ns = UINT64_MAX; /* It stays unfinished. */
	last_scan.key = bytes_text("x/3");
	assert_int_equal(direct_call(shard, last_scan)->status, STATUS_BUSY);
	assert_int_equal(last_replica()->scans->export_count, 0);
	dom_call_free(succeeded(dom_delete(client, text("x/3/k"), NULL)));
	assert_int_equal(direct_call(shard, last_scan)->status, STATUS_OK); /* One page. */
	driver_erase(driver, 0);
}

/* LS5 */
static void test_a_snapshot_expires_and_yields_to_an_erasure(void **state)
{
	dom_call *page = begin_export("x/3");

	(void)state;
	assert_int_equal(snapshots_after(6000), 1);
	assert_int_equal(snapshots_after(30000), 0);
	assert_int_equal(outcome(export_after("x/3", page)), DOM_CONFLICT);
	dom_call_free(page);

	dom_call_free(begin_export("x/3"));
	driver_erase(last_replica()->driver, driver_applied(last_replica()->driver));
	assert_int_equal(snapshots_after(0), 1);
	assert_int_equal(snapshots_after(6000), 0);
}

/* LS4. The snapshot is still open when the node closes. */
static void test_an_erased_subject_is_exported_no_further(void **state)
{
	dom_call *page = begin_export("x/4");

	(void)state;
	dom_call_free(succeeded(dom_subject_erase(client, text("x/4"), NULL)));
	dom_call_free(succeeded(dom_subject_wait(client, text("x/4"), NULL)));
	assert_int_equal(outcome(export_after("x/4", page)), DOM_CONFLICT);
	dom_call_free(succeeded(start_put("x/4", text("successor"))));
	assert_int_equal(outcome(export_after("x/4", page)), DOM_CONFLICT);
	dom_call_free(page);
}

/* LS6. Each transaction has several pieces in the subject's shard, which are resolved one by one. */
static void test_an_export_shows_whole_transactions(void **state)
{
	enum { WRITTEN = 600, ROUNDS = 4 };
	char key[NAME_SIZE];

	(void)state;
	dom_call_free(succeeded(dom_subject_set(client, text("x/5"), policy_of(bytes_text("x/5")), NULL)));
	for (unsigned round = 0; round < ROUNDS; round++) {
		dom_txn *txn = dom_txn_new(client);

		for (unsigned i = 0; i < WRITTEN; i++) {
			snprintf(key, sizeof(key), "x/5/%04u", i);
			dom_txn_put(txn, text(key), text("v"));
		}
		dom_call *commit = dom_txn_commit(txn, NULL);
		for (bool committed = false; !committed;) {
			committed = dom_call_wait_for(commit, 0);
			dom_call *page = succeeded(export_after("x/5", NULL));
			for (size_t row = 0; row < WRITTEN; row++)
				assert_int_equal(
					dom_call_version(page, row), dom_call_version(committed ? commit : page, 0));
			dom_call_free(page);
		}
		dom_call_free(succeeded(commit));
	}
}

static const struct direct_reply *send_step(uint8_t kind, uint64_t id, uint64_t version, const char *key)
{
	const struct txn_step step = {
		.kind = kind, .id = { id, 1 }, .start_us = server->node->time.wall_us, .version = version
	};
	const struct txn_participant only = { last_scan.shard, 1 };
	const bool prepares = kind == TXN_STEP_PREPARE;
	const struct direct_reply *reply = direct_call(map_shard_find(map(), last_scan.shard),
		(struct message_request){ .operation = OPERATION_TXN,
			.client = 8,
			.sequence = direct.requests + 1,
			.subject = last_scan.subject,
			.value = TXN(prepares ? putting(key, "v") : expecting(key, 0)).value,
			.txn_step = step_bytes(step, &only, prepares) });

	assert_int_equal(reply->status, STATUS_OK);
	return reply;
}

/* LS6. A scan would ignore the second intent. On a stalled machine the wait may time out. */
static void test_an_export_waits_for_later_intents(void **state)
{
	(void)state;
	dom_call_free(succeeded(start_put("x/6", text("v"))));
	dom_call_free(succeeded(export_after("x/6", NULL)));
	last_scan.key = bytes_text("x/6");
	const uint64_t first = send_step(TXN_STEP_PREPARE, 1, 0, "x/6/a")->version;
	const struct direct_reply *page = direct_send(map_shard_find(map(), last_scan.shard), last_scan);
	const uint64_t second = send_step(TXN_STEP_PREPARE, 2, 0, "x/6/b")->version;
	const bool waiting = driver_key_has_intent(last_replica()->driver, bytes_text("x/6/a"), UINT64_MAX);

	send_step(TXN_STEP_COMMIT, 1, first, "x/6/a");
	send_step(TXN_STEP_COMMIT, 2, second, "x/6/b");
	UNTIL(page->arrived);
	if (waiting && page->status != STATUS_BUSY)
		assert_int_equal(page->row_count, 3);
}

/* Returns the status of a commit that deletes a key under the condition of the scan. */
static enum dom_status commit_after_scan(const dom_range *range)
{
	dom_txn *txn = dom_txn_new(client);
	dom_call *scan = dom_txn_scan(txn, range, NULL);

	UNTIL(dom_call_wait_for(scan, 0));
	dom_txn_expect_range(txn, dom_call_condition(scan));
	dom_call_free(scan);
	dom_txn_delete(txn, text("x/5/absent"));
	dom_call *commit = dom_txn_commit(txn, NULL);
	UNTIL(dom_call_wait_for(commit, 0));
	const enum dom_status status = dom_call_status(commit);
	dom_call_free(commit);
	return status;
}

static void test_a_failed_scan_gives_no_condition(void **state)
{
	const dom_range too_wide = { .size = sizeof(dom_range), .prefix = text("x/") };
	const dom_range empty = {
		.size = sizeof(dom_range), .prefix = text("x/5/"), .start = text("x/5/b"), .end = text("x/5/a")
	};

	(void)state;
	assert_int_equal(commit_after_scan(&too_wide), DOM_INVALID);
	assert_int_equal(commit_after_scan(&empty), DOM_OK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_scans_match_the_model),
		cmocka_unit_test(test_subject_lists_match_the_model),
		cmocka_unit_test(test_index_scans_match_the_model),
		cmocka_unit_test(test_an_index_scan_fetches_only_its_rows),
		cmocka_unit_test(test_the_least_name_may_have_the_last_key),
		cmocka_unit_test(test_a_page_fetches_about_its_rows),
		cmocka_unit_test(test_the_last_orders_are_one_request),
		cmocka_unit_test(test_bad_ranges_are_refused),
		cmocka_unit_test(test_exports_match_the_model),
		cmocka_unit_test(test_an_export_shows_one_instant),
		cmocka_unit_test(test_the_node_refuses_bad_listings),
		cmocka_unit_test(test_an_export_hides_no_key),
		cmocka_unit_test(test_an_export_shows_whole_transactions),
		cmocka_unit_test(test_a_failed_scan_gives_no_condition),
		cmocka_unit_test(test_an_export_waits_for_later_intents),
		cmocka_unit_test(test_a_snapshot_lets_the_engine_reopen),
		cmocka_unit_test(test_no_snapshot_is_kept_during_an_urgent_erasure),
		cmocka_unit_test(test_a_snapshot_expires_and_yields_to_an_erasure),
		cmocka_unit_test(test_an_erased_subject_is_exported_no_further),
	};

	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
