/* A restore job that races with an erasure or an upload. The client's functions are replaced by a table of three keys
 * and a model of the fence. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "client/admin.h"
#include "client/restore/restore.h"
#include "policy/map/restore_waiting.h"
#include "policy/restore/unread.h"
#include "server/daemon/restore/outage.h"
#include "server/daemon/restore/writer_internal.h"
#include "server/node/backup/records.h"
#include "server/node/restore/fence.h"
#include "server/node/restore/records.h"
#include "storage/backup/commit.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/object.h"
#include "storage/backup/rules.h"
#include "storage/backup/store_memory.h"
#include "tests/unit/replication/meta_apply.h"
#include "wire/alias.h"
#include "wire/large.h"
#include "wire/subject.h"

enum { KEYS = 3, CUT = 200, APPLICATION_VERSION = 9000, RUNNING_UPLOAD = 2 };
static const char *const names[KEYS] = { "a", "b", "c" };

static struct fixture {
	struct backup_memory memory;
	struct backup_access access;
	struct cluster_map *map;
	struct buffer *rules;
	struct restore_job job;
	uint64_t versions[KEYS], clock; /* Version 0: the key is absent. Every value is "old". */
	void (*before_write)(void);	/* Runs once, before the first transaction. */
	void (*on_flush)(void);		/* Runs once, when a node is asked to store its exclusions. */
	enum dom_status flush_status;
	enum dom_status write_failure;	   /* Of every transaction, unless it is DOM_OK. */
	char excluded_in[POLICY_NAME_MAX]; /* The policy that exclusions count for; empty means all. */
	bool rebound;			   /* Transactions meet another policy until the job fetches the map. */
	uint64_t open_ticket;		   /* The only one that admits a write. */
	uint64_t silent_node;		   /* It registers tickets, and answers nothing else in time. */
	uint64_t only_node;		   /* If not 0, no other node stores its exclusions in time. */
	unsigned flushes, openings;
	uint64_t leader;	    /* The node that leads every shard, or 0. */
	unsigned elected_after;	    /* Flushes. */
	uint8_t registration[1024]; /* The leader's answer. */
	bool was_written[KEYS];
	const char *named_policy; /* By the last request. */
	bool chunk_comes_first;	  /* In the backup, before its manifest. */
	unsigned reads;
	unsigned calls, outage_from, outage_calls; /* Of the store. */
	bool cancels_in_outage;
	char cause[RESTORE_CAUSE_MAX]; /* As it was shown at the last failed call. */
	bool has_large_value;	       /* Of key c, with one chunk. */
	bool chunk_is_gone;
	char large_writes[8]; /* In order: c for a chunk, m for the manifest, r for the release of a lease. */
	bool models_alias;    /* All requests are for these two rows: */
	uint64_t text_version, index_version;
	struct bytes index_value;
	uint8_t index_bytes[ALIAS_ENTRY_SIZE_MAX];
	struct subject_marker marker; /* Of every subject; state 0: there is none. */
	uint8_t marker_bytes[SUBJECT_MARKER_SIZE];
	uint64_t leaderless; /* A policy whose shards the leader does not lead. */
	bool disks_are_full, is_locked;
	const char *recorded;	       /* The key that a shard has an erasure record of, or NULL. */
	uint64_t recorder;	       /* The node that has it. */
	const char *in_other_target;   /* The same for an ancestor's, in target 2. */
	bool other_is_damaged;	       /* That target also has a damaged batch. */
	enum dom_status target_status; /* Of the requests for that target. */
	uint64_t unreadable_node;      /* It cannot read its shards' records. */
	unsigned pages, imports;
	uint8_t records[RECORDS_STEP_SIZE_MAX];
	struct restore_port port; /* For the tests that drive a part of the machine. */
} f;

struct dom_call {
	enum dom_status status;
	uint64_t version;
	dom_bytes value;
};

static dom_call *answer(enum dom_status status, uint64_t version, struct bytes value)
{
	dom_call *call = malloc(sizeof(*call));

	assert_non_null(call);
	*call = (dom_call){ status, version, { value.data, value.size } };
	return call;
}

static uint64_t *version_of(struct bytes key)
{
	return &f.versions[*(const char *)key.data - 'a'];
}

static void note_large_write(const struct txn_part *part)
{
	char *end = f.large_writes + strnlen(f.large_writes, sizeof(f.large_writes) - 2);
	struct large_key row;

	assert_false(large_key_decode(part->key, &row) && row.upload == RUNNING_UPLOAD);
	if (part->large)
		*end = 'm';
	else if (large_row_of(part->key) == LARGE_ROW_CHUNK)
		*end = 'c';
	else if (large_row_of(part->key) == LARGE_ROW_LEASE && part->kind == TXN_DELETE)
		*end = 'r';
}

static dom_call *transact(struct bytes packed, uint64_t ticket)
{
	struct unpacker parts;
	struct txn_part part;

	if (f.before_write != NULL)
		f.before_write();
	f.before_write = NULL;
	if (f.write_failure != DOM_OK)
		return answer(f.write_failure, 0, bytes_text(""));
	if (f.rebound)
		return answer(DOM_POLICY_MISMATCH, 0, bytes_text(""));
	if (ticket != f.open_ticket)
		return answer(DOM_ACCESS_DENIED, 0, bytes_text(""));
	for (unpack_init(&parts, packed); txn_part_next(&parts, &part);)
		if (part.kind == TXN_EXPECT && part.version != *version_of(part.key))
			return answer(DOM_CONFLICT, 0, bytes_text(""));
	f.clock++;
	for (unpack_init(&parts, packed); txn_part_next(&parts, &part);) {
		note_large_write(&part);
		f.was_written[version_of(part.key) - f.versions] = true;
		if (part.kind != TXN_EXPECT && !key_is_internal(part.key))
			*version_of(part.key) = part.kind == TXN_PUT ? f.clock : 0;
	}
	return answer(DOM_OK, f.clock, bytes_text(""));
}

/* Here `before_write` runs before the first write of the index row. */
static dom_call *serve_alias(const struct restore_call *request)
{
	uint64_t *version = request->directory != 0 ? &f.index_version : &f.text_version;
	struct txn_part expected = { 0 }, written = { 0 };
	struct unpacker parts;

	if (request->operation != OPERATION_TXN)
		return answer(*version != 0 ? DOM_OK : DOM_NOT_FOUND, *version, f.index_value);
	if (request->directory != 0 && f.before_write != NULL) {
		f.before_write();
		f.before_write = NULL;
	}
	unpack_init(&parts, request->value);
	assert_true(txn_part_next(&parts, &expected) && txn_part_next(&parts, &written));
	if (expected.version != *version)
		return answer(DOM_CONFLICT, *version, bytes_text(""));
	*version = written.kind == TXN_PUT ? ++f.clock : 0;
	if (request->directory != 0 && written.kind == TXN_PUT)
		f.index_value =
			bytes_of(memcpy(f.index_bytes, written.value.data, written.value.size), written.value.size);
	return answer(DOM_OK, f.clock, bytes_text(""));
}

dom_call *client_restore_call(dom_client *client, const struct restore_call *request)
{
	(void)client;
	f.named_policy = request->policy;
	if (f.models_alias)
		return serve_alias(request);
	if (request->directory != 0 && f.marker.state == 0)
		return answer(DOM_NOT_FOUND, 0, bytes_text(""));
	if (request->directory != 0)
		return answer(DOM_OK, 1, subject_marker_encode(&f.marker, f.marker_bytes));
	if (request->operation == OPERATION_TXN)
		return transact(request->value, request->ticket);
	if (key_is_internal(request->key))
		return answer(f.chunk_is_gone ? DOM_NOT_FOUND : DOM_OK, f.text_version, bytes_text(""));
	const uint64_t version = *version_of(request->key);

	f.reads++;
	return answer(version != 0 ? DOM_OK : DOM_NOT_FOUND, version, bytes_text("old"));
}

