/* The commit and collection rules of large values (docs/internals/requests.md), on one node that runs on this
 * thread. Most tests send an upload's transactions themselves, with chunks of a few bytes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "client/restore/restore.h"
#include "policy/map/subject.h"
#include "server/daemon/own_client.h"
#include "server/node/large/collector.h"
#include "server/node/large/inspect.h"
#include "server/node/node_internal.h"
#include "server/node/placement/moves.h"
#include "server/replica/group_driver_internal.h"
#include "server/replica/large/upload_tracker.h"
#include "tests/unit/server/birth.h"
#include "wire/large.h"
#include "wire/subject.h"

enum { HOUR_MS = 3600000, CHUNK = 4096, CHUNKS = 2 };

static const struct bytes none;
static dom_client *admin;
static uint8_t memory[LARGE_TXN_OVERHEAD + CHUNK + LARGE_CHECKSUM_SIZE];
static struct packer parts;

struct upload {
	struct large_upload ids;
	struct large_manifest manifest;
};

static const struct cluster_map *map(void)
{
	return node_map(server->node);
}

static dom_client *client(void)
{
	return own_client_handle(server->own_client);
}

static bool is_idle(void)
{
	for (uint32_t i = 0; i < map()->operation_count; i++)
		if (map()->operations[i].state == OPERATION_RUNNING)
			return false;
	return true;
}

static enum dom_status put(const char *key)
{
	return outcome(dom_put(client(), text(key), text("v"), NULL));
}

static int set_up_cluster(void **state)
{
	static struct policy policies[2] = { { .name = "a", .copies = 1 }, { .name = "b", .copies = 1 } };
	struct change_binding bindings[] = { { .policy = "a" }, { .prefix = "b/", .prefix_size = 2, .policy = "b" },
		{ .prefix = "s/",
			.prefix_size = 2,
			.policy = "b",
			.subject = SUBJECT_BY_SEGMENT,
			.default_home = 1,
			.among = bytes_text("a,b") } };
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 2, .bindings = bindings, .binding_count = 3
	};

	if (set_up(state) != 0)
		return -1;
	for (unsigned i = 0; i < 2; i++) {
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
		policies[i].shards = 1;
		policy_complete(&policies[i], FIELD_STORE_IN | FIELD_COPIES);
	}
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	UNTIL(is_idle() && put("k") == DOM_OK && put("b/k") == DOM_OK);
	return 0;
}

static int tear_down_cluster(void **state)
{
	dom_close(admin);
	return tear_down(state);
}

/* --- the shard of policy a ---------------------------------------------------------------------------------- */

static struct hosted *shard(void)
{
	return node_hosted(server->node, map_shard_of(map(), map_policy_by_name(map(), "a")->id, bytes_text("k"))->id);
}

static struct engine *engine(void)
{
	return driver_engine(shard()->driver);
}

static unsigned internal_rows(const char *key)
{
	uint8_t prefix[LARGE_KEY_SIZE];
	struct engine_iter *iter = NULL;
	struct bytes found, value;
	unsigned count = 0;

	large_key_encode(&(struct large_key){ .owner = bytes_text(key) }, prefix);
	assert_int_equal(
		engine_iter_open(engine(), ENGINE_SPACE_KEYS, bytes_of(prefix, LARGE_PREFIX_SIZE), none, &iter),
		STATUS_OK);
	while (engine_iter_next(iter, &found, &value) == STATUS_OK)
		count++;
	engine_iter_close(iter);
	return count;
}

/* Appends the transaction to the log, past the gateway's checks, and waits until it is applied. */
static void propose(struct bytes transaction)
{
	const struct command command = { .kind = COMMAND_TXN, .map_epoch = map()->epoch, .value = transaction };

	moves_propose_unread(server->node, shard(), &command, 0);
	node_touch(server->node, shard());
	assert_int_equal(put("k"), DOM_OK);
}

/* The collector starts no read while the pool seems to be full. */
static void stop_collector(void)
{
	server->node->collectors->reads += 100;
}

static void resume_collector(void)
{
	server->node->collectors->reads -= 100;
	node_wake(server->node, SERVICE_ID(collectors), 0);
	assert_int_equal(put("k"), DOM_OK);
}

