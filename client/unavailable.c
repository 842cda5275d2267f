/* See unavailable.h. */
#include "client/unavailable.h"

#include "base/time_units.h"
#include "client/dns_fault.h"
#include "client/routing/subject_flow.h"
#include "policy/map/awaited.h"
#include "policy/map/reach.h"

enum { NEEDED_GROUPS_MAX = 5, CHECK_AFTER_MS = 1000 };

static_assert((int)ROUTER_WHY_MAX == (int)MESSAGE_SIZE, "an operation's text is a call's message");

bool unavailable_status(enum status status)
{
	return status == STATUS_QUORUM_UNAVAILABLE || status == STATUS_CANNOT_CONNECT || status == STATUS_TIMED_OUT ||
	       status == STATUS_UNKNOWN_OUTCOME;
}

static struct outage observed_outage(struct dom_client *client)
{
	struct outage outage = { 0 };

	LIST_EACH_SAFE(link, &client->endpoints)
	{
		const struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);

		if (endpoint->role == ENDPOINT_ACTIVE && endpoint_is_unreachable(endpoint))
			outage_mark(&outage, router_map(client->router), endpoint->node, NODE_FAULT_UNREACHABLE);
	}
	return outage;
}

static void append(char message[MESSAGE_SIZE], const char *clause)
{
	struct text text = { .data = message, .size = strlen(message), .capacity = MESSAGE_SIZE };

	text_add(&text, text.size > 0 && clause[0] != '\0' ? "; " : "");
	text_add(&text, clause);
}

static void append_outage(char message[MESSAGE_SIZE], const struct outage *outage, const struct cluster_map *map,
	struct outage_group group)
{
	char phrase[MESSAGE_SIZE];
	struct text text;

	text_init(&text, phrase, sizeof(phrase));
	outage_describe(outage, map, group, &text);
	append(message, phrase);
}

static void append_dns_fault(char message[MESSAGE_SIZE], struct dom_client *client, struct outage_group group)
{
	const char *fault = dns_fault_of_group(client, group);

	if (fault && !strstr(message, fault))
		append(message, fault);
}

void unavailable_explain(struct dom_client *client, struct outage_group group, char message[MESSAGE_SIZE])
{
	const struct outage outage = observed_outage(client);

	append_dns_fault(message, client, group);
	append_outage(message, &outage, router_map(client->router), group);
}

static void explain_no_map(struct dom_client *client, char message[MESSAGE_SIZE])
{
	char why[MESSAGE_SIZE] = "this node has not received it yet";
	struct text text;

	if (client->own == NULL)
		fetch_explain_no_map(client, why);
	text_init(&text, message, MESSAGE_SIZE);
	text_add(&text, "cannot get the cluster map: ");
	text_add(&text, why);
}

bool unavailable_end_without_map(struct dom_call *call)
{
	char message[MESSAGE_SIZE];

	if (router_epoch(call->client->router) != 0)
		return false;
	explain_no_map(call->client, message);
	call_end(call, STATUS_QUORUM_UNAVAILABLE, message);
	return true;
}

static bool says_locked(const struct message_reply *reply)
{
	return reply->status == STATUS_QUORUM_UNAVAILABLE && reply->more;
}

static void set_locked(struct locked_nodes *locked, uint64_t shard, uint64_t node, bool is_locked)
{
	if (is_locked && (locked->count == 0 || locked->shard != shard)) {
		locked->count = 0;
		locked->shard = shard;
	}
	for (unsigned i = 0; i < locked->count && locked->shard == shard; i++)
		if (locked->nodes[i] == node)
			locked->nodes[i] = locked->nodes[--locked->count];
	if (is_locked && locked->count < LOCKED_NODES_MAX)
		locked->nodes[locked->count++] = node;
}

void unavailable_note_reply(struct run *run, uint64_t node, const struct message_reply *reply)
{
	if (says_locked(reply))
		set_locked(&run->locked, run->operation.target.shard, node, true);
}

