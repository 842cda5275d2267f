/* Reads that wait for intents, and reads of several keys of one shard.
 *
 * A read ignores the intents that were prepared after it could first be served. Those transactions had not been
 * acknowledged when it began, so it may precede them, and a stream of them cannot starve it. Additions that share a
 * key are the exception (T17). */
#include <stdlib.h>

#include "policy/map/subject.h"
#include "replication/cluster_clock.h"
#include "server/node/gateway/read.h"
#include "server/node/node_job.h"
#include "server/node/slices/slices.h"
#include "server/node/txn/txn.h"
#include "server/replica/rows/load.h"
#include "wire/txn.h"

static bool meets_intent(const struct hosted *hosted, const struct pending *pending, uint64_t version)
{
	struct bytes key;

	for (size_t at = 0; read_next_key(pending, &at, &key);)
		if ((pending->kind == PENDING_SCAN ? driver_prefix_has_intent : driver_key_has_intent)(
			    hosted->driver, key, version))
			return true;
	return false;
}

void txn_read_await_intents(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	if (pending->read.locks_until_ns <= node_now_ns(node) ||
		!driver_await_intents(hosted->driver, token, pending->read.locks_until_ns))
		gateway_read_timed_out(node, pending);
}

/* A read that may be stale can take the value from before an intent. The transaction was acknowledged after its PREPARE
 * got its version, by a clock that may differ from ours. */
static bool accepts_staleness(const struct node *node, const struct hosted *hosted, struct pending *pending)
{
	if (pending->read.level != READ_NEAREST && pending->read.level != READ_BOUNDED)
		return false;
	const struct txn_age age = driver_txn_age(hosted->driver, true, node_time(node));
	const uint64_t age_us = age.us + CLOCK_TOLERANCE_US;
	/* The reply adds 1% for drift, and rounds up. */
	if (pending->read.level == READ_BOUNDED &&
		(age.may_be_more || (age_us + age_us / 100) / 1000 >= pending->read.staleness_max_ms))
		return false;
	const uint64_t fresh_ns =
		!age.may_be_more && pending->arrived_ns > age_us * 1000 ? pending->arrived_ns - age_us * 1000 : 0;
	if (pending->read.by != READ_BY_AGE || fresh_ns < pending->read.fresh_ns)
		pending->read.fresh_ns = fresh_ns;
	pending->read.by = READ_BY_AGE;
	return true;
}

/* T8: reads wait for intents, because an acknowledged transaction may not be resolved yet. Several rows are a snapshot
 * only if none has an intent, and the row of an absent key shows when it may have been deleted. */
bool txn_await_intents(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	if (pending->read.locks_until_ns == 0) {
		pending_txn(pending)->version = driver_version_max(hosted->driver);
		pending->read.locks_until_ns = node_now_ns(node) + (uint64_t)LOCK_WAIT_MS * 1000000;
	}
	if (!meets_intent(hosted, pending, pending_txn(pending)->version) || accepts_staleness(node, hosted, pending))
		return true;
	txn_read_await_intents(node, hosted, pending, token);
	return false;
}

/* --- several keys ------------------------------------------------------------------------------------------- */

struct load_job {
	struct pool_job pool;
	struct buffer *keys;
	uint64_t token;
};

static enum status load_run(void *arg)
{
	const struct load_job *job = arg;
	struct unpacker parts;
	struct txn_part part;

	unpack_init(&parts, buffer_bytes(job->keys));
	while (txn_part_next(&parts, &part))
		prefetch_row(job->pool.engine, part.key);
	return STATUS_OK;
}

static void load_done(void *arg)
{
	struct load_job *job = arg;

	pending_readable(job->pool.node, job->pool.hosted, job->token, STATUS_OK, 0);
	buffer_unref(job->keys);
	free(job);
}

static const struct pool_job_type load_type = { .run = load_run, .done = load_done };

/* The rows must all be of one log index, so the job only warms the cache. False: out of memory. */
static bool load_start(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	struct load_job *job = malloc(sizeof(*job));

	if (job == NULL)
		return false;
	*job = (struct load_job){ .keys = buffer_ref(pending->read.parts), .token = token };
	pending_txn(pending)->loaded = true;
	node_job_start(&job->pool, node, hosted, &load_type, job);
	return true;
}

struct many_rows {
	struct reply_row rows[TXN_KEYS_MAX];
	struct buffer *owners[TXN_KEYS_MAX];
	uint32_t count;
	bool more;
};