uint64_t client_restore_home(const dom_call *call)
{
	return call->version;
}

bool client_restore_met_lock(const dom_call *call)
{
	(void)call;
	return f.is_locked;
}

dom_call *client_map_of(dom_client *client, uint64_t node, uint32_t timeout_ms)
{
	(void)client, (void)timeout_ms;
	assert_int_equal(node, f.job.gate.node);
	f.rebound = false;
	return answer(DOM_OK, 0, buffer_bytes(f.rules));
}

static struct bytes registration_of_leader(void)
{
	struct packer packer;

	pack_init(&packer, f.registration, sizeof(f.registration));
	pack_u64(&packer, 1);
	for (uint32_t i = 0; i < f.map->shard_count; i++) {
		if (f.map->shards[i].policy == f.leaderless)
			continue;
		pack_u64(&packer, f.map->shards[i].id);
		pack_u64(&packer, f.map->shards[i].range_epoch);
	}
	assert_false(packer.overflow);
	return pack_result(&packer);
}

static const struct exclusion_origin ancestor = { "old secret", true, "old cluster" };

static void pack_record(const char *key, struct exclusion_origin origin, struct packer *packer)
{
	const struct exclusion item = { .kind = EXCLUSION_KEY,
		.hash = hash_keyed(bytes_text(key), origin.hash_secret),
		.version = CUT + 1,
		.origin = origin };

	erasure_record_pack(&(struct exclusion_record){ .item = item }, bytes_text(""), packer);
}

/* The recorder leads shard 1, whose record has position 7. An import takes two requests. */
static dom_call *serve_records(uint64_t node, struct bytes body)
{
	struct unpacker request;
	struct packer packer;

	unpack_init(&request, body);
	const uint8_t kind = unpack_u8(&request);
	const uint64_t id = unpack_u64(&request);
	const bool of_other = kind != RECORDS_OF_SHARDS && kind != RECORDS_IMPORT && id == 2;

	if (kind == RECORDS_OF_SHARDS && node == f.unreadable_node)
		return answer(DOM_INVALID, 0, bytes_text(""));
	if (kind == RECORDS_IMPORT)
		return answer(DOM_OK, 0, bytes_of(++f.imports % 2 == 0 ? "\1" : "", 1));
	if (of_other && kind != RECORDS_OF_OBJECTS)
		return answer(f.target_status, 0, bytes_text(kind == RECORDS_LIST_TARGET ? "16 bytes, an ID." : ""));
	if (!of_other &&
		(kind != RECORDS_OF_SHARDS || node != f.recorder || f.recorded == NULL || !unpack_end(&request)))
		return answer(DOM_OK, 0, bytes_text(""));
	pack_init(&packer, f.records, sizeof(f.records));
	if (of_other) {
		pack_u8(&packer, f.other_is_damaged);
		pack_record(f.in_other_target, ancestor, &packer);
	} else {
		pack_u64(&packer, 2);
		pack_u64(&packer, 1);
		pack_u64(&packer, 7);
		pack_record(f.recorded, exclusion_origin_of(f.map), &packer);
	}
	f.pages++;
	return answer(DOM_OK, 0, pack_result(&packer));
}

dom_call *client_admin(dom_client *client, uint64_t node, const char *verb, struct bytes body, uint32_t timeout_ms)
{
	struct unpacker unpacker;

	(void)client, (void)timeout_ms;
	if (strcmp(verb, RESTORE_VERB_TICKET) == 0) {
		unpack_init(&unpacker, body);
		const uint64_t ticket = unpack_u64(&unpacker);

		if (unpack_u64(&unpacker) != 0) {
			assert_int_not_equal(node, f.silent_node);
			f.open_ticket = ticket;
			f.openings++;
		} else if (node == f.leader && f.flushes >= f.elected_after) {
			return answer(DOM_OK, 0, registration_of_leader());
		}
		return answer(DOM_OK, 0, bytes_text("8 bytes."));
	}
	if (strcmp(verb, RESTORE_VERB_RECORDS) == 0)
		return serve_records(node, body);
	if (strcmp(verb, RESTORE_VERB_SPACE) == 0)
		return answer(DOM_OK, 0, bytes_text(f.disks_are_full ? "1" : ""));
	f.flushes++;
	if (f.on_flush != NULL)
		f.on_flush();
	f.on_flush = NULL;
	if (f.only_node != 0 && node != f.only_node)
		return answer(DOM_TIMED_OUT, 0, bytes_text(""));
	return answer(node == f.silent_node ? DOM_TIMED_OUT : f.flush_status, 0, bytes_text(""));
}

enum dom_status dom_call_wait(dom_call *call)
{
	return call->status;
}

const char *dom_call_message(const dom_call *call)
{
	(void)call;
	return "";
}

struct bytes client_restore_value(const dom_call *read)
{
	return bytes_of(read->value.data, read->value.size);
}

bool dom_call_is_large(const dom_call *call, size_t row)
{
	(void)call, (void)row;
	return false;
}

uint64_t dom_call_version(const dom_call *call, size_t row)
{
	(void)row;
	return call->version;
}

int64_t dom_call_expires_ms(const dom_call *call, size_t row)
{
	(void)call, (void)row;
	return 0;
}

void dom_call_free(dom_call *call)
{
	free(call);
}

/* And a chunk of another upload, which was still running. */
static void add_large_value(struct backup_writer *writer, struct bytes key)
{
	uint8_t value[LARGE_MANIFEST_SIZE], chunk_key[LARGE_KEY_SIZE];
	const struct backup_record manifest = { .kind = BACKUP_RECORD_PUT,
		.hash = hash_key(key),
		.version = 1,
		.key = key,
		.value = large_manifest_encode(&(struct large_manifest){ 1, 1, LARGE_CHUNK_SIZE, 0 }, value),
		.large = true };
	struct backup_record chunk = manifest;

	chunk.large = false;
	if (!f.chunk_comes_first)
		backup_writer_add(writer, &manifest);
	for (uint64_t upload = 1; upload <= RUNNING_UPLOAD; upload++) {
		chunk.key = large_key_encode(&(struct large_key){ key, LARGE_ROW_CHUNK, upload, 0 }, chunk_key);
		backup_writer_add(writer, &chunk);
	}
	if (f.chunk_comes_first)
		backup_writer_add(writer, &manifest);
}

static void back_up(void)
{
	const struct backup_chunk chunk = { .base = 1, .rect = { 0, UINT64_MAX, CUT, CUT }, .to = BACKUP_CURSOR_END };
	struct backup_manifest manifest = { .id = 1, .cut = CUT, .policy_count = 1, .rules = buffer_ref(f.rules) };
	struct backup_writer *writer = backup_writer_new();
	const struct backup_salt salt = { { 1 } };
	struct backup_error error;
	struct bytes object;

	manifest.policies = calloc(1, sizeof(*manifest.policies));
	manifest.policies->stream = (struct backup_stream_id){ .policy = "default", .number = 1 };
	const struct backup_name name = backup_name_chunk(&manifest.policies->stream, &chunk);

	backup_writer_begin(writer, &f.access.policy, &salt);
	for (unsigned i = 0; i < (f.has_large_value ? KEYS - 1 : KEYS); i++)
		backup_writer_add(writer, &(struct backup_record){ .kind = BACKUP_RECORD_PUT,
						  .hash = hash_key(bytes_text(names[i])),
						  .version = 1,
						  .key = bytes_text(names[i]),
						  .value = bytes_text("old") });
	if (f.has_large_value)
		add_large_value(writer, bytes_text(names[KEYS - 1]));
	assert_int_equal(backup_writer_finish(writer, name.text, &object, &error), STATUS_OK);
	assert_int_equal(backup_store_put(f.access.store, name.text, object, &error), STATUS_OK);
	assert_int_equal(backup_commit(f.access.store, &f.access.catalog, &salt, &manifest, &error), STATUS_OK);
	backup_writer_free(writer);
	backup_manifest_clear(&manifest);
}

