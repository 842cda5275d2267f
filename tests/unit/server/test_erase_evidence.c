/* What a node finds before it confirms an erasure, and which exclusion it queues. A server of one node is polled by its
 * embedded client, which may not write policy "far". */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/large_key.h"
#include "base/time_units.h"
#include "client/embed.h"
#include "client/erasure/purge.h"
#include "client/erasure/purge_machine.h"
#include "client/subject/subject.h"
#include "policy/subject/alias.h"
#include "policy/backup/change.h"
#include "policy/erasure/scope.h"
#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"
#include "policy/map/subject.h"
#include "server/daemon/own_client.h"
#include "server/node/backup/records.h"
#include "server/node/restore/restore.h"
#include "server/node/erasure/confirm/old_records.h"
#include "server/node/erasure/demand.h"
#include "server/node/erasure/erase_search.h"
#include "server/node/erasure/erasure.h"
#include "server/node/node_internal.h"
#include "server/replica/erasure/absences.h"
#include "server/replica/group_driver_internal.h"
#include "server/replica/subject/alias_owners.h"
#include "server/replica/txn/intents.h"
#include "storage/engine/engine_internal.h"
#include "tests/unit/server/birth.h"
#include "wire/alias.h"
#include "wire/txn.h"

static struct {
	struct erase_request request;
	struct erase_query query;
	struct erase_answer answer;
	uint8_t reply[4096];
	char reason[ERASE_REASON_MAX + 1];
} asked;

static const struct cluster_map *map(void)
{
	return node_map(server->node);
}

static uint64_t id_of(const char *policy)
{
	return map_policy_by_name(map(), policy)->id;
}

static struct hosted *replica_of(const char *policy)
{
	return node_hosted(server->node, map_shard_of(map(), id_of(policy), bytes_text("k"))->id);
}

static dom_client *own(void)
{
	if (server->own_client == NULL)
		assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	return own_client_handle(server->own_client);
}

static void change_map(const struct change *change)
{
	dom_client *admin = administrator();

	if (map()->epoch == 0)
		begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, change, 5000)), DOM_OK);
	dom_close(admin);
}

static int with_cluster(void **state)
{
	static struct policy policies[2] = { { .name = "near", .copies = 1 }, { .name = "far", .copies = 1 } };
	struct change_binding bindings[3] = { { .prefix = "a/", .prefix_size = 2, .policy = "near" },
		{ .prefix = "a/far/", .prefix_size = 6, .policy = "far" },
		{ .prefix = "cust/",
			.prefix_size = 5,
			.policy = "near",
			.subject = SUBJECT_BY_SEGMENT,
			.among = bytes_text("near,far"),
			.default_home = 1 } };
	dom_client *client = own();

	(void)state;
	if (map()->epoch != 0)
		return 0;
	for (unsigned i = 0; i < 2; i++)
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
	assert_true(selector_parse("us", &policies[1].write_from.at[policies[1].write_from.count++], NULL));
	policy_complete(&policies[0], FIELD_STORE_IN | FIELD_COPIES);
	policy_complete(&policies[1], FIELD_STORE_IN | FIELD_COPIES | FIELD_WRITE_FROM);
	policies[0].shards = policies[1].shards = 1;
	change_map(&(struct change){ .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = 2,
		.bindings = bindings,
		.binding_count = 3 });
	UNTIL(outcome(dom_put(client, text("a/kept"), text("v"), NULL)) == DOM_OK);
	UNTIL(replica_of("far") != NULL && driver_leads(replica_of("far")->driver));
	return 0;
}

/* Applies a command without a gateway's checks, as a lost quorum or a restore could have. */
/* Like wait_for(), but only the call's own timeout ends the wait. */
static dom_call *wait_for_erasure(dom_call *call)
{
	bool done = false;

	assert_non_null(call);
	dom_call_on_done(call, on_done, &done);
	while (!done)
		event_base_loop(server->base, EVLOOP_ONCE);
	return call;
}

static void apply(const char *policy, struct command command)
{
	struct hosted *hosted = replica_of(policy);
	const uint64_t applied = driver_applied(hosted->driver);

	command.map_epoch = map()->epoch;
	driver_propose(hosted->driver, &command, 0, 0, server->node->time);
	node_touch(server->node, hosted);
	node_turn(server->node);
	/* The leader's no-op may still have been ahead of it. */
	UNTIL(driver_applied(hosted->driver) > applied &&
		driver_applied(hosted->driver) ==
			group_status(driver_group(hosted->driver), server->node->time.now_ns).last);
}

static void apply_part(const char *policy, uint8_t kind, struct bytes key, struct command command)
{
	static uint8_t parts[TXN_PART_HEAD_MAX + LARGE_KEY_SIZE];
	struct packer packer;

	pack_init(&packer, parts, sizeof(parts));
	txn_part_pack(&(struct txn_part){ .kind = kind, .key = key }, &packer);
	command.kind = COMMAND_TXN;
	command.value = pack_result(&packer);
	apply(policy, command);
}

/* Plans the erasure of a name in policy "near". A NULL `known` makes it the poll of a level 2 client. */
static void begin_poll(enum erase_kind kind, const char *name, const char *known)
{
	static uint8_t serial;
	const struct erase_target target = {
		.kind = (uint8_t)kind, .name = bytes_text(name), .policy_count = 1, .policies = { id_of("near") }
	};
	struct subject subject;

	memset(&asked, 0, sizeof(asked));
	assert_int_equal(erase_plan(map(), &target, &asked.request), STATUS_OK);
	asked.request.name_digest[0] = ++serial;
	asked.request.requester_place = bytes_text(server->node->site.place.text);
	(void)subject_of_key(map(), target.name, &subject);
	if (known != NULL)
		asked.query =
			(struct erase_query){ .evidence = true, .known = bytes_text(known), .subject = subject.hash };
}

static void send_poll(void)
{
	uint8_t request[4096], body[8192];
	struct packer inner, packer;

	pack_init(&inner, request, sizeof(request));
	erase_request_encode(&asked.request, &inner);
	pack_init(&packer, body, sizeof(body));
	erase_poll_encode(pack_result(&inner), asked.answer.start, &asked.query, &packer);
	dom_call *call =
		wait_for(client_admin(own(), server->node->identity.node, ERASE_VERB, pack_result(&packer), 30000));
	assert_int_equal(dom_call_status(call), DOM_OK);
	const dom_bytes reply = dom_call_value(call, 0);
	assert_true(reply.size <= sizeof(asked.reply));
	memcpy(asked.reply, reply.data, reply.size);
	dom_call_free(call);
	assert_int_equal(erase_answer_decode(bytes_of(asked.reply, reply.size), &asked.answer), STATUS_OK);
	snprintf(asked.reason, sizeof(asked.reason), "%.*s", (int)asked.answer.outcome.reason.size,
		asked.answer.outcome.confirmed ? "" : (const char *)asked.answer.outcome.reason.data);
}

/* Polls until the node has searched and rewritten its replicas, or has found the name. */
static void settle(void)
{
	do
		send_poll();
	while (strstr(asked.reason, "caught up") != NULL || strstr(asked.reason, "rewriting") != NULL ||
		strstr(asked.reason, "lacks the record") != NULL);
}

static void expect_refusal(enum erase_kind kind, const char *name, const char *known, const char *words)
{
	begin_poll(kind, name, known);
	settle();
	if (strstr(asked.reason, words) == NULL)
		fail_msg("%s: '%s' lacks '%s'", name, asked.reason, words);
}

static void expect_confirmation(enum erase_kind kind, const char *name, const char *known)
{
	begin_poll(kind, name, known);
	settle();
	if (!asked.answer.outcome.confirmed)
		fail_msg("%s: %s", name, asked.reason);
}

/* --- searching --- */

