/* Feeds through splits, merges, rebinds and erasures, against a server of one node. The consumer is the library's. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/erasure/scope.h"
#include "policy/map/feed.h"
#include "replication/group/hlc.h"
#include "server/daemon/own_client.h"
#include "server/node/erasure/demand.h"
#include "server/node/erasure/scrub.h"
#include "server/node/feed/internal.h"
#include "server/node/placement/copy_feeds.h"
#include "server/node/placement/moves.h"
#include "server/replica/feed/queue.h"
#include "tests/unit/server/direct_requests.h"

enum { KEYS = 24 };

static dom_client *admin;
static char events[8192]; /* What consume() has read, as "put k/1=v;delete k/2;". */

static const struct cluster_map *map(void)
{
	return node_map(server->node);
}

static dom_client *client(void)
{
	return own_client_handle(server->own_client);
}

static void ok(dom_call *call)
{
	if (dom_call_status(wait_for(call)) != DOM_OK)
		fail_msg("%s", dom_call_message(call));
	dom_call_free(call);
}

static void change(struct change wanted)
{
	ok(client_change(admin, &wanted, 5000));
}

static bool is_idle(void)
{
	for (uint32_t i = 0; i < map()->operation_count; i++)
		if (map()->operations[i].state == OPERATION_RUNNING)
			return false;
	return true;
}

static int set_up_cluster(void **state)
{
	static struct policy policies[2] = { { .name = "a", .copies = 1 }, { .name = "b", .copies = 1 } };
	struct change_binding bindings[2] = { { .prefix = "k/", .prefix_size = 2, .policy = "a" },
		{ .prefix = "cust/",
			.prefix_size = 5,
			.policy = "a",
			.subject = SUBJECT_BY_SEGMENT,
			.among = bytes_text("a,b"),
			.default_home = 1 } };

	if (set_up(state) != 0)
		return -1;
	server_free(server);
	config.journal_segment_size = 4 << 20; /* For the largest value. */
	assert_true(server_start(&config, NULL, &server, &(struct server_failure){ 0 }));
	snprintf(address, sizeof(address), "127.0.0.1:%u", listener_port(server->listener));
	for (unsigned i = 0; i < 2; i++) {
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
		policy_complete(&policies[i], FIELD_STORE_IN | FIELD_COPIES);
		policies[i].shards = 1;
	}
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	admin = administrator();
	begin_cluster(admin);
	change((struct change){ .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = 2,
		.bindings = bindings,
		.binding_count = 2 });
	UNTIL(direct_leads_all_shards() && is_idle());
	UNTIL(outcome(dom_put(client(), text("k/"), text("v"), NULL)) == DOM_OK);
	return 0;
}

static int tear_down_cluster(void **state)
{
	dom_close(admin);
	return tear_down(state);
}

/* --- writing and consuming --- */

static void put(const char *key, const char *value)
{
	ok(dom_put(client(), text(key), text(value), NULL));
}

static void put_all(const char *prefix, const char *value)
{
	char key[64];

	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(key, sizeof(key), "%s%u", prefix, i);
		put(key, value);
	}
}

static void create(const char *name, const char *prefix, unsigned flags, const char *home)
{
	ok(dom_feed_create(
		client(), name, text(prefix), flags, 0, &(dom_options){ .size = sizeof(dom_options), .home = home }));
}

static void keep_event(const dom_call *call, size_t row)
{
	const dom_bytes key = dom_call_key(call, row), value = dom_call_value(call, row);
	const enum dom_event event = dom_call_event(call, row);
	const size_t size = strlen(events);
	const bool stores = event == DOM_EVENT_PUT;

	if (event != DOM_EVENT_MARK)
		snprintf(events + size, sizeof(events) - size, "%s %.*s%s%.*s;", dom_event_name(event), (int)key.size,
			(const char *)key.data, stores ? "=" : "", (int)value.size,
			stores ? (const char *)value.data : "");
}

