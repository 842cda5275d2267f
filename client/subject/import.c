/* dom_subject_set_many: creates directory entries in transactions of up to 256, each within one directory shard.
 *
 * A batch reads one of its entries from the nearest replica, and if that exists, all of them. Its transaction expects
 * what it has read, and the others to be absent. After a conflict it reads all and tries again. A row's result thus
 * always comes from a committed transaction, and both a first run and a rerun cost one quorum round trip.
 * Runs on the client's loop. */
#include <stdlib.h>

#include "client/client_internal.h"
#include "client/subject/subject.h"
#include "client/unavailable.h"
#include "policy/map/awaited.h"
#include "wire/txn.h"

enum {
	IMPORT_ROWS_MAX = 10000,
	REQUESTS_MAX = 1024, /* Unanswered requests of one call. */
	ROUNDS_MAX = 32,     /* Transactions of one batch; each one that fails means that somebody else succeeded. */
};

struct import_row {
	struct subject_outcome *outcome;
	struct import_batch *batch;
	struct bytes entry_key;
	uint64_t directory, hash; /* The policy of the entry, and its position in that policy's ring. */
	uint64_t wanted;
	uint64_t version, home; /* Of the entry as it was last read; 0 if it was absent. */
	bool repeated;		/* The preceding row names the same subject, and decides. */
};

struct import_batch {
	struct dom_call *call;
	struct list ready; /* In the import's list while it has requests to start. */
	struct import_row *rows;
	uint32_t count;
	uint32_t read_next; /* The next row to read; `count` once all reads are started. */
	uint32_t open;	    /* Unanswered requests. */
	uint32_t rounds;
	bool sampling; /* Only its last row is being read. */
	bool in_doubt; /* A transaction may have been applied. */
	bool failed;   /* Its rows have their result. */
	char *message; /* Why it failed. */
};

struct subject_import {
	struct import_row *rows; /* The valid ones, ordered by directory and hash. */
	struct import_batch *batches;
	uint8_t *entry_keys;
	uint32_t row_count, batch_count, open;
	struct list ready;
	uint64_t deadline_ns;
	bool starting; /* A request may end while others are being started. */
};

static void start_requests(struct dom_call *call);

static void import_release(struct dom_call *call)
{
	struct subject_import *import = call->state;

	if (!import)
		return;
	for (uint32_t i = 0; i < import->batch_count; i++)
		free(import->batches[i].message);
	free(import->batches);
	free(import->entry_keys);
	free(import->rows);
	free(import);
}

/* --- results ------------------------------------------------------------------------------------------------ */

static void fail_batch(struct import_batch *batch, enum dom_status status, const char *message)
{
	if (batch->failed)
		return;
	batch->failed = true;
	batch->message = batch->in_doubt || !message ? NULL : strdup(message);
	list_remove(&batch->ready);
	for (uint32_t i = 0; i < batch->count; i++) {
		batch->rows[i].outcome->status = batch->in_doubt ? DOM_UNKNOWN_OUTCOME : status;
		batch->rows[i].outcome->message = batch->message;
	}
}

static void commit_batch(struct import_batch *batch)
{
	for (uint32_t i = 0; i < batch->count; i++) {
		struct import_row *row = &batch->rows[i];
		if (row->repeated)
			row->home = row[-1].home;
		else if (row->version == 0)
			row->home = row->wanted;
		subject_name_policy(batch->call->client, row->home, row->outcome->home);
		row->outcome->status = row->home == row->wanted ? DOM_OK : DOM_CONFLICT;
		row->outcome->message = "the subject already has another home; move it instead";
	}
}

/* --- requests ----------------------------------------------------------------------------------------------- */

/* How many of the rows fit into one transaction. Rows of one subject stay together. */
static uint32_t batch_size(const struct cluster_map *map, const struct import_row *rows, uint32_t count)
{
	const struct map_shard *shard = router_shard_at(map, rows[0].directory, rows[0].hash);
	uint32_t size = 1;

	for (uint32_t keys = 1; size < count; size++) {
		const struct import_row *row = &rows[size];
		if (!row->repeated && (++keys > TXN_KEYS_MAX || row->directory != rows[0].directory ||
					      (shard && !map_shard_has(shard, row->hash))))
			break;
	}
	return size;
}