static void a_name_that_exists_is_not_confirmed(void **state)
{
	(void)state;
	expect_refusal(ERASE_KEY, "a/kept", "a/kept", "still has the name");
	assert_int_equal(asked.answer.found_in, id_of("near"));
	expect_refusal(ERASE_KEY, "a/kept", "a/", "still has the name");
	expect_refusal(ERASE_KEY, "a/kept", NULL, "still has the name");
	assert_false(asked.answer.evidence);
	expect_refusal(ERASE_PREFIX, "a/k", "a/k", "still has the name");
	expect_refusal(ERASE_PREFIX, "a/k", NULL, "still has the name");
	expect_confirmation(ERASE_KEY, "a/kep", "a/kep");
	expect_confirmation(ERASE_KEY, "a/kep", NULL);
	expect_confirmation(ERASE_PREFIX, "a/kept/", NULL);
}

static void a_name_that_was_found_is_looked_for_again(void **state)
{
	(void)state;
	assert_int_equal(outcome(dom_put(own(), text("a/late"), text("v"), NULL)), DOM_OK);
	expect_refusal(ERASE_KEY, "a/late", NULL, "still has the name");
	assert_int_equal(outcome(dom_delete(own(), text("a/late"), NULL)), DOM_OK);
	while (!asked.answer.outcome.confirmed)
		send_poll();
	assert_int_equal(erase_backlog(server->node).deletions, 0);
}

static void a_request_must_cover_forgotten_rebinds(void **state)
{
	struct forgotten_rebinds *forgotten = &server->node->map->forgotten_rebinds;

	(void)state;
	begin_poll(ERASE_KEY, "a/moved", "a/moved");
	forgotten->sources[forgotten->count++] =
		(struct rebound_source){ id_of("far"), UINT64_MAX, 3, .prefix = "a/m" };
	settle();
	assert_non_null(strstr(asked.reason, "omits a policy"));
	expect_confirmation(ERASE_KEY, "a/moved", "a/moved");
	assert_non_null(erase_request_policy(&asked.request, id_of("far")));
	expect_refusal(ERASE_KEY, "a/other", NULL, "omits a policy");
	assert_non_null(strstr(asked.reason, "has passed"));
	forgotten->sources[0].until_us = server->node->time.wall_us;
	expect_confirmation(ERASE_KEY, "a/other", NULL);

	for (forgotten->count = 0; forgotten->count < ERASE_POLICIES_MAX; forgotten->count++)
		forgotten->sources[forgotten->count] =
			(struct rebound_source){ map()->id_next + forgotten->count, .until_us = UINT64_MAX };
	expect_refusal(ERASE_KEY, "a/moved", "a/moved", "more than 64 policies");
	forgotten->count = 0;

	forgotten->overflow_until_us = server->node->time.wall_us + 3600 * UINT64_C(1000000);
	expect_refusal(ERASE_KEY, "a/moved", "a/moved", "more policies than meta can remember");
	forgotten->overflow_until_us = server->node->time.wall_us;
	expect_confirmation(ERASE_KEY, "a/moved", "a/moved");
}

/* How many policies a client with this clock plans for "a/moved". */
static uint32_t policies_planned_at(uint64_t wall_us)
{
	static uint8_t encoded[64 << 10];
	const uint64_t near = id_of("near");
	const struct purge_options options = {
		.policies = &near, .policy_count = 1, .kind = ERASE_KEY, .name = bytes_text("a/moved")
	};
	void *memory = calloc(1, router_size(&map_limits_default));
	struct router *router = router_init(memory, &map_limits_default, server->node->site.place.text);
	struct purge *purge = calloc(1, sizeof(*purge));
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	cluster_map_encode(map(), &packer);
	assert_int_equal(router_learn_map(router, pack_result(&packer)), STATUS_OK);
	router_set_clock(router, wall_us, 0);
	assert_true(purge_init(purge, &options));
	purge->router = router;
	purge->requester_place = bytes_text(server->node->site.place.text);
	purge->deadline_ns = UINT64_MAX;
	assert_true(purge_step(purge, 0).restarted);
	const uint32_t count = purge->receipt.request.policy_count;

	purge_clear(purge);
	free(purge);
	free(memory);
	return count;
}

static void a_client_omits_expired_sources(void **state)
{
	struct forgotten_rebinds *forgotten = &server->node->map->forgotten_rebinds;
	const uint64_t until_us = server->node->time.wall_us;

	(void)state;
	forgotten->sources[forgotten->count++] = (struct rebound_source){ id_of("far"), until_us, 3, .prefix = "a/m" };
	assert_int_equal(policies_planned_at(until_us), 2);
	assert_int_equal(policies_planned_at(until_us + 1), 1);
	forgotten->count = 0;
}

/* What a restart would find after a crash. */
static bool stored_debt_of(const struct hosted *hosted)
{
	struct erasures stored;

	assert_int_equal(erasures_load(server->config.data, &stored), STATUS_OK);
	const struct erasure *record = erasures_find(&stored, driver_replica_id(hosted->driver));

	assert_non_null(record);
	const bool owed = !record->owes_nothing;

	erasures_deinit(&stored);
	return owed;
}

static void a_debt_is_stored_before_a_flush(void **state)
{
	struct node_erasure *erasure = erasure_state(server->node);
	struct hosted *hosted = replica_of("near");

	(void)state;
	assert_int_equal(outcome(dom_put(own(), text("a/flushed"), text("v"), NULL)), DOM_OK);
	expect_confirmation(ERASE_KEY, "a/none", "a/none");
	UNTIL(!erasure->dirty && !pool_job_running(&erasure->storing));
	erasure->stored_ns += 3600 * SECOND_NS; /* Postpones the periodic write. */
	assert_int_equal(outcome(dom_delete(own(), text("a/flushed"), NULL)), DOM_OK);
	const uint64_t deleted = driver_applied(hosted->driver);

	assert_false(stored_debt_of(hosted));
	pthread_mutex_lock(&erasure->writer.lock); /* As if the disk were slow. */
	driver_flush_soon(hosted->driver);
	driver_flush_when_due(hosted->driver, server->node->time);
	assert_int_equal(outcome(dom_put(own(), text("a/kept"), text("v"), NULL)), DOM_OK);
	assert_false(stored_debt_of(hosted));
	assert_true(engine_flushed(driver_engine(hosted->driver)) < deleted);
	pthread_mutex_unlock(&erasure->writer.lock);
	UNTIL(engine_flushed(driver_engine(hosted->driver)) >= deleted);
	assert_true(stored_debt_of(hosted));
	erasure->stored_ns = 0;
}

static void the_periodic_store_of_debts_delays_no_request(void **state)
{
	struct node_erasure *erasure = erasure_state(server->node);

	(void)state;
	pthread_mutex_lock(&erasure->writer.lock);
	erasure->dirty = true;
	erasure_wake(server->node);
	node_turn(server->node);
	UNTIL(pool_job_running(&erasure->storing));
	assert_int_equal(outcome(dom_put(own(), text("a/kept"), text("v"), NULL)), DOM_OK);
	pthread_mutex_unlock(&erasure->writer.lock);
	UNTIL(!erasure->dirty && !pool_job_running(&erasure->storing));
	assert_null(atomic_load(&erasure->writer.posted));
}

/* Overwrites one key and erases another, in an engine that counts as large. Returns whether the pass was a full one. */
static bool erasure_makes_a_full_pass(void)
{
	const struct hosted *hosted = replica_of("near");
	rocksdb_options_t *options = driver_engine(hosted->driver)->shared->options;
	const uint64_t table_size = rocksdb_options_get_target_file_size_base(options);

	rocksdb_options_set_target_file_size_base(options, 16);
	UNTIL(hosted->clean->state < CLEANING_ENGINE); /* A refused request may have left a full pass running. */
	assert_int_equal(outcome(dom_put(own(), text("a/kept"), text("v"), NULL)), DOM_OK);
	const int64_t since_ns = hosted->clean->since_ns;

	expect_confirmation(ERASE_KEY, "a/none", "a/none");
	rocksdb_options_set_target_file_size_base(options, table_size);
	const bool full = hosted->clean->since_ns > since_ns;

	assert_true(full || hosted->clean->debt.owed);
	assert_int_equal(hosted->clean->clean_index == hosted->clean->deleted_index, full);
	return full;
}