static int set_up(void **state)
{
	f = (struct fixture){ .map = ruled(),
		.clock = CUT,
		.has_large_value = *state != NULL,
		.chunk_comes_first = *state == &f.chunk_comes_first };
	f.map->feature_level = FEATURE_NEWEST;
	f.recorder = f.map->nodes[0].id;
	f.map->backup.targets[f.map->backup.target_count++] = (struct backup_target){
		.id = 1, .name = "main", .url = "file:///main", .place = f.map->nodes[0].place, .revision = 1
	};
	f.rules = backup_rules_encode(f.map);
	f.access.store = backup_memory_open(&f.memory);
	back_up();
	f.job = (struct restore_job){ .access = &f.access,
		.place = f.map->nodes[0].place,
		.target = f.map->backup.targets[0].id,
		.dir = "/tmp/test_restore_run.XXXXXX",
		.gate = { PTHREAD_MUTEX_INITIALIZER, (dom_client *)&f, f.map->nodes[0].id },
		.request = { .id = 1,
			.mode = RESTORE_WRITE,
			.source = { .target = "main", .policy = "default", .backup = 1, .version = CUT } } };
	f.port.io = restore_job_io(&f.job);
	assert_non_null(mkdtemp(f.job.dir));
	snprintf(f.job.scratch, sizeof(f.job.scratch), "%.40s/changes", f.job.dir);
	snprintf(f.job.exclusion_scratch, sizeof(f.job.exclusion_scratch), "%.40s/exclusions", f.job.dir);
	return disk_make_dir(f.job.scratch) != STATUS_OK || disk_make_dir(f.job.exclusion_scratch) != STATUS_OK;
}

static int remove_scratch(const char *dir)
{
	char shards[80];

	snprintf(shards, sizeof(shards), "%.60s/shards", dir);
	(void)remove(shards);
	return remove(dir);
}

static int tear_down(void **state)
{
	(void)state;
	backup_store_close(f.access.store);
	backup_memory_clear(&f.memory);
	buffer_unref(f.rules);
	free(f.map);
	return restore_file_remove(&f.job) == STATUS_IO || remove_scratch(f.job.scratch) != 0 ||
	       remove_scratch(f.job.exclusion_scratch) != 0 || remove(f.job.dir) != 0;
}

static void exclude_a_and_b(void)
{
	const struct backup_salt salts[EXCLUSION_COPIES] = { { { 2 } }, { { 3 } } };
	struct exclusion items[2];
	struct exclusion_batch batch = { .items = items, .count = 2 };
	struct backup_error error;

	memcpy(batch.hash_secret, f.map->hash_secret, sizeof(batch.hash_secret));
	for (unsigned i = 0; i < batch.count; i++) {
		items[i] = (struct exclusion){ .kind = EXCLUSION_KEY,
			.hash = hash_keyed(bytes_text(names[i]), batch.hash_secret),
			.version = CUT + 1 };
		memcpy(items[i].policy, f.excluded_in, sizeof(items[i].policy));
	}
	assert_int_equal(exclusion_batch_put(f.access.store, &f.access.catalog, salts, &batch, &error), STATUS_OK);
}

static void run_to(enum restore_state expected)
{
	(void)restore_run(&f.job);
	if (f.job.progress.state != expected)
		fail_msg("the job ended in state %u: %s", f.job.progress.state, f.job.progress.cause);
}

/* The nodes note the names, and hold the exclusions until they are asked to store them. */
static void erase_a_and_b(void)
{
	f.open_ticket = 0;
	f.on_flush = exclude_a_and_b;
}

static void test_keys_that_are_erased_meanwhile_are_never_written(void **state)
{
	(void)state;
	f.before_write = erase_a_and_b;
	run_to(RESTORE_COMPLETE);
	assert_true(!f.was_written[0] && !f.was_written[1] && f.versions[2] != 0);
	assert_int_equal(f.job.progress.counts[RESTORE_EXCLUDED], 2);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], 1);
	assert_int_equal(f.openings, 2 * f.map->node_count);
}

/* The erasure did not poll the new policy's leader, so that one still takes the ticket. */
static void erase_a_and_b_and_rebind(void)
{
	exclude_a_and_b();
	f.rebound = true;
}

static void test_erased_keys_do_not_follow_a_later_rebind(void **state)
{
	(void)state;
	f.before_write = erase_a_and_b_and_rebind;
	run_to(RESTORE_COMPLETE);
	assert_true(!f.was_written[0] && !f.was_written[1] && f.versions[2] != 0);
}

static void test_a_key_that_an_application_wrote_stays(void **state)
{
	(void)state;
	f.versions[1] = APPLICATION_VERSION;
	f.before_write = erase_a_and_b;
	run_to(RESTORE_COMPLETE);
	assert_true(f.versions[0] == 0 && f.versions[1] == APPLICATION_VERSION);
}

static void test_an_exclusion_that_a_node_still_holds_counts(void **state)
{
	(void)state;
	f.on_flush = exclude_a_and_b;
	run_to(RESTORE_COMPLETE);
	assert_true(!f.was_written[0] && !f.was_written[1] && f.versions[2] != 0 && f.reads == 0);
}

static void test_a_node_that_has_not_stored_its_exclusions_gets_no_ticket(void **state)
{
	(void)state;
	f.silent_node = f.map->nodes[1].id;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.openings, f.map->node_count - 1);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_a_target_that_takes_no_exclusions_stops_the_job(void **state)
{
	(void)state;
	f.flush_status = DOM_INVALID;
	run_to(RESTORE_FAILED);
	assert_non_null(strstr(f.job.progress.cause, "cannot store exclusions"));
	assert_int_equal(f.clock, CUT);
}

static void encode_map(void)
{
	buffer_unref(f.rules);
	f.rules = backup_rules_encode(f.map);
}

static void end_ticket(void)
{
	f.open_ticket = 0;
}

static void test_a_shards_record_counts_for_a_read_only_target(void **state)
{
	(void)state;
	f.map->backup.targets[0].read_only = true;
	encode_map();
	f.recorded = "a";
	f.before_write = end_ticket;
	run_to(RESTORE_COMPLETE);
	assert_true(!f.was_written[0] && f.versions[1] != 0 && f.flushes == 0);
	assert_int_equal(f.openings, 2 * f.map->node_count);
	assert_int_equal(f.pages, 1);
}

static void test_a_node_whose_records_are_unread_gets_no_ticket(void **state)
{
	(void)state;
	f.unreadable_node = f.silent_node = f.map->nodes[1].id;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.flushes, f.map->node_count - 1);
}

static void add_ancestors_target(void)
{
	struct backup_target *other = &f.map->backup.targets[f.map->backup.target_count++];

	*other = (struct backup_target){
		.id = 2, .name = "other", .url = "file:///other", .place = f.map->nodes[0].place, .revision = 1
	};
	memcpy(f.map->lineage.at[f.map->lineage.count++].cluster, ancestor.cluster, sizeof(ancestor.cluster));
	encode_map();
	f.in_other_target = "b";
}

