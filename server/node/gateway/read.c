/* server/node/gateway/read.c: reads at this node, from the request to the value. A strong read is served by the
 * replica's own lease when it holds one (docs/leases.md), else after a round of ReadIndex; reads that may be old are
 * served at once while it is known how old the state is at most, and say so.
 *
 *     strong: value in memory, lease there, no write under way --> answer at once; as a rule
 *             lease ---------------> serve --> lease still there? --> answer
 *               |  held on a write --^             | no
 *               +--> round of ReadIndex --> serve  +--> round of ReadIndex
 *     session: what it has seen is applied --> serve; else as strong
 *     bounded, nearest: the state is young enough --> serve; else as strong */
#include "server/node/node_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/hash.h"
#include "base/large_key.h"
#include "base/time_units.h"
#include "server/node/access/gate.h"
#include "server/node/access_log/access_log.h"
#include "server/node/residency.h"
#include "server/node/feed/feed.h"
#include "server/node/subject/alias_request.h"
#include "server/node/scan/export.h"
#include "server/node/gateway/gateway.h"
#include "server/node/gateway/read_at_once.h"
#include "server/node/gateway/request.h"
#include "server/node/restore/access.h"
#include "server/node/scan/page.h"
#include "server/node/subject/request.h"
#include "server/node/large/sharing.h"
#include "server/node/node_job.h"
#include "server/node/autopilot/autopilot.h"
#include "server/node/placement/leading.h"
#include "server/node/placement/mover.h"
#include "server/node/reply.h"
#include "server/node/txn/txn.h"
#include "wire/txn.h"

enum {
	REFRESH_MS = 250,      /* reads of any age: a state older than that is asked about in the background */
	DRIFT_PERCENT = 1,     /* our clock against true time */
	REPLICA_JOBS_MAX = 64, /* A replica with this many pool jobs accepts no further scan job. */
	LOOP_PAGE_BYTES =
		64 << 10, /* Larger pages are read on the pool: one iteration may receive hundreds of scans. */
};

/* --- how old --------------------------------------------------------------------------------------------- */

/* At most so many milliseconds before `at_ns` lies the instant since which a state that is known up to `fresh_ns` may
 * lack something. */
static uint64_t age_ms(uint64_t fresh_ns, uint64_t at_ns)
{
	uint64_t age_ns = at_ns > fresh_ns ? at_ns - fresh_ns : 0;
	age_ns += age_ns * DRIFT_PERCENT / 100;
	return (age_ns + MS_NS - 1) / MS_NS;
}

static bool young_enough(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), hosted->policy);
	uint64_t age = age_ms(driver_fresh_ns(hosted->driver), node->time.now_ns);
	if (driver_fresh_ns(hosted->driver) == 0 || policy == NULL)
		return false;
	/* Cut off from the leader: only what the policy lets such a place say. */
	if (driver_leader_node(hosted->driver) == 0 && age > policy->isolated_stale_ms)
		return false;
	return pending->level == READ_NEAREST || age <= pending->staleness_max_ms;
}

/* Keys may have come here from another shard: what the state was before that is no answer by the map. */
bool gateway_fresh_since_switch(const struct node *node, const struct hosted *hosted)
{
	return driver_fresh_ns(hosted->driver) >= node->switched_ns;
}

static bool refresh_due(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	uint64_t age = age_ms(driver_fresh_ns(hosted->driver), node->time.now_ns);
	return pending->level == READ_NEAREST ? age > REFRESH_MS : 2 * age > pending->staleness_max_ms;
}

/* By what was known when the value was read, not now: a read that misses the cache waits, and the state goes on. */
static void staleness_tell(struct node *node, struct pending *pending, struct message_reply *reply)
{
	uint64_t age = pending->by == READ_BY_AGE ? age_ms(pending->fresh_ns, pending->arrived_ns) : 0;
	reply->staleness_ms = age < UINT32_MAX ? (uint32_t)age : UINT32_MAX;
	if (pending->level != READ_STRONG)
		counts_stale(node, pending, reply->staleness_ms);
	pending_answered(pending, (enum status)reply->status);
}

/* --- refusals ---------------------------------------------------------------------------------------------- */

static void answer_refuse(struct node *node, struct pending *pending, enum status status, const char *detail)
{
	pending_answered(pending, status);
	gateway_reply(node, pending->connection, pending->request, status, detail);
}

static void answer_busy(struct node *node, struct pending *pending, enum busy reason, const char *detail)
{
	pending_answered(pending, STATUS_BUSY);
	gateway_busy(node, pending->connection, pending->request, reason, detail);
}

/* --- values ------------------------------------------------------------------------------------------------ */

static bool hides_value(const struct pending *pending)
{
	return restore_hides_value(pending->operation, pending->restore_version, pending->limit);
}