static void a_pass_over_deleted_rows_leaves_the_periodic_one_due(void **state)
{
	struct cleanliness *clean = replica_of("near")->clean;

	(void)state;
	assert_false(erasure_makes_a_full_pass());
	assert_int_equal(erase_backlog(server->node).deletions, 0);
	clean->since_ns -= ((int64_t)clean->within_s / 4 * 3 - 300) * 1000000000; /* It is due in 5 minutes. */
	assert_true(erasure_makes_a_full_pass());
}

static void a_restore_without_tickets_outdates_a_search(void **state)
{
	(void)state;
	expect_confirmation(ERASE_KEY, "a/outdated", NULL);
	apply_part("near", TXN_PUT, bytes_text("a/outdated"), (struct command){ 0 });
	erase_search_outdate(server->node, replica_of("near"));
	settle();
	assert_non_null(strstr(asked.reason, "still has the name"));
}

static uint64_t an_hour_earlier(void *arg, uint64_t wall_us)
{
	(void)arg;
	return wall_us - 3600 * SECOND_US;
}

/* The node expires keys late, as when it is cut off after a long downtime. */
static void an_expired_key_counts_until_it_is_deleted(void **state)
{
	const struct driver_owner punctual = server->node->owner;
	const struct command put = { .kind = COMMAND_PUT, .key = bytes_text("a/expired"), .life_us = 1 };

	(void)state;
	server->node->owner.deletion_time_us = an_hour_earlier;
	apply("near", put);
	expect_refusal(ERASE_KEY, "a/expired", "a/expired", "still has the name");
	expect_refusal(ERASE_KEY, "a/expired", NULL, "still has the name");
	expect_refusal(ERASE_PREFIX, "a/exp", "a/exp", "still has the name");
	assert_int_equal(outcome(dom_delete(own(), text("a/expired"), NULL)), DOM_NOT_FOUND);
	expect_confirmation(ERASE_KEY, "a/expired", "a/expired");
	server->node->owner = punctual;
}

static void a_chunk_counts_as_its_key(void **state)
{
	uint8_t key[LARGE_KEY_SIZE];

	(void)state;
	apply_part("near", TXN_PUT,
		large_key_encode(&(struct large_key){ bytes_text("a/large"), LARGE_ROW_CHUNK, 7, 0 }, key),
		(struct command){ 0 });
	expect_refusal(ERASE_KEY, "a/large", "a/large", "still has the name");
	expect_refusal(ERASE_KEY, "a/large", NULL, "still has the name");
}

static void a_leftover_in_another_policy_is_found(void **state)
{
	(void)state;
	apply_part("near", TXN_PUT, bytes_text("a/far/left"), (struct command){ 0 });
	expect_refusal(ERASE_KEY, "a/far/left", "a/far/", "do not belong there");
	assert_int_equal(asked.answer.found_in, 0);
}

/* No runner can decode this job, so it stays. */
static void a_job_of_its_subject_delays_the_erasure_of_a_key(void **state)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct subject subject;

	(void)state;
	assert_int_equal(subject_of_key(map(), bytes_text("cust/left/k"), &subject), SUBJECT_KEY_USER);
	apply_part("near", TXN_PUT, subject_row_key(&subject, SUBJECT_ROW_JOB, key), (struct command){ 0 });
	expect_refusal(ERASE_KEY, "cust/left/k", "cust/", "still moving");
}

/* BR1. Only a client that may write every home leaves that record. */
static void a_poll_during_a_job_does_not_record_its_end(void **state)
{
	struct policy *far = (struct policy *)map_policy_by_name(map(), "far");
	const struct policy restricted = *far;
	const struct driver *driver = replica_of("near")->driver;
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct record_found found;
	struct subject subject;

	(void)state;
	assert_int_equal(subject_of_key(map(), bytes_text("cust/busy"), &subject), SUBJECT_KEY_USER);
	const struct hash128 id = record_id_of_subject(subject.hash, 0);
	const struct bytes job = subject_row_key(&subject, SUBJECT_ROW_JOB, key);

	far->write_from = map_policy_by_name(map(), "near")->write_from;
	apply_part("near", TXN_PUT, job, (struct command){ 0 });
	expect_refusal(ERASE_SUBJECT, "cust/busy", "cust/", "still moving");
	const enum status during_job = driver_record_find(driver, id, &found);

	apply_part("near", TXN_DELETE, job, (struct command){ 0 });
	begin_poll(ERASE_SUBJECT, "cust/busy", "cust/");
	settle();
	*far = restricted;
	assert_int_equal(during_job, STATUS_NOT_FOUND);
	assert_string_equal(asked.reason, "");
	assert_int_equal(driver_record_find(driver, id, &found), STATUS_OK);
}

/* The other participant does not exist, so nothing can decide the transaction. */
static void a_prepared_write_counts(void **state)
{
	struct txn_step step = { .kind = TXN_STEP_PREPARE, .id = { 1, 2 }, .start_us = server->node->time.wall_us };
	uint8_t list[2 * TXN_PARTICIPANT_SIZE], encoded[TXN_STEP_HEAD_MAX + sizeof(list)];
	struct packer packer;

	(void)state;
	pack_init(&packer, list, sizeof(list));
	txn_participant_pack(&(struct txn_participant){ replica_of("near")->group, 1 }, &packer);
	txn_participant_pack(&(struct txn_participant){ UINT32_MAX, 1 }, &packer);
	step.list = pack_result(&packer);
	step.first_us = step.start_us;
	pack_init(&packer, encoded, sizeof(encoded));
	txn_step_encode(&step, &packer);
	apply_part("near", TXN_PUT, bytes_text("a/intent"),
		(struct command){ .client = 7, .sequence = 1, .txn_step = pack_result(&packer) });
	UNTIL(driver_key_has_intent(replica_of("near")->driver, bytes_text("a/intent"), UINT64_MAX));
	expect_refusal(ERASE_KEY, "a/intent", "a/intent", "has locked the name");
}

static void a_subject_without_an_entry_is_erased_where_it_is_found(void **state)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct subject subject;
	struct buffer *row = NULL;

	(void)state;
	assert_int_equal(outcome(dom_put(own(), text("cust/lost/k"), text("v"), NULL)), DOM_OK);
	assert_int_equal(subject_of_key(map(), bytes_text("cust/lost"), &subject), SUBJECT_KEY_USER);
	apply_part("near", TXN_DELETE, subject_row_key(&subject, SUBJECT_ROW_ENTRY, key),
		(struct command){ .guard.kind = GUARD_ENTRIES });
	assert_int_equal(outcome(dom_subject_erase(own(), text("cust/lost"), NULL)), DOM_NOT_FOUND);
	expect_refusal(ERASE_KEY, "cust/lost/k", "cust/", "still has the name");
	dom_options options = DOM_OPTIONS;
	options.timeout_ms = 60000;
	dom_call *call = wait_for_erasure(dom_subject_receipt(own(), text("cust/lost"), NULL, &options));
	assert_int_equal(dom_call_status(call), DOM_OK);
	dom_call_free(call);
	assert_int_equal(engine_get(driver_engine(replica_of("near")->driver), ENGINE_SPACE_KEYS,
				 bytes_text("cust/lost/k"), &row),
		STATUS_NOT_FOUND);
}

/* AL10. The row is written directly, as if the home had lost its text row. */
static struct bytes index_key(struct hash128 hash, uint8_t out[SUBJECT_ROW_KEY_MAX])
{
	return alias_index_key(map_binding_of(map(), bytes_text("cust/")), hash, out);
}

/* Writes index rows without text rows. */
static void put_index_rows(const char *owner, struct hash128 hash, unsigned count)
{
	static uint8_t parts[256 * 256];
	uint8_t sealed[ALIAS_TAG_SIZE + ALIAS_PADDING] = { 0 }, key[SUBJECT_ROW_KEY_MAX], value[ALIAS_ENTRY_SIZE_MAX];
	struct subject subject;
	struct packer packer;

	assert_int_equal(subject_of_key(map(), bytes_text(owner), &subject), SUBJECT_KEY_USER);
	const struct alias_entry entry = {
		.subject = subject.hash.low, .home = id_of("near"), .sealed = bytes_of(sealed, sizeof(sealed))
	};
	pack_init(&packer, parts, sizeof(parts));
	for (unsigned i = 0; i < count; i++, hash.high++)
		txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
				      .key = index_key(hash, key),
				      .value = alias_entry_encode(&entry, value) },
			&packer);
	assert_false(packer.overflow);
	apply("near", (struct command){ .kind = COMMAND_TXN, .value = pack_result(&packer) });
}

