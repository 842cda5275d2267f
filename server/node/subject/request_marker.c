/* What reads, writes and watches of subjects share: comparing, loading and returning markers. */
#include <stdlib.h>
#include <string.h>

#include "replication/subject/progress.h"
#include "server/node/core.h"
#include "server/node/subject/request.h"
#include "server/node/node_job.h"
#include "server/node/reply.h"
#include "server/replica/recovery/rebuild.h"

enum { LOADS_MAX = 1024 }; /* Pool jobs of one replica. */

bool marker_is_open(const struct marker_row *row, const struct request_subject *expected)
{
	const struct subject_marker *marker = &row->marker;

	return marker->state == SUBJECT_OPEN && marker->id == expected->id &&
	       marker->generation == expected->generation;
}

bool marker_is_past(const struct marker_row *row, const struct request_subject *expected)
{
	const struct subject_marker *marker = &row->marker;

	if (marker->id != expected->id)
		return marker->id > expected->id;
	if (marker->state == SUBJECT_FROZEN)
		return false;
	if (marker->state == SUBJECT_OPEN || marker->state == SUBJECT_INCOMING)
		return marker->generation > expected->generation;
	return marker->generation >= expected->generation;
}

void marker_refuse(struct node *node, const struct hosted *hosted, struct pending *pending,
	const struct marker_row *row, uint64_t index)
{
	uint8_t value[SUBJECT_MARKER_SIZE];
	const struct reply_row marker = { .value = subject_marker_encode(&row->marker, value),
		.version = row->version };
	struct message reply;

	pending_answered(pending, STATUS_NOT_HOME);
	gateway_reply_begin(node, &reply, pending->request, STATUS_NOT_HOME);
	reply.reply.leader_node = driver_leader_node(hosted->driver);
	reply.reply.index = index;
	if (map_feature(
		    node_map_in_force(node), FEATURE_TIME_MARKS)) /* C7: older leaders keep tombstones too briefly. */
		reply.reply.version = driver_version_max(hosted->driver);
	reply.reply.row_count = row->version != 0;
	reply.reply.rows = &marker;
	node_reply(node, pending->connection, &reply);
}

enum status marker_in_effect(const struct hosted *hosted, struct bytes key, bool may_block, struct marker_row *row)
{
	const enum status status = driver_marker(hosted->driver, key, may_block, row);

	if (status == STATUS_OK && row->marker.peer != 0 &&
		job_is_in_doubt(&row->marker, driver_recovery_stamp(hosted->driver)))
		row->marker.state = SUBJECT_FROZEN;
	return status;
}

enum status marker_of_request(
	const struct hosted *hosted, struct pending *pending, struct bytes key, struct marker_row *row)
{
	return marker_in_effect(hosted, key, pending_subject(pending)->loaded, row);
}

struct marker_job {
	struct pool_job pool;
	marker_loaded_fn *loaded;
	uint64_t token;
	size_t key_size;
	uint8_t key[];
};

/* The engine remembers a failure, and reports it to the event loop's own read. */
static enum status job_run(void *arg)
{
	const struct marker_job *job = arg;
	struct marker_row row;

	return marker_read(job->pool.engine, bytes_of(job->key, job->key_size), true, &row);
}

static void set_loaded(const struct marker_job *job, bool loaded)
{
	struct pending *pending = pending_find(job->pool.node, job->token);

	if (pending != NULL)
		pending_subject(pending)->loaded = loaded;
}

/* The row is read again because it may have changed meanwhile. It is in the engine's cache now. */
static void job_done(void *arg)
{
	struct marker_job *job = arg;
	struct marker_row row;
	const struct bytes key = bytes_of(job->key, job->key_size);
	const enum status status =
		guard_is_marker_key(key) ? driver_marker(job->pool.hosted->driver, key, true, &row) : STATUS_OK;

	(void)status; /* `loaded` meets the same error. */
	set_loaded(job, true);
	job->loaded(job->pool.node, job->pool.hosted, job->token);
	set_loaded(job, false);
	free(job);
}

static const struct pool_job_type job_type = { .run = job_run, .done = job_done };

bool marker_load(struct node *node, struct hosted *hosted, struct bytes key, marker_loaded_fn *loaded, uint64_t token)
{
	struct engine *engine = driver_engine(hosted->driver);

	if (hosted->doomed || hosted->reading >= LOADS_MAX || !driver_rows_whole(hosted->driver) ||
		engine_damaged(engine) || engine_install_pending(engine))
		return false;
	struct marker_job *job = malloc(sizeof(*job) + key.size);
	if (job == NULL)
		return false;
	*job = (struct marker_job){ .loaded = loaded, .token = token, .key_size = key.size };
	memcpy(job->key, key.data, key.size);
	node_job_start(&job->pool, node, hosted, &job_type, job);
	return true;
}
