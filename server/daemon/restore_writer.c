/* See restore_writer.h. A batch is a transaction that expects each of its keys to be absent. If it conflicts, its keys
 * are read and compared, and the rest is written with the versions that were read. Batches then start with the reads,
 * until one finds all of its keys absent. After any other failure its rows are routed again by a fresh map. */
#include "server/daemon/restore_writer.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/list.h"
#include "client/admin.h"
#include "client/restore.h"
#include "client/routing/router.h"
#include "policy/subject_binding.h"
#include "storage/backup/array.h"
#include "storage/backup/rules.h"
#include "wire/subject.h"
#include "wire/txn.h"

enum {
	BATCH_BYTES = 128 << 10,
	OPEN_BYTES_MAX = 16 << 20, /* In batches that are still filling. */
	WINDOW_MIN = 8 * BATCH_BYTES,
	WINDOW_MAX = 16 << 20,
	ROWS_IN_FLIGHT_MAX = 8192,
	BATCHES_IN_FLIGHT_MAX = 512,
	QUEUE_DELAY_NS = 5000000, /* The window shrinks when a write takes this much longer than the fastest. */
	REFUSALS_MAX = 3,	  /* Attempts, since a refusal may come from an old map. */
	RETRY_PAUSE_US = 100000,
	STALL_S = 300, /* The job fails if nothing succeeds for so long. */
	MAP_TIMEOUT_MS = 10000,
};

struct row {
	struct bytes key, value;
	uint64_t expires_us;
	uint64_t expected; /* The version that the write expects; 0: absent. */
	uint64_t moved_to; /* Today's ID of the home that its subject has moved to; 0 if it has not. */
};

/* Rows with equal routes can share a transaction. */
struct route {
	uint64_t policy;     /* Today's ID of the policy, of a subject's home, or of the directory. */
	uint64_t shard;	     /* 0 for the keys of a subject. */
	struct hash128 hash; /* Of that subject. */
	bool entries;
	bool moved; /* The subject has moved to `policy` since the backup. */
};

struct batch {
	struct list link;
	struct route route;
	struct packer parts; /* An EXPECT and a PUT for each row. Owns its data. */
	uint32_t count;
	uint32_t refusals;
	bool blind;    /* Its one key is in a home that this node may not read. */
	bool replaces; /* That key exists, and is being overwritten. */
	uint64_t sent_ns;
	dom_call *write;  /* Either this is open, */
	dom_call **reads; /* or one read for each row. */
};

enum verdict { VERDICT_UNKNOWN, VERDICT_ALLOWED, VERDICT_FOREIGN };

/* For taking back the keys that were erased during the restore. */
struct removal {
	bool begun;
	uint64_t *versions; /* Of the acknowledged writes; sorted once it has begun. */
	size_t count;
	bool incomplete; /* Other writes of the job may have taken effect. */
	uint64_t doubtful;
};

struct restore_writer {
	struct restore_gate *gate;
	const struct restore_request *request;
	const struct cluster_map *rules;
	const struct policy *origin; /* The restored policy, in the rules. */
	struct restore_progress *progress;
	struct backup_error *error;
	struct cluster_map *map;
	bool same_secret;		    /* The map and the rules hash subjects alike. */
	uint8_t verdicts[MAP_POLICIES_MAX]; /* enum verdict, by position in the map. */
	struct batch **open;		    /* For each shard of the map its keys and its entries, then one subject. */
	size_t open_count, open_bytes;
	struct list sent; /* Oldest first. */
	size_t sent_count, sent_rows, sent_bytes;
	size_t window;	     /* Limit of sent_bytes. */
	uint64_t fastest_ns; /* Of the writes so far. */
	uint64_t success_ns; /* When a batch last succeeded, or the writer was idle. */
	uint64_t map_ns;     /* When the map was fetched. */
	bool read_first;
	struct removal removal;
};

/* --- calls -------------------------------------------------------------------------------------------------- */

static enum status cancelled(struct backup_error *error)
{
	return backup_fail(error, STATUS_CANCELLED, "the restore was cancelled");
}