/* The rules may have changed while the read waited. False: answered. */
static bool still_allowed(struct node *node, struct pending *pending)
{
	const struct policy *policy;
	char why[256];

	if (pending->allowed_epoch == node_map_in_force(node)->epoch)
		return true;
	if (!node_access_still_allows(node, pending, why, sizeof(why))) {
		answer_refuse(node, pending, STATUS_ACCESS_DENIED, why);
		return false;
	}
	policy = map_policy_find(node_map_in_force(node), pending->policy);
	if (policy != NULL && pending->restore_version != 0 &&
		(hides_value(pending) || residency_restorer(node, policy, &pending->place)))
		return true;
	if (policy != NULL &&
		residency_reader(node, policy, &pending->place, pending->gateway, false, why, sizeof(why)))
		return true;
	answer_refuse(node, pending, policy == NULL ? STATUS_STALE_MAP : STATUS_RESIDENCY_REFUSED,
		policy == NULL ? "the cluster map is out of date" : why);
	return false;
}

/* After the value was read, with a clock read after that. False: it may not be shown; a round of ReadIndex follows. */
static bool lease_stood(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	if (pending->by != READ_BY_LEASE)
		return true;
	pending->read_ns = node->io.now(node->io.arg);
	if (driver_may_read(hosted->driver, pending->read_ns))
		return true;
	pending->read_ns = pending->txn.until_ns = 0;
	pending->by = READ_BY_ROUND;
	pending->path = PATH_READINDEX;
	driver_read(hosted->driver, token, node->time);
	node_touch(node, hosted);
	return false;
}

bool gateway_lease_stood(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	return lease_stood(node, hosted, pending, token);
}

static void reply_value(
	struct node *node, uint64_t connection, struct message *reply, const struct stored_value *stored)
{
	struct reply_row answer;

	if (reply->reply.status == STATUS_OK) {
		answer = (struct reply_row){ .value = stored->value,
			.version = stored->version,
			.expires_us = stored->expires_us,
			.large = stored->large };
		reply->reply.version = stored->version;
		reply->reply.row_count = 1;
		reply->reply.rows = &answer;
	}
	node->io.reply(node->io.arg, connection, reply);
}

static void answer_get(struct node *node, const struct hosted *hosted, struct pending *pending, enum status status,
	const struct buffer *row, uint64_t index)
{
	struct message reply;
	struct stored_value stored;

	if (!still_allowed(node, pending))
		return;
	if (status == STATUS_OK)
		status = stored_value_decode(buffer_bytes(row), &stored);
	else if (status == STATUS_CORRUPT)
		status = STATUS_BUSY; /* never told as an answer: another copy has it, and mends this one */
	if (status == STATUS_OK && hides_value(pending))
		stored = (struct stored_value){ .version = stored.version };
	gateway_reply_begin(node, &reply, pending->request, status);
	reply.reply.index = index;
	reply.reply.more = pending->yields && status == STATUS_OK;
	staleness_tell(node, pending, &reply.reply);
	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		reply.reply.detail = bytes_text("the replica could not read its disk");
	reply.reply.leader_node = driver_leader_node(hosted->driver);
	if (pending->handler == &HANDLER_OF(OPERATION_ALIAS_GET)) {
		reply.reply.more = pending->subject.hint && (status == STATUS_OK || status == STATUS_NOT_FOUND);
		if (status == STATUS_OK)
			access_log_alias_found(pending, stored.value);
	}
	pending->handler->reply(node, pending->connection, &reply, &stored);
}

static bool fenced_key_may_have_prefix(const struct cluster_map *map, const struct command *fence, struct bytes prefix)
{
	const struct map_binding *binding =
		map_binding_by_hash(map, (struct hash128){ .high = fence->exact_hash[0], .low = fence->exact_hash[1] });
	const struct prefix_probe probe = prefix_probe_of(prefix, map->hash_secret);

	return binding == NULL || prefix_filter_matches(&binding->filter, &probe);
}

/* The key, or with `scan` anything under it. */
static bool fence_covers(const struct node *node, const struct command *fence, struct bytes key, bool scan)
{
	key = key_owner(key);
	if (fence->range)
		return scan ||
		       hash_within(map_key_hash(node_map_in_force(node), key), fence->hash_first, fence->hash_last);
	if (fence->exact && scan)
		return fenced_key_may_have_prefix(node_map_in_force(node), fence, key);
	if (fence->exact) {
		struct hash128 hash = hash_keyed(key, node_map_in_force(node)->hash_secret);

		return hash.high == fence->exact_hash[0] && hash.low == fence->exact_hash[1];
	}
	return bytes_starts_with(key, fence->key) || (scan && bytes_starts_with(fence->key, key));
}