/* Reads and acknowledges all that the feed has. */
static const char *consume(const char *name)
{
	dom_feed *feed = dom_feed_new(client(), name);

	events[0] = '\0';
	for (bool more = true; more;) {
		dom_call *call =
			wait_for(dom_feed_next(feed, &(dom_options){ .size = sizeof(dom_options), .timeout_ms = 200 }));

		assert_int_equal(dom_call_status(call), DOM_OK);
		for (size_t i = 0; i < dom_call_rows(call); i++)
			keep_event(call, i);
		more = dom_call_more(call);
		dom_call_free(call);
		ok(dom_feed_ack(feed, NULL));
	}
	dom_feed_free(feed);
	return events;
}

static unsigned count(const char *words)
{
	unsigned found = 0;

	for (const char *at = events; (at = strstr(at, words)) != NULL; at++)
		found++;
	return found;
}

/* --- shards --- */

static const struct map_shard *shard_at(const char *policy, uint64_t hash)
{
	const struct map_shard *shard = map()->shards;

	while (shard->policy != map_policy_by_name(map(), policy)->id || !map_shard_has(shard, hash))
		shard++;
	return shard;
}

static struct driver *driver_at(const char *policy, uint64_t hash)
{
	return node_hosted(server->node, shard_at(policy, hash)->id)->driver;
}

static const struct feed_queue *queue_at(const char *policy, uint64_t hash, const char *feed)
{
	return driver_feed(driver_at(policy, hash), map_feed_by_name(map(), feed)->id);
}

/* The feed rows in the policy's first shard that contain the words. */
static unsigned rows_with(const char *policy, const char *words)
{
	struct engine_iter *iter;
	struct bytes key, value;
	unsigned found = 0;

	assert_int_equal(engine_iter_open(driver_engine(driver_at(policy, 0)), ENGINE_SPACE_KEYS,
				 bytes_text(FEED_KEY_MAGIC), bytes_of(NULL, 0), &iter),
		STATUS_OK);
	while (engine_iter_next(iter, &key, &value) == STATUS_OK)
		found += memmem(key.data, key.size, words, strlen(words)) != NULL ||
			 memmem(value.data, value.size, words, strlen(words)) != NULL;
	engine_iter_close(iter);
	return found;
}

/* Moves then follow their logs, but cannot finish their scans. */
static void hold_moves(void)
{
	moves_state(server->node)->paced_ns = UINT64_MAX / 2;
}

static void finish_moves(void)
{
	moves_state(server->node)->paced_ns = 0;
	UNTIL(is_idle());
}

static bool is_streaming(const char *policy, uint64_t hash)
{
	const struct move_task *task = node_hosted(server->node, shard_at(policy, hash)->id)->move_tasks;
	uint64_t sent, left;

	return task != NULL && copy_task_progress(server->node, task, &sent, &left);
}

static void split(void)
{
	change((struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = shard_at("a", 0)->id });
	finish_moves();
}

static void begin_merge(void)
{
	change((struct change){ .kind = CHANGE_SHARD_MERGE,
		.range.shard = shard_at("a", 0)->id,
		.range.merged = shard_at("a", UINT64_MAX)->id });
}

static void begin_rebind(const char *prefix, bool exact)
{
	struct change_binding binding = { .policy = "b" };

	if (exact)
		change_binding_set_key(&binding, map(), bytes_text(prefix));
	else
		memcpy(binding.prefix, prefix, binding.prefix_size = (uint16_t)strlen(prefix));
	change((struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 });
}

static void propose_step(uint64_t hash, struct feed_step step)
{
	struct hosted *hosted = node_hosted(server->node, shard_at("a", hash)->id);
	const uint64_t revision = driver_feed(hosted->driver, step.feed)->revision;
	uint8_t bytes[512];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	feed_step_encode(&step, &packer);
	driver_propose(hosted->driver,
		&(struct command){ .kind = COMMAND_FEED, .map_epoch = map()->epoch, .value = pack_result(&packer) }, 0,
		0, server->node->time);
	node_touch(server->node, hosted);
	node_turn(server->node);
	UNTIL(driver_feed(hosted->driver, step.feed)->revision > revision);
}

static void lose(uint64_t hash, const char *feed)
{
	propose_step(hash,
		(struct feed_step){
			.kind = FEED_STEP_LOSE, .feed = map_feed_by_name(map(), feed)->id, .loss = FEED_LOSS_SIZE });
}

/* --- moves --- */

