/* Admits consumers' requests (wire/feed_page.h). A read or an acknowledgement is checked like a strong scan of the
 * feed's prefix, and again after each wait. See feed.h. */
#include <stdlib.h>

#include "base/buffer.h"
#include "server/node/access/gate.h"
#include "server/node/feed/internal.h"
#include "server/node/gateway/read.h"
#include "server/node/gateway/write.h"
#include "server/node/reply.h"
#include "server/replica/backup/archive_log.h"

enum { CALLS_MAX = PENDING_MAX / 4, WAIT_MAX_MS = CHANGES_WAIT_MS / 2 };

/* Sets *why unless the result is OK. */
static enum status check_shard(
	struct node *node, struct hosted *hosted, uint64_t id, struct bytes prefix, const char **why)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct feed_definition *feed = map_feed_by_id(map, id);
	const struct feed_queue *queue = driver_feed(hosted->driver, id);

	*why = "this node has not received the feed's definition yet; retry shortly";
	if (id >= map->id_next)
		return STATUS_BUSY;
	*why = "the feed has been deleted";
	if (feed == NULL)
		return STATUS_NOT_FOUND;
	*why = "the request's prefix is not that of the feed"; /* Rights were checked on the former. */
	if (!bytes_equal(prefix, map_feed_prefix(feed)))
		return STATUS_INVALID;
	if (!driver_leads(hosted->driver))
		return STATUS_NOT_LEADER;
	*why = "the shard has a new leader or a full disk; retry shortly";
	if (queue != NULL && !queue->deleted)
		return driver_archive_is_current(hosted->driver) ? STATUS_OK : STATUS_BUSY;
	feed_sync_if_due(node, hosted);
	*why = "the shard does not capture the feed yet; retry shortly";
	return map_feed_concerns(map, feed, hosted->policy) ? STATUS_BUSY : STATUS_STALE_MAP;
}

/* FN9: rights must hold when the reply is sent. Each event is also in the access log, as a watch (read.c). */
static enum status check_consumer(const struct node *node, const struct pending *pending, const char **why)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct feed_definition *feed = map_feed_by_id(map, feed_call_of(pending)->feed);

	*why = "the read right on the feed's whole prefix has been revoked";
	if (!node_access_shows(node, pending, map_feed_prefix(feed)))
		return STATUS_ACCESS_DENIED;
	*why = "the feed belongs to another consumer; create your own with `domctl feed create`";
	if (map->access.settings.enabled && feed->consumer[0] != '\0' &&
		!map_feed_belongs_to(map, feed, pending->actor.principal))
		return STATUS_ACCESS_DENIED;
	return STATUS_OK;
}

static void refuse(struct node *node, const struct hosted *hosted, uint64_t connection, uint64_t request,
	enum status status, const char *why)
{
	if (status == STATUS_NOT_LEADER)
		gateway_not_leader(node, connection, request, hosted != NULL ? driver_leader_node(hosted->driver) : 0);
	else
		gateway_reply(node, connection, request, status, why);
}

void feed_call_fail(struct node *node, struct pending *pending, enum status status, const char *why)
{
	if (status == STATUS_ACCESS_DENIED) /* For the access log. */
		pending_answered(pending, status);
	refuse(node, node_hosted(node, pending->group), pending->connection, pending->request, status, why);
	pending_release(node, pending);
}

static void answer(struct node *node, uint64_t connection, uint64_t request, struct message_reply fields)
{
	struct message reply;

	gateway_reply_begin(node, &reply, request, STATUS_OK);
	reply.reply.leader_node = node_self(node);
	reply.reply.version = fields.version;
	reply.reply.detail = fields.detail;
	reply.reply.more = fields.more;
	node_reply(node, connection, &reply);
}

void feed_call_answer(struct node *node, struct pending *pending, struct bytes detail)
{
	answer(node, pending->connection, pending->request,
		(struct message_reply){ .detail = detail, .more = feed_call_of(pending)->more });
	pending_release(node, pending);
}