static bool fence_covers_read(const struct node *node, const struct command *fence, const struct pending *pending)
{
	struct bytes key;

	for (size_t at = 0; txn_read_next_key(pending, &at, &key);)
		if (fence_covers(node, fence, key, pending->kind == PENDING_SCAN))
			return true;
	return false;
}

/* An online move fences keys for a few round trips. BUSY would make clients back off for longer than that. */
static bool is_brief(const struct node *node, const struct command *fence)
{
	const struct map_operation *operation = map_operation_find(node_map_in_force(node), fence->operation);

	return operation != NULL && (operation->stage != STAGE_OFFLINE || map_splits_in_place(operation));
}

/* What lies behind a fence may live elsewhere by now, whether our map knows that yet or not: an answer from here could
 * be old. A scan is answered to whoever knows what our map knows; its plan asks there too. */
static enum status judge_fences(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	struct command fence;

	for (uint32_t i = 0; driver_fence_at(hosted->driver, i, &fence); i++) {
		if (!fence_covers_read(node, &fence, pending))
			continue;
		if (!mover_fence_moved(node, hosted, &fence))
			return is_brief(node, &fence) ? STATUS_STALE_MAP : STATUS_BUSY;
		if (fence.range && pending->kind == PENDING_SCAN)
			continue; /* by the range of the shard, below */
		if (pending->kind == PENDING_READ || pending->map_epoch < node_map_in_force(node)->epoch)
			return STATUS_STALE_MAP;
	}
	/* A fence is lifted if some of its keys stay here. A scan planned before the switch would miss the others. */
	return pending->kind == PENDING_SCAN && pending->map_epoch < node->switched_epoch ? STATUS_STALE_MAP
											  : STATUS_OK;
}

/* Whoever scans by a map in which the shard has other hashes asks too many shards, or too few. */
static bool range_differs(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);

	if (pending->kind == PENDING_READ)
		return false;
	return shard == NULL || map_shard_empty(shard) || pending->map_epoch < shard->range_epoch;
}

/* Which rows of ours live here, our map must say; and it must be the asker's, who left others to other shards. Of one
 * key that was said when it was asked for. */
static bool map_too_old(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	uint64_t epoch = node_map_in_force(node)->epoch;

	if (pending->judged_epoch < driver_write_epoch(hosted->driver))
		return true;
	return pending->kind != PENDING_READ &&
	       (epoch < driver_move_epoch(hosted->driver) || epoch < pending->map_epoch);
}

/* Nothing is asked of fences: what was applied was applied. But writes go elsewhere since the last switch. */
static enum status judge_changes(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);
	return shard == NULL || pending->map_epoch < node->switched_epoch ? STATUS_STALE_MAP : STATUS_OK;
}

/* What the fences and maps say against an answer from here. True: that was answered. */
static bool refused(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	enum status fences = pending->kind == PENDING_CHANGES ? judge_changes(node, hosted, pending)
							      : judge_fences(node, hosted, pending);

	if (fences == STATUS_OK && range_differs(node, hosted, pending))
		fences = STATUS_STALE_MAP;
	if (map_too_old(node, hosted, pending))
		answer_busy(node, pending, BUSY_BEHIND,
			"this node has not received the client's cluster map yet; retry shortly");
	else if (fences == STATUS_BUSY)
		answer_busy(node, pending, BUSY_MOVING, "the key is being moved to another shard");
	else if (fences != STATUS_OK)
		answer_refuse(node, pending, fences, "the cluster map is out of date");
	else
		return pending->subject.admitted && subject_read_refused(node, hosted, pending);
	return true;
}

bool gateway_refused(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	return !still_allowed(node, pending) || refused(node, hosted, pending);
}

/* A read that misses the block cache: on a thread that may block; the loop goes on. */
struct read_job {
	struct pool_job pool;
	struct buffer *key, *row;
	uint64_t token, index;
};

static enum status read_job_run(void *arg)
{
	struct read_job *job = arg;

	return engine_lookup(job->pool.engine, buffer_bytes(job->key), true, &job->row);
}

static void read_job_done(void *arg)
{
	struct read_job *job = arg;
	struct node *node = job->pool.node;
	struct hosted *hosted = job->pool.hosted;
	struct pending *pending = pending_find(node, job->token);

	if (pending != NULL && lease_stood(node, hosted, pending, job->token)) { /* else the client has gone */
		/* While it waited for the disk, its key may have gone to another policy's shard, and its row with it.
		 */
		if (!refused(node, hosted, pending))
			answer_get(node, hosted, pending, job->pool.status, job->row, job->index);
		pending_release(node, pending);
	}
	buffer_unref(job->row);
	buffer_unref(job->key);
	free(job);
}