enum status restore_fetch_map(struct restore_gate *gate, struct cluster_map **map, struct backup_error *error)
{
	pthread_mutex_lock(&gate->lock);
	dom_call *call = gate->client != NULL ? client_map(gate->client, MAP_TIMEOUT_MS) : NULL;
	pthread_mutex_unlock(&gate->lock);
	if (call == NULL)
		return gate->stop ? cancelled(error) : backup_no_memory(error);
	enum status status = (enum status)dom_call_wait(call);
	if (status == STATUS_OK) {
		const dom_bytes encoded = dom_call_value(call, 0);

		status = backup_rules_decode(bytes_of(encoded.data, encoded.size), map, error);
	} else {
		backup_fail(error, status, "cannot read the cluster map: %s", dom_call_message(call));
	}
	dom_call_free(call);
	return status;
}

/* NULL if there is no memory or no client. */
static dom_call *start_call(struct restore_writer *writer, const struct route *route, struct restore_call request)
{
	const struct policy *policy = map_policy_find(writer->map, route->policy);
	const char *name = policy != NULL ? policy->name : "(deleted)";

	if (route->entries)
		request.directory = route->policy;
	else if (route->shard != 0)
		request.policy = name;
	else if (request.operation != OPERATION_GET && !writer->removal.begun)
		request.home = name;
	pthread_mutex_lock(&writer->gate->lock);
	dom_call *call = writer->gate->client != NULL ? client_restore_call(writer->gate->client, &request) : NULL;
	pthread_mutex_unlock(&writer->gate->lock);
	return call;
}

static enum dom_status await(dom_call *call)
{
	return call != NULL ? dom_call_wait(call) : DOM_NO_MEMORY;
}

/* --- batches ------------------------------------------------------------------------------------------------ */

static bool next_row(struct unpacker *parts, struct row *row)
{
	struct txn_part expect, put;

	if (!txn_part_next(parts, &expect) || !txn_part_next(parts, &put))
		return false;
	*row = (struct row){ put.key, put.value, put.expires_us, expect.version, 0 };
	return true;
}

static size_t packed_size(const struct row *row)
{
	return 2 * (TXN_PART_HEAD_MAX + row->key.size) + row->value.size;
}

static bool batch_append(struct batch *batch, const struct row *row)
{
	struct packer *parts = &batch->parts;

	if (parts->capacity - parts->size < packed_size(row)) {
		const size_t capacity = 2 * parts->size + packed_size(row);
		uint8_t *data = realloc(parts->data, capacity);

		if (data == NULL)
			return false;
		parts->data = data;
		parts->capacity = capacity;
	}
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = row->key, .version = row->expected }, parts);
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
			      .key = row->key,
			      .value = row->value,
			      .ends = row->expires_us != 0,
			      .expires_us = row->expires_us },
		parts);
	batch->count++;
	return true;
}

static struct batch *batch_new(const struct route *route)
{
	struct batch *batch = calloc(1, sizeof(*batch));

	if (batch != NULL) {
		list_init(&batch->link);
		batch->route = *route;
	}
	return batch;
}

static void end_call(dom_call *call)
{
	if (call != NULL) {
		(void)await(call);
		dom_call_free(call);
	}
}

static void end_calls(struct batch *batch)
{
	end_call(batch->write);
	for (uint32_t i = 0; batch->reads != NULL && i < batch->count; i++) {
		end_call(batch->reads[i]);
	}
	free(batch->reads);
	batch->write = NULL;
	batch->reads = NULL;
}

static void batch_free(struct batch *batch)
{
	if (batch == NULL)
		return;
	end_calls(batch);
	free(batch->parts.data);
	free(batch);
}

static void enqueue(struct restore_writer *writer, struct batch *batch)
{
	batch->sent_ns = clock_boot_ns();
	if (writer->sent_count == 0 && writer->success_ns == 0)
		writer->success_ns = batch->sent_ns;
	list_push_back(&writer->sent, &batch->link);
	writer->sent_count++;
	writer->sent_rows += batch->count;
	writer->sent_bytes += batch->parts.size;
}

static void send_write(struct restore_writer *writer, struct batch *batch)
{
	struct restore_call request = { .operation = OPERATION_TXN, .value = pack_result(&batch->parts) };
	struct unpacker parts;
	struct row row;

	/* A transaction names the key twice, which leaves no room for the largest values. */
	unpack_init(&parts, request.value);
	if ((batch->parts.size > TXN_BYTES_MAX || batch->replaces) && next_row(&parts, &row))
		request = (struct restore_call){ .operation = batch->replaces ? OPERATION_PUT : OPERATION_CAS,
			.key = row.key,
			.value = row.value,
			.version = row.expected,
			.expires_us = row.expires_us };
	batch->write = start_call(writer, &batch->route, request);
	enqueue(writer, batch);
}