static void test_another_targets_record_is_obeyed_and_kept(void **state)
{
	(void)state;
	add_ancestors_target();
	run_to(RESTORE_COMPLETE);
	assert_true(f.versions[0] != 0 && !f.was_written[1]);
	assert_int_equal(f.imports, 2);
}

static void test_a_dry_run_imports_no_record(void **state)
{
	(void)state;
	add_ancestors_target();
	f.job.request.mode = RESTORE_COMPARE;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_EXCLUDED], 1);
	assert_int_equal(f.imports, 0);
}

static void test_another_target_that_does_not_answer_is_left_out(void **state)
{
	(void)state;
	add_ancestors_target();
	f.target_status = DOM_TIMED_OUT;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_a_job_names_the_target_that_it_left_out(void **state)
{
	(void)state;
	add_ancestors_target();
	f.target_status = DOM_TIMED_OUT;
	run_to(RESTORE_COMPLETE);
	assert_string_equal(restore_unread_names(&f.job.progress), "other");
}

static void test_a_damaged_batch_in_another_target_is_named_and_hides_no_other(void **state)
{
	(void)state;
	add_ancestors_target();
	f.other_is_damaged = true;
	run_to(RESTORE_COMPLETE);
	assert_false(f.was_written[1]);
	assert_string_equal(restore_unread_names(&f.job.progress), "other");
}

static void test_unread_targets_follow_a_long_cause(void **state)
{
	char name[BACKUP_TARGET_NAME_MAX] = "";
	const char *targets[BACKUP_TARGETS_MAX];
	struct restore_progress progress = { 0 };

	(void)state;
	memset(name, 'n', sizeof(name) - 1);
	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++)
		targets[i] = name;
	memset(progress.cause, 'c', sizeof(progress.cause) - 1);
	assert_null(restore_unread_names(&progress));
	restore_unread_add(&progress, targets, BACKUP_TARGETS_MAX);
	assert_int_equal(progress.cause[0], 'c');
	assert_memory_equal(restore_unread_names(&progress), name, strlen(name));
	assert_string_equal(strrchr(progress.cause, ' '), " ...");
}

static void confine_policies_to_eu(void)
{
	for (uint32_t i = 0; i < f.map->policy_count; i++)
		f.map->policies[i].store_in = policy_of("any", "eu", 3, SPREAD_REGION).store_in;
	for (struct map_shard *shard = f.map->shards; shard < f.map->shards + f.map->shard_count; shard++)
		for (unsigned i = 0; i < shard->replica_count; i++)
			shard->replicas[i].node = f.map->nodes[2 * i].id;
}

static void test_records_from_outside_the_policy_and_its_target_do_not_count(void **state)
{
	const struct map_node *outsider = map_node_by_place(f.map, "us/us-east-1/a/n7");

	(void)state;
	confine_policies_to_eu();
	f.recorder = outsider->id;
	f.recorded = "a";
	add_ancestors_target();
	f.map->backup.targets[1].place = outsider->place;
	encode_map();
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
	assert_int_equal(f.openings, f.map->node_count);
	assert_int_equal(f.imports, 0);
	assert_null(restore_unread_names(&f.job.progress));
}

static enum status fail_in_outage(void *arg, enum backup_call call, const char *name)
{
	(void)arg, (void)call, (void)name;
	if (++f.calls < f.outage_from || f.outage_calls == 0) {
		f.flush_status = DOM_OK;
		return STATUS_OK;
	}
	f.outage_calls--;
	pthread_mutex_lock(&f.job.gate.lock);
	memcpy(f.cause, restore_outage_progress(&f.job).cause, sizeof(f.cause));
	pthread_mutex_unlock(&f.job.gate.lock);
	f.job.gate.stop = f.job.cancelled = f.cancels_in_outage;
	return STATUS_CANNOT_CONNECT;
}

static uint64_t paused_ns;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names. */
uint64_t __real_clock_boot_ns(void);
uint64_t __wrap_clock_boot_ns(void);
uint64_t __wrap_clock_boot_ns(void)
{
	return __real_clock_boot_ns() + paused_ns;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Makes the job's pauses free. */
int usleep(useconds_t us) /* NOLINT(readability-inconsistent-declaration-parameter-name): libc's is reserved. */
{
	paused_ns += (uint64_t)us * 1000;
	return 0;
}

static void test_a_job_waits_out_an_outage_at_any_call(void **state)
{
	(void)state;
	f.memory.fault = fail_in_outage;
	for (f.outage_from = 1; f.outage_calls == 0; f.outage_from++) {
		memset(f.versions, 0, sizeof(f.versions));
		f.job.progress = (struct restore_progress){ 0 };
		f.calls = 0;
		f.outage_calls = 3;
		run_to(RESTORE_COMPLETE);
		assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
		assert_string_equal(restore_outage_progress(&f.job).cause, "");
	}
	assert_true(f.outage_from > 4);
	assert_non_null(strstr(f.cause, "waiting for target main: "));
}

static void test_a_job_that_waits_can_be_cancelled(void **state)
{
	(void)state;
	f.memory.fault = fail_in_outage;
	f.outage_calls = 100;
	f.cancels_in_outage = true;
	run_to(RESTORE_CANCELLED);
	assert_int_equal(f.outage_calls, 99);
}

static void test_a_check_does_not_wait_for_a_target_that_it_never_reached(void **state)
{
	(void)state;
	f.memory.fault = fail_in_outage;
	f.outage_calls = 2;
	f.job.request.mode = RESTORE_CHECK;
	run_to(RESTORE_FAILED);
}

static void begin_outage(void)
{
	f.flush_status = DOM_INVALID;
	f.outage_calls = 2;
}

static void test_a_ticket_waits_until_the_nodes_can_store_their_exclusions(void **state)
{
	(void)state;
	f.memory.fault = fail_in_outage;
	f.on_flush = begin_outage;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.outage_calls, 0);
}

static enum status count_entry(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	(void)entry, (void)error;
	++*(size_t *)arg;
	return STATUS_OK;
}

/* Fails after it has shown every object. */
static enum status list_and_fail(struct backup_store *store, const char *prefix, const char *after,
	backup_entry_fn *visit, void *arg, struct backup_error *error)
{
	const enum status status = backup_store_list_after(store->wrapped, prefix, after, visit, arg, error);

	return f.calls++ < 2 ? backup_fail(error, STATUS_CANNOT_CONNECT, "down") : status;
}

static void test_a_repeated_listing_shows_each_object_once(void **state)
{
	struct backup_store failing = { .ops = &(struct backup_store_ops){ .list = list_and_fail },
		.wrapped = f.access.store };
	struct backup_error error;
	size_t count = 0;

	(void)state;
	f.job.access = &(struct backup_access){ .store = &failing };
	struct backup_store *store = restore_outage_store_open(&f.job);

	assert_int_equal(backup_store_list(store, "", count_entry, &count, &error), STATUS_OK);
	assert_true(f.calls == 3 && count == f.memory.count);
	backup_store_close(store);
}

static void publish_map(void)
{
	buffer_unref(f.rules);
	f.rules = backup_rules_encode(f.map);
}

static void test_a_read_only_target_gets_no_flush(void **state)
{
	(void)state;
	f.map->backup.targets[0].read_only = true;
	publish_map();
	run_to(RESTORE_COMPLETE);
	assert_true(f.flushes == 0 && f.job.progress.counts[RESTORE_WRITTEN] == KEYS);
}