static const struct pool_job_type read_job_type = { .run = read_job_run, .done = read_job_done, .lane = POOL_READ };

/* False: no memory for the job. */
static bool read_blocking(
	struct node *node, struct hosted *hosted, const struct pending *pending, uint64_t token, uint64_t index)
{
	struct read_job *job = malloc(sizeof(*job));

	if (job == NULL)
		return false;
	*job = (struct read_job){ .key = buffer_ref(pending->key), .token = token, .index = index };
	node_job_start(&job->pool, node, hosted, &read_job_type, job);
	return true;
}

void gateway_reply_page(struct node *node, struct hosted *hosted, struct pending *pending, enum status status,
	struct scan_page *page, uint64_t index)
{
	struct message reply;

	if (status == STATUS_CORRUPT || status == STATUS_NO_SPACE || status == STATUS_NO_MEMORY)
		status = STATUS_BUSY; /* Another copy can answer. */
	if (!access_log_rows(node, pending, page->rows, page->count)) {
		answer_refuse(node, pending, STATUS_BUSY, access_log_busy);
		return;
	}
	gateway_reply_begin(node, &reply, pending->request, status);
	reply.reply.leader_node = driver_leader_node(hosted->driver);
	reply.reply.index = index;
	staleness_tell(node, pending, &reply.reply);
	if (pending->subject.expected.id == 0 && subject_rows_under(node, hosted, buffer_bytes(pending->key)))
		reply.reply.version = driver_arrival_index(hosted->driver);
	reply.reply.more = page->more;
	reply.reply.row_count = page->count;
	reply.reply.rows = page->rows;
	if ((pending->listing.flags & LISTING_EXPORT) != 0)
		reply.reply.version = page->snapshot;
	node->io.reply(node->io.arg, pending->connection, &reply);
}

static enum status scan_open(const struct node *node, struct hosted *hosted, const struct pending *pending, bool cached,
	struct scan_query *query)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct bytes prefix = buffer_bytes(pending->key);
	bool moves = map_moves_under(map, map_shard_find(map, hosted->group), prefix);

	*query = (struct scan_query){ .map = moves ? map : NULL,
		.shard = hosted->group,
		.limit = pending->limit,
		.prefix_size = prefix.size,
		.after = pending->after != NULL ? buffer_ref(pending->after) : NULL,
		.before = pending->before != NULL ? buffer_ref(pending->before) : NULL,
		.flags = pending->listing.flags,
		.lists_uploads = pending->erases };
	if (pending->subject.expected.id == 0 && subject_rows_under(node, hosted, prefix)) {
		query->map = map;
		query->subjects = (struct subject_scan){ .engine = driver_engine(hosted->driver),
			.version_max = driver_version_max(hosted->driver),
			.may_block = !cached };
	}
	if (!node_access_scan_filter(node, pending, &query->readable))
		return STATUS_NO_MEMORY;
	return scan_query_open(query, driver_engine(hosted->driver), prefix, cached);
}

/* A scan that needs the disk or steps over many entries. Its iterator and map are taken on the event loop, so the page
 * is the state at `index` however long the job waits. */
struct scan_job {
	struct pool_job pool;	 /* Owns query.iter. */
	struct cluster_map *map; /* Owns query.map. */
	struct scan_query query;
	struct scan_page page;
	uint64_t token, index;
	uint64_t access_epoch; /* Of the access table by which the rows are filtered. */
};

static void scan_job_free(void *arg)
{
	struct scan_job *job = arg;

	scan_page_clear(&job->page);
	scan_query_release(&job->query);
	free(job->map);
	free(job);
}

static enum status scan_job_run(void *arg)
{
	struct scan_job *job = arg;

	return scan_page_fill(&job->page, &job->query);
}

static void scan_job_done(void *arg)
{
	struct scan_job *job = arg;
	struct node *node = job->pool.node;
	struct hosted *hosted = job->pool.hosted;
	struct pending *pending = pending_find(node, job->token);
	enum status status = job->pool.status;

	if (status == STATUS_CANCELLED || job->access_epoch != node_map_in_force(node)->access.changed_epoch) {
		scan_page_clear(&job->page);
		status = STATUS_BUSY;
	}
	if (pending != NULL && lease_stood(node, hosted, pending, job->token)) {
		if (!gateway_refused(node, hosted, pending))
			gateway_reply_page(node, hosted, pending, status, &job->page, job->index);
		pending_release(node, pending);
	}
	scan_job_free(job);
}

static const struct pool_job_type scan_job_type = { .run = scan_job_run, .done = scan_job_done };

static bool scan_job_start(
	struct node *node, struct hosted *hosted, const struct pending *pending, uint64_t token, uint64_t index)
{
	struct scan_job *job = malloc(sizeof(*job));