/* What the collector would propose now. */
static struct buffer *inspect(const char *key)
{
	struct engine_iter *iter = NULL;
	struct inspection inspection;

	assert_int_equal(inspect_open(engine(), bytes_text(key), &iter), STATUS_OK);
	assert_int_equal(inspect_uploads(engine(), iter, bytes_text(key), &inspection), STATUS_OK);
	engine_iter_close(iter);
	return inspection.parts;
}

static void propose_collection(struct buffer *collection)
{
	assert_non_null(collection);
	propose(buffer_bytes(collection));
	buffer_unref(collection);
}

/* --- uploads ------------------------------------------------------------------------------------------------ */

static struct packer *new_parts(void)
{
	pack_init(&parts, memory, sizeof(memory));
	return &parts;
}

/* Sends `parts` as an ordinary client: this one has no restore version. A TTL of 0 is none. */
static enum dom_status send_parts(uint64_t ttl_ms, uint64_t *version)
{
	const struct restore_call request = {
		.operation = OPERATION_TXN, .value = pack_result(&parts), .life_us = ttl_ms * 1000
	};
	dom_call *call = wait_for(client_restore_call(client(), &request));
	const enum dom_status status = dom_call_status(call);

	if (version != NULL)
		*version = dom_call_version(call, 0);
	dom_call_free(call);
	return status;
}

static uint64_t pack_chunk(const struct large_upload *ids, uint32_t index)
{
	uint8_t value[CHUNK + LARGE_CHECKSUM_SIZE];

	memset(value, 'a' + (int)index, CHUNK);
	const uint64_t checksum = large_chunk_seal(ids->id, index, value, CHUNK);
	large_pack_chunk(new_parts(), ids, index, bytes_of(value, sizeof(value)));
	return checksum;
}

static enum dom_status add_chunk(struct upload *upload, uint64_t lease_ms)
{
	const uint64_t checksum = pack_chunk(&upload->ids, (uint32_t)(upload->manifest.size / CHUNK));

	large_pack_renewal(&parts, &upload->ids);
	upload->manifest.size += CHUNK;
	upload->manifest.digest = large_digest_add(upload->manifest.digest, checksum);
	return send_parts(lease_ms, NULL);
}

static struct upload begin(const char *key, unsigned chunks)
{
	static uint64_t last_id;
	struct upload upload = { .ids = { bytes_text(key), ++last_id, 0 }, .manifest.chunk_size = CHUNK };

	upload.manifest.upload = upload.ids.id;
	large_pack_begin(new_parts(), &upload.ids, NULL);
	assert_int_equal(send_parts(HOUR_MS, &upload.ids.version), DOM_OK);
	for (unsigned i = 0; i < chunks; i++)
		assert_int_equal(add_chunk(&upload, HOUR_MS), DOM_OK);
	return upload;
}

static struct bytes manifest_of(const struct upload *upload)
{
	static uint8_t encoded[LARGE_MANIFEST_SIZE];

	return large_manifest_encode(&upload->manifest, encoded);
}

static enum dom_status commit(const struct upload *upload, uint64_t ttl_ms)
{
	large_pack_commit(new_parts(), &upload->ids, NULL, manifest_of(upload));
	return send_parts(ttl_ms, NULL);
}

static struct upload put_large(const char *key, uint64_t ttl_ms)
{
	const struct upload upload = begin(key, CHUNKS);

	assert_int_equal(commit(&upload, ttl_ms), DOM_OK);
	return upload;
}

static void abort_upload(const struct upload *upload)
{
	large_pack_abort(new_parts(), &upload->ids);
	assert_int_equal(send_parts(0, NULL), DOM_OK);
}

static enum dom_status read_all(const char *key)
{
	dom_download *download = dom_download_new(client(), text(key), NULL);
	enum dom_status status = DOM_OK;

	for (uint64_t index = 0; index < CHUNKS && status == DOM_OK; index++)
		status = outcome(dom_download_read(download, index * CHUNK, DOM_TO_END));
	dom_download_free(download);
	return status;
}