static void rows_follow_a_split_and_a_merge(void **state)
{
	(void)state;
	put_all("k/s/old", "0");
	create("early", "k/s/", DOM_FEED_EXISTING, NULL);
	create("late", "k/s/", DOM_FEED_EXISTING, NULL);
	create("lost", "k/s/", 0, NULL);
	put_all("k/s/new", "1");
	const uint64_t revision = queue_at("a", 0, "early")->revision;
	split();
	assert_true(queue_at("a", 0, "early")->revision > revision);
	assert_int_equal(queue_at("a", 0, "early")->rows + queue_at("a", UINT64_MAX, "early")->rows, KEYS + 2);
	consume("early");
	assert_int_equal(count("=0;"), KEYS);
	assert_int_equal(count("=1;"), KEYS);

	lose(UINT64_MAX, "lost");
	begin_merge();
	finish_moves();
	assert_int_equal(queue_at("a", 0, "lost")->loss, FEED_LOSS_SIZE);
	assert_int_equal(queue_at("a", 0, "late")->rows, KEYS + 2);
	assert_string_equal(consume("early"), "");
	consume("late");
	assert_in_range(count("=0;"), KEYS, 2 * KEYS - 1);
	assert_int_equal(count("=1;"), KEYS);
	assert_int_equal(queue_at("a", 0, "late")->rows, 0);
}

static void a_rebind_takes_only_unacknowledged_rows(void **state)
{
	(void)state;
	put("k/r/go/old", "0");
	create("read", "k/r/", 0, NULL);
	create("unread", "k/r/", DOM_FEED_EXISTING, NULL);
	put("k/r/go/1", "1");
	hold_moves();
	begin_rebind("k/r/go/", false);
	UNTIL(is_streaming("a", 0));
	put("k/r/go/1", "2");
	UNTIL(rows_with("b", "k/r/go/1") == 2);
	assert_string_equal(consume("read"), "put k/r/go/1=1;put k/r/go/1=2;");
	ok(dom_delete(client(), text("k/r/go/1"), NULL));
	finish_moves();
	assert_int_equal(rows_with("a", "k/r/go/"), 0);
	assert_int_equal(queue_at("b", 0, "read")->rows, 1);
	assert_string_equal(consume("read"), "delete k/r/go/1;");
	assert_string_equal(consume("unread"), "put k/r/go/old=0;put k/r/go/1=1;put k/r/go/1=2;delete k/r/go/1;");
}

static void a_rebound_key_leaves_one_home_and_enters_another(void **state)
{
	(void)state;
	begin_rebind("k/h/other/", false);
	finish_moves();
	create("from", "k/h/", 0, "a");
	create("to", "k/h/", 0, "b");
	create("both", "k/h/", 0, NULL);
	for (unsigned exact = 0; exact < 2; exact++) {
		const char *key = exact ? "k/h/2" : "k/h/1";

		put(key, "v");
		begin_rebind(key, exact);
		finish_moves();
		assert_string_equal(consume("from"), exact ? "put k/h/2=v;delete k/h/2;" : "put k/h/1=v;delete k/h/1;");
		assert_non_null(strstr(consume("to"), key));
		assert_string_equal(consume("both"), exact ? "put k/h/2=v;" : "put k/h/1=v;");
		assert_int_equal(rows_with("a", key), 0);
	}
}

static void unacknowledged_rows_keep_a_subject_binding_out(void **state)
{
	struct change_binding binding = { .prefix = "k/n/",
		.prefix_size = 4,
		.policy = "b",
		.subject = SUBJECT_BY_SEGMENT,
		.among = bytes_text("b") };

	(void)state;
	create("stranded", "k/n/", 0, NULL);
	put("k/n/1", "v");
	ok(dom_delete(client(), text("k/n/1"), NULL));
	change((struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 });
	finish_moves();
	assert_string_equal(consume("stranded"), "put k/n/1=v;delete k/n/1;");
}

/* --- erasures --- */

/* Search for the middle of a random text: compression may take its first or last byte into a match. */
static bool is_on_disk(const char *words)
{
	char command[512];

	snprintf(command, sizeof(command), "grep -rqs %s %s/data", words, authority_directory);
	/* NOLINTNEXTLINE(cert-env33-c): the test builds the whole command itself. */
	return system(command) == 0;
}