/* Cuts the rows into batches, of which `first` is the first, or a new one if it is NULL. */
static void cut(struct dom_call *call, struct import_batch *first, struct import_row *rows, uint32_t count)
{
	struct subject_import *import = call->state;
	const struct import_batch like = first ? *first : (struct import_batch){ 0 };

	for (uint32_t size = 0; count > 0; rows += size, count -= size, first = NULL) {
		struct import_batch *batch = first ? first : &import->batches[import->batch_count++];
		size = batch_size(router_map(call->client->router), rows, count);
		*batch = (struct import_batch){ .call = call,
			.rows = rows,
			.count = size,
			.read_next = like.rounds == 0 ? size - 1 : 0,
			.sampling = like.rounds == 0 && size > 1,
			.rounds = like.rounds,
			.in_doubt = like.in_doubt };
		for (uint32_t i = 0; i < size; i++)
			rows[i].batch = batch;
		list_init(&batch->ready);
		list_push_back(&import->ready, &batch->ready);
	}
	assert(import->batch_count <= import->row_count);
}

/* Releases a request that has ended, and starts others. */
static void request_ended(struct dom_call *call, struct dom_call *request)
{
	struct subject_import *import = call->state;

	call_unref(request);
	import->open--;
	if (!call->done)
		start_requests(call);
	call_unref(call);
}

static void on_written(dom_call *request, void *arg)
{
	struct import_batch *batch = arg;
	struct dom_call *call = batch->call;
	const enum dom_status status = request->status;

	batch->open--;
	batch->in_doubt |= status == DOM_UNKNOWN_OUTCOME;
	if (!call->done) {
		const bool split =
			batch_size(router_map(call->client->router), batch->rows, batch->count) < batch->count;
		if (status == DOM_OK)
			commit_batch(batch);
		else if (status != DOM_CONFLICT && status != DOM_UNKNOWN_OUTCOME && !split)
			fail_batch(batch, status, request->message);
		else if (batch->rounds == ROUNDS_MAX)
			fail_batch(batch, DOM_BUSY, "other clients keep changing these subjects; retry");
		else
			cut(call, batch, batch->rows, batch->count);
	}
	request_ended(call, request);
}

static void take_entry(struct import_row *row, const struct dom_call *request)
{
	struct subject_entry entry = { 0 };

	row->version = request->status == DOM_OK ? request->row.version : 0;
	if (request->status != DOM_OK && request->status != DOM_NOT_FOUND)
		fail_batch(row->batch, request->status, request->message);
	else if (row->version != 0 && subject_entry_decode(request->row.value, row->version, &entry) != STATUS_OK)
		fail_batch(row->batch, DOM_INVALID, "cannot decode a directory entry; upgrade the client");
	row->home = entry.home;
}

static void on_read(dom_call *request, void *arg)
{
	struct import_row *row = arg;
	struct import_batch *batch = row->batch;
	struct dom_call *call = batch->call;
	struct subject_import *import = call->state;

	batch->open--;
	if (!call->done) {
		take_entry(row, request);
		if (batch->sampling && row->version != 0)
			batch->read_next = 0;
		batch->sampling = false;
		if (!batch->failed && batch->open == 0) {
			list_remove(&batch->ready);
			list_push_back(&import->ready, &batch->ready);
		}
	}
	request_ended(call, request);
}

/* A read of the row's entry, or if `row` is NULL, the transaction in `parts`. */
static void start_request(struct import_batch *batch, struct import_row *row, struct bytes parts)
{
	static const struct bytes none;
	struct dom_call *call = batch->call;
	struct subject_import *import = call->state;
	const uint64_t now_ns = client_now();

	if (now_ns >= import->deadline_ns) {
		fail_batch(batch, DOM_TIMED_OUT, NULL);
		return;
	}
	struct dom_call *request = client_call(
		call->client, row ? OPERATION_GET : OPERATION_TXN, row ? row->entry_key : none, parts, none, NULL);
	if (!request) {
		fail_batch(batch, DOM_NO_MEMORY, NULL);
		return;
	}
	actor_copy(&request->actor, &call->actor);
	request->directory = batch->rows[0].directory;
	request->timeout_ns = import->deadline_ns - now_ns;
	request->life_us = row ? 0 : LIFE_FOR_EVER;
	request->level = batch->rounds <= 1 && row ? READ_NEAREST : READ_STRONG;
	dom_call_on_done(request, row ? on_read : on_written, row ? (void *)row : batch);
	batch->open++;
	import->open++;
	call_ref(call);
	call_start(request);
}