	if (job == NULL)
		return false;
	*job = (struct scan_job){ .token = token, .index = index };
	job->access_epoch = node_map_in_force(node)->access.changed_epoch;
	bool ready = scan_open(node, hosted, pending, false, &job->query) == STATUS_OK;
	job->pool.iter = job->query.iter;
	if (ready && job->query.map != NULL) {
		job->query.map = job->map = scan_map_copy(job->query.map);
		ready = job->map != NULL;
	}
	if (!ready) {
		pool_job_release(&job->pool, scan_job_free, job);
		return false;
	}
	node_job_start(&job->pool, node, hosted, &scan_job_type, job);
	return true;
}

/* False: the scan continues, on a pool thread or after a ReadIndex round, and keeps its `pending`. */
static bool answer_scan(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	const uint64_t index = driver_applied(hosted->driver);
	struct scan_page page;
	/* Jobs would keep an incoming snapshot from replacing the engine. */
	bool may_defer = !engine_install_pending(driver_engine(hosted->driver));
	struct scan_query query;

	page.count = 0; /* Its rows are too many to zero. */
	page.size = 0;
	page.more = false;
	if (!still_allowed(node, pending))
		return true;
	if ((pending->listing.flags & LISTING_EXPORT) != 0)
		return export_read(node, hosted, pending, token);
	enum status status = scan_open(node, hosted, pending, may_defer, &query);
	if (status == STATUS_OK) {
		query.busy_size = may_defer && hosted->reading < REPLICA_JOBS_MAX ? LOOP_PAGE_BYTES : 0;
		status = scan_page_fill(&page, &query);
		engine_iter_close(query.iter);
	}
	scan_query_release(&query);
	if (status == STATUS_BUSY && may_defer) {
		if (hosted->reading < REPLICA_JOBS_MAX && scan_job_start(node, hosted, pending, token, index))
			return false;
		answer_busy(node, pending, BUSY_REQUESTS, "too many reads are waiting for the disk; retry shortly");
		return true;
	}
	bool stood = lease_stood(node, hosted, pending, token);
	if (stood)
		gateway_reply_page(node, hosted, pending, status, &page, index);
	scan_page_clear(&page);
	return stood;
}

bool gateway_read_key(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	const uint64_t index = driver_applied(hosted->driver);
	struct buffer *row = NULL;
	enum status got = engine_lookup(driver_engine(hosted->driver), buffer_bytes(pending->key), false, &row);
	bool stood;

	if (got == STATUS_BUSY && read_blocking(node, hosted, pending, token, index))
		return false;
	if (got == STATUS_BUSY)
		got = engine_get(driver_engine(hosted->driver), ENGINE_SPACE_KEYS, buffer_bytes(pending->key), &row);
	stood = lease_stood(node, hosted, pending, token);
	if (stood)
		answer_get(node, hosted, pending, got, row, index);
	if (row != NULL)
		buffer_unref(row);
	return stood;
}

static void serve(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	uint64_t index = driver_applied(hosted->driver);
	bool done = true;

	if (pending->session_index > index)
		answer_busy(node, pending, BUSY_BEHIND, "this replica has not caught up with the session yet");
	else if (!refused(node, hosted, pending))
		done = (pending->subject.expected.id == 0 || subject_read_admit(node, hosted, pending, token)) &&
		       !txn_read_waits(node, hosted, pending, token) &&
		       pending->handler->read(node, hosted, pending, token);
	if (done)
		pending_release(node, pending);
}

static void serve_as_applied(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	pending->by = READ_BY_AGE;
	pending->fresh_ns = driver_fresh_ns(hosted->driver);
	serve(node, hosted, pending, token);
}

static void read_strong(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	struct driver_read_of of = { .scan = pending->kind == PENDING_SCAN,
		.marker_hash = subject_read_marker_hash(pending),
		.parts = buffer_bytes(pending->txn.keys) };

	if (of.scan)
		of.prefix = buffer_bytes(pending->key);
	else
		of.key_hash = hash64(buffer_bytes(pending->key));
	pending->by = READ_BY_LEASE;
	/* By a clock read now: what the read waits for is settled here. A process that was stopped meanwhile would
	 * settle it by a log that lacks what its lapsed lease let pass, and find a new lease standing when it answers.
	 */
	switch (driver_read_by_lease(hosted->driver, token, &of, node->io.now(node->io.arg))) {
	case DRIVER_READ_SERVE:
		serve(node, hosted, pending, token);
		break;
	case DRIVER_READ_HELD:
		pending->path = PATH_HELD;
		pending->held_ns = node->time.now_ns;
		break;
	case DRIVER_READ_ASK:
		if (alias_lookup_takes_hint(node, hosted, pending)) {
			serve_as_applied(node, hosted, pending, token);
			break;
		}
		pending->by = READ_BY_ROUND;
		pending->path = PATH_READINDEX;
		driver_read(hosted->driver, token, node->time);
		break;
	}
}