static void test_full_disks_end_a_job_before_its_first_write(void **state)
{
	(void)state;
	f.disks_are_full = true;
	run_to(RESTORE_FAILED);
	assert_non_null(strstr(f.job.progress.cause, "the disk is full on node "));
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], 0);
}

static void test_a_job_with_nothing_to_write_needs_no_space(void **state)
{
	(void)state;
	f.disks_are_full = true;
	f.write_failure = DOM_NO_MEMORY;
	for (unsigned i = 0; i < KEYS; i++)
		f.versions[i] = APPLICATION_VERSION;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], 0);
}

/* Each key becomes a subject that is restored to policy default, and that may have moved to policy eu. */
static void add_another_home(void)
{
	struct map_binding *binding = &f.map->bindings[map_binding_of(f.map, bytes_text("a")) - f.map->bindings];

	binding->subject = SUBJECT_BY_KEY;
	binding->directory = binding->among[0] = binding->policy;
	binding->among[1] = map_policy_by_name(f.map, "eu")->id;
	binding->among_count = 2;
	binding->policy = 0;
	f.leader = f.map->nodes[1].id;
	publish_map();
}

static void test_subjects_are_refused_while_another_home_is_down(void **state)
{
	(void)state;
	add_another_home();
	f.silent_node = f.leader;
	run_to(RESTORE_COMPLETE);
	assert_true(f.job.progress.counts[RESTORE_REFUSED] == KEYS && f.clock == CUT);
	assert_true(restore_held_back(&f.job.progress));
	assert_non_null(strstr(f.job.progress.cause, "are waiting"));
	assert_in_range(f.flushes / f.map->node_count, 2, 10); /* Only the first row waits. */

	f.job.progress = (struct restore_progress){ 0 };
	f.job.request.skips_lost_exclusions = true;
	f.silent_node = 0;
	f.leaderless = map_policy_by_name(f.map, "eu")->id;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_subjects_wait_for_an_election_in_another_home(void **state)
{
	(void)state;
	add_another_home();
	f.elected_after = 3 * f.map->node_count;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.flushes, f.elected_after + f.map->node_count);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_a_leader_of_another_range_does_not_count(void **state)
{
	(void)state;
	add_another_home();
	for (uint32_t i = 0; i < f.map->shard_count; i++)
		f.map->shards[i].range_epoch++;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_REFUSED], KEYS);
}

static void test_level_2_needs_a_quorum_of_each_home(void **state)
{
	(void)state;
	f.map->feature_level = FEATURE_BACKUP;
	add_another_home();
	for (uint32_t i = 0; i < f.map->shard_count; i++)
		if (f.map->shards[i].policy == map_policy_by_name(f.map, "eu")->id)
			f.only_node = f.map->shards[i].replicas[0].node;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_REFUSED], KEYS);

	f.job.progress = (struct restore_progress){ 0 };
	f.silent_node = f.only_node;
	f.only_node = 0;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_level_2_has_no_tickets(void **state)
{
	(void)state;
	f.map->feature_level = FEATURE_BACKUP;
	publish_map();
	f.on_flush = exclude_a_and_b;
	run_to(RESTORE_COMPLETE);
	assert_true(f.openings == 0 && !f.was_written[0] && f.versions[2] != 0);
}

static void update_index(uint64_t now)
{
	struct backup_error error;

	assert_int_equal(
		exclusion_index_update(f.access.store, &f.access.catalog, &(struct backup_salt){ { 4 } }, now, &error),
		STATUS_OK);
}

static void remove_object(const char *name)
{
	struct backup_error error;

	assert_int_equal(backup_store_remove(f.access.store, name, &error), STATUS_OK);
}

static void expect_refusal(const char *cause)
{
	f.job.progress = (struct restore_progress){ 0 };
	run_to(RESTORE_FAILED);
	assert_non_null(strstr(f.job.progress.cause, cause));
	assert_int_equal(f.clock, CUT);
}

static void test_a_deleted_exclusion_stops_the_job(void **state)
{
	struct exclusion_object *objects;
	struct backup_error error;
	size_t count;

	(void)state;
	exclude_a_and_b();
	update_index(CUT + 2);
	assert_int_equal(exclusion_objects_list(f.access.store, &objects, &count, &error), STATUS_OK);
	for (unsigned copy = 0; copy < EXCLUSION_COPIES; copy++)
		remove_object(exclusion_object_name(objects[0], copy).text);
	free(objects);
	update_index(CUT + 3);
	expect_refusal("is missing, and so is its copy");
	assert_int_equal(exclusion_index_check(f.access.store, &f.access.catalog, CUT + 1, &error), STATUS_OK);

	f.job.progress = (struct restore_progress){ 0 };
	f.job.request.skips_lost_exclusions = true;
	run_to(RESTORE_COMPLETE);
}

static void test_a_new_index_does_not_hide_a_lost_one(void **state)
{
	struct backup_error error;

	(void)state;
	remove_object("exclusion-index");
	assert_int_equal(exclusion_index_check(f.access.store, &f.access.catalog, CUT, &error), STATUS_OK);
	remove_object("exclusion-index-copy");
	expect_refusal("missing or damaged");
	update_index(CUT + 1);
	expect_refusal("was lost before");
	assert_int_equal(exclusion_index_check(f.access.store, &f.access.catalog, CUT + 1, &error), STATUS_OK);
}

static void test_a_large_value_is_restored_whole_even_after_a_checkpoint(void **state)
{
	(void)state;
	f.job.progress.position = KEYS + 2;
	run_to(RESTORE_COMPLETE);
	assert_string_equal(f.large_writes, "cmr");
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], 1);
}

static void test_a_large_value_without_its_chunks_is_refused(void **state)
{
	(void)state;
	f.chunk_is_gone = true;
	(void)restore_run(&f.job);
	assert_string_equal(f.large_writes, "cr");
	assert_int_equal(f.job.progress.counts[RESTORE_REFUSED], 1);
}

static void test_a_running_upload_is_left_alone(void **state)
{
	(void)state;
	run_to(RESTORE_COMPLETE);
	assert_string_equal(f.large_writes, "cmr");
}

/* The home for a key that was backed up in policy eu, or "" if it is refused. Policy default also allows the US. */
static const char *home_for(struct restore_history history, const char *moved_to, bool has_owners)
{
	const struct policy *eu = map_policy_by_name(f.map, "eu"), *wider = map_policy_by_name(f.map, "default");
	const struct map_binding binding = {
		.subject = SUBJECT_BY_KEY, .among = { eu->id, wider->id }, .among_count = 2
	};
	struct restore_writer writer = { .request = &f.job.request,
		.rules = f.map,
		.map = f.map,
		.origin = eu,
		.progress = &f.job.progress,
		.has_owners = has_owners,
		.closed = has_owners && eu->read_from.count == 0 ? eu->id : 0 };
	const struct restore_row row = { .key = bytes_text("a"), .history = history };
	const struct policy *home = restore_choose_policy(&writer, &binding, false, &row, moved_to);

	return home != NULL ? home->name : "";
}

static void test_a_subject_in_a_wider_home_needs_relocate(void **state)
{
	const struct restore_history found = { .found_home = map_policy_by_name(f.map, "default")->id };

	(void)state;
	assert_string_equal(home_for(found, "", false), "eu");
	assert_string_equal(home_for(found, "default", false), "default");
	f.job.request.relocate = true;
	assert_string_equal(home_for(found, "", false), "default");
}

static void test_owners_follow_only_a_move_that_their_backup_shows(void **state)
{
	const struct restore_history left = { .left = 1, .destination = map_policy_by_name(f.map, "default")->id };

	(void)state;
	assert_string_equal(home_for(left, "default", true), "default");
	assert_string_equal(home_for((struct restore_history){ 0 }, "default", true), "");
	assert_non_null(strstr(f.job.progress.cause, "--relocate"));
}