static void write_batch(struct import_batch *batch)
{
	const size_t capacity =
		(size_t)TXN_KEYS_MAX * (2 * (TXN_PART_HEAD_MAX + SUBJECT_ROW_KEY_MAX) + SUBJECT_ENTRY_SIZE);
	uint8_t *memory = malloc(capacity), value[SUBJECT_ENTRY_SIZE];
	struct packer parts;

	if (!memory) {
		fail_batch(batch, DOM_NO_MEMORY, NULL);
		return;
	}
	pack_init(&parts, memory, capacity);
	for (const struct import_row *row = batch->rows; row < batch->rows + batch->count; row++) {
		if (row->repeated)
			continue;
		const struct subject_entry entry = { .generation = 1, .home = row->wanted };
		txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = row->entry_key, .version = row->version },
			&parts);
		if (row->version == 0)
			txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
					      .key = row->entry_key,
					      .value = subject_entry_encode(&entry, value) },
				&parts);
	}
	assert(!parts.overflow);
	batch->rounds++;
	batch->sampling = false;
	start_request(batch, NULL, pack_result(&parts));
	free(memory);
}

static void start_requests(struct dom_call *call)
{
	struct subject_import *import = call->state;
	struct list *link;

	if (import->starting)
		return;
	import->starting = true;
	while (import->open < REQUESTS_MAX && (link = list_first(&import->ready))) {
		struct import_batch *batch = LIST_ENTRY(link, struct import_batch, ready);
		if (batch->read_next < batch->count) {
			struct import_row *row = &batch->rows[batch->read_next++];
			if (!row->repeated)
				start_request(batch, row, bytes_of(NULL, 0));
			continue;
		}
		list_remove(&batch->ready);
		if (batch->open == 0) /* Otherwise its last read brings it back. */
			write_batch(batch);
	}
	import->starting = false;
	if (import->open == 0)
		call_end(call, STATUS_OK, NULL);
}

/* --- the plan ----------------------------------------------------------------------------------------------- */

/* Why the row is invalid, or NULL. */
static const char *row_flaw(
	const struct cluster_map *map, const struct call_row *given, struct subject *subject, uint64_t *home)
{
	const enum subject_match match = subject_of_key(map, given->key, subject);
	const struct policy *policy = map_policy_by_name(map, given->value.data);

	if (given->key.size == 0)
		return "the subject's name is empty or exceeds 4 KiB";
	if (match == SUBJECT_KEY_OUTSIDE)
		return "no subject binding covers this name; bind its prefix with `subject` and `among`";
	if (match != SUBJECT_KEY_USER)
		return "this is not a subject's name; add the segment, {tag} or key that the binding expects";
	if (!policy)
		return "there is no policy of that name; use one from the binding's `among`";
	*home = policy->id;
	return subject_may_live_in(subject->binding, policy->id) ? NULL : "the policy is not in the binding's `among`";
}

static int compare_rows(const void *left, const void *right)
{
	const struct import_row *a = left, *b = right;

	if (a->directory != b->directory)
		return a->directory < b->directory ? -1 : 1;
	if (a->hash != b->hash)
		return a->hash < b->hash ? -1 : 1;
	const int order = bytes_compare(a->entry_key, b->entry_key);
	return order != 0 ? order : (a->outcome > b->outcome) - (a->outcome < b->outcome);
}

static void plan_rows(struct dom_call *call)
{
	const struct cluster_map *map = router_map(call->client->router);
	struct subject_import *import = call->state;
	uint8_t *entry_key = import->entry_keys;

	for (size_t i = 0; i < call->row_count; i++) {
		struct subject_outcome *outcome = &call->subject->rows[i];
		struct import_row *row = &import->rows[import->row_count];
		struct subject subject;
		outcome->status = DOM_INVALID;
		outcome->message = row_flaw(map, &call->rows[i], &subject, &row->wanted);
		if (outcome->message)
			continue;
		if (home_hiding_subjects(map, subject.binding) != NULL || policy_is_awaited(map, row->wanted)) {
			outcome->status = DOM_QUORUM_UNAVAILABLE;
			outcome->message = "one of the binding's homes" AWAITED_HOME_TEXT
					   "subject; finish `domctl cluster restore`";
			continue;
		}
		row->outcome = outcome;
		row->entry_key = subject_row_key(&subject, SUBJECT_ROW_ENTRY, entry_key);
		row->directory = subject.binding->directory;
		row->hash = subject.hash.low;
		entry_key += row->entry_key.size;
		import->row_count++;
	}
	qsort(import->rows, import->row_count, sizeof(*import->rows), compare_rows);
	for (uint32_t i = 1; i < import->row_count; i++)
		import->rows[i].repeated = bytes_equal(import->rows[i].entry_key, import->rows[i - 1].entry_key);
}