/* Keys are checked in order, so by now the collector has dealt with those that were written earlier. */
static void await_collector(void)
{
	const struct upload upload = begin("last", 1);

	abort_upload(&upload);
	UNTIL(internal_rows("last") == 0);
}

/* --- collection --------------------------------------------------------------------------------------------- */

static void test_live_uploads_are_kept(void **state)
{
	(void)state;
	put_large("live", 0);
	const struct upload next = begin("live", CHUNKS);
	assert_null(inspect("live"));
	await_collector();
	assert_int_equal(read_all("live"), DOM_OK);
	assert_int_equal(commit(&next, 0), DOM_OK);
	UNTIL(internal_rows("live") == 1 + CHUNKS);
	assert_int_equal(read_all("live"), DOM_OK);
}

static void test_every_end_of_a_value_is_collected(void **state)
{
	static const char *const keys[] = { "put", "deleted", "txn", "s/1/put", "expired", "idle", "aborted" };

	(void)state;
	for (unsigned i = 0; i < 4; i++)
		put_large(keys[i], 0);
	const uint64_t before = driver_applied(shard()->driver);
	struct upload idle = begin("idle", 1), aborted = begin("aborted", FLUSH_CHUNKS + 1);
	UNTIL(engine_flushed(engine()) > before); /* So many chunks do not stay in memory. */
	await_collector();
	const uint64_t *collected = server->node->collectors->collected;
	const uint64_t abandoned = collected[COLLECT_ABANDONED], replaced = collected[COLLECT_REPLACED];
	assert_int_equal(put("put"), DOM_OK);
	assert_int_equal(outcome(dom_delete(client(), text("deleted"), NULL)), DOM_OK);
	dom_txn *txn = dom_txn_new(client());
	dom_txn_delete(txn, text("txn"));
	dom_txn_delete(txn, text("b/k"));
	assert_int_equal(outcome(dom_txn_commit(txn, NULL)), DOM_OK);
	assert_int_equal(put("s/1/put"), DOM_OK);
	put_large("expired", 50);
	assert_int_equal(add_chunk(&idle, 50), DOM_OK);
	abort_upload(&aborted);
	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++)
		UNTIL(internal_rows(keys[i]) == 0);
	UNTIL(collected[COLLECT_REPLACED] >= replaced + 5); /* One is in another shard. */
	assert_int_equal(collected[COLLECT_REPLACED], replaced + 5);
	assert_int_equal(collected[COLLECT_ABANDONED], abandoned + 2);
	assert_int_equal(commit(&idle, 0), DOM_CONFLICT);
	assert_int_equal(add_chunk(&aborted, HOUR_MS), DOM_CONFLICT);
}

/* The newest version among the key's internal rows of one type; 0 if there is none. */
static uint64_t newest_version(const char *key, enum large_row type)
{
	uint8_t prefix[LARGE_KEY_SIZE];
	struct engine_iter *iter = NULL;
	struct bytes found, value;
	struct stored_value row;
	uint64_t version = 0;

	large_key_encode(&(struct large_key){ .owner = bytes_text(key), .row = type }, prefix);
	assert_int_equal(
		engine_iter_open(engine(), ENGINE_SPACE_KEYS, bytes_of(prefix, LARGE_PREFIX_SIZE + 1), none, &iter),
		STATUS_OK);
	while (engine_iter_next(iter, &found, &value) == STATUS_OK) {
		assert_int_equal(stored_value_decode(value, &row), STATUS_OK);
		version = row.version > version ? row.version : version;
	}
	engine_iter_close(iter);
	return version;
}