void gateway_readable(struct node *node, struct hosted *hosted, uint64_t token, enum status status, uint64_t leader)
{
	struct pending *pending = pending_find(node, token);

	if (pending == NULL)
		return;
	if (pending->kind == PENDING_WRITE && status == STATUS_OK) {
		subject_write_confirmed(node, hosted, token);
		return;
	}
	if (pending->feed != NULL && status == STATUS_OK) {
		feed_readable(node, hosted, token);
		return;
	}
	counts_held(node, pending);
	if (status == STATUS_OK) {
		serve(node, hosted, pending, token);
		return;
	}
	if (status == STATUS_LOCKED) {
		txn_read_timed_out(node, pending);
		return;
	}
	if (status == STATUS_CANCELLED) { /* it was held, and another leader or log has come */
		read_strong(node, hosted, pending, token);
		node_touch(node, hosted);
		return;
	}
	if (alias_lookup_takes_hint(node, hosted, pending)) {
		serve_as_applied(node, hosted, pending, token);
		return;
	}
	pending_answered(pending, status);
	if (status == STATUS_NOT_LEADER || status == STATUS_QUORUM_UNAVAILABLE)
		gateway_not_leader(
			node, pending->connection, pending->request, gateway_leader_node(node, hosted, leader));
	else
		answer_refuse(node, pending, status, "the read could not be served here; try again");
	pending_release(node, pending);
}

/* --- the way there ---------------------------------------------------------------------------------------- */

/* What the state may be is decided before it is read; it only gets younger. */
static void read_begin(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	bool old_will_do = false;

	if (pending->level == READ_SESSION)
		old_will_do = driver_applied(hosted->driver) >= pending->session_index &&
			      driver_fresh_ns(hosted->driver) != 0;
	else if (pending->level != READ_STRONG && !driver_may_read(hosted->driver, node->time.now_ns))
		old_will_do = young_enough(node, hosted, pending);
	const bool hint = pending->subject.hint && driver_rows_whole(hosted->driver);
	if (!hint && (!old_will_do || !gateway_fresh_since_switch(node, hosted))) {
		read_strong(node, hosted, pending, token);
		return;
	}
	if (pending->level != READ_SESSION && refresh_due(node, hosted, pending))
		driver_refresh(hosted->driver);
	serve_as_applied(node, hosted, pending, token);
}

/* --- at once ------------------------------------------------------------------------------------------------ */

/* Most strong reads of a key need no slot, no second look and no wait: nothing that writes the key is under way, its
 * row is in memory, no fence is about it, and the lease still stands by a clock read after all that. The lease cannot
 * have lapsed and come again in between: that takes a message, and this is one turn. False: the long way, which also
 * says what is wrong. */
bool read_at_once(
	const struct node *node, const struct hosted *hosted, struct bytes key, uint64_t asked_ns, struct at_once *out)
{
	struct command fence;

	if (node->options.traces || node_map_in_force(node)->epoch < driver_write_epoch(hosted->driver))
		return false;
	for (uint32_t i = 0; driver_fence_at(hosted->driver, i, &fence); i++)
		if (fence_covers(node, &fence, key, false))
			return false;
	if (!driver_key_settled(hosted->driver, hash64(key)))
		return false;
	if (driver_key_has_intent(hosted->driver, key, UINT64_MAX))
		return false;
	out->index = driver_applied(hosted->driver);
	out->status = engine_lookup(driver_engine(hosted->driver), key, false, &out->row);
	if (out->status == STATUS_OK)
		out->status = stored_value_decode(buffer_bytes(out->row), &out->value);
	out->read_ns = node->io.now(node->io.arg);
	if ((out->status == STATUS_OK || out->status == STATUS_NOT_FOUND) &&
		driver_may_read(hosted->driver, out->read_ns) &&
		(node->options.settings.slow_us == 0 ||
			out->read_ns <= asked_ns + node->options.settings.slow_us * 1000))
		return true;
	if (out->row != NULL)
		buffer_unref(out->row);
	return false;
}

static bool answer_at_once(struct node *node, struct hosted *hosted, uint64_t connection,
	const struct peer_identity *who, const struct message *message)
{
	const uint64_t asked_ns = node->time.now_ns;
	struct at_once read;
	struct message reply;

	if (!read_at_once(node, hosted, message->ask.key, asked_ns, &read))
		return false;
	counts_read_at_once(node, hosted, &who->place, read.read_ns > asked_ns ? (read.read_ns - asked_ns) / 1000 : 0);
	gateway_reply_begin(node, &reply, message->request, read.status);
	reply.reply.index = read.index;
	reply.reply.leader_node = driver_leader_node(hosted->driver);
	reply_value(node, connection, &reply, &read.value);
	if (read.row != NULL)
		buffer_unref(read.row);
	return true;
}