/* Leaves the call's receipt in `events`, without white space and evidence. */
static void take_receipt(dom_call *call)
{
	bool done = false;
	size_t size = 0;

	dom_call_on_done(call, on_done, &done);
	while (!done)
		event_base_loop(server->base, EVLOOP_ONCE);
	const dom_bytes receipt = dom_call_receipt(call);
	const char *at = receipt.data;

	for (size_t i = 0; i < receipt.size && size < sizeof(events) - 1; i++)
		if (strchr(" \n\"", at[i]) == NULL)
			events[size++] = at[i];
	events[size] = '\0';
	ok(call);
	*strstr(events, "evidence:") = '\0';
}

static const dom_options patient = { .size = sizeof(patient), .timeout_ms = 30000 };

/* As if a consumer had acknowledged the feed's FILL up to the key. */
static void advance_fill(const char *feed, const char *after)
{
	const struct feed_queue *queue = queue_at("a", 0, feed);
	const struct feed_key name = {
		.feed = queue->id, .version = queue->started, .order = (uint32_t)shard_at("a", 0)->id
	};
	uint8_t key[FEED_KEY_MAX], row[128], rows[256];
	struct packer inner, packer;

	pack_init(&inner, row, sizeof(row));
	feed_row_encode(&(struct feed_row){ .kind = FEED_ROW_FILL,
				.version = name.version,
				.hash_last = UINT64_MAX,
				.after = bytes_text(after) },
		&inner);
	pack_init(&packer, rows, sizeof(rows));
	feed_removal_encode(&(struct feed_removal){ feed_key_encode(&name, key), 1, pack_result(&inner) }, &packer);
	propose_step(0, (struct feed_step){ .kind = FEED_STEP_REMOVE,
				.feed = queue->id,
				.revision = queue->revision,
				.rows = pack_result(&packer) });
}

static void an_erasure_does_not_wait_for_a_stopped_consumer(void **state)
{
	(void)state;
	put("k/e/z", "old");
	create("stopped", "k/e/", DOM_FEED_EXISTING, NULL);
	create("broken", "k/e/", 0, NULL);
	create("unrelated", "k/e/10", 0, NULL);
	create("customers", "cust/", 0, NULL);
	put("k/e/1", "Zq8vX2mKp4Lw");
	put("k/e/10", "kept");
	put("cust/1/mail", "private");
	put("cust/10/mail", "kept");
	advance_fill("stopped", "k/e/1");
	lose(0, "broken");
	assert_true(is_on_disk("8vX2mKp4"));
	ok(dom_subject_erase(client(), text("cust/1"), NULL));
	take_receipt(dom_erase(client(), text("k/e/1"), 0, &patient));
	assert_int_equal(count("name:stopped,acknowledged:false,lost:false,name_kept_until:2"), 1);
	assert_int_equal(count("name:broken,acknowledged:false,lost:true,name_kept_until:null"), 1);
	assert_int_equal(count("acknowledged:"), 2);
	assert_false(is_on_disk("8vX2mKp4"));
	assert_int_equal(rows_with("a", "k/e/1") - rows_with("a", "k/e/10"), 1);
	assert_string_equal(consume("stopped"), "put k/e/z=old;put k/e/10=kept;delete k/e/1;");
	UNTIL(rows_with("a", "cust/1/") == 0); /* Nobody has asked for its receipt. */
	assert_string_equal(consume("customers"), "put cust/10/mail=kept;erased cust/1;");
	ok(dom_feed_delete(client(), "customers", NULL));
}

static void a_running_consumer_leaves_no_name_behind(void **state)
{
	(void)state;
	create("running", "cust/", 0, NULL);
	put("cust/Hn5tR9cYb3Jd/mail", "v");
	ok(dom_subject_erase(client(), text("cust/Hn5tR9cYb3Jd"), NULL));
	UNTIL(rows_with("a", "Hn5tR9cYb3Jd") >= 2);
	assert_non_null(strstr(consume("running"), "erased cust/Hn5tR9cYb3Jd;"));
	take_receipt(dom_subject_receipt(client(), text("cust/Hn5tR9cYb3Jd"), NULL, &patient));
	assert_int_equal(count("name:running,acknowledged:true,lost:false,name_kept_until:null"), 1);
	assert_false(is_on_disk("5tR9cYb3"));
}