/* The shard to which the awaited job moves the subject, or NULL. */
static const struct map_shard *destination_of(const struct operation_machine *operation)
{
	return router_shard_at(router_map(operation->router), operation->subject.result.destination,
		operation->subject.subject.hash.low);
}

void unavailable_note_lock(struct run *run, uint64_t node, const struct message_reply *reply)
{
	const struct map_shard *shard = destination_of(&run->operation);

	if (shard != NULL)
		set_locked(&run->locked, shard->id, node, says_locked(reply));
}

/* The shards that the operation may have waited for, the likeliest first. An operation on a subject alternates between
 * its home and the directory, so its last target need not be the one that failed. */
static unsigned needed_shards(const struct run *run, const struct map_shard *shards[NEEDED_GROUPS_MAX])
{
	const struct operation_machine *operation = &run->operation;
	const struct cluster_map *map = router_map(operation->router);
	const struct subject_flow *flow = &operation->subject;
	unsigned count = 0;

	if (run->locked.count > 0)
		shards[count++] = map_shard_find(map, run->locked.shard);
	if (operation->step != STEP_NONE) {
		const uint64_t hash = flow->subject.hash.low;
		const uint64_t home = operation->step == STEP_ASK_OWNED ? flow->visited : flow->place.home;

		shards[count++] = router_shard_at(map, home, hash);
		if (flow->map_epoch == map->epoch) /* The binding points into that map. */
			shards[count++] = router_shard_at(map, flow->subject.binding->directory, hash);
		if (flow->asked.task != SUBJECT_TASK_NONE)
			shards[count++] = router_shard_at(map, flow->result.destination, hash);
	}
	shards[count++] = map_shard_find(map, operation->target.shard);
	return count;
}

static struct outage_group group_of(const struct map_shard *shard)
{
	return (struct outage_group){ shard->policy, shard->id };
}

bool unavailable_lacks_quorum(struct dom_client *client, const struct map_shard *shard)
{
	const struct outage outage = observed_outage(client);

	return outage_breaks_quorum(&outage, router_map(client->router), group_of(shard));
}

/* What the run has seen of the shard's nodes. */
static struct outage outage_at(const struct run *run, const struct map_shard *shard)
{
	struct outage outage = observed_outage(run->call->client);

	for (unsigned i = 0; i < run->locked.count && shard->id == run->locked.shard; i++)
		outage_mark(&outage, router_map(run->operation.router), run->locked.nodes[i], NODE_FAULT_LOCKED);
	return outage;
}

/* The first needed shard that has no quorum, or NULL. */
static const struct map_shard *blocking_shard(const struct run *run)
{
	const struct map_shard *shards[NEEDED_GROUPS_MAX];
	const unsigned count = needed_shards(run, shards);

	for (unsigned i = 0; i < count; i++) {
		if (shards[i] == NULL)
			continue;
		const struct outage outage = outage_at(run, shards[i]);

		if (outage_breaks_quorum(&outage, router_map(run->operation.router), group_of(shards[i])))
			return shards[i];
	}
	return NULL;
}

/* For a failure that no known fault explains. NULL if the time ran out between the answers of the last target. */
static const struct map_shard *awaited_shard(const struct run *run, enum status status)
{
	const struct operation_machine *operation = &run->operation;
	const struct cluster_map *map = router_map(operation->router);
	const struct subject_flow *flow = &operation->subject;

	/* Others were asked only because the subject's home did not answer. */
	if (operation->step != STEP_NONE && flow->resume == STEP_REQUEST)
		return router_shard_at(map, flow->place.home, flow->subject.hash.low);
	if (status != STATUS_TIMED_OUT || !list_empty(&run->slots))
		return map_shard_find(map, operation->target.shard);
	if (operation->step == STEP_NONE || operation->spec.task == SUBJECT_TASK_NONE)
		return NULL;
	return destination_of(operation);
}