/* A renewal is due every 1/256 of the idle timeout. The writes follow each other more slowly. */
static void test_every_64_kib_renew_the_lease_whatever_the_chunk_size(void **state)
{
	enum { IDLE_MS = 25600, PAUSE_NS = 110 * 1000 * 1000, START = VALUE_SIZE_MAX + LARGE_CHUNK_SIZE };
	static const uint8_t data[START];
	dom_upload *upload = dom_upload_new(client(), text("slow"), NULL);

	(void)state;
	dom_upload_set_idle_timeout(upload, IDLE_MS);
	assert_int_equal(outcome(dom_upload_write(upload, (dom_bytes){ data, START })), DOM_OK);
	for (unsigned i = 0; i < 3; i++) {
		const uint64_t due_ns = clock_boot_ns() + PAUSE_NS;

		UNTIL(put("k") == DOM_OK && clock_boot_ns() > due_ns);
		const uint64_t lease = newest_version("slow", LARGE_ROW_LEASE);
		assert_int_equal(outcome(dom_upload_write(upload, (dom_bytes){ data, LARGE_CHUNK_SIZE })), DOM_OK);
		UNTIL(newest_version("slow", LARGE_ROW_LEASE) > lease);
	}
	assert_int_equal(outcome(dom_upload_commit(upload)), DOM_OK);
	dom_call *get = wait_for(dom_get(client(), text("slow"), NULL));
	assert_int_equal(dom_call_size(get, 0), START + 3 * LARGE_CHUNK_SIZE);
	dom_call_free(get);
	assert_int_equal(put("slow"), DOM_OK);
	UNTIL(internal_rows("slow") == 0);
	await_collector();
}

static void test_a_collection_yields_to_a_new_lease_or_manifest(void **state)
{
	(void)state;
	stop_collector();
	struct upload upload = begin("race", CHUNKS - 1);
	abort_upload(&upload);
	struct buffer *collection = inspect("race");
	assert_int_equal(add_chunk(&upload, HOUR_MS), DOM_OK);
	propose_collection(collection);
	assert_int_equal(internal_rows("race"), 2 + CHUNKS);

	abort_upload(&upload);
	collection = inspect("race");
	txn_part_pack(
		&(struct txn_part){
			.kind = TXN_PUT, .key = upload.ids.key, .value = manifest_of(&upload), .large = true },
		new_parts());
	propose(pack_result(&parts)); /* As a move or a restore writes it. */
	propose_collection(collection);
	resume_collector();
	assert_int_equal(read_all("race"), DOM_OK);
}

static void test_a_late_chunk_is_not_left_behind(void **state)
{
	(void)state;
	stop_collector();
	struct upload upload = begin("late", 1);
	abort_upload(&upload);
	struct buffer *collection = inspect("late");
	pack_chunk(&upload.ids, 1); /* It does not renew the lease. */
	assert_int_equal(send_parts(0, NULL), DOM_OK);
	propose_collection(collection);
	assert_int_equal(commit(&upload, 0), DOM_CONFLICT);
	resume_collector();
	UNTIL(internal_rows("late") == 0);
}

/* A chunk and its upload row without a lease, as a move brings them ahead of the manifest. */
static void import_chunk(const char *key)
{
	const struct large_upload ids = { bytes_text(key), 7, 0 };

	pack_chunk(&ids, 0);
	large_pack_abort(&parts, &ids);
	propose(pack_result(&parts));
}

static void test_a_key_of_another_shard_is_left_alone(void **state)
{
	(void)state;
	import_chunk("b/arriving");
	await_collector();
	assert_int_equal(internal_rows("b/arriving"), 2);
}

static void write_marker(const char *name, uint8_t marker_state)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX], value[SUBJECT_MARKER_SIZE];
	const struct subject_marker marker = { .state = marker_state,
		.id = 1,
		.generation = 1,
		.peer = marker_state == SUBJECT_OPEN ? 0 : map_policy_by_name(map(), "b")->id };
	struct subject subject;

	assert_int_equal(subject_of_key(map(), bytes_text(name), &subject), SUBJECT_KEY_USER);
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
			      .key = subject_row_key(&subject, SUBJECT_ROW_MARKER, key),
			      .value = subject_marker_encode(&marker, value) },
		new_parts());
	propose(pack_result(&parts));
}

static void test_an_arriving_subject_is_left_alone_until_it_opens(void **state)
{
	(void)state;
	write_marker("s/2", SUBJECT_INCOMING);
	import_chunk("s/2/image");
	await_collector();
	assert_int_equal(internal_rows("s/2/image"), 2);
	write_marker("s/2", SUBJECT_OPEN);
	UNTIL(internal_rows("s/2/image") == 0);
}