/* A directory entry has no expiry time. A read without values gets in its place when the entry was last deleted, which
 * shows whether its subject has had a predecessor. */
static bool is_entry(struct bytes key)
{
	struct hash128 hash;

	return guard_parse_key(key, &hash) == SUBJECT_ROW_ENTRY;
}

/* BUSY: a row is not in memory, and `may_block` is false. */
static enum status read_rows(
	struct hosted *hosted, const struct pending *pending, bool may_block, struct many_rows *out)
{
	size_t size = 0;
	struct bytes key;

	for (size_t at = 0; read_next_key(pending, &at, &key);) {
		struct stored_value stored = { 0 };
		struct buffer *row = NULL;
		enum status status = (may_block ? engine_get : engine_get_cached)(
			driver_engine(hosted->driver), ENGINE_SPACE_KEYS, key, &row);

		if (status == STATUS_OK)
			status = stored_value_decode(buffer_bytes(row), &stored);
		if (status == STATUS_NOT_FOUND || (status == STATUS_OK && pending->limit == 1 && is_entry(key)))
			stored.expires_us = driver_absent_since(hosted->driver, key);
		if (pending->limit == 1)
			stored.value = bytes_of(NULL, 0);
		size += stored.value.size;
		out->more = out->count > 0 && size > SCAN_BYTES_MAX;
		if (out->more || (status != STATUS_OK && status != STATUS_NOT_FOUND)) {
			buffer_unref(row);
			return out->more ? STATUS_OK : status;
		}
		out->owners[out->count] = row;
		out->rows[out->count++] = (struct reply_row){ .value = stored.value,
			.version = stored.version,
			.expires_us = stored.expires_us,
			.large = stored.large };
	}
	return STATUS_OK;
}

static void reply_rows(struct node *node, const struct hosted *hosted, struct pending *pending, enum status status,
	const struct many_rows *rows)
{
	struct message reply;

	pending_answered(pending, status == STATUS_OK ? STATUS_OK : STATUS_BUSY);
	if (status != STATUS_OK) {
		gateway_reply(node, pending->connection, pending->request, STATUS_BUSY,
			"the replica could not read its disk");
		return;
	}
	gateway_reply_begin(node, &reply, pending->request, STATUS_OK);
	reply.reply.leader_node = driver_leader_node(hosted->driver);
	reply.reply.index = driver_applied(hosted->driver);
	/* T8: one row may show a transaction that is ordered after the one whose intent another row hides. */
	reply.reply.version = !meets_intent(hosted, pending, UINT64_MAX);
	reply.reply.more = rows->more;
	reply.reply.row_count = rows->count;
	reply.reply.rows = rows->rows;
	node_reply(node, pending->connection, &reply);
}

static bool answer_get_many(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	const bool may_block = pending_txn(pending)->loaded || engine_install_pending(driver_engine(hosted->driver));
	struct many_rows rows;

	rows.count = 0;
	rows.more = false;
	const enum status status =
		driver_rows_whole(hosted->driver) ? read_rows(hosted, pending, may_block, &rows) : STATUS_CLOSED;
	slices_charge(node, rows.count);
	const bool done = !(status == STATUS_BUSY && !may_block && load_start(node, hosted, pending, token)) &&
			  gateway_lease_stood(node, hosted, pending, token);
	if (done && !gateway_refused(node, hosted, pending))
		reply_rows(node, hosted, pending, status, &rows);
	while (rows.count > 0)
		buffer_unref(rows.owners[--rows.count]);
	return done;
}

static bool names_only_keys(struct bytes packed)
{
	struct unpacker parts;
	struct txn_part part;

	for (unpack_init(&parts, packed); txn_part_next(&parts, &part);)
		if (part.kind != TXN_EXPECT || part.is_range)
			return false;
	return true;
}

static enum status check_get_many(const struct node *node, const struct message_request *ask, const char **why)
{
	(void)node;
	*why = "a read of several keys must be strong and name only keys";
	if (!names_only_keys(ask->value) || ask->level != READ_STRONG || ask->restore_version != 0)
		return STATUS_INVALID;
	return STATUS_OK;
}

const struct request_handler HANDLER_OF(OPERATION_GET_MANY) = {
	.check = check_get_many,
	.serve = gateway_serve_read,
	.read = answer_get_many,
};
