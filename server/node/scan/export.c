/* See server/node/scan/export.h. */
#include "server/node/scan/export.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/time_units.h"
#include "server/node/access/gate.h"
#include "server/node/scan/export_page.h"
#include "server/node/gateway/read.h"
#include "server/node/node_job.h"
#include "server/node/scan/scan.h"
#include "server/node/subject/request.h"
#include "server/node/txn/txn.h"
#include "server/replica/erasure/erase.h"

enum {
	SNAPSHOTS_MAX = 16, /* Per replica. Each pins files and memtables. */
	IDLE_MS = 30000,
	LIFETIME_MS = 3600000,
	YIELD_MS = 5000, /* How long a snapshot may delay an erasure or a Raft snapshot. */
	CHECK_MS = 500,
};

struct export_snapshot {
	struct export_snapshot *next;
	struct engine_iter *iter;
	struct exported_subject subject;
	struct buffer *prefix; /* Owns subject.prefix. */
	uint64_t id, subject_id;
	uint64_t used_ns, until_ns;
	bool reading; /* A job is using the iterator. */
};

struct export_job {
	struct pool_job pool;
	struct export_snapshot *snapshot;
	struct scan_query query;
	struct scan_page page;
	uint64_t token;
	uint64_t access_epoch; /* Of the access table by which the rows are checked. */
	uint32_t chunk;
	bool first;
};

struct bytes export_prefix(const struct subject *subject, struct bytes key)
{
	const struct map_binding *binding = subject->binding;
	uint8_t name[KEY_SIZE_MAX];

	key.size = binding->subject == SUBJECT_BY_TAG ? binding->prefix_size : subject_name(binding, key, name).size;
	return key;
}

static void snapshot_close(struct hosted *hosted, struct export_snapshot *snapshot)
{
	struct export_snapshot **link = &hosted->scans->exports;

	assert(!snapshot->reading);
	while (*link != snapshot)
		link = &(*link)->next;
	*link = snapshot->next;
	hosted->scans->export_count--;
	engine_iter_close(snapshot->iter);
	buffer_unref(snapshot->prefix);
	free(snapshot);
}

void exports_end(struct node *node, struct hosted *hosted)
{
	(void)node;
	while (hosted->scans->exports != NULL)
		snapshot_close(hosted, hosted->scans->exports);
}

/* LS5: a snapshot delays an erasure by about 5 s at most, and no new one is kept while an urgent erasure compacts. */
static void expire_snapshots(struct hosted *hosted, uint64_t now_ns)
{
	const bool yields = !driver_erased(hosted->driver) || engine_install_pending(driver_engine(hosted->driver));

	for (struct export_snapshot *at = hosted->scans->exports, *next; at != NULL; at = next) {
		next = at->next;
		if (yields && at->until_ns > now_ns + YIELD_MS * MS_NS)
			at->until_ns = now_ns + YIELD_MS * MS_NS;
		if (!driver_rows_whole(hosted->driver)) /* After a full disk, writes wait for the engine to reopen. */
			at->until_ns = now_ns;
		if (!at->reading && (now_ns >= at->until_ns || now_ns >= at->used_ns + IDLE_MS * MS_NS))
			snapshot_close(hosted, at);
	}
}

void exports_expire(struct node *node)
{
	for (size_t slot = 0; slot < node_hosted_slots(node); slot++) {
		struct hosted *hosted = node_hosted_at(node, slot);

		if (hosted == NULL || hosted->scans->exports == NULL)
			continue;
		expire_snapshots(hosted, node_now_ns(node));
		node_wake(node, SERVICE_ID(scans), node_now_ns(node) + CHECK_MS * MS_NS);
	}
}

/* NULL if the replica cannot take one now. */
static struct export_snapshot *snapshot_open(
	struct node *node, struct hosted *hosted, const struct pending *pending, const struct exported_subject *subject)
{
	struct engine *engine = driver_engine(hosted->driver);
	const uint64_t now_ns = node_now_ns(node);

	if (hosted->scans->export_count == SNAPSHOTS_MAX || !driver_rows_whole(hosted->driver) ||
		engine_install_pending(engine))
		return NULL;
	struct export_snapshot *snapshot = malloc(sizeof(*snapshot));
	if (snapshot == NULL)
		return NULL;
	*snapshot = (struct export_snapshot){ .next = hosted->scans->exports,
		.subject = *subject,
		.id = node_random(node) | 1,
		.subject_id = pending_subject(pending)->expected.id,
		.used_ns = now_ns,
		.until_ns = now_ns + LIFETIME_MS * MS_NS };
	if (export_iter_open(engine, subject, &snapshot->iter) != STATUS_OK) {
		free(snapshot);
		return NULL;
	}
	snapshot->prefix = buffer_ref(pending->key);
	hosted->scans->exports = snapshot;
	hosted->scans->export_count++;
	node_wake(node, SERVICE_ID(scans), now_ns + CHECK_MS * MS_NS);
	return snapshot;
}

/* LS3: all pages of an export come from one snapshot.
 * LS4: a snapshot serves no page once its subject is erased, even if the name is used again. The marker was checked for
 * the request's subject, so that must be the snapshot's, and not a successor. */