static void an_index_row_of_an_alias_counts(void **state)
{
	/* The first is found by a scan, and the others as they are written. Only the first two have the usual form. */
	const struct hash128 hashes[] = { { UINT64_C(9) << 56, 7 }, { UINT64_C(3) << 56, 8 }, { 5, 9 }, { 0, 0 } };
	uint8_t key[SUBJECT_ROW_KEY_MAX];

	(void)state;
	assert_int_equal(outcome(dom_alias_set(own(), text("other@a"), text("cust/other"), NULL)), DOM_OK);
	alias_owners_free(&replica_of("near")->demand->owners);
	for (size_t i = 0; i < sizeof(hashes) / sizeof(*hashes); i++) {
		put_index_rows("cust/orphan", hashes[i], 1);
		expect_refusal(ERASE_SUBJECT, "cust/orphan", "cust/", "still has an alias of the subject");
		assert_int_equal(asked.answer.found_in, 0);
		expect_confirmation(ERASE_SUBJECT, "cust/nobody", "cust/");
		apply_part("near", TXN_DELETE, index_key(hashes[i], key), (struct command){ 0 });
		expect_confirmation(ERASE_SUBJECT, "cust/orphan", "cust/");
	}
}

/* Only the subject's erasure removes it. */
static void an_alias_is_no_part_of_the_key_with_its_subjects_name(void **state)
{
	(void)state;
	assert_int_equal(outcome(dom_alias_set(own(), text("named@a"), text("cust/named"), NULL)), DOM_OK);
	expect_confirmation(ERASE_KEY, "cust/named", "cust/named");
	expect_confirmation(ERASE_KEY, "cust/named", "cust/");
	expect_refusal(ERASE_SUBJECT, "cust/named", "cust/", "still has the name");
}

static void an_index_is_scanned_again_only_if_writes_were_missed(void **state)
{
	struct hosted *hosted = replica_of("near");
	const struct alias_owners *owners = &hosted->demand->owners;
	const struct hash128 hash = { UINT64_C(1) << 56, 1 };
	uint8_t key[SUBJECT_ROW_KEY_MAX];

	(void)state;
	expect_confirmation(ERASE_SUBJECT, "cust/nobody", "cust/");
	const size_t count = owners->items.count, written = owners->written;

	put_index_rows("cust/many", (struct hash128){ UINT64_C(2) << 56, 1 }, 200);
	expect_confirmation(ERASE_SUBJECT, "cust/nobody", "cust/");
	assert_int_equal(owners->items.count, count + 200);
	assert_int_equal(owners->written, written + 200);

	replica_aliases(hosted->driver)->limit = 1;
	put_index_rows("cust/many", (struct hash128){ UINT64_C(2) << 56, 1 }, 1);
	put_index_rows("cust/missed", hash, 1);
	expect_refusal(ERASE_SUBJECT, "cust/missed", "cust/", "still has an alias of the subject");
	assert_int_equal(owners->written, 0);
	apply_part("near", TXN_DELETE, index_key(hash, key), (struct command){ 0 });
}

/* A repair or restore may write another subject's row over it, without a deletion. test_engine_deleted.c shows that
 * the old values of a noted key leave the files. */
static void an_overwritten_index_row_goes_without_a_full_pass(void **state)
{
	const struct hash128 hash = { UINT64_C(4) << 56, 1 };
	const struct key_ranges *deleted = &driver_engine(replica_of("near")->driver)->tombstones.recent;

	(void)state;
	put_index_rows("cust/first", hash, 1);
	assert_false(erasure_makes_a_full_pass());
	put_index_rows("cust/first", hash, 1);
	assert_int_equal(deleted->count, 0);
	put_index_rows("cust/second", hash, 1);
	assert_int_equal(deleted->count, 1);
	assert_false(erasure_makes_a_full_pass());
	assert_int_equal(deleted->count, 0);
}

/* AL10. A client plans like this until it hears that the cluster has aliases. */
static void a_request_must_cover_the_whole_directory(void **state)
{
	(void)state;
	assert_int_equal(outcome(dom_alias_set(own(), text("other@a"), text("cust/other"), NULL)), DOM_OK);
	begin_poll(ERASE_SUBJECT, "cust/nobody", "cust/");
	asked.request.policies[0].shard = replica_of("near")->group;
	settle();
	assert_false(asked.answer.outcome.confirmed);
	assert_true(asked.answer.needs_index);
}

static void a_moved_subject_may_exist_only_in_its_new_home(void **state)
{
	(void)state;
	assert_int_equal(outcome(dom_put(own(), text("cust/moved/k"), text("v"), NULL)), DOM_OK);
	expect_refusal(ERASE_OLD_HOME, "cust/moved", "cust/", "still has the name");
	begin_poll(ERASE_OLD_HOME, "cust/moved", "cust/");
	asked.query.home = id_of("near");
	settle();
	assert_true(asked.answer.outcome.confirmed);
}

/* The key comes back between its deletion and the search, as if a restore had written it. */
static void a_key_that_comes_back_is_deleted_again(void **state)
{
	dom_options options = DOM_OPTIONS;
	struct hosted *hosted = replica_of("near");
	const uint64_t deleted = driver_last_deletion(hosted->driver);

	(void)state;
	options.timeout_ms = 60000;
	assert_int_equal(outcome(dom_put(own(), text("a/back"), text("v"), NULL)), DOM_OK);
	dom_call *call = dom_erase(own(), text("a/back"), 0, &options);
	UNTIL(driver_last_deletion(hosted->driver) > deleted);
	apply_part("near", TXN_PUT, bytes_text("a/back"), (struct command){ 0 });
	assert_int_equal(dom_call_status(wait_for_erasure(call)), DOM_OK);
	const dom_bytes receipt = dom_call_receipt(call);
	assert_non_null(memmem(receipt.data, receipt.size, "\"keys_deleted\": 2,", 18));
	dom_call_free(call);
}

/* A real cluster's level never falls, so the client would not learn of this. */
static void set_level(uint8_t level)
{
	((struct cluster_map *)client_embed_known(own()))->feature_level = level;
	((struct cluster_map *)map())->feature_level = level;
}

/* Level 2 has no fence, so the restore can write the key after the search. */
static void an_erasure_that_overlapped_a_level_2_restore_is_not_confirmed(void **state)
{
	(void)state;
	set_level(FEATURE_BACKUP);
	node_restore_set_writing(server->node, true);
	expect_refusal(ERASE_KEY, "a/restored", NULL, "running a restore");
	apply_part("near", TXN_PUT, bytes_text("a/restored"), (struct command){ 0 });
	node_restore_set_writing(server->node, false);
	settle();
	assert_false(asked.answer.outcome.confirmed);
	assert_int_equal(outcome(dom_delete(own(), text("a/restored"), NULL)), DOM_OK);
	expect_confirmation(ERASE_KEY, "a/restored", NULL);
	set_level(FEATURE_NEWEST);
}

/* --- exclusions --- */

/* The node never gets the target's key, so its queue keeps what the polls add. */
static void add_target(const char *name, bool read_only)
{
	static struct backup_change backup;
	static struct backup_change_bytes storage;
	static struct change change;

	backup = (struct backup_change){ .action = BACKUP_ADD_TARGET,
		.add_target = { .place.text = "eu", .read_only = read_only } };
	snprintf(backup.add_target.name, sizeof(backup.add_target.name), "%s", name);
	snprintf(backup.add_target.url, sizeof(backup.add_target.url), "file:///unused/%s", name);
	backup_change_wrap(&backup, &storage, &change);
	change_map(&change);
}