static void import_start(struct dom_call *call)
{
	struct subject_import *import = call->state;

	if (unavailable_end_without_map(call))
		return;
	import->deadline_ns = client_now() + call->timeout_ns;
	plan_rows(call);
	if (import->row_count < call->row_count)
		fetch_doubted(call->client);
	cut(call, NULL, import->rows, import->row_count);
	start_requests(call);
}

/* --- the call ----------------------------------------------------------------------------------------------- */

static const struct call_kind import_kind = { .start = import_start, .release = import_release };

static struct bytes copy_to(uint8_t **at, const void *data, size_t size)
{
	const struct bytes copy = bytes_of(*at, size);

	if (size > 0)
		memcpy(*at, data, size);
	(*at)[size] = '\0';
	*at += size + 1;
	return copy;
}

/* A name that is too long is copied as an empty one, which is invalid too. */
static size_t subject_size(const dom_subject_home *row)
{
	return row->subject.size <= KEY_SIZE_MAX ? row->subject.size : 0;
}

static size_t policy_size(const dom_subject_home *row)
{
	return row->policy ? strnlen(row->policy, POLICY_NAME_MAX) : 0;
}

/* The call's rows have the subjects as keys and the policies as values. False: no memory. */
static bool copy_rows(struct dom_call *call, const dom_subject_home *rows, size_t count)
{
	struct subject_import *import = calloc(1, sizeof(*import));
	size_t size = 1;

	call->state = import;
	if (!import)
		return false;
	for (size_t i = 0; i < count; i++)
		size += subject_size(&rows[i]) + policy_size(&rows[i]) + 2;
	list_init(&import->ready);
	import->rows = calloc(count + 1, sizeof(*import->rows));
	import->batches = malloc((count + 1) * sizeof(*import->batches));
	import->entry_keys = malloc((count + 1) * SUBJECT_ROW_KEY_MAX);
	call->rows = calloc(count + 1, sizeof(*call->rows));
	call->owned = malloc(size);
	if (!import->rows || !import->batches || !import->entry_keys || !call->rows || !call->owned)
		return false;
	uint8_t *at = call->owned;
	for (size_t i = 0; i < count; i++) {
		call->rows[i].key = copy_to(&at, rows[i].subject.data, subject_size(&rows[i]));
		call->rows[i].value = copy_to(&at, rows[i].policy, policy_size(&rows[i]));
	}
	call->row_count = count;
	return true;
}

dom_call *dom_subject_set_many(
	dom_client *client, const dom_subject_home *rows, size_t count, const dom_options *options)
{
	static const struct bytes none;
	struct dom_call *call = client_call(client, OPERATION_TXN, none, none, none, options);

	if (!call)
		return NULL;
	call->kind = &import_kind;
	if (count > IMPORT_ROWS_MAX)
		call_refuse(call, DOM_TOO_LARGE, "dom_subject_set_many takes at most 10,000 rows; use several calls");
	else if (call->home_required)
		call_refuse_required_home(call);
	else if (call->policy[0] != '\0' || call->written_for)
		call_refuse(
			call, DOM_INVALID, "dom_subject_set_many takes neither options.policy nor options.written_for");
	else if (subject_call_attach(call, count) && !copy_rows(call, rows, count))
		call_refuse(call, DOM_NO_MEMORY, NULL);
	return call_submit(call);
}

static bool has_row_results(const dom_call *call)
{
	return dom_call_status(call) == DOM_OK && call->kind == &import_kind;
}

enum dom_status dom_call_row_status(const dom_call *call, size_t row)
{
	if (!has_row_results(call))
		return dom_call_status(call);
	return row < call->subject->count ? call->subject->rows[row].status : DOM_INVALID;
}

const char *dom_call_row_message(const dom_call *call, size_t row)
{
	if (!has_row_results(call))
		return dom_call_message(call);
	if (row >= call->subject->count)
		return "the call has no such row";
	const struct subject_outcome *outcome = &call->subject->rows[row];
	if (outcome->status == DOM_OK)
		return "";
	return outcome->message ? outcome->message : status_text((enum status)outcome->status);
}