static void test_a_restarted_node_finds_the_uploads(void **state)
{
	struct server_failure failure = { 0 };
	uint64_t flushed;

	(void)state;
	put_large("kept", 0);
	stop_collector();
	put_large("restart", 0);
	assert_int_equal(put("restart"), DOM_OK);
	UNTIL(engine_flush(engine(), &flushed) == STATUS_OK); /* So that no entry is applied again. */
	dom_close(admin);
	admin = NULL;
	server_free(server);
	assert_true(server_start(&config, NULL, &server, &failure));
	snprintf(address, sizeof(address), "127.0.0.1:%u", listener_port(server->listener));
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	UNTIL(put("k") == DOM_OK && internal_rows("restart") == 0);
	assert_int_equal(read_all("kept"), DOM_OK);
	UNTIL(upload_tracker_dominates(driver_upload_tracker(shard()->driver), (uint64_t)CHUNKS * CHUNK));
	assert_int_equal(put("kept"), DOM_OK);
	UNTIL(internal_rows("kept") == 0);
}

static void test_an_erasure_waits_for_all_chunks(void **state)
{
	static const struct {
		const char *name, *key;
		unsigned flags;
	} cases[] = { { "e/key", "e/key", 0 }, { "e/", "e/prefix", DOM_ERASE_PREFIX } };

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		if (cases[i].flags == 0)
			put_large(cases[i].key, 0);
		const struct upload unfinished = begin(cases[i].key, CHUNKS);
		(void)outcome(dom_erase(client(), text(cases[i].name), cases[i].flags | DOM_ERASE_NO_WAIT, NULL));
		assert_int_equal(internal_rows(cases[i].key), 0);
		assert_int_equal(commit(&unfinished, 0), DOM_CONFLICT);
	}
}

static void test_an_erasure_continues_after_a_page_of_uploads(void **state)
{
	char key[16];

	(void)state;
	/* A page has 128 rows. They belong to few keys, because the erasure polls for each key. */
	for (unsigned i = 0; i < 17 * 8; i++) {
		snprintf(key, sizeof(key), "paged/%03u", i / 8);
		(void)begin(key, 0);
	}
	assert_int_not_equal(internal_rows(key), 0);
	assert_int_not_equal(outcome(dom_erase(client(), text("paged/"), DOM_ERASE_PREFIX | DOM_ERASE_NO_WAIT, NULL)),
		DOM_TOO_LARGE);
	for (unsigned i = 0; i < 17; i++) {
		snprintf(key, sizeof(key), "paged/%03u", i);
		assert_int_equal(internal_rows(key), 0);
	}
}

/* Inspections end only when the event loop runs. */
static void start_inspection(struct bytes key)
{
	upload_tracker_add(driver_upload_tracker(shard()->driver), key);
	collectors_service.replica_turned(server->node, shard());
	collectors_service.woken(server->node);
}

static void delete_row(const struct large_key *row)
{
	struct engine_batch *batch = engine_batch_new();
	uint8_t key[LARGE_KEY_SIZE];
	uint64_t index, term;

	engine_applied(engine(), &index, &term);
	engine_batch_delete(batch, ENGINE_SPACE_KEYS, large_key_encode(row, key));
	assert_int_equal(engine_apply(engine(), batch, index, term), STATUS_OK);
	engine_batch_free(batch);
}

static void test_an_ended_erasure_stays_out_of_the_log(void **state)
{
	const struct large_key erasure = { bytes_text("twice"), LARGE_ROW_UPLOAD, LARGE_ERASURE, 0 };

	(void)state;
	await_collector();
	UNTIL(server->node->collectors->reads == 0);
	stop_collector();
	large_pack_part(new_parts(), TXN_PUT, &erasure, 0, none);
	assert_int_equal(send_parts(0, NULL), DOM_OK);
	const uint64_t applied = driver_applied(shard()->driver);

	server->node->collectors->reads -= 100;
	start_inspection(erasure.owner);
	delete_row(&erasure); /* As another inspection's transaction would. */
	UNTIL(server->node->collectors->reads == 0);
	assert_int_equal(put("k"), DOM_OK);
	assert_int_equal(driver_applied(shard()->driver), applied + 1);
}