bool feed_call_refused(struct node *node, struct hosted *hosted, struct pending *pending)
{
	const struct feed_call *call = feed_call_of(pending);
	const struct feed_queue *queue = driver_feed(hosted->driver, call->feed);
	const char *why;

	if (gateway_refused(node, hosted, pending)) {
		pending_release(node, pending);
		return true;
	}
	enum status status = check_shard(node, hosted, call->feed, buffer_bytes(pending->key), &why);

	if (status == STATUS_OK)
		status = check_consumer(node, pending, &why);
	if (status == STATUS_OK && queue->loss != FEED_LOSS_NONE) {
		status = call->acknowledges ? STATUS_CONFLICT : STATUS_END;
		why = feed_loss_text((enum feed_loss)queue->loss);
	}
	if (status == STATUS_OK) {
		status = feed_holder_admit(node, hosted, feed_call_of(pending));
		why = "the shard has a new leader, or another consumer has read the feed; read it again";
	}
	if (status == STATUS_REPLACED) { /* After CONFLICT, an older client would take the feed back. */
		status = call->has_caller ? STATUS_REPLACED : STATUS_INVALID;
		why = "a newer consumer has taken over the feed; stop this one";
	}
	if (status != STATUS_OK)
		feed_call_fail(node, pending, status, why);
	return status != STATUS_OK;
}

struct feed_job feed_call_job(struct node *node, struct hosted *hosted, const struct feed_call *call)
{
	return (struct feed_job){ .node = node,
		.hosted = hosted,
		.token = call->token,
		.query = { .feed = call->feed,
			.ownership = feed_ownership(feed_owner_of(node, hosted)),
			.tenure = call->tenure,
			.cursor = call->cursor } };
}

struct pending *feed_call_after(const struct feed_job *job, enum status status)
{
	struct node *node = job->node;
	struct pending *pending = pending_find(node, job->token);

	if (pending == NULL || feed_call_refused(node, job->hosted, pending))
		return NULL;
	if (status == STATUS_CONFLICT || job->query.ownership != feed_ownership(feed_owner_of(node, job->hosted)))
		feed_call_fail(node, pending, STATUS_CONFLICT,
			"the shard's keys or the feed's consumer have changed since the cursor was made");
	else if (status == STATUS_INVALID)
		feed_call_fail(node, pending, status, "the feed's cursor is malformed");
	else if (status != STATUS_OK)
		feed_call_fail(node, pending, STATUS_BUSY, "the replica cannot read the feed now; retry shortly");
	else
		return pending;
	return NULL;
}

/* The ReadIndex round shows that no other leader has queued or removed rows. */
void feed_call_begin(struct node *node, struct hosted *hosted, struct pending *pending)
{
	driver_read(hosted->driver, feed_call_of(pending)->token, node_time(node));
	node_touch(node, hosted);
}

static void call_readable(
	struct node *node, struct hosted *hosted, struct pending *pending, enum status status, uint64_t leader)
{
	if (status != STATUS_OK) {
		gateway_resume_read(node, hosted, pending, status, leader);
		return;
	}
	if (feed_call_refused(node, hosted, pending))
		return;
	assert(driver_leads(hosted->driver));
	assert(feed_queue_captures(driver_feed(hosted->driver, feed_call_of(pending)->feed)));
	if (feed_call_of(pending)->acknowledges)
		feed_ack_start(node, hosted, pending);
	else
		feed_read_start(node, hosted, pending);
}

static struct feed_call *call_new(struct node *node, const struct message_request *ask, uint64_t token)
{
	struct feed_call *call = feeds_state(node)->calls < CALLS_MAX ? malloc(sizeof(*call) + ask->value.size) : NULL;
	const uint64_t wait_ms = ask->staleness_max_ms < WAIT_MAX_MS ? ask->staleness_max_ms : WAIT_MAX_MS;
	struct feed_caller caller;
	const bool has_caller = feed_caller_decode(ask->after, &caller);