static void test_keys_of_a_closed_policy_are_not_relocated(void **state)
{
	const struct restore_history found = { .found_home = map_policy_by_name(f.map, "default")->id };

	(void)state;
	f.job.request.relocate = true;
	assert_string_equal(home_for(found, "", true), "default");
	f.map->policies[map_policy_by_name(f.map, "eu") - f.map->policies].read_from.count = 0;
	assert_string_equal(home_for(found, "", true), "eu");
	assert_string_equal(home_for(found, "default", true), "");
	assert_non_null(strstr(f.job.progress.cause, "is closed"));
}

/* The backup's policy is not closed, but its keys are now under a binding that lists a closed policy of its owner. */
static void test_a_closed_home_hides_no_destination_from_its_owner(void **state)
{
	struct policy *closed = &f.map->policies[map_policy_by_name(f.map, "eu") - f.map->policies];
	struct policy *wider = &f.map->policies[map_policy_by_name(f.map, "default") - f.map->policies];
	const struct map_binding binding = { .subject = SUBJECT_BY_KEY,
		.among = { closed->id, wider->id },
		.among_count = 2,
		.default_home = wider->id };
	static struct policy origin;
	struct restore_writer writer = { .request = &f.job.request,
		.rules = f.map,
		.map = f.map,
		.origin = &origin,
		.progress = &f.job.progress,
		.has_owners = true };
	const struct restore_row row = { .key = bytes_text("a") };

	(void)state;
	f.job.request.relocate = true;
	closed->owners.count = 1;
	assert_true(selector_parse(f.map->regions[0].site.place.text, &closed->owners.at[0], NULL));
	origin = *closed;
	strcpy(origin.name, "original");
	assert_ptr_equal(restore_choose_policy(&writer, &binding, false, &row, ""), wider);
	closed->read_from.count = 0;
	assert_null(restore_choose_policy(&writer, &binding, false, &row, ""));
	assert_non_null(strstr(f.job.progress.cause, "home eu is closed"));
	memcpy(origin.name, wider->name, sizeof(origin.name)); /* The policy was deleted, and another got its name. */
	assert_null(restore_choose_policy(&writer, &binding, false, &row, ""));
	wider->owners = closed->owners;
	assert_ptr_equal(restore_choose_policy(&writer, &binding, false, &row, ""), wider);
	assert_true(selector_parse(f.map->regions[1].site.place.text, &wider->owners.at[0], NULL));
	origin.owners = wider->owners; /* Another owner still restores its own home. */
	assert_ptr_equal(restore_choose_policy(&writer, &binding, false, &row, ""), wider);
}

static void end_step(void)
{
	f.port.moment = restore_job_wait(&f.job, f.port.action);
	f.port.action = (struct job_action){ .kind = JOB_CONTINUE };
}

static enum status run_until_idle(struct restore_writer *writer)
{
	enum status status = STATUS_OK;

	while (status == STATUS_OK && restore_writer_is_busy(writer)) {
		end_step();
		status = restore_writer_step(writer);
	}
	return status;
}

static void route_row(struct restore_writer *writer, const struct restore_row *row)
{
	assert_int_equal(restore_route_again(writer, row, false), STATUS_OK);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
}

static enum status flush(struct restore_writer *writer)
{
	restore_writer_flush(writer);
	return run_until_idle(writer);
}

static struct restore_writer *open_writer(void)
{
	static const struct backup_manifest_policy part = { .stream.policy = "default" };
	static struct backup_replay_options replay;
	static struct backup_error error;
	struct restore_writer_options options = { .port = &f.port,
		.node = f.job.gate.node,
		.request = &f.job.request,
		.rules = f.map,
		.target = f.job.target,
		.progress = &f.job.progress,
		.error = &error };
	struct restore_writer *writer;

	replay = (struct backup_replay_options){
		.store = f.access.store, .catalog = &f.access.catalog, .policy = &part, .version = CUT, .rules = f.map
	};
	assert_int_equal(
		backup_exclusions_open(&replay, f.job.exclusion_scratch, &options.exclusions, &error), STATUS_OK);
	end_step();
	writer = restore_writer_new(&options);
	assert_non_null(writer);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
	return writer;
}

static void close_writer(struct restore_writer *writer)
{
	struct backup_exclusions *exclusions = writer->exclusions;

	restore_writer_close(writer);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
	restore_writer_free(writer);
	backup_exclusions_close(exclusions);
}

/* A client of policy eu erased the key there. That must count before the home has vouched for all policies. */
static void test_a_key_is_judged_by_the_home_where_its_subject_was_found(void **state)
{
	struct restore_row row = { .key = bytes_text("a"), .value = bytes_text("old") };

	(void)state;
	snprintf(f.excluded_in, sizeof(f.excluded_in), "eu");
	exclude_a_and_b();
	struct restore_writer *writer = open_writer();

	route_row(writer, &row);
	assert_int_equal(f.job.progress.counts[RESTORE_EXCLUDED], 0);
	row.history.found_home = map_policy_by_name(f.map, "eu")->id;
	route_row(writer, &row);
	assert_int_equal(f.job.progress.counts[RESTORE_EXCLUDED], 1);
	close_writer(writer);
}

static void test_refusals_end_when_the_home_is_back(void **state)
{
	const struct restore_row row = { .key = bytes_text("a"), .value = bytes_text("old") };

	(void)state;
	add_another_home();
	f.silent_node = f.leader;
	struct restore_writer *writer = open_writer();

	route_row(writer, &row);
	assert_int_equal(flush(writer), STATUS_OK);
	f.silent_node = 0;
	writer->gave_up_ns -= 60 * SECOND_NS;
	route_row(writer, &row);
	assert_int_equal(flush(writer), STATUS_OK);
	assert_true(f.job.progress.counts[RESTORE_REFUSED] == 1 && f.job.progress.counts[RESTORE_WRITTEN] == 1);
	close_writer(writer);
}

static const struct subject_marker backed_up = {
	.state = SUBJECT_OPEN, .id = 86400 * SECOND_US << BACKUP_VERSION_SHIFT, .generation = 3
};

/* Restores key a, whose subject had the marker `backed_up`, while policy eu has no leader. */
static bool restores_without_other_home(struct subject_marker today)
{
	const struct backup_row row = { .kind = BACKUP_ROW_KEY,
		.key = bytes_text("a"),
		.value = bytes_text("old"),
		.subject_id = backed_up.id,
		.generation = backed_up.generation };
	const uint64_t *counts = f.job.progress.counts;

	f.leaderless = map_policy_by_name(f.map, "eu")->id;
	f.marker = today;
	f.versions[0] = 0;
	f.job.progress = (struct restore_progress){ 0 };
	struct restore_writer *writer = open_writer();

	assert_int_equal(restore_writer_add(writer, &row), STATUS_OK);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
	assert_int_equal(flush(writer), STATUS_OK);
	close_writer(writer);
	assert_int_equal(counts[RESTORE_WRITTEN] + counts[RESTORE_REFUSED], 1);
	assert_int_equal(f.versions[0] != 0, counts[RESTORE_WRITTEN] == 1 && f.job.request.mode == RESTORE_WRITE);
	assert_int_equal(restore_held_back(&f.job.progress), counts[RESTORE_REFUSED]);
	if (counts[RESTORE_REFUSED] > 0)
		assert_non_null(strstr(f.job.progress.cause, "waiting for policy eu in region"));
	return counts[RESTORE_WRITTEN] == 1;
}