static void test_an_upload_cannot_commit_during_an_erasure(void **state)
{
	(void)state;
	stop_collector();
	const struct upload upload = begin("erasing", CHUNKS);
	large_pack_part(new_parts(), TXN_PUT, &(struct large_key){ upload.ids.key, LARGE_ROW_UPLOAD, LARGE_ERASURE, 0 },
		0, none);
	assert_int_equal(send_parts(0, NULL), DOM_OK);
	assert_int_equal(commit(&upload, 0), DOM_CONFLICT);
	resume_collector();
	UNTIL(internal_rows("erasing") == 0);
}

/* --- what clients can do ------------------------------------------------------------------------------------ */

static void test_a_client_cannot_bypass_the_steps(void **state)
{
	(void)state;
	struct upload upload = begin("forged", CHUNKS), other = begin("other", CHUNKS);
	const struct large_key row = { upload.ids.key, LARGE_ROW_UPLOAD, upload.ids.id, 0 };
	const struct large_key chunk = { upload.ids.key, LARGE_ROW_CHUNK, upload.ids.id, 0 };

	txn_part_pack(
		&(struct txn_part){
			.kind = TXN_PUT, .key = upload.ids.key, .value = manifest_of(&upload), .large = true },
		new_parts());
	assert_int_equal(send_parts(0, NULL), DOM_INVALID);
	large_pack_commit(new_parts(), &upload.ids, NULL, manifest_of(&other));
	assert_int_equal(send_parts(0, NULL), DOM_INVALID);
	large_pack_part(new_parts(), TXN_PUT, &chunk, 0, bytes_text("no upload row"));
	assert_int_equal(send_parts(HOUR_MS, NULL), DOM_INVALID);
	large_pack_part(new_parts(), TXN_DELETE, &row, 0, none);
	assert_int_equal(send_parts(0, NULL), DOM_INVALID);
	assert_int_equal(add_chunk(&other, 0), DOM_INVALID);
	pack_chunk(&upload.ids, 0);
	assert_int_equal(send_parts(HOUR_MS, NULL), DOM_CONFLICT);
	large_pack_part(new_parts(), TXN_EXPECT, &row, upload.ids.version, none);
	large_pack_renewal(&parts, &upload.ids);
	large_pack_part(&parts, TXN_PUT, &chunk, 0, bytes_text("another chunk"));
	assert_int_equal(send_parts(HOUR_MS, NULL), DOM_INVALID);

	/* The bytes of a manifest are an ordinary value, and a key that looks like the padding is an ordinary key. */
	static uint8_t padded[KEY_SIZE_MAX] = "forged";
	const dom_bytes manifest = { manifest_of(&upload).data, LARGE_MANIFEST_SIZE };
	assert_int_equal(outcome(dom_put(client(), text("forged"), manifest, NULL)), DOM_OK);
	assert_int_equal(outcome(dom_put(client(), (dom_bytes){ padded, sizeof(padded) }, manifest, NULL)), DOM_OK);
	assert_int_equal(put("forged+"), DOM_OK);
	dom_call *scan = wait_for(dom_scan(client(), text("forged"), text(""), 0, NULL));
	assert_int_equal(dom_call_rows(scan), 3);
	assert_int_equal(dom_call_value(scan, 0).size, LARGE_MANIFEST_SIZE);
	assert_int_equal(dom_call_key(scan, 1).size, sizeof(padded));
	dom_call_free(scan);
}

static void test_a_download_checks_chunks_and_their_sum(void **state)
{
	(void)state;
	struct upload upload = put_large("damaged", 0);
	upload.ids.version = 0;
	pack_chunk(&upload.ids, 1);
	memory[parts.size - LARGE_CHECKSUM_SIZE - 1] ^= 1;
	propose(pack_result(&parts));
	dom_download *download = dom_download_new(client(), text("damaged"), NULL);
	assert_int_equal(outcome(dom_download_read(download, 0, CHUNK)), DOM_OK);
	assert_int_equal(outcome(dom_download_read(download, CHUNK, 1)), DOM_INVALID);
	dom_download_free(download);

	upload = begin("damaged", CHUNKS);
	upload.manifest.digest++;
	assert_int_equal(commit(&upload, 0), DOM_OK);
	assert_int_equal(read_all("damaged"), DOM_INVALID);
}