	if (call == NULL)
		return NULL;
	*call = (struct feed_call){ .token = token,
		.feed = ask->version,
		.cursor = bytes_of(call + 1, ask->value.size),
		.consumer = hash64(ask->after),
		.generation = has_caller ? caller.generation : 0,
		.has_caller = has_caller,
		.acknowledges = ask->operation == OPERATION_FEED_ACK,
		.until_ns = node_now_ns(node) + wait_ms * MS_NS };
	if (ask->value.size > 0)
		memcpy(call + 1, ask->value.data, ask->value.size);
	list_init(&call->in_node);
	list_init(&call->in_shard);
	feeds_state(node)->calls++;
	return call;
}

static void call_released(struct node *node, struct pending *pending)
{
	struct feed_call *call = feed_call_of(pending);

	if (call == NULL)
		return;
	list_remove(&call->in_node);
	list_remove(&call->in_shard);
	assert(feeds_state(node)->calls > 0);
	feeds_state(node)->calls--;
	free(call);
}

static const struct pending_type call_type = {
	.kind = PENDING_SCAN, .readable = call_readable, .released = call_released
};

static void serve_call(struct node *node, const struct client_request *request)
{
	uint64_t token;
	struct pending *pending = gateway_take_read(node, request, &call_type, request->message->ask.key, &token);

	if (pending == NULL)
		return;
	*feed_call_slot(pending) = call_new(node, &request->message->ask, token);
	if (feed_call_of(pending) == NULL)
		feed_call_fail(
			node, pending, STATUS_BUSY, "too many feed requests are pending on this node; retry shortly");
	else if (!feed_call_refused(node, request->hosted, pending))
		feed_call_begin(node, request->hosted, pending);
}

static void serve_status(struct node *node, const struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	struct hosted *hosted = request->hosted;
	uint8_t encoded[sizeof(struct feed_backlog)];
	struct packer packer;
	const char *why;
	const enum status status = check_shard(node, hosted, ask->version, ask->key, &why);

	if (status != STATUS_OK) {
		refuse(node, hosted, request->connection, request->message->request, status, why);
		return;
	}
	const struct feed_queue *queue = driver_feed(hosted->driver, ask->version);
	const struct feed_backlog backlog = feed_backlog_of(node, hosted, queue);

	pack_init(&packer, encoded, sizeof(encoded));
	feed_backlog_encode(&backlog, &packer);
	answer(node, request->connection, request->message->request,
		(struct message_reply){
			.version = feed_generation_floor(node, queue), .detail = pack_result(&packer) });
}

/* A status has no user data, so it may be sent to any place. */
bool feed_exempt_status(const struct node *node, struct client_request *request)
{
	(void)node;
	request->place_exempt |= request->message->ask.operation == OPERATION_FEED_STATUS;
	return true;
}

/* The leader's map may be older than this node's, and lack a feed or binding that the write must be captured for. */
bool feeds_check_write(struct node *node, struct client_write *write)
{
	return driver_leads(write->hosted->driver) || feeds_in_sync(node, write->hosted) ||
	       request_not_leader(write->request, write->hosted);
}

static enum status check_request(const struct node *node, const struct message_request *ask, const char **why)
{
	struct feed_caller caller;

	if (ask->restore_version != 0 || ask->subject.id != 0)
		*why = "a request for a feed cannot belong to a restore or a subject";
	else if (ask->value.size > FEED_PAGE_CURSOR_MAX)
		*why = "the feed's cursor is too long";
	else if (feed_caller_decode(ask->after, &caller) &&
		 !feed_generation_is_valid(caller.generation, node_time(node).wall_us))
		*why = "no consumer has this generation";
	else
		return STATUS_OK;
	return STATUS_INVALID;
}

const struct request_handler HANDLER_OF(OPERATION_FEED_READ) = { .check = check_request, .serve = serve_call };
const struct request_handler HANDLER_OF(OPERATION_FEED_ACK) = { .check = check_request, .serve = serve_call };
const struct request_handler HANDLER_OF(OPERATION_FEED_STATUS) = { .check = check_request, .serve = serve_status };