/* Without memory it starts no call, which fails the batch. */
static void send_deletes(struct restore_writer *writer, struct batch *batch)
{
	const size_t capacity = batch->parts.size + 2 * (size_t)TXN_PART_HEAD_MAX * batch->count;
	struct packer deletes;
	struct unpacker parts;
	struct row row;

	pack_init(&deletes, malloc(capacity), capacity);
	unpack_init(&parts, pack_result(&batch->parts));
	while (deletes.data != NULL && next_row(&parts, &row)) {
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = row.key, .version = row.expected }, &deletes);
		txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = row.key }, &deletes);
	}
	if (deletes.data != NULL)
		batch->write = start_call(writer, &batch->route,
			(struct restore_call){ .operation = OPERATION_TXN, .value = pack_result(&deletes) });
	free(deletes.data);
	enqueue(writer, batch);
}

/* Without memory it starts no call, which fails the batch. */
static void send_reads(struct restore_writer *writer, struct batch *batch)
{
	struct unpacker parts;
	struct row row;

	batch->reads = calloc(batch->count, sizeof(*batch->reads));
	unpack_init(&parts, pack_result(&batch->parts));
	for (uint32_t i = 0; batch->reads != NULL && next_row(&parts, &row); i++) {
		batch->reads[i] = start_call(
			writer, &batch->route, (struct restore_call){ .operation = OPERATION_GET, .key = row.key });
	}
	enqueue(writer, batch);
}

static void send_open(struct restore_writer *writer, size_t slot)
{
	struct batch *batch = writer->open[slot];

	if (batch == NULL)
		return;
	writer->open[slot] = NULL;
	writer->open_bytes -= batch->parts.size;
	if (writer->read_first || writer->removal.begun || writer->request->mode != RESTORE_WRITE)
		send_reads(writer, batch);
	else
		send_write(writer, batch);
}

static void send_all_open(struct restore_writer *writer)
{
	for (size_t slot = 0; slot < writer->open_count && writer->open_bytes > 0; slot++) {
		send_open(writer, slot);
	}
}

/* --- routing ------------------------------------------------------------------------------------------------ */

static enum status refresh_map(struct restore_writer *writer)
{
	struct cluster_map *map = NULL;
	const enum status status = restore_fetch_map(writer->gate, &map, writer->error);

	if (status != STATUS_OK)
		return status;
	assert(map != NULL);
	const size_t count = 2 * (size_t)map->shard_count + 1;
	struct batch **open = calloc(count, sizeof(*open));
	if (open == NULL) {
		backup_rules_free(map);
		return backup_no_memory(writer->error);
	}
	send_all_open(writer);
	free(writer->open);
	if (writer->map != NULL)
		backup_rules_free(writer->map);
	writer->open = open;
	writer->open_count = count;
	writer->map = map;
	writer->map_ns = clock_boot_ns();
	writer->same_secret = memcmp(map->hash_secret, writer->rules->hash_secret, sizeof(map->hash_secret)) == 0;
	memset(writer->verdicts, VERDICT_UNKNOWN, sizeof(writer->verdicts));
	return STATUS_OK;
}

static void refuse(struct restore_writer *writer, uint32_t count, const char *what, const char *why)
{
	struct restore_progress *progress = writer->progress;

	if (writer->removal.begun) /* The row was counted in the first pass. */
		return;
	if (progress->counts[RESTORE_REFUSED] == 0)
		snprintf(progress->cause, sizeof(progress->cause), "%s%s", what, why);
	progress->counts[RESTORE_REFUSED] += count;
}

static void count_written(struct restore_writer *writer, bool entry, const struct row *row)
{
	uint64_t *counts = writer->progress->counts;

	if (entry) {
		counts[RESTORE_SUBJECTS]++;
		return;
	}
	counts[row->expected == 0 ? RESTORE_WRITTEN : RESTORE_REPLACED]++;
	counts[RESTORE_BYTES] += row->key.size + row->value.size;
}

static bool keeps_residency(struct restore_writer *writer, const struct policy *policy)
{
	uint8_t *verdict = &writer->verdicts[policy - writer->map->policies];

	if (*verdict == VERDICT_UNKNOWN)
		*verdict = restore_foreign_node(writer->map, writer->origin, policy) != NULL ? VERDICT_FOREIGN
											     : VERDICT_ALLOWED;
	return *verdict == VERDICT_ALLOWED || writer->request->relocate;
}