static int with_target(void **state)
{
	with_cluster(state);
	if (map()->backup.target_count > 0)
		return 0;
	assert_int_equal(outcome(dom_put(own(), text("cust/erased/k"), text("v"), NULL)), DOM_OK);
	assert_int_equal(outcome(dom_put(own(), text("cust/here/k"), text("v"), NULL)), DOM_OK);
	assert_int_equal(outcome(dom_subject_erase(own(), text("cust/erased"), NULL)), DOM_OK);
	assert_int_equal(outcome(client_wait_former_homes(own(), text("cust/erased"), "near", NULL)), DOM_OK);
	add_target("main", false);
	return 0;
}

static const struct exclusion_target *target_named(const char *name)
{
	return exclusion_target_of(server->node, backup_target_by_name(&map()->backup, name)->id);
}

static int at_level_3(void **state)
{
	with_target(state);
	set_level(FEATURE_ERASE_EVIDENCE);
	return 0;
}

static int at_newest_level(void **state)
{
	(void)state;
	set_level(FEATURE_NEWEST);
	return 0;
}

struct new_exclusions {
	uint64_t after; /* A position. */
	struct text policies;
};

static void list_policy(struct new_exclusions *found, const struct exclusion *item)
{
	text_add(&found->policies, found->policies.size > 0 ? " " : "");
	text_add(&found->policies, item->policy[0] != '\0' ? item->policy : "*");
}

static enum status list_record(void *arg, struct bytes key, struct bytes value)
{
	struct new_exclusions *found = arg;
	struct exclusion_record record = { 0 };
	struct unpacker unpacker;
	struct record_row row = { 0 };

	unpack_init(&unpacker, value);
	assert_true(record_row_next(&unpacker, &row) && exclusion_record_decode(row.body, &record));
	assert_int_not_equal(row.version, 0);
	if (record_key_position(key) > found->after)
		list_policy(found, &record.item);
	return STATUS_OK;
}

/* The policies of the exclusions that the poll adds, with "*" for all: in the target's queue below level 4, and then
 * in the records of policy "near". */
static const char *queued_by_poll(const char *target_name)
{
	static char policies[128];
	const struct exclusion_target *target = target_named(target_name);
	const struct driver *driver = replica_of("near")->driver;
	struct new_exclusions found = { .after = driver_records(driver)->last };
	size_t before = 0, seen = 0;

	/* Positions in the queue change whenever a failed store drops the outboxes' exclusions. */
	for (size_t i = 0; i < target->queued; i++)
		before += !target->queue[i].in_outbox;
	settle();
	text_init(&found.policies, policies, sizeof(policies));
	for (size_t i = 0; i < target->queued; i++)
		if (!target->queue[i].in_outbox && seen++ >= before)
			list_policy(&found, &target->queue[i]);
	assert_true(found.policies.size == 0 || !map_feature(map(), FEATURE_ERASURE_RECORDS));
	assert_int_equal(rows_load(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(RECORD_KEY_PREFIX),
				 list_record, &found),
		STATUS_OK);
	return policies;
}

static void a_cluster_without_backups_keeps_records(void **state)
{
	const struct shard_records *records = driver_records(replica_of("near")->driver);
	const uint64_t count = records->count;

	(void)state;
	expect_confirmation(ERASE_KEY, "a/1", "a/1");
	assert_int_equal(records->count, count + 1);
}

static bool is_on_record(enum erase_kind kind, const char *name, bool level5)
{
	begin_poll(kind, name, name);
	asked.query.level5 = level5;
	settle();
	assert_true(asked.answer.outcome.confirmed);
	return asked.answer.on_record;
}

static void an_erasure_from_below_level_5_may_have_found_its_name(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		const enum erase_kind kind = i == 0 ? ERASE_KEY : ERASE_PREFIX;
		const char *name = kind == ERASE_KEY ? "a/old" : "a/old/";

		assert_false(is_on_record(kind, name, false));
		assert_true(is_on_record(kind, name, true));
		for (unsigned repeat = 0; repeat < 2; repeat++)
			assert_false(is_on_record(kind, "a/misspelled", true));
	}
}

/* Without the flag `removed`, the entry would read as one of a target that has the exclusion. */
static void only_level_5_lists_a_removed_target(void **state)
{
	struct removed_targets *removed = &map()->inventory->removed;
	struct erase_backups entry;
	struct unpacker entries;

	(void)state;
	removed->at[removed->count++] = (struct removed_target){ .name = "gone", .removed_us = 1, .incomplete = true };
	(void)is_on_record(ERASE_KEY, "a/2", true);
	unpack_init(&entries, asked.answer.outcome.confirmation.backups);
	assert_true(erase_backups_next(&entries, &entry) && entry.removed);
	(void)is_on_record(ERASE_KEY, "a/2", false);
	removed->count--;
	assert_int_equal(asked.answer.outcome.confirmation.backups.size, 0);
}

static void only_a_checked_name_is_excluded_from_every_policy(void **state)
{
	(void)state;
	begin_poll(ERASE_KEY, "a/1", "a/1");
	assert_string_equal(queued_by_poll("main"), "*");
	begin_poll(ERASE_KEY, "a/1", NULL);
	assert_string_equal(queued_by_poll("main"), "near");
	begin_poll(ERASE_KEY, "a/far/1", "a/1"); /* The hash is of another key. */
	assert_string_equal(queued_by_poll("main"), "near");
	begin_poll(ERASE_KEY, "a/far/1", "a/far/1");
	assert_string_equal(queued_by_poll("main"), "near");
	begin_poll(ERASE_PREFIX, "a/f", "a/f");
	assert_string_equal(queued_by_poll("main"), "near");
	begin_poll(ERASE_KEY, "a/1", "a/1");
	asked.query.waived = 1;
	assert_string_equal(queued_by_poll("main"), "");
}

static void only_its_home_vouches_for_a_subject(void **state)
{
	static const struct {
		enum erase_kind kind;
		const char *name, *known, *home, *queued;
	} cases[] = {
		{ ERASE_SUBJECT, "cust/unknown", "cust/", "near", "near" },
		{ ERASE_SUBJECT, "cust/erased", "cust/", "far", "near" },
		{ ERASE_SUBJECT, "cust/erased", "cust/", "near", "near *" },
		{ ERASE_KEY, "cust/unknown/k", "cust/unknown/k", "near", "near" },
		{ ERASE_KEY, "cust/unknown/k", "cust/here/other", "near", "near" },
		{ ERASE_KEY, "cust/here/other", "cust/here/other", "near", "near *" },
	};
	struct subject here;

	(void)state;
	assert_int_equal(subject_of_key(map(), bytes_text("cust/here"), &here), SUBJECT_KEY_USER);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		begin_poll(cases[i].kind, cases[i].name, cases[i].known);
		asked.query.home = id_of(cases[i].home);
		if (cases[i].kind == ERASE_KEY) /* Whatever the key is, the client claims that it is this subject's. */
			asked.query.subject = here.hash;
		assert_string_equal(queued_by_poll("main"), cases[i].queued);
	}
}

static void a_target_that_is_added_meanwhile_gets_the_exclusion(void **state)
{
	(void)state;
	begin_poll(ERASE_KEY, "a/1", "a/1");
	settle();
	set_level(FEATURE_NEWEST);
	add_target("later", false);
	add_target("drill", true);
	set_level(FEATURE_ERASE_EVIDENCE);
	assert_string_equal(queued_by_poll("later"), "*");
	begin_poll(ERASE_KEY, "a/1", "a/1");
	send_poll();
	assert_int_equal(target_named("drill")->queued, 0);
}

static void a_node_that_gains_a_replica_queues_the_exclusion(void **state)
{
	struct hosted *replica = replica_of("near");

	(void)state;
	begin_poll(ERASE_KEY, "a/1", "a/1");
	settle(); /* A target that is new to the node would also make it start again. */
	begin_poll(ERASE_KEY, "a/1", "a/1");
	replica->policy = id_of("far");
	send_poll();
	replica->policy = id_of("near");
	assert_int_equal(asked.answer.outcome.confirmation.replicas, 0);
	assert_string_equal(queued_by_poll("main"), "*");
}