static void a_kept_name_leaves_the_disk_with_its_acknowledgement(void **state)
{
	(void)state;
	create("running", "cust/", 0, NULL);
	put("cust/Wc7gT4sQx9Nf/mail", "v");
	ok(dom_subject_erase(client(), text("cust/Wc7gT4sQx9Nf"), NULL));
	take_receipt(dom_subject_receipt(client(), text("cust/Wc7gT4sQx9Nf"), NULL, &patient));
	assert_int_equal(count("name:running,acknowledged:false,lost:false,name_kept_until:2"), 1);
	UNTIL(is_on_disk("7gT4sQx9"));
	assert_false(is_on_disk("Wc7gT4sQx9Nf/"));
	assert_string_equal(consume("running"), "erased cust/Wc7gT4sQx9Nf;");
	UNTIL(erase_backlog(server->node).demands == 0);
	assert_false(is_on_disk("7gT4sQx9"));
}

static void the_receipt_of_a_key_waits_for_the_departure_of_its_subject(void **state)
{
	(void)state;
	create("running", "cust/", 0, NULL);
	put("cust/gone/mail", "v");
	assert_string_equal(consume("running"), "put cust/gone/mail=v;");
	ok(dom_subject_erase(client(), text("cust/gone"), NULL));
	ok(dom_subject_wait(client(), text("cust/gone"), NULL));
	take_receipt(dom_erase(client(), text("cust/gone/mail"), 0, &patient));
	assert_int_equal(count("name:running,acknowledged:false"), 1);
	take_receipt(dom_erase(client(), text("cust/gone2/mail"), 0, &patient));
	assert_int_equal(count("name:running,acknowledged:true"), 1);
	assert_string_equal(consume("running"), "erased cust/gone;");
}

/* Polls policy "a" until the node confirms, or gives a reason with these words. Returns whether it has confirmed. */
static bool confirms(enum erase_kind kind, const char *name, struct erase_query query, const char *words)
{
	static struct erase_request request;
	const struct erase_target target = { .kind = (uint8_t)kind,
		.name = bytes_text(name),
		.policy_count = 1,
		.policies = { shard_at("a", 0)->policy } };
	struct erase_answer answer = { 0 };
	uint8_t encoded[1024], body[2048];
	struct packer inner, packer;

	assert_int_equal(erase_plan(map(), &target, &request), STATUS_OK);
	request.requester_place = bytes_text(server->node->site.place.text);
	pack_init(&inner, encoded, sizeof(encoded));
	erase_request_encode(&request, &inner);
	for (bool ended = false; !ended; usleep(10000)) {
		pack_init(&packer, body, sizeof(body));
		erase_poll_encode(pack_result(&inner), answer.start, &query, &packer);
		dom_call *call = wait_for(
			client_admin(client(), server->node->identity.node, ERASE_VERB, pack_result(&packer), 30000));
		const dom_bytes reply = dom_call_value(call, 0);

		assert_int_equal(erase_answer_decode(bytes_of(reply.data, reply.size), &answer), STATUS_OK);
		ended = answer.outcome.confirmed ||
			memmem(answer.outcome.reason.data, answer.outcome.reason.size, words, strlen(words)) != NULL;
		dom_call_free(call);
	}
	assert_true(query.evidence || answer.outcome.confirmation.feeds.size == 0);
	return answer.outcome.confirmed;
}

static void an_old_client_gets_its_receipt_after_the_acknowledgement(void **state)
{
	(void)state;
	create("running", "cust/", 0, NULL);
	put("cust/old/mail", "v");
	ok(dom_subject_erase(client(), text("cust/old"), NULL));
	ok(dom_subject_wait(client(), text("cust/old"), NULL));
	assert_false(confirms(ERASE_SUBJECT, "cust/old", (struct erase_query){ 0 }, "too old"));
	consume("running");
	assert_true(confirms(ERASE_SUBJECT, "cust/old", (struct erase_query){ 0 }, "feed"));
}

static void a_purge_with_the_wrong_subject_removes_no_change(void **state)
{
	const struct erase_query query = { .evidence = true, .known = bytes_text("cust/"), .subject = { 1, 2 } };

	(void)state;
	create("running", "cust/", 0, NULL);
	put("cust/live/mail", "v");
	assert_true(confirms(ERASE_KEY, "cust/live/mail", query, "feed"));
	assert_string_equal(consume("running"), "put cust/live/mail=v;");
}