/* Today's policy for a new subject whose home was `home` in the rules; 0 if there is none. */
static uint64_t home_today(const struct restore_writer *writer, const struct map_binding *binding, uint64_t home)
{
	const struct policy *then = map_policy_find(writer->rules, home);
	const struct policy *now = then != NULL ? map_policy_by_name(writer->map, then->name) : NULL;

	return now != NULL && subject_may_live_in(binding, now->id) ? now->id : 0;
}

static enum status put_in_batch(
	struct restore_writer *writer, struct route route, uint64_t hash, const struct row *row, uint32_t refusals)
{
	size_t slot = writer->open_count - 1;

	if (route.entries || route.shard != 0) {
		const struct map_shard *shard = router_shard_at(writer->map, route.policy, hash);

		if (shard == NULL)
			return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "a policy has no shards");
		route.shard = shard->id;
		slot = 2 * (size_t)(shard - writer->map->shards) + route.entries;
	}
	struct batch *batch = writer->open[slot];
	if (batch != NULL && (batch->count == TXN_KEYS_MAX || batch->parts.size + packed_size(row) > BATCH_BYTES ||
				     !hash128_equal(batch->route.hash, route.hash)))
		send_open(writer, slot);
	if (writer->open[slot] == NULL)
		writer->open[slot] = batch_new(&route);
	batch = writer->open[slot];
	const size_t before = batch != NULL ? batch->parts.size : 0;
	if (batch == NULL || !batch_append(batch, row))
		return backup_no_memory(writer->error);
	batch->refusals = refusals > batch->refusals ? refusals : batch->refusals;
	writer->open_bytes += batch->parts.size - before;
	if (writer->open_bytes > OPEN_BYTES_MAX)
		send_all_open(writer);
	return STATUS_OK;
}

static enum status route_key(struct restore_writer *writer, const struct row *row, uint32_t refusals)
{
	const struct map_binding *binding = map_binding_of(writer->map, row->key);
	struct subject subject;

	if (binding == NULL) {
		if (writer->request->mode == RESTORE_WRITE)
			refuse(writer, 1, "no binding covers a key", "; bind its prefix to a policy");
		else /* A real restore would have created the binding. */
			count_written(writer, false, row);
		return STATUS_OK;
	}
	struct route route = { .policy = binding->policy, .shard = 1 };
	if (binding->subject != SUBJECT_NONE) {
		if (subject_in_binding(writer->map, binding, row->key, &subject) != SUBJECT_KEY_USER) {
			refuse(writer, 1, "a key is now under a subject binding", ", but names no subject");
			return STATUS_OK;
		}
		route = (struct route){ .policy = home_today(writer, binding, writer->origin->id),
			.hash = subject.hash };
		route.policy = route.policy != 0 ? route.policy : binding->default_home;
		route.moved = row->moved_to != 0;
		route.policy = route.moved ? row->moved_to : route.policy;
	}
	const struct policy *policy = map_policy_find(writer->map, route.policy);
	if (policy == NULL)
		refuse(writer, 1, "a subject binding has no default home and does not list ", writer->origin->name);
	else if (writer->request->mode == RESTORE_WRITE && !route.moved && !keeps_residency(writer, policy))
		refuse(writer, 1, "without --relocate, keys cannot go to the wider policy ", policy->name);
	else
		return put_in_batch(writer, route, hash_key(row->key), row, refusals);
	return STATUS_OK;
}

static enum status route_entry(struct restore_writer *writer, const struct row *row, uint32_t refusals)
{
	struct subject subject;

	if (subject_of_key(writer->map, row->key, &subject) != SUBJECT_KEY_RESERVED)
		return STATUS_OK;
	return put_in_batch(writer, (struct route){ .policy = subject.binding->directory, .entries = true },
		subject.hash.low, row, refusals);
}

/* An entry is named by a hash, so it can be copied only between equal bindings and secrets. Otherwise the subject's
 * first key creates it. */
static enum status route_subject(struct restore_writer *writer, const struct backup_row *from, uint64_t moved_to)
{
	const struct map_binding *then = from->subject.binding;
	const struct map_binding *now = map_binding_by_prefix(writer->map, bytes_of(then->prefix, then->prefix_size));
	uint8_t key[SUBJECT_ROW_KEY_MAX], value[SUBJECT_ENTRY_SIZE];