void unavailable_explain_run(struct run *run, enum status status)
{
	struct operation_machine *operation = &run->operation;

	if (status == STATUS_BUSY && strstr(operation->text, "needs meta") != NULL)
		unavailable_explain(run->call->client, (struct outage_group){ 0 }, operation->text);
	if (!unavailable_status(status) || operation->rejected)
		return;
	if (router_epoch(operation->router) == 0)
		explain_no_map(run->call->client, operation->text);
	if (status != STATUS_UNKNOWN_OUTCOME && operation_needs_write_access(&operation->spec) &&
		strstr(operation->text, "nothing was") == NULL)
		append(operation->text, "nothing was changed");
	if (strstr(operation->text, POLICY_UNPLACED_TEXT) != NULL || awaited_home_is_cause(operation->text))
		return; /* No shard is to blame. */
	const struct map_shard *shard = blocking_shard(run);

	if (shard == NULL)
		shard = awaited_shard(run, status);
	if (shard == NULL)
		return;
	const struct outage outage = outage_at(run, shard);

	append_dns_fault(operation->text, run->call->client, group_of(shard));
	append_outage(operation->text, &outage, router_map(operation->router), group_of(shard));
}

bool unavailable_limits_wait(const struct dom_client *client)
{
	return client->limits_outage_wait || (client->own != NULL && router_restore_version(client->router) == 0);
}

/* Dials the node, or pings it if it has been quiet, so that endpoint_is_unreachable() has evidence. */
static void check_node(struct dom_client *client, uint64_t node)
{
	struct endpoint *endpoint = endpoint_of_node(client, node);

	if (endpoint != NULL && !endpoint->own && client_now() - endpoint->heard_ns > CHECK_AFTER_MS * MS_NS)
		endpoint_ping(endpoint);
}

/* The client sends the destination no request, and may have no right to. Older nodes always answer OK. */
static void ask_for_locks(struct run *run, uint64_t now_ns)
{
	const struct map_shard *shard = destination_of(&run->operation);
	struct message ping = { .kind = MESSAGE_REQUEST };
	enum status status;

	if (shard == NULL || now_ns - run->locked.asked_ns < CHECK_AFTER_MS * MS_NS)
		return;
	run->locked.asked_ns = now_ns;
	ping.ask.operation = OPERATION_PING;
	ping.ask.timeout_ms = CHECK_AFTER_MS;
	ping.ask.policy = shard->policy;
	for (unsigned i = 0; i < shard->replica_count; i++) {
		struct endpoint *endpoint = endpoint_of_node(run->call->client, shard->replicas[i].node);

		if (endpoint == NULL || endpoint->state != ENDPOINT_READY || endpoint_is_unreachable(endpoint))
			continue;
		struct slot *slot = endpoint_send(endpoint, SLOT_LOCK, &ping, now_ns, &status);

		if (slot == NULL)
			continue;
		slot->run = run;
		list_push_back(&run->slots, &slot->of_owner);
	}
}

void unavailable_limit_wait(struct run *run, uint64_t now_ns)
{
	struct dom_client *client = run->call->client;
	struct operation_machine *operation = &run->operation;
	const struct map_shard *shards[NEEDED_GROUPS_MAX];

	if (!unavailable_limits_wait(client) || operation->step == STEP_NONE ||
		!subject_task_waits(&operation->subject))
		return;
	const uint64_t started_ns = operation->spec.deadline_ns - run->call->timeout_ns;

	if (now_ns < started_ns + CHECK_AFTER_MS * MS_NS)
		return;
	/* The job needs shards that this client never asks. Dialling their nodes shows whether they are there. */
	for (unsigned count = needed_shards(run, shards); count-- > 0;)
		for (unsigned i = 0; shards[count] != NULL && i < shards[count]->replica_count; i++)
			check_node(client, shards[count]->replicas[i].node);
	if (now_ns >= started_ns + OUTAGE_WAIT_MS * MS_NS && blocking_shard(run) != NULL)
		operation->spec.deadline_ns = operation->subject.asked.deadline_ns = operation->until_ns = now_ns;
	else if (now_ns + CHECK_AFTER_MS * MS_NS < operation->spec.deadline_ns)
		ask_for_locks(run, now_ns);
}