static struct export_snapshot *snapshot_find(const struct hosted *hosted, const struct pending *pending)
{
	for (struct export_snapshot *at = hosted->scans->exports; at != NULL; at = at->next)
		if (at->id == pending_scan(pending)->snapshot &&
			hash128_equal(at->subject.hash, pending_subject(pending)->hash))
			return at->subject_id == pending_subject(pending)->expected.id ? at : NULL;
	return NULL;
}

/* Returns true, for export_read(). */
static bool refuse(struct node *node, struct pending *pending, enum status status, const char *why)
{
	pending_refuse(node, pending, status, why);
	return true;
}

static void reply(struct export_job *job, struct pending *pending)
{
	struct node *node = job->pool.node;
	struct hosted *hosted = job->pool.hosted;
	const enum status status = job->pool.status;

	job->page.snapshot = job->snapshot->id;
	if (job->access_epoch != node_map_in_force(node)->access.changed_epoch)
		refuse(node, pending, STATUS_BUSY, "the access rules have just changed; retry");
	else if (status == STATUS_ACCESS_DENIED)
		refuse(node, pending, status, "an export needs the right `read` on every key of the subject");
	else if (status == STATUS_INVALID)
		refuse(node, pending, status,
			"the export's cursor names a key or chunk that the subject does not have");
	else if (status != STATUS_OK)
		refuse(node, pending, STATUS_BUSY, "the replica could not read its disk");
	else if (job->first && job->page.more && driver_erase_excludes_snapshots(hosted->driver)) /* LS5 */
		refuse(node, pending, STATUS_BUSY,
			"an erasure is rewriting the shard's files; retry the export shortly");
	else
		scan_reply_page(node, hosted, pending, status, &job->page, driver_applied(hosted->driver));
}

static enum status job_run(void *arg)
{
	struct export_job *job = arg;

	return export_page_fill(&job->page, &job->query, &job->snapshot->subject, job->chunk);
}

static void job_done(void *arg)
{
	struct export_job *job = arg;
	struct node *node = job->pool.node;
	struct pending *pending = pending_find(node, job->token);
	bool sent = false;

	if (pending != NULL) {
		if (!gateway_refused(node, job->pool.hosted, pending))
			reply(job, pending);
		sent = pending->status == STATUS_OK;
		pending_release(node, pending);
	}
	job->snapshot->reading = false;
	job->snapshot->used_ns = node_now_ns(node);
	if ((sent ? !job->page.more : job->first) || node_now_ns(node) >= job->snapshot->until_ns)
		snapshot_close(job->pool.hosted, job->snapshot);
	scan_page_clear(&job->page);
	scan_query_release(&job->query);
	free(job);
}

static const struct pool_job_type job_type = { .run = job_run, .done = job_done };

static bool read_page(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token,
	struct export_snapshot *snapshot)
{
	struct export_job *job = calloc(1, sizeof(*job));

	if (job == NULL || !node_access_scan_filter(node, pending, &job->query.readable)) {
		free(job);
		return refuse(node, pending, STATUS_BUSY, "this node is out of memory");
	}
	job->query.iter = snapshot->iter;
	job->query.limit = pending->limit;
	job->query.page_bytes = pending->page_bytes;
	job->query.flags = pending_scan(pending)->flags;
	job->query.after = pending->after != NULL ? buffer_ref(pending->after) : NULL;
	job->snapshot = snapshot;
	job->token = token;
	job->access_epoch = node_map_in_force(node)->access.changed_epoch;
	job->chunk = pending_scan(pending)->chunk;
	job->first = pending_scan(pending)->snapshot == 0;
	snapshot->reading = true;
	node_job_start(&job->pool, node, hosted, &job_type, job);
	return false;
}

static bool is_subject_key(const void *subject, struct bytes key)
{
	return exported_subject_has(subject, key);
}

/* LS6: a snapshot is taken only while no transaction has a lock in the subject. */
static bool begin(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_binding *binding =
		subject_binding_at(map, bytes_of(pending->key->data, pending_subject(pending)->prefix_size));

	if (binding == NULL)
		return refuse(node, pending, STATUS_STALE_MAP, "the cluster map is out of date");
	struct exported_subject subject = {
		.binding = *binding, .hash = pending_subject(pending)->hash, .prefix = buffer_bytes(pending->key)
	};
	memcpy(subject.hash_secret, map->hash_secret, sizeof(subject.hash_secret));
	/* A scan ignores intents that are newer than itself, but their transaction may be partly resolved already. */
	if (driver_any_lock(hosted->driver, is_subject_key, &subject)) {
		txn_read_await_intents(node, hosted, pending, token);
		return false;
	}
	struct export_snapshot *snapshot = snapshot_open(node, hosted, pending, &subject);
	if (snapshot == NULL)
		return refuse(
			node, pending, STATUS_BUSY, "this replica cannot begin another export now; retry shortly");
	return read_page(node, hosted, pending, token, snapshot);
}

bool export_read(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	/* Nothing is applied between here and the snapshot, so the lease need not outlast the page. */
	if (!gateway_lease_stood(node, hosted, pending, token))
		return false;
	if (pending_scan(pending)->snapshot == 0)
		return begin(node, hosted, pending, token);
	struct export_snapshot *snapshot = snapshot_find(hosted, pending);
	if (snapshot == NULL)
		return refuse(node, pending, STATUS_CONFLICT, "the export's snapshot is gone");
	if (snapshot->reading)
		return refuse(node, pending, STATUS_BUSY, "another page of this export is being read; retry shortly");
	return read_page(node, hosted, pending, token, snapshot);
}