bool node_read(struct node *node, const struct peer_identity *who, const struct dom_actor *actor, struct bytes key,
	uint64_t map_epoch, struct row_read *out)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_binding *binding;
	const struct policy *policy;
	const struct map_shard *shard;
	struct hosted *hosted;
	struct at_once read;

	if (node->failed || map->epoch == 0 || map->epoch != map_epoch || key.size == 0 || key.size > KEY_SIZE_MAX ||
		key_is_feed_row(key))
		return false;
	if (!node_access_reads_at_once(node, actor, key))
		return false;
	binding = map_binding_of(map, key);
	if (binding != NULL && binding->subject != SUBJECT_NONE) {
		hosted = subject_local_home(node, binding, key);
	} else {
		shard = binding != NULL ? map_shard_of(map, binding->policy, key) : NULL;
		hosted = shard != NULL ? node_hosted(node, shard->id) : NULL;
	}
	policy = hosted != NULL ? map_policy_find(map, hosted->policy) : NULL;
	if (policy == NULL || hosted->doomed || driver_is_witness(hosted->driver) || driver_diverged(hosted->driver) ||
		!residency_reader(node, policy, &who->place, who->role == PEER_NODE, false, NULL, 0) ||
		!read_at_once(node, hosted, key, UINT64_MAX / 2, &read))
		return false;
	const bool large = read.status == STATUS_OK && read.value.large; /* A message carries the flag. */
	if (large || !access_log_direct(
			     node, &(struct direct_read){ who, actor, policy->id, key, read.status, read.read_ns })) {
		buffer_unref(read.row);
		return false;
	}
	node->requests++;
	hosted->load->reads++;
	counts_read_at_once(node, hosted, &who->place, 0);
	*out = (struct row_read){
		.status = read.status, .owner = read.row, .shard = hosted->group, .index = read.index
	};
	if (read.status == STATUS_OK)
		out->row = (struct reply_row){
			.value = read.value.value, .version = read.value.version, .expires_us = read.value.expires_us
		};
	return true;
}

/* False: out of memory. */
static bool take_range(struct pending *pending, const struct client_request *request, struct bytes key)
{
	const struct message_request *ask = &request->message->ask;
	const bool exports = (ask->listing.flags & LISTING_EXPORT) != 0;

	pending->key = buffer_copy(exports ? export_prefix(&request->route.subject, key) : key);
	pending->after = ask->after.size > 0 ? buffer_copy(ask->after) : NULL;
	pending->before = ask->listing.before.size > 0 ? buffer_copy(ask->listing.before) : NULL;
	pending->listing = ask->listing;
	pending->listing.before = buffer_bytes(pending->before);
	return pending->key != NULL && (ask->after.size == 0 || pending->after != NULL) &&
	       (ask->listing.before.size == 0 || pending->before != NULL);
}

/* Copies a read into a struct pending. NULL: it has been refused. */
static struct pending *read_take(
	struct node *node, const struct client_request *request, enum pending_kind kind, uint64_t *token)
{
	const struct message_request *ask = &request->message->ask;
	const struct peer_identity *who = request->who;
	const bool many = operation_has_parts(ask->operation);
	struct hosted *hosted = request->hosted;
	struct txn_part first = { .key = ask->key };
	struct pending *pending = pending_take(node, kind, token);

	if (pending == NULL) {
		gateway_busy(node, request->connection, request->message->request, BUSY_REQUESTS,
			"too many requests are pending on this node; retry shortly");
		return NULL;
	}
	pending->handler = request->handler;
	pending->connection = request->connection;
	pending->request = request->message->request;
	pending->group = hosted->group;
	pending->policy = hosted->policy;
	place_copy(&pending->place, &who->place);
	actor_copy(&pending->actor, &node->access->actor);
	pending->gateway = who->role == PEER_NODE;
	pending->restore_version = ask->restore_version;
	hosted->leading->reads += ask->level == READ_STRONG && kind != PENDING_CHANGES && ask->restore_version == 0;
	pending->limit = ask->limit;
	pending->erases = ask->erases;
	pending->yields = sharing_note(node, hosted, ask);
	pending->operation = request_counted_as(ask);
	pending->level = ask->level;
	pending->trace = ask->trace;
	pending->map_epoch = ask->map_epoch;
	pending->judged_epoch = pending->allowed_epoch = node_map_in_force(node)->epoch;
	if (pending->judged_epoch < ask->map_epoch)
		pending->judged_epoch = ask->map_epoch;
	pending->arrived_ns = node->time.now_ns;
	pending->session_index = ask->level == READ_SESSION || kind == PENDING_CHANGES ? ask->session_index : 0;
	pending->staleness_max_ms = ask->staleness_max_ms;
	if (many) { /* It counts as one GET, and its first key names the subject. */
		pending->operation = OPERATION_GET;
		pending->txn.keys = buffer_copy(ask->value);
		(void)txn_part_at(ask->value, 0, &first);
	}
	if (!take_range(pending, request, first.key) || (many && pending->txn.keys == NULL)) {
		pending_release(node, pending);
		gateway_busy(node, request->connection, request->message->request, BUSY_MEMORY,
			"this node is out of memory");
		return NULL;
	}
	subject_read_begin(pending, ask, &request->route);
	return pending;
}