static void test_only_the_backups_open_marker_replaces_another_home(void **state)
{
	struct subject_marker others[] = { { 0 }, backed_up, backed_up, backed_up, backed_up };

	(void)state;
	others[1].id++;
	others[2].generation += 2;
	others[3].state = SUBJECT_ERASING;
	others[4].state = SUBJECT_TOMBSTONE;
	add_another_home();
	for (int mode = RESTORE_COMPARE; mode <= RESTORE_WRITE; mode++) {
		f.job.request.mode = (uint8_t)mode;
		assert_true(restores_without_other_home(backed_up));
		for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
			assert_false(restores_without_other_home(others[i]));
	}
}

/* The backup's rules show the lost node too, so the backup may have copied what the recovery brought back. */
static void test_a_marker_that_may_have_been_recovered_proves_nothing(void **state)
{
	struct map_node *node = &f.map->nodes[2];

	(void)state;
	add_another_home();
	node->lost = true;
	node->state = NODE_DRAINING;
	publish_map();
	assert_false(restores_without_other_home(backed_up));
}

static void test_only_a_lost_node_that_left_after_a_subject_was_created_makes_it_wait(void **state)
{
	struct map_former *former = &f.map->formers[f.map->former_count++];
	const uint64_t created_us = backup_cut_us(backed_up.id);

	(void)state;
	add_another_home();
	*former = (struct map_former){
		.id = f.map->id_next++, .incarnation = 1, .place = f.map->nodes[2].place, .gone_us = created_us
	};
	publish_map();
	assert_false(restores_without_other_home(backed_up));
	former->never_lost = true;
	publish_map();
	assert_true(restores_without_other_home(backed_up));
	former->never_lost = false;
	former->gone_us = created_us - 3600 * SECOND_US;
	publish_map();
	assert_true(restores_without_other_home(backed_up));
}

/* Writes one key, whose first attempt fails after the job has had no success for `stalled_s`. */
static enum status retry_after(unsigned stalled_s, enum dom_status failure)
{
	const struct restore_row row = { .key = bytes_text("a"), .value = bytes_text("old") };
	struct restore_writer *writer = open_writer();

	f.versions[0] = 0;
	f.write_failure = failure;
	route_row(writer, &row);
	restore_send_all_open(writer);
	f.write_failure = DOM_OK;
	writer->success_ns = clock_boot_ns() - stalled_s * SECOND_NS;
	const enum status status = flush(writer);

	snprintf(f.cause, sizeof(f.cause), "%.*s", (int)sizeof(f.cause) - 1, writer->error->text);
	close_writer(writer);
	return status;
}

static void test_a_job_fails_soon_if_its_policy_is_down(void **state)
{
	(void)state;
	f.leader = f.map->nodes[0].id;
	assert_int_equal(retry_after(11, DOM_BUSY), STATUS_OK);
	f.leader = 0;
	assert_int_equal(retry_after(11, DOM_TIMED_OUT), STATUS_OK);
	assert_int_equal(retry_after(11, DOM_BUSY), STATUS_QUORUM_UNAVAILABLE);
	assert_int_equal(retry_after(11, DOM_QUORUM_UNAVAILABLE), STATUS_OK);
	f.is_locked = true;
	assert_int_equal(retry_after(11, DOM_QUORUM_UNAVAILABLE), STATUS_QUORUM_UNAVAILABLE);
	f.only_node = f.map->nodes[0].id;
	assert_int_equal(retry_after(0, DOM_TIMED_OUT), STATUS_OK);
	assert_int_equal(retry_after(11, DOM_TIMED_OUT), STATUS_QUORUM_UNAVAILABLE);
	assert_non_null(strstr(f.cause, "has no quorum"));
	assert_non_null(strstr(f.cause, "region"));
}

static void move_subject_away(void)
{
	f.open_ticket = 0;
	f.marker.state = 0;
}

static void test_a_marker_counts_only_for_its_ticket(void **state)
{
	(void)state;
	add_another_home();
	f.before_write = move_subject_away;
	assert_false(restores_without_other_home(backed_up));
}

static void test_a_closed_home_holds_nothing_back(void **state)
{
	struct policy *closed = &f.map->policies[map_policy_by_name(f.map, "eu") - f.map->policies];
	struct backup_error error;
	struct shard_positions none = { 0 };
	struct ticket_round round = { &f.port, f.map, f.job.target, &error, .positions = &none, &f.job.request.source,
		.ticket.id = 1 };

	(void)state;
	add_another_home();
	f.silent_node = f.leader;
	closed->owners.count = 1;
	assert_true(selector_parse(f.map->regions[0].site.place.text, &closed->owners.at[0], NULL));
	closed->read_from.count = 0;
	for (; round.stage != ROUND_ENDED; end_step())
		assert_int_equal(ticket_round_continue(&round), STATUS_OK);
	assert_int_not_equal(round.ticket.uncollected_count, 0);
	for (size_t i = 0; i < round.ticket.uncollected_count; i++)
		assert_int_not_equal(round.ticket.uncollected[i].policy, closed->id);
	free(round.ticket.uncollected);
}

static void test_a_request_for_a_subject_names_its_home(void **state)
{
	struct restore_writer writer = { .port = &f.port, .map = f.map };
	struct restore_calls calls = { 0 };
	const struct restore_route route = { .policy = map_policy_by_name(f.map, "eu")->id };

	(void)state;
	restore_start_call(&writer, &calls, &route, 0,
		(struct restore_call){ .operation = OPERATION_GET, .key = bytes_text("a") });
	assert_true(restore_awaits(&f.port, &calls));
	end_step();
	restore_calls_clear(&f.port, &calls);
	assert_non_null(f.named_policy);
	assert_string_equal(f.named_policy, "eu");
}

static void test_a_dry_run_refuses_what_the_restore_does(void **state)
{
	struct policy *then = (struct policy *)map_policy_by_name(f.map, "default");
	const struct policy today = *then;

	(void)state;
	then->store_in = map_policy_by_name(f.map, "eu")->store_in;
	publish_map();
	back_up();
	*then = today;
	publish_map();
	for (int mode = RESTORE_COMPARE; mode <= RESTORE_WRITE; mode++) {
		f.job.request.mode = (uint8_t)mode;
		f.job.progress = (struct restore_progress){ 0 };
		run_to(RESTORE_COMPLETE);
		assert_int_equal(f.job.progress.counts[RESTORE_REFUSED], KEYS);
	}
	assert_true(f.reads == 0 && f.clock == CUT);
}

/* Runs one alias until it is counted or must be routed again. */
static struct alias_outcome restore_an_alias(void (*meanwhile)(void))
{
	struct restore_writer writer = {
		.port = &f.port, .request = &f.job.request, .progress = &f.job.progress, .map = f.map, .ticket.id = 1
	};
	struct map_binding *binding = (struct map_binding *)map_binding_of(f.map, bytes_text("a"));
	const struct restore_route route = { .policy = binding->policy, .hash.low = 1 };
	struct alias_outcome outcome = { .next = ALIAS_SENT };
	struct restore_batch *batch = NULL;
	uint8_t key[LARGE_KEY_SIZE];
	const struct txn_part text = alias_row_part(TXN_PUT, bytes_text("a@b"), bytes_text("a"), key);