static void an_erasure_is_recorded_once_in_each_home(void **state)
{
	const struct shard_records *near = driver_records(replica_of("near")->driver);
	const struct shard_records *far = driver_records(replica_of("far")->driver);
	const uint64_t near_count = near->count, far_count = far->count;

	(void)state;
	server->node->map->restores->has_holds = false; /* Earlier tests have placed some; see LH8. */
	begin_poll(ERASE_SUBJECT, "cust/nobody", "cust/");
	send_poll();
	assert_non_null(strstr(asked.reason, "lacks the record"));
	assert_true(asked.answer.awaits_targets);
	const struct erase_start unrecorded = asked.answer.start;

	settle();
	assert_true(asked.answer.start.ns > unrecorded.ns); /* E13 */
	asked.answer.start = (struct erase_start){ 0 };
	settle();
	assert_int_equal(near->count, near_count + 1);
	assert_int_equal(far->count, far_count + 1);
}

static void a_subjects_job_leaves_a_record_and_no_row(void **state)
{
	const struct driver *driver = replica_of("near")->driver;
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct record_found found;
	struct subject subject;
	struct buffer *row = NULL;

	(void)state;
	assert_int_equal(subject_of_key(map(), bytes_text("cust/job"), &subject), SUBJECT_KEY_USER);
	const struct hash128 id = record_id_of_subject(subject.hash, SUBJECT_ROW_ERASED);

	assert_int_equal(outcome(dom_put(own(), text("cust/job/k"), text("v"), NULL)), DOM_OK);
	assert_int_equal(outcome(dom_subject_erase(own(), text("cust/job"), NULL)), DOM_OK);
	UNTIL(driver_record_find(driver, id, &found) == STATUS_OK);
	assert_int_equal(engine_get(driver_engine(driver), ENGINE_SPACE_KEYS,
				 subject_row_key(&subject, SUBJECT_ROW_ERASED, key), &row),
		STATUS_NOT_FOUND);
}

/* A move copies a subject's keys in steps of its job, and one may end like an outbox row. */
static void a_users_key_cannot_become_a_record(void **state)
{
	static const char forged[] = "cust/a/\xff"
				     "x0123456789abcdef";
	const struct shard_records *records = driver_records(replica_of("near")->driver);
	const uint64_t count = records->count;
	uint8_t marker[SUBJECT_ROW_KEY_MAX], parts[128];
	struct buffer *row = NULL;
	struct subject subject;
	struct packer packer;

	(void)state;
	assert_int_equal(subject_of_key(map(), bytes_text(forged), &subject), SUBJECT_KEY_USER);
	pack_init(&packer, parts, sizeof(parts));
	txn_part_pack(
		&(struct txn_part){ .kind = TXN_PUT, .key = bytes_text(forged), .value = bytes_text("v") }, &packer);
	apply("near", (struct command){ .kind = COMMAND_TXN,
			      .value = pack_result(&packer),
			      .guard = { GUARD_SILENT, subject_row_key(&subject, SUBJECT_ROW_MARKER, marker) } });
	assert_int_equal(records->count, count);
	assert_int_equal(
		engine_get(driver_engine(replica_of("near")->driver), ENGINE_SPACE_KEYS, bytes_text(forged), &row),
		STATUS_OK);
	buffer_unref(row);
}

static void a_record_that_cannot_be_decoded_is_not_added(void **state)
{
	const struct exclusion_record record = { .item = { .kind = EXCLUSION_KEY,
							 .origin = exclusion_origin_of(map()) } };
	const struct hosted *hosted = replica_of("far");
	uint8_t steps[2][1 + RECORD_ROW_SIZE_MAX];
	struct packer bad, good;

	(void)state;
	pack_init(&bad, steps[0], sizeof(steps[0]));
	pack_u8(&bad, RECORDS_ADD);
	record_row_encode(&(struct record_row){ { 3, 4 }, 5, bytes_text("body") }, &bad);
	pack_init(&good, steps[1], sizeof(steps[1]));
	pack_u8(&good, RECORDS_ADD);
	erasure_record_pack(&record, bytes_text("salt"), &good);
	erasure_records_offer(server->node, node_self(server->node), hosted->group, 0, pack_result(&bad));
	erasure_records_offer(server->node, node_self(server->node), hosted->group, 0, pack_result(&good));
	node_turn(server->node);
	UNTIL(erasure_records_held(hosted, pack_result(&good)));
	assert_false(erasure_records_held(hosted, pack_result(&bad)));
}

static void a_deleted_policys_replica_stays_until_its_records_are_handed_over(void **state)
{
	struct hosted *replica = replica_of("far");
	const struct shard_records *heirs = driver_records(node_hosted(server->node, map()->shards->id)->driver);
	const uint64_t count = heirs->count, policy = replica->key_policy;

	(void)state;
	assert_int_not_equal(replica->group, map()->shards->id);
	replica->key_policy = map()->id_next;
	assert_true(record_handover_delays_removal(server->node, replica));
	LIST_EACH_SAFE(at, &backup_exclusions_state(server->node)->walks)
	{
		LIST_ENTRY(at, struct record_walk, link)->active_ns = 1;
	}
	assert_true(record_handover_delays_removal(server->node, replica));
	UNTIL(!record_handover_delays_removal(server->node, replica));
	replica->key_policy = policy;
	assert_true(heirs->count > count);
}

static record_walk_fn *prune_step;

/* One step of pruning, 31 days from now, when all targets count as listed. */
static bool step_next_month(struct node *node, struct hosted *replica, struct record_walk *walk)
{
	const uint64_t month_us = 31 * DAY_S * SECOND_US;

	for (uint32_t i = 0; i < map()->backup.target_count; i++)
		exclusion_target_of(node, map()->backup.targets[i].id)->listings.done_ns = UINT64_MAX;
	node->time.wall_us += month_us;
	const bool continues = prune_step(node, replica, walk);

	node->time.wall_us -= month_us;
	return continues;
}

static void prune_next_month(struct hosted *replica)
{
	record_walks_close(server->node); /* The next walk is then the only one. */
	record_prune_begin(server->node, replica);
	struct record_walk *walk =
		LIST_ENTRY(backup_exclusions_state(server->node)->walks.prev, struct record_walk, link);

	prune_step = walk->step;
	walk->step = step_next_month;
	UNTIL(record_walk_find(server->node, step_next_month, replica->group, 0) == NULL);
}

static struct backup_target add_used_target(const char *name)
{
	static struct backup_change add = { .action = BACKUP_ADD_TARGET,
		.add_target = { .place.text = "eu", .history = { 1 } } };
	static struct backup_change_bytes storage;
	static struct change change;

	snprintf(add.add_target.name, sizeof(add.add_target.name), "%s", name);
	snprintf(add.add_target.url, sizeof(add.add_target.url), "file:///unused/%s", name);
	snprintf((char *)add.add_target.fingerprint, sizeof(add.add_target.fingerprint), "%s", name);
	backup_change_wrap(&add, &storage, &change);
	change_map(&change);
	return map()->backup.targets[map()->backup.target_count - 1];
}

static void a_record_is_pruned_only_once_older_backups_are_refused(void **state)
{
	const struct backup_target used = add_used_target("used"), later = add_used_target("damaged");
	struct backup_listing *listing = &exclusion_target_of(server->node, later.id)->listing;
	struct hosted *replica = replica_of("near");
	const struct shard_records *records = driver_records(replica->driver);

	(void)state;
	listing->damaged_count = 1; /* So this target keeps the records, and none may be marked. */
	prune_next_month(replica);
	listing->damaged_count = 0;
	assert_true(records->count > 0);
	assert_false(removed_target_lost_erasures(&map()->inventory->removed, &used, records->last));

	prune_next_month(replica);
	UNTIL(records->count == 0);
	assert_true(removed_target_lost_erasures(&map()->inventory->removed, &used, records->last));
	assert_false(removed_target_lost_erasures(
		&map()->inventory->removed, &used, records->last + (DAY_S * SECOND_US << BACKUP_VERSION_SHIFT)));
}

static void apply_step(uint8_t kind, const struct record_row *row, uint64_t position)
{
	uint8_t step[64];
	struct packer packer;

	pack_init(&packer, step, sizeof(step));
	pack_u8(&packer, kind);
	if (row != NULL)
		record_row_encode(row, &packer);
	else
		pack_u64(&packer, position);
	apply("far", (struct command){ .kind = COMMAND_RECORDS, .value = pack_result(&packer) });
}