	if (!writer->same_secret || now == NULL || now->subject != then->subject)
		return STATUS_OK;
	const struct subject_entry entry = { .generation = 1,
		.home = moved_to != 0 ? moved_to : home_today(writer, now, from->home) };
	if (entry.home == 0)
		return STATUS_OK;
	const struct row row = { .key = subject_row_key(&from->subject, SUBJECT_ROW_ENTRY, key),
		.value = subject_entry_encode(&entry, value) };
	return route_entry(writer, &row, 0);
}

/* --- outcomes ----------------------------------------------------------------------------------------------- */

static enum status retry(struct restore_writer *writer, struct batch *batch, enum dom_status why, const dom_call *call)
{
	const bool refused = why == DOM_RESIDENCY_REFUSED || why == DOM_INVALID || why == DOM_POLICY_MISMATCH;
	enum status status = STATUS_OK;
	struct unpacker parts;
	struct row row;

	writer->removal.incomplete |= (why == DOM_UNKNOWN_OUTCOME || why == DOM_CLOSED) && !writer->removal.begun;
	if (writer->gate->stop)
		return cancelled(writer->error);
	if (why == DOM_NO_MEMORY)
		return backup_no_memory(writer->error);
	if (refused && batch->refusals + 1 >= REFUSALS_MAX) {
		writer->removal.doubtful += writer->removal.begun ? batch->count : 0;
		refuse(writer, batch->count, "", dom_call_message(call));
		return STATUS_OK;
	}
	if (!refused && clock_boot_ns() - writer->success_ns > UINT64_C(1000000000) * STALL_S)
		return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "no write has succeeded for %d s: %s",
			STALL_S, dom_call_message(call));
	if (batch->sent_ns > writer->map_ns) {
		usleep(RETRY_PAUSE_US);
		status = refresh_map(writer);
	}
	unpack_init(&parts, pack_result(&batch->parts));
	while (status == STATUS_OK && next_row(&parts, &row)) {
		row.expected = 0;
		row.moved_to = batch->route.moved ? batch->route.policy : 0;
		status = (batch->route.entries ? route_entry : route_key)(writer, &row, batch->refusals + refused);
	}
	send_all_open(writer);
	return status;
}

/* Keeps the queues short that other clients' requests share. */
static void adjust_window(struct restore_writer *writer, const struct batch *batch, uint64_t took_ns)
{
	if (took_ns < writer->fastest_ns)
		writer->fastest_ns = took_ns;
	if (took_ns < writer->fastest_ns + writer->fastest_ns / 2 + QUEUE_DELAY_NS)
		writer->window += batch->parts.size / 2;
	else
		writer->window -= batch->parts.size / 2 < writer->window ? batch->parts.size / 2 : 0;
	writer->window = writer->window < WINDOW_MIN ? WINDOW_MIN : writer->window;
	writer->window = writer->window > WINDOW_MAX ? WINDOW_MAX : writer->window;
}

static bool is_unchanged(const dom_call *read, const struct row *row)
{
	const dom_bytes value = dom_call_value(read, 0);
	const uint64_t found_us = (uint64_t)dom_call_expires_ms(read, 0) * 1000;

	return bytes_equal(bytes_of(value.data, value.size), row->value) && found_us < row->expires_us + 1000 &&
	       row->expires_us < found_us + 1000;
}

/* All reads have succeeded. Counts the rows that need no write, and adds the others to `rest`. */
static bool compare(struct restore_writer *writer, const struct batch *batch, struct batch *rest)
{
	struct unpacker parts;
	struct row row;

	writer->read_first = false;
	unpack_init(&parts, pack_result(&batch->parts));
	for (uint32_t i = 0; next_row(&parts, &row); i++) {
		const dom_call *read = batch->reads[i];
		const bool found = dom_call_status(read) == DOM_OK;

		writer->read_first |= found;
		row.expected = found ? dom_call_version(read, 0) : 0;
		if (found && batch->route.entries)
			continue;
		if (found && is_unchanged(read, &row))
			writer->progress->counts[RESTORE_UNCHANGED]++;
		else if (found && !writer->request->overwrite)
			writer->progress->counts[RESTORE_DIFFERING]++;
		else if (writer->request->mode != RESTORE_WRITE)
			count_written(writer, batch->route.entries, &row);
		else if (!batch_append(rest, &row))
			return false;
	}
	return true;
}