struct pending *gateway_take_scan(struct node *node, const struct client_request *request, uint64_t *token)
{
	return read_take(node, request, PENDING_SCAN, token);
}

void gateway_serve_read(struct node *node, const struct client_request *request)
{
	const bool scans = operation_has_prefix(request->message->ask.operation);
	struct hosted *hosted = request->hosted;
	uint64_t token;

	assert(request->handler->read != NULL);
	if ((request->route.kind == ROUTE_ALIAS || request->route.kind == ROUTE_ENTRIES) &&
		!node_leader_heard(node, hosted))
		driver_apply_hinted(hosted->driver, node->time); /* The answer may be a hint. */
	struct pending *pending = read_take(node, request, scans ? PENDING_SCAN : PENDING_READ, &token);
	if (pending == NULL)
		return;
	/* Without this the refusal would come after a round trip to the leader. */
	if (pending->kind == PENDING_READ && judge_fences(node, hosted, pending) == STATUS_STALE_MAP) {
		answer_refuse(node, pending, STATUS_STALE_MAP, "the key is moving to another shard");
		pending_release(node, pending);
		return;
	}
	read_begin(node, hosted, pending, token);
	node_touch(node, hosted);
}

static void serve_get(struct node *node, const struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	const struct subject_route *route = &request->route;
	struct hosted *hosted = request->hosted;

	/* A transfer's reads take the long path, where sharing_note() tells them whether to yield. */
	if (ask->level == READ_STRONG && !key_is_internal(ask->key) &&
		!restore_hides_value(ask->operation, ask->restore_version, ask->limit) &&
		(route->kind != ROUTE_SUBJECT || subject_open_at_once(hosted, &route->subject, &ask->subject)) &&
		answer_at_once(node, hosted, request->connection, request->who, request->message))
		return;
	gateway_serve_read(node, request);
}

static bool listing_is_valid(const struct message_request *ask)
{
	const uint8_t flags = ask->listing.flags;

	if (flags == 0 && ask->listing.before.size == 0)
		return true;
	if (ask->erases || ask->restore_version != 0 || ask->key.size > KEY_SIZE_MAX || ask->after.size > KEY_SIZE_MAX)
		return false;
	if ((flags & LISTING_EXPORT) != 0)
		return (flags & ~LISTING_CHUNKS) == LISTING_EXPORT && ask->subject.id != 0 && ask->level == READ_STRONG;
	if ((flags & LISTING_SUBJECTS) != 0)
		return (flags & ~LISTING_INCLUSIVE) == LISTING_SUBJECTS && ask->subject.id == 0;
	return (flags & LISTING_CHUNKS) == 0;
}

static enum status check_scan(const struct node *node, const struct message_request *ask, const char **why)
{
	(void)node;
	*why = "the scan's options cannot be combined";
	if (!listing_is_valid(ask))
		return STATUS_INVALID;
	*why = "the scan limit must be between 1 and 1000";
	return ask->limit >= 1 && ask->limit <= SCAN_ROWS_MAX ? STATUS_OK : STATUS_INVALID;
}

static void serve_changes(struct node *node, const struct client_request *request)
{
	uint64_t token;
	struct pending *pending = read_take(node, request, PENDING_CHANGES, &token);

	if (pending != NULL)
		gateway_changes(node, request->hosted, pending);
}

const struct request_handler HANDLER_OF(OPERATION_GET) = {
	.serve = serve_get,
	.read = gateway_read_key,
	.reply = reply_value,
};
const struct request_handler HANDLER_OF(OPERATION_GET_MANY) = {
	.check = txn_check_get_many,
	.serve = gateway_serve_read,
	.read = txn_answer_get_many,
};
const struct request_handler HANDLER_OF(OPERATION_SCAN) = {
	.check = check_scan,
	.serve = gateway_serve_read,
	.read = answer_scan,
};
const struct request_handler HANDLER_OF(OPERATION_CHANGES) = { .serve = serve_changes };