	f.models_alias = true;
	f.before_write = meanwhile;
	binding->subject = SUBJECT_BY_KEY;
	binding->directory = binding->policy;
	list_init(&writer.sent);
	assert_int_equal(
		restore_alias_start(&writer, &route, &(struct restore_row){ .key = text.key, .value = text.value }),
		STATUS_OK);
	while (outcome.next == ALIAS_SENT) {
		batch = LIST_ENTRY(list_pop_front(&writer.sent), struct restore_batch, link);
		assert_true(restore_awaits(&f.port, &batch->calls));
		end_step();
		outcome = restore_alias_continue(&writer, batch);
		if (outcome.next == ALIAS_READ_AGAIN)
			outcome = restore_alias_read(&writer, batch);
	}
	restore_batch_free(&writer, batch);
	return outcome;
}

static void claim_for_another(void)
{
	uint8_t sealed[ALIAS_SEALED_MAX];
	const struct alias_entry entry = {
		.subject = 2, .home = 1, .sealed = alias_seal(bytes_text("a@b"), bytes_text("b"), sealed)
	};

	f.index_value = alias_entry_encode(&entry, f.index_bytes);
	f.index_version = APPLICATION_VERSION;
}

static void test_an_alias_that_is_claimed_meanwhile_is_left(void **state)
{
	(void)state;
	assert_int_equal(restore_an_alias(claim_for_another).next, ALIAS_COUNTED);
	assert_true(f.text_version == 0 && f.index_version == APPLICATION_VERSION);
	assert_int_equal(f.job.progress.counts[RESTORE_DIFFERING], 1);
}

static void erase_the_text(void)
{
	f.text_version = 0;
}

static void test_an_alias_that_is_erased_meanwhile_leaves_no_index_row(void **state)
{
	(void)state;
	assert_int_equal(restore_an_alias(erase_the_text).next, ALIAS_ROUTE_AGAIN);
	assert_true(f.text_version == 0 && f.index_version == 0);
}

static void elect_directory_leader(void)
{
	f.leaderless = 0;
	f.models_alias = true;
}

/* Restores an alias that has only its text row, while the directory has no leader. Returns the counts. */
static const uint64_t *restore_half_an_alias(uint64_t text_version, void (*at_next_ticket)(void))
{
	uint8_t key[LARGE_KEY_SIZE];
	const struct txn_part text = alias_row_part(TXN_PUT, bytes_text("a@b"), bytes_text("a"), key);
	const struct backup_row row = { .kind = BACKUP_ROW_KEY,
		.key = text.key,
		.value = text.value,
		.version = 1,
		.subject_id = backed_up.id,
		.generation = backed_up.generation };
	struct map_binding *binding = (struct map_binding *)map_binding_of(f.map, bytes_text("a"));

	f.leaderless = binding->directory = map_policy_by_name(f.map, "eu")->id;
	publish_map();
	f.marker = backed_up;
	f.text_version = text_version;
	f.job.progress = (struct restore_progress){ .started_us = backup_cut_us(backed_up.id) };
	struct restore_writer *writer = open_writer();

	f.on_flush = at_next_ticket;
	if (at_next_ticket == NULL) /* Spares the test the wait. */
		writer->gave_up_ns = restore_now(writer);
	assert_int_equal(restore_writer_add(writer, &row), STATUS_OK);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
	assert_int_equal(flush(writer), STATUS_OK);
	close_writer(writer);
	return f.job.progress.counts;
}

static void test_a_text_row_does_not_prove_that_an_alias_is_whole(void **state)
{
	const uint64_t before_the_job = 2, during_the_job = backed_up.id;

	(void)state;
	add_another_home();
	assert_int_equal(restore_half_an_alias(before_the_job, NULL)[RESTORE_UNCHANGED], 1);
	assert_int_equal(restore_half_an_alias(during_the_job, NULL)[RESTORE_REFUSED], 1);
	assert_true(restore_held_back(&f.job.progress));
	assert_int_equal(restore_half_an_alias(before_the_job, elect_directory_leader)[RESTORE_WRITTEN], 1);
	assert_int_not_equal(f.index_version, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_keys_that_are_erased_meanwhile_are_never_written),
		TEST(test_erased_keys_do_not_follow_a_later_rebind),
		TEST(test_a_key_that_an_application_wrote_stays),
		TEST(test_an_exclusion_that_a_node_still_holds_counts),
		TEST(test_a_node_that_has_not_stored_its_exclusions_gets_no_ticket),
		TEST(test_a_shards_record_counts_for_a_read_only_target),
		TEST(test_a_node_whose_records_are_unread_gets_no_ticket),
		TEST(test_another_targets_record_is_obeyed_and_kept),
		TEST(test_a_dry_run_imports_no_record),
		TEST(test_another_target_that_does_not_answer_is_left_out),
		TEST(test_a_job_names_the_target_that_it_left_out),
		TEST(test_a_damaged_batch_in_another_target_is_named_and_hides_no_other),
		TEST(test_unread_targets_follow_a_long_cause),
		TEST(test_records_from_outside_the_policy_and_its_target_do_not_count),
		TEST(test_a_target_that_takes_no_exclusions_stops_the_job),
		TEST(test_a_job_waits_out_an_outage_at_any_call),
		TEST(test_a_job_that_waits_can_be_cancelled),
		TEST(test_a_check_does_not_wait_for_a_target_that_it_never_reached),
		TEST(test_a_ticket_waits_until_the_nodes_can_store_their_exclusions),
		TEST(test_a_repeated_listing_shows_each_object_once),
		TEST(test_a_read_only_target_gets_no_flush),
		TEST(test_full_disks_end_a_job_before_its_first_write),
		TEST(test_a_job_with_nothing_to_write_needs_no_space),
		TEST(test_an_alias_that_is_claimed_meanwhile_is_left),
		TEST(test_an_alias_that_is_erased_meanwhile_leaves_no_index_row),
		TEST(test_a_text_row_does_not_prove_that_an_alias_is_whole),
		TEST(test_subjects_are_refused_while_another_home_is_down),
		TEST(test_subjects_wait_for_an_election_in_another_home),
		TEST(test_a_leader_of_another_range_does_not_count),
		TEST(test_level_2_needs_a_quorum_of_each_home),
		TEST(test_level_2_has_no_tickets),
		TEST(test_a_subject_in_a_wider_home_needs_relocate),
		TEST(test_owners_follow_only_a_move_that_their_backup_shows),
		TEST(test_keys_of_a_closed_policy_are_not_relocated),
		TEST(test_a_closed_home_hides_no_destination_from_its_owner),
		TEST(test_a_key_is_judged_by_the_home_where_its_subject_was_found),
		TEST(test_refusals_end_when_the_home_is_back),
		TEST(test_only_the_backups_open_marker_replaces_another_home),
		TEST(test_a_marker_that_may_have_been_recovered_proves_nothing),
		TEST(test_only_a_lost_node_that_left_after_a_subject_was_created_makes_it_wait),
		TEST(test_a_job_fails_soon_if_its_policy_is_down),
		TEST(test_a_marker_counts_only_for_its_ticket),
		TEST(test_a_closed_home_holds_nothing_back),
		TEST(test_a_request_for_a_subject_names_its_home),
		TEST(test_a_dry_run_refuses_what_the_restore_does),
		TEST(test_a_deleted_exclusion_stops_the_job),
		TEST(test_a_new_index_does_not_hide_a_lost_one),
		cmocka_unit_test_prestate_setup_teardown(
			test_a_large_value_without_its_chunks_is_refused, set_up, tear_down, &f),
		cmocka_unit_test_prestate_setup_teardown(
			test_a_large_value_is_restored_whole_even_after_a_checkpoint, set_up, tear_down, &f),
		cmocka_unit_test_prestate_setup_teardown(
			test_a_running_upload_is_left_alone, set_up, tear_down, &f.chunk_comes_first),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