static int compare_versions(const void *a, const void *b)
{
	return BACKUP_ORDER(*(const uint64_t *)a, *(const uint64_t *)b);
}

/* All reads have succeeded. Adds the rows that this writer wrote to `rest`. An application may write an erased key
 * again, even with its old value, so the version decides. */
static bool find_own(struct removal *removal, const struct batch *batch, struct batch *rest)
{
	struct unpacker parts;
	struct row row;

	unpack_init(&parts, pack_result(&batch->parts));
	for (uint32_t i = 0; next_row(&parts, &row); i++) {
		if (dom_call_status(batch->reads[i]) != DOM_OK || !is_unchanged(batch->reads[i], &row))
			continue;
		row.expected = dom_call_version(batch->reads[i], 0);
		if (removal->count == 0 || bsearch(&row.expected, removal->versions, removal->count,
						   sizeof(row.expected), compare_versions) == NULL)
			removal->doubtful += removal->incomplete;
		else if (!batch_append(rest, &row))
			return false;
	}
	return true;
}

/* Without reads, only a write of each key by itself shows which ones exist. */
static enum status write_blindly(struct restore_writer *writer, const struct batch *batch)
{
	struct unpacker parts;
	struct row row;

	unpack_init(&parts, pack_result(&batch->parts));
	while (next_row(&parts, &row)) {
		if (writer->request->mode != RESTORE_WRITE) {
			count_written(writer, false, &row);
			continue;
		}
		struct batch *single = batch_new(&batch->route);
		if (single == NULL || !batch_append(single, &row)) {
			batch_free(single);
			return backup_no_memory(writer->error);
		}
		single->blind = true;
		single->refusals = batch->refusals;
		send_write(writer, single);
	}
	return STATUS_OK;
}

static enum status finish_reads(struct restore_writer *writer, struct batch *batch)
{
	for (uint32_t i = 0; i < batch->count; i++) {
		const enum dom_status status = await(batch->reads[i]);

		if (status == DOM_RESIDENCY_REFUSED && batch->route.moved)
			return write_blindly(writer, batch);
		if (status != DOM_OK && status != DOM_NOT_FOUND)
			return retry(writer, batch, status, batch->reads[i]);
	}
	writer->success_ns = clock_boot_ns();
	struct batch *rest = batch_new(&batch->route);
	const bool compared = rest != NULL && (writer->removal.begun ? find_own(&writer->removal, batch, rest)
								     : compare(writer, batch, rest));
	if (!compared || rest->count == 0) {
		batch_free(rest);
		return compared ? STATUS_OK : backup_no_memory(writer->error);
	}
	rest->refusals = batch->refusals;
	(writer->removal.begun ? send_deletes : send_write)(writer, rest);
	return STATUS_OK;
}

static enum status finish_write(struct restore_writer *writer, const struct batch *batch)
{
	struct removal *removal = &writer->removal;
	const uint64_t version = dom_call_version(batch->write, 0);
	struct unpacker parts;
	struct row row;

	writer->success_ns = clock_boot_ns();
	if (removal->begun) {
		writer->progress->counts[RESTORE_EXCLUDED] += batch->count;
		return STATUS_OK;
	}
	adjust_window(writer, batch, writer->success_ns - batch->sent_ns);
	unpack_init(&parts, pack_result(&batch->parts));
	while (next_row(&parts, &row)) {
		row.expected = batch->replaces ? UINT64_MAX : row.expected;
		count_written(writer, batch->route.entries, &row);
	}
	return BACKUP_APPEND(removal->versions, removal->count, version) ? STATUS_OK : backup_no_memory(writer->error);
}

static enum status finish_oldest(struct restore_writer *writer)
{
	struct batch *batch = LIST_ENTRY(list_pop_front(&writer->sent), struct batch, link);
	enum status status = STATUS_OK;

	writer->sent_count--;
	writer->sent_rows -= batch->count;
	writer->sent_bytes -= batch->parts.size;
	if (batch->reads != NULL) {
		status = finish_reads(writer, batch);
	} else if (await(batch->write) == DOM_OK) {
		status = finish_write(writer, batch);
	} else if (await(batch->write) == DOM_CONFLICT && batch->blind && !writer->request->overwrite) {
		writer->progress->counts[RESTORE_DIFFERING]++;
	} else if (await(batch->write) == DOM_CONFLICT) {
		end_calls(batch);
		batch->replaces = batch->blind;
		(batch->blind ? send_write : send_reads)(writer, batch);
		return STATUS_OK;
	} else {
		status = retry(writer, batch, await(batch->write), batch->write);
	}
	batch_free(batch);
	return status == STATUS_OK && writer->gate->stop ? cancelled(writer->error) : status;
}