static void add_records(unsigned first, unsigned count, bool is_new)
{
	static uint8_t step[1 + 64 * RECORD_ROW_SIZE_MAX];
	struct packer packer;

	pack_init(&packer, step, sizeof(step));
	pack_u8(&packer, RECORDS_ADD);
	for (unsigned i = first; i < first + count; i++)
		(is_new ? old_records_pack_new : erasure_record_pack)(
			&(struct exclusion_record){ .item = { .kind = EXCLUSION_KEY, .hash = { i, i } } },
			bytes_text("salt"), &packer);
	apply("near", (struct command){ .kind = COMMAND_RECORDS, .value = pack_result(&packer) });
}

/* It needs a shard without records. */
static void unread_records_count_only_while_old_ones_remain(void **state)
{
	const struct driver *driver = replica_of("near")->driver;
	const struct hash128 name = { 0, 1 };
	uint8_t step[1 + sizeof(uint64_t)];
	struct packer packer;

	(void)state;
	assert_int_equal(driver_records(driver)->count, 0);
	add_records(1, 1, false);
	pack_init(&packer, step, sizeof(step));
	pack_u8(&packer, RECORDS_PRUNE);
	pack_u64(&packer, driver_records(driver)->last);
	assert_false(old_records_may_have(driver, name));
	for (unsigned i = 0; i <= OLD_RECORDS_READ_MAX; i += 64)
		add_records(2 + i, 64, true);
	assert_true(old_records_may_have(driver, name));
	apply("near", (struct command){ .kind = COMMAND_RECORDS, .value = pack_result(&packer) });
	assert_false(old_records_may_have(driver, name));

	/* An older client's record follows all those new ones. */
	const uint64_t count = driver_records(driver)->count;

	begin_poll(ERASE_KEY, "a/late", "a/late");
	asked.query.level5 = false;
	settle();
	assert_int_equal(driver_records(driver)->count, count + 1);
	assert_true(old_records_may_have(driver, hash_keyed(bytes_text("a/late"), map()->hash_secret)));
	assert_false(old_records_may_have(driver, name));
}

static void a_pruned_record_leaves_the_index_of_a_later_one(void **state)
{
	const struct driver *driver = replica_of("far")->driver;
	const uint64_t count = driver_records(driver)->count;
	const struct hash128 id = { 1, 2 };
	struct record_found first, second;

	(void)state;
	apply_step(RECORDS_ADD, &(struct record_row){ id, 5, bytes_text("body") }, 0);
	assert_int_equal(driver_record_find(driver, id, &first), STATUS_OK);
	for (uint64_t version = 4; version <= 6; version++)
		apply_step(RECORDS_ADD, &(struct record_row){ id, version, bytes_text("body") }, 0);
	assert_int_equal(driver_records(driver)->count, count + 2);
	for (unsigned i = 0; i < 2; i++)
		apply_step(RECORDS_PRUNE, NULL, first.position);
	assert_int_equal(driver_record_find(driver, id, &second), STATUS_OK);
	assert_int_equal(second.version, 6);
	apply_step(RECORDS_PRUNE, NULL, second.position);
	assert_int_equal(driver_record_find(driver, id, &second), STATUS_NOT_FOUND);
	assert_int_equal(driver_records(driver)->count, count);
}

static uint64_t absent_since(const char *name, bool is_prefix)
{
	return driver_name_absent_since(replica_of("near")->driver, is_prefix ? (uint32_t)strlen(name) : 0,
		hash_keyed(bytes_text(name), map()->hash_secret));
}

/* BR3 */
static void a_shard_notes_deletions_under_erased_names(void **state)
{
	(void)state;
	assert_int_equal(absent_since("a/w/1", false), 0);
	begin_poll(ERASE_KEY, "a/w/1", "a/w/1");
	settle();
	begin_poll(ERASE_PREFIX, "a/w/", "a/w/");
	settle();
	const uint64_t key = absent_since("a/w/1", false), prefix = absent_since("a/w/", true);

	assert_true(key != 0 && prefix != 0);
	apply_part("near", TXN_DELETE, bytes_text("a/x/1"), (struct command){ 0 });
	begin_poll(ERASE_PREFIX, "a/w/", "a/w/");
	settle();
	assert_int_equal(absent_since("a/w/", true), prefix);
	apply_part("near", TXN_DELETE, bytes_text("a/w/10"), (struct command){ 0 });
	assert_int_equal(absent_since("a/w/1", false), key);
	assert_true(absent_since("a/w/", true) > prefix);
	apply_part("near", TXN_DELETE, bytes_text("a/w/1"), (struct command){ 0 });
	assert_true(absent_since("a/w/1", false) > key);
}

/* BR3: the other shard may have had a key of any name until then. */
static void keys_from_another_shard_count_as_deletions(void **state)
{
	const uint64_t version = driver_version_max(replica_of("near")->driver);
	const struct command_row row = { .version = version, .key = bytes_text("a/y/2"), .value = bytes_text("v") };
	uint8_t rows[64];
	struct packer packer;

	(void)state;
	begin_poll(ERASE_KEY, "a/y/1", "a/y/1");
	settle();
	const uint64_t watched = absent_since("a/y/1", false);

	assert_int_not_equal(watched, 0);
	pack_init(&packer, rows, sizeof(rows));
	assert_true(command_row_add(COMMAND_ADOPT, &packer, &row));
	apply("near",
		(struct command){
			.kind = COMMAND_ADOPT, .operation = 40, .version = version, .value = pack_result(&packer) });
	assert_true(absent_since("a/y/1", false) > watched);
	apply_part("near", TXN_DELETE, row.key, (struct command){ 0 });
}

/* --- legal holds --- */

static void a_record_with_a_stale_condition_is_not_added(void **state)
{
	const struct driver *driver = replica_of("near")->driver;
	const uint64_t count = driver_records(driver)->count;
	dom_call *put = wait_for(dom_put(own(), text("a/guard"), text("v"), NULL));
	const uint64_t versions[] = { 0, dom_call_version(put, 0) - 1, dom_call_version(put, 0) };

	(void)state;
	dom_call_free(put);
	for (unsigned i = 0; i < 3; i++) {
		uint8_t step[128];
		struct packer packer;

		pack_init(&packer, step, sizeof(step));
		records_begin_add_if(&(struct record_condition){ bytes_text("a/guard"), versions[i] }, &packer);
		assert_int_equal(records_step_kind(pack_result(&packer)), 0);
		pack_u8(&packer, RECORDS_ADD);
		erasure_record_pack(&(struct exclusion_record){ .item.kind = EXCLUSION_KEY }, bytes_text("s"), &packer);
		apply("near", (struct command){ .kind = COMMAND_RECORDS, .value = pack_result(&packer) });
		assert_int_equal(driver_records(driver)->count, count + (i == 2));
	}
}

static void hold(const char *subject, const char *key)
{
	assert_int_equal(outcome(dom_put(own(), text(key), text("v"), NULL)), DOM_OK);
	assert_int_equal(outcome(dom_subject_hold(own(), text(subject), "a lawsuit", 0, 0, NULL)), DOM_OK);
}

static void a_home_does_not_record_the_erasure_of_a_held_subject(void **state)
{
	const struct driver *driver = replica_of("near")->driver;

	(void)state;
	hold("cust/held", "cust/held/k");
	assert_true(map()->restores->has_holds);
	const uint64_t count = driver_records(driver)->count;

	expect_refusal(ERASE_SUBJECT, "cust/held", "cust/", "still has the name");
	assert_int_equal(asked.answer.found_in, id_of("near"));
	assert_int_equal(driver_records(driver)->count, count);
	expect_confirmation(ERASE_SUBJECT, "cust/unknown", "cust/");
}

/* The policies that the records of `policy` after that position count for, with "*" for all. */
static const char *recorded_since(const char *policy, uint64_t position)
{
	static char policies[128];
	struct new_exclusions found = { .after = position };

	text_init(&found.policies, policies, sizeof(policies));
	assert_int_equal(rows_load(driver_engine(replica_of(policy)->driver), ENGINE_SPACE_MARKS,
				 bytes_text(RECORD_KEY_PREFIX), list_record, &found),
		STATUS_OK);
	return policies;
}