static bool scrub_ends(struct erase_scrub *scrub, enum status *status)
{
	if (*status == STATUS_BUSY)
		*status = erase_scrub_run(scrub);
	return *status != STATUS_BUSY;
}

/* Scrubs as if a search had just missed the key. With a value, the key is written between the two. */
static void scrub_key(const char *policy, const char *key, const char *value)
{
	struct erase_lookup lookup = {
		.kind = ERASE_KEY, .hash = hash_keyed(bytes_text(key), map()->hash_secret), .scrubs = true
	};
	struct erase_scrub *scrub = erase_scrub_new(server->node, node_hosted(server->node, shard_at(policy, 0)->id),
		&(struct erase_lookup *){ &lookup }, 1);
	enum status status = STATUS_BUSY;

	memcpy(lookup.secret, map()->hash_secret, sizeof(lookup.secret));
	if (value != NULL)
		put(key, value);
	UNTIL(scrub_ends(scrub, &status));
	assert_int_equal(status, STATUS_OK);
	assert_true(lookup.queued);
	erase_scrub_free(scrub);
}

static void a_scrub_spares_later_writes_and_imported_rows(void **state)
{
	(void)state;
	create("spared", "k/w/", 0, NULL);
	hold_moves();
	begin_rebind("k/w/", false);
	UNTIL(is_streaming("a", 0));
	put("k/w/1", "before");
	UNTIL(rows_with("b", "k/w/1") == 1);
	scrub_key("a", "k/w/1", "after");
	UNTIL(rows_with("b", "after") == 1 && rows_with("b", "before") == 0);
	const uint64_t revision = queue_at("b", 0, "spared")->revision;
	scrub_key("b", "k/w/1", NULL);
	finish_moves();
	assert_int_equal(queue_at("b", 0, "spared")->revision, revision);
	assert_string_equal(consume("spared"), "put k/w/1=after;");
}

static void a_late_scrub_stays_out_of_the_log(void **state)
{
	struct erase_lookup lookup = {
		.kind = ERASE_KEY, .hash = hash_keyed(bytes_text("k/l/1"), map()->hash_secret), .scrubs = true
	};
	struct hosted *hosted = node_hosted(server->node, shard_at("a", 0)->id);

	(void)state;
	memcpy(lookup.secret, map()->hash_secret, sizeof(lookup.secret));
	create("overtaken", "k/l/", 0, NULL);
	put("k/l/1", "v");
	struct erase_scrub *scrub = erase_scrub_new(server->node, hosted, &(struct erase_lookup *){ &lookup }, 1);
	enum status status = erase_scrub_run(scrub);

	UNTIL(hosted->reading == 0);
	assert_true(lookup.queued);
	consume("overtaken");
	const uint64_t revision = queue_at("a", 0, "overtaken")->revision;

	UNTIL(scrub_ends(scrub, &status));
	erase_scrub_free(scrub);
	put("k/l/2", "v");
	assert_int_equal(queue_at("a", 0, "overtaken")->revision, revision);
}

static void a_destination_checks_feed_rows(void **state)
{
	static const struct {
		bool known;
		const char *owner;
		uint64_t version; /* If not 0, the row should have a value. */
		enum status status;
	} cases[] = { { true, "k/d/1", 0, STATUS_OK }, { true, "k/d/1", 1, STATUS_INVALID },
		{ true, "k/stays", 0, STATUS_RESIDENCY_REFUSED }, { false, "k/d/1", 0, STATUS_BUSY } };
	uint8_t key[FEED_KEY_MAX];

	(void)state;
	hold_moves();
	begin_rebind("k/d/", false);
	UNTIL(is_streaming("a", 0));
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		const struct feed_key name = { map()->id_next - cases[i].known, 1, 0, bytes_text(cases[i].owner) };
		const struct command_row row = { .version = cases[i].version, .key = feed_key_encode(&name, key) };

		assert_int_equal(copy_feeds_check(server->node, &map()->operations[map()->operation_count - 1],
					 shard_at("a", 0), shard_at("b", 0), &row),
			cases[i].status);
	}
	finish_moves();
}