/* --- the interface ------------------------------------------------------------------------------------------ */

enum status restore_writer_open(struct restore_gate *gate, const struct restore_request *request,
	const struct cluster_map *rules, struct restore_progress *progress, struct restore_writer **writer,
	struct backup_error *error)
{
	*writer = calloc(1, sizeof(**writer));
	if (*writer == NULL)
		return backup_no_memory(error);
	**writer = (struct restore_writer){ .gate = gate,
		.request = request,
		.rules = rules,
		.origin = map_policy_by_name(rules, request->source.policy),
		.progress = progress,
		.error = error,
		.window = WINDOW_MIN,
		.fastest_ns = UINT32_MAX };
	assert((*writer)->origin != NULL);
	list_init(&(*writer)->sent);
	return refresh_map(*writer);
}

static bool is_full(const struct restore_writer *writer)
{
	return writer->sent_bytes > writer->window || writer->sent_rows > ROWS_IN_FLIGHT_MAX ||
	       writer->sent_count > BATCHES_IN_FLIGHT_MAX;
}

enum status restore_writer_add(struct restore_writer *writer, const struct backup_row *row, const char *moved_to)
{
	const struct map_binding *binding = moved_to[0] != '\0' ? map_binding_of(writer->map, row->key) : NULL;
	uint64_t home = 0;

	if (binding != NULL && binding->subject != SUBJECT_NONE) {
		const struct policy *policy = map_policy_by_name(writer->map, moved_to);

		if (policy == NULL || !subject_may_live_in(binding, policy->id)) {
			refuse(writer, 1,
				"a subject has moved since the backup; add its new home to the binding's among: ",
				moved_to);
			return STATUS_OK;
		}
		home = policy->id;
	}
	enum status status =
		row->kind == BACKUP_ROW_SUBJECT
			? route_subject(writer, row, home)
			: route_key(writer, &(struct row){ row->key, row->value, row->expires_us, 0, home }, 0);

	while (status == STATUS_OK && is_full(writer)) {
		status = finish_oldest(writer);
	}
	return status;
}

enum status restore_writer_flush(struct restore_writer *writer)
{
	enum status status = STATUS_OK;

	send_all_open(writer);
	while (status == STATUS_OK && writer->sent_count > 0) {
		status = finish_oldest(writer);
	}
	writer->success_ns = 0;
	return status;
}

void restore_writer_end_writes(struct restore_writer *writer, struct restore_written *written)
{
	struct removal *removal = &writer->removal;

	LIST_EACH_SAFE(link, &writer->sent)
	{
		const struct batch *batch = LIST_ENTRY(link, struct batch, link);

		if (batch->write != NULL && await(batch->write) == DOM_OK)
			removal->incomplete |= finish_write(writer, batch) != STATUS_OK;
		else if (batch->write != NULL)
			removal->incomplete |= await(batch->write) != DOM_CONFLICT;
	}
	backup_sort(removal->versions, removal->count, sizeof(*removal->versions), compare_versions);
	*written = (struct restore_written){ removal->versions, removal->count,
		removal->incomplete || written->incomplete };
	removal->versions = NULL;
}

void restore_writer_begin_removal(struct restore_writer *writer, const struct restore_written *written)
{
	assert(writer->sent_count == 0 && writer->removal.count == 0);
	writer->removal = (struct removal){ true, written->versions, written->count, written->incomplete, 0 };
}

uint64_t restore_writer_doubtful(const struct restore_writer *writer)
{
	return writer->removal.doubtful;
}

void restore_writer_close(struct restore_writer *writer)
{
	if (writer == NULL)
		return;
	LIST_EACH_SAFE(link, &writer->sent)
	{
		batch_free(LIST_ENTRY(link, struct batch, link));
	}
	for (size_t slot = 0; slot < writer->open_count; slot++) {
		batch_free(writer->open[slot]);
	}
	free(writer->open);
	if (writer->map != NULL)
		backup_rules_free(writer->map);
	if (!writer->removal.begun)
		free(writer->removal.versions);
	free(writer);
}