/* LH8. An administrator may erase everywhere, and asks for a receipt without an erasure. */
static void another_home_records_an_erasure_only_for_itself(void **state)
{
	dom_client *admin = administrator();

	(void)state;
	hold("cust/kept", "cust/kept/k");
	const uint64_t near = driver_records(replica_of("near")->driver)->last;
	const uint64_t far = driver_records(replica_of("far")->driver)->last;
	const uint64_t homes[] = { id_of("near"), id_of("far") };
	const struct purge_options options = { .policies = homes,
		.policy_count = 2,
		.kind = ERASE_SUBJECT,
		.name = bytes_text("cust/kept"),
		.shard_key = bytes_text("cust/kept"),
		.timeout_ms = 10000 };
	dom_call *call = wait_for_erasure(client_purge(admin, &options));

	assert_int_not_equal(dom_call_status(call), DOM_OK);
	dom_call_free(call);
	dom_close(admin);
	UNTIL(driver_records(replica_of("far")->driver)->last != far);
	assert_string_equal(recorded_since("near", near), "");
	assert_string_equal(recorded_since("far", far), "far far"); /* The second can be looked up. */
}

static void expect_refusal_for_holds(dom_call *call, enum dom_status status)
{
	assert_int_equal(dom_call_status(wait_for_erasure(call)), status);
	assert_non_null(strstr(dom_call_message(call), "may have a legal hold"));
	dom_call_free(call);
}

static void an_unfilled_home_that_may_have_holds_refuses_erasures(void **state)
{
	struct inventory *inventory = server->node->map->inventory;
	const struct driver *driver = replica_of("near")->driver;

	(void)state;
	hold("cust/other", "cust/other/k");
	assert_int_equal(outcome(dom_put(own(), text("cust/back/k"), text("v"), NULL)), DOM_OK);
	const uint64_t count = driver_records(driver)->count;

	inventory->policies[inventory->policy_count++] = (struct inherited_policy){
		.name = "near", .unrestored = true, .awaited = true, .is_home = true, .unfilled = true
	};
	expect_refusal_for_holds(dom_subject_erase(own(), text("cust/back"), NULL), DOM_QUORUM_UNAVAILABLE);
	expect_refusal_for_holds(dom_erase(own(), text("cust/back/k"), 0, NULL), DOM_QUORUM_UNAVAILABLE);
	expect_refusal_for_holds(dom_erase(own(), text("cust/back/"), DOM_ERASE_PREFIX, NULL), DOM_QUORUM_UNAVAILABLE);
	expect_refusal_for_holds(dom_erase(own(), text("cust/absent/k"), 0, NULL), DOM_RESIDENCY_REFUSED);
	expect_refusal_for_holds(dom_subject_receipt(own(), text("cust/absent"), NULL, NULL), DOM_RESIDENCY_REFUSED);
	assert_int_equal(driver_records(driver)->count, count);
	assert_int_equal(outcome(dom_erase(own(), text("a/plain"), DOM_ERASE_NO_WAIT, NULL)), DOM_OK);
	inventory->policy_count--;
	assert_int_equal(outcome(dom_get(own(), text("cust/back/k"), NULL)), DOM_OK);
}

#define AT_LEVEL_3(test)                                                                                               \
	{                                                                                                              \
#test " at level 3", test, at_level_3, at_newest_level, NULL                                           \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_name_that_exists_is_not_confirmed, with_cluster),
		cmocka_unit_test_setup(a_name_that_was_found_is_looked_for_again, with_cluster),
		cmocka_unit_test_setup(a_request_must_cover_forgotten_rebinds, with_cluster),
		cmocka_unit_test_setup(a_client_omits_expired_sources, with_cluster),
		cmocka_unit_test_setup(a_debt_is_stored_before_a_flush, with_cluster),
		cmocka_unit_test_setup(the_periodic_store_of_debts_delays_no_request, with_cluster),
		cmocka_unit_test_setup(a_pass_over_deleted_rows_leaves_the_periodic_one_due, with_cluster),
		cmocka_unit_test_setup(a_restore_without_tickets_outdates_a_search, with_cluster),
		cmocka_unit_test_setup(an_expired_key_counts_until_it_is_deleted, with_cluster),
		cmocka_unit_test_setup(a_chunk_counts_as_its_key, with_cluster),
		cmocka_unit_test_setup(a_leftover_in_another_policy_is_found, with_cluster),
		cmocka_unit_test_setup(a_job_of_its_subject_delays_the_erasure_of_a_key, with_cluster),
		cmocka_unit_test_setup(a_poll_during_a_job_does_not_record_its_end, with_cluster),
		cmocka_unit_test_setup(a_subject_without_an_entry_is_erased_where_it_is_found, with_cluster),
		cmocka_unit_test_setup(an_index_row_of_an_alias_counts, with_cluster),
		cmocka_unit_test_setup(an_alias_is_no_part_of_the_key_with_its_subjects_name, with_cluster),
		cmocka_unit_test_setup(a_request_must_cover_the_whole_directory, with_cluster),
		cmocka_unit_test_setup(an_index_is_scanned_again_only_if_writes_were_missed, with_cluster),
		cmocka_unit_test_setup(an_overwritten_index_row_goes_without_a_full_pass, with_cluster),
		cmocka_unit_test_setup(a_moved_subject_may_exist_only_in_its_new_home, with_cluster),
		cmocka_unit_test_setup(a_key_that_comes_back_is_deleted_again, with_cluster),
		cmocka_unit_test_setup(an_erasure_that_overlapped_a_level_2_restore_is_not_confirmed, with_cluster),
		cmocka_unit_test_setup(a_cluster_without_backups_keeps_records, with_cluster),
		cmocka_unit_test_setup(an_erasure_from_below_level_5_may_have_found_its_name, with_cluster),
		cmocka_unit_test_setup(only_level_5_lists_a_removed_target, with_cluster),
		cmocka_unit_test_setup(a_prepared_write_counts, with_cluster),
		cmocka_unit_test_setup(a_record_with_a_stale_condition_is_not_added, with_cluster),
		cmocka_unit_test_setup(a_home_does_not_record_the_erasure_of_a_held_subject, with_cluster),
		cmocka_unit_test_setup(another_home_records_an_erasure_only_for_itself, with_cluster),
		cmocka_unit_test_setup(an_unfilled_home_that_may_have_holds_refuses_erasures, with_cluster),
		AT_LEVEL_3(only_a_checked_name_is_excluded_from_every_policy),
		AT_LEVEL_3(only_its_home_vouches_for_a_subject),
		AT_LEVEL_3(a_target_that_is_added_meanwhile_gets_the_exclusion),
		AT_LEVEL_3(a_node_that_gains_a_replica_queues_the_exclusion),
		cmocka_unit_test_setup(only_a_checked_name_is_excluded_from_every_policy, with_target),
		cmocka_unit_test_setup(only_its_home_vouches_for_a_subject, with_target),
		cmocka_unit_test_setup(a_node_that_gains_a_replica_queues_the_exclusion, with_target),
		cmocka_unit_test_setup(an_erasure_is_recorded_once_in_each_home, with_target),
		cmocka_unit_test_setup(a_subjects_job_leaves_a_record_and_no_row, with_target),
		cmocka_unit_test_setup(a_users_key_cannot_become_a_record, with_target),
		cmocka_unit_test_setup(a_record_that_cannot_be_decoded_is_not_added, with_target),
		cmocka_unit_test_setup(a_deleted_policys_replica_stays_until_its_records_are_handed_over, with_target),
		cmocka_unit_test_setup(a_pruned_record_leaves_the_index_of_a_later_one, with_target),
		cmocka_unit_test_setup(a_shard_notes_deletions_under_erased_names, with_target),
		cmocka_unit_test_setup(keys_from_another_shard_count_as_deletions, with_target),
		cmocka_unit_test_setup(a_record_is_pruned_only_once_older_backups_are_refused, with_target),
		cmocka_unit_test_setup(unread_records_count_only_while_old_ones_remain, with_target),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