static void a_rebind_takes_the_largest_change(void **state)
{
	static char key[KEY_SIZE_MAX + 1], value[VALUE_SIZE_MAX];

	(void)state;
	snprintf(key, sizeof(key), "%-*s", KEY_SIZE_MAX, "k/big/");
	create("big", "k/big/", 0, NULL);
	ok(dom_put(client(), text(key), (dom_bytes){ value, sizeof(value) }, NULL));
	begin_rebind("k/big/", false);
	finish_moves();
	assert_int_equal(rows_with("b", key), 1);
}

static void imported_rows_do_not_suspend_the_age_limit(void **state)
{
	(void)state;
	begin_rebind("k/a/there/", false);
	finish_moves();
	create("aging", "k/a/", 0, NULL);
	hold_moves();
	begin_rebind("k/a/go/", false);
	UNTIL(is_streaming("a", 0));
	put("k/a/go/1", "imported");
	UNTIL(rows_with("b", "k/a/go/1") == 1);
	put("k/a/there/1", "own");
	struct policy *policy = (struct policy *)map_policy_by_name(map(), "b");

	policy->erase_within_s = 1;
	UNTIL(queue_at("b", 0, "aging")->loss == FEED_LOSS_AGE);
	policy->erase_within_s = ERASE_WITHIN_S_DEFAULT;
	finish_moves();
}

static struct hosted *replica_of(const char *policy)
{
	return node_hosted(server->node, shard_at(policy, 0)->id);
}

static uint64_t lag_ms(const char *policy, const char *feed)
{
	return feed_backlog_of(server->node, replica_of(policy), queue_at(policy, 0, feed)).age_ms;
}

/* It runs last, because the shard's versions stay ahead. */
static void rows_age_while_versions_stand_still(void **state)
{
	(void)state;
	begin_rebind("k/z/there/", false);
	finish_moves();
	create("ahead", "k/z/", 0, NULL);
	driver_raise_versions(driver_at("b", 0), hlc_next(0, server_time().wall_us + 3600 * SECOND_US));
	put("k/z/there/1", "own");
	UNTIL(lag_ms("b", "ahead") > 1000);
	consume("ahead");

	const uint64_t written_ns = server_time().now_ns;

	put("k/z/go/1", "imported with a lower version");
	begin_rebind("k/z/go/", false);
	finish_moves();
	assert_in_range(lag_ms("b", "ahead"), 1, (server_time().now_ns - written_ns) / MS_NS + 500);
	consume("ahead");

	put("k/z/there/2", "own");
	const uint64_t version = queue_at("b", 0, "ahead")->newest_version;
	struct policy *policy = (struct policy *)map_policy_by_name(map(), "b");

	policy->erase_within_s = 1;
	UNTIL(queue_at("b", 0, "ahead")->loss == FEED_LOSS_AGE);
	assert_true(feed_requeue_version(server->node, replica_of("b")) > version);
	policy->erase_within_s = ERASE_WITHIN_S_DEFAULT;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rows_follow_a_split_and_a_merge),
		cmocka_unit_test(a_rebind_takes_only_unacknowledged_rows),
		cmocka_unit_test(a_rebound_key_leaves_one_home_and_enters_another),
		cmocka_unit_test(unacknowledged_rows_keep_a_subject_binding_out),
		cmocka_unit_test(an_erasure_does_not_wait_for_a_stopped_consumer),
		cmocka_unit_test(a_running_consumer_leaves_no_name_behind),
		cmocka_unit_test(a_kept_name_leaves_the_disk_with_its_acknowledgement),
		cmocka_unit_test(the_receipt_of_a_key_waits_for_the_departure_of_its_subject),
		cmocka_unit_test(an_old_client_gets_its_receipt_after_the_acknowledgement),
		cmocka_unit_test(a_purge_with_the_wrong_subject_removes_no_change),
		cmocka_unit_test(a_scrub_spares_later_writes_and_imported_rows),
		cmocka_unit_test(a_late_scrub_stays_out_of_the_log),
		cmocka_unit_test(a_destination_checks_feed_rows),
		cmocka_unit_test(a_rebind_takes_the_largest_change),
		cmocka_unit_test(imported_rows_do_not_suspend_the_age_limit),
		cmocka_unit_test(rows_age_while_versions_stand_still),
	};

	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