static bool chunk_yields(const struct upload *upload)
{
	uint8_t key[LARGE_KEY_SIZE];
	const struct large_key chunk = { upload->ids.key, LARGE_ROW_CHUNK, upload->ids.id, 0 };
	const struct restore_call request = { .operation = OPERATION_GET, .key = large_key_encode(&chunk, key) };
	dom_call *call = wait_for(client_restore_call(client(), &request));
	const bool yields = dom_call_more(call);
	assert_int_equal(dom_call_status(call), DOM_OK);
	dom_call_free(call);
	return yields;
}

static void test_a_transfer_is_asked_to_yield_only_to_other_traffic(void **state)
{
	const uint64_t burst = UINT64_C(1) << 32; /* Enough for a period of any length; the first began at boot. */
	const struct upload upload = put_large("yield", 0);
	uint64_t *const counts[] = { &server->node->requests, &driver_upload_tracker(shard()->driver)->key_writes };

	(void)state;
	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
		const uint64_t before = *counts[i];

		assert_int_equal(put("k"), DOM_OK);
		assert_true(*counts[i] > before);
		UNTIL((*counts[i] += burst, chunk_yields(&upload)));
		UNTIL(!chunk_yields(&upload));
	}
}

static void test_an_old_client_gets_an_error(void **state)
{
	struct guest guest = { .quiet = true };
	struct message hello = { .kind = MESSAGE_HELLO, .hello.features = { FEATURE_FIRST, FEATURE_FIRST } };
	struct message request = { .kind = MESSAGE_REQUEST, .request = 1 };

	(void)state;
	put_large("old", 0);
	guest_begin(&guest, "app", TLS_ALPN_CLIENT);
	UNTIL(guest.hello);
	assert_int_equal(connection_send(guest.connection, &hello), STATUS_OK);
	for (unsigned i = 1; i <= 2; i++) {
		request.ask = (struct message_request){ .operation = i == 1 ? OPERATION_GET : OPERATION_SCAN,
			.level = READ_STRONG,
			.limit = 1,
			.map_epoch = map()->epoch,
			.policy = shard()->policy,
			.shard = shard()->group,
			.key = bytes_text("old") };
		assert_int_equal(connection_send(guest.connection, &request), STATUS_OK);
		UNTIL(guest.replies == i);
		assert_int_equal(guest.status, STATUS_TOO_LARGE);
		assert_non_null(strstr(guest.detail, "upgrade"));
	}
	guest_end(&guest);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_live_uploads_are_kept),
		cmocka_unit_test(test_every_end_of_a_value_is_collected),
		cmocka_unit_test(test_every_64_kib_renew_the_lease_whatever_the_chunk_size),
		cmocka_unit_test(test_a_collection_yields_to_a_new_lease_or_manifest),
		cmocka_unit_test(test_a_late_chunk_is_not_left_behind),
		cmocka_unit_test(test_a_key_of_another_shard_is_left_alone),
		cmocka_unit_test(test_an_arriving_subject_is_left_alone_until_it_opens),
		cmocka_unit_test(test_an_erasure_waits_for_all_chunks),
		cmocka_unit_test(test_an_ended_erasure_stays_out_of_the_log),
		cmocka_unit_test(test_an_upload_cannot_commit_during_an_erasure),
		cmocka_unit_test(test_a_client_cannot_bypass_the_steps),
		cmocka_unit_test(test_a_download_checks_chunks_and_their_sum),
		cmocka_unit_test(test_a_transfer_is_asked_to_yield_only_to_other_traffic),
		cmocka_unit_test(test_an_erasure_continues_after_a_page_of_uploads),
		cmocka_unit_test(test_an_old_client_gets_an_error),
		cmocka_unit_test(test_a_restarted_node_finds_the_uploads),
	};

	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
