/* server/node/outside.c: the map at a node that is no member of meta. Meta's log brings each change to its voters and
 * META_LEARNERS_MAX others. The rest ask one of these each second, by turns, whether there is a newer map, sooner when
 * somebody says by PING or PONG that there is, and the next one at once when there is no answer. What they are given is
 * in force until meta's own replica here has caught up with it, as after JOIN, and lies on the disk before anything is
 * done by it: who comes back must not act on rules that it has seen replaced.
 *
 * Members ask too, but rarely: the log does not tell a learner that it was left out of meta, nor a voter that was away.
 * While meta has no leader, its log brings nothing, so a member that is behind takes the map of another member.
 *
 * Whoever is asked could answer with rules of its own: so only meta's members are, who can change the rules anyway.
 * Those that this node knows may all be gone when it comes back. Anybody in its map is asked then.
 *
 * An answer says who leads meta: to that node goes what the mover has to report; and up to where meta knows this node's
 * ledger. */
#include "server/node/node_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/log.h"
#include "base/time_units.h"
#include "policy/map/delta.h"
#include "replication/meta/meta.h"
#include "server/node/map_feed.h"
#include "server/node/outside.h"
#include "server/node/node_job.h"
#include "storage/map/last_map.h"
#include "storage/salvage.h"

enum {
	ASK_PERIOD_MS = 1000,
	ASK_PERIOD_MEMBER_MS = 5000,
	ASK_AGAIN_MS = 250,	/* not more often, however many are silent or say that they have a newer one */
	LEADER_KNOWN_MS = 5000, /* so long an answer counts: some of those that are asked may be down */
	SILENT_MS = 5000,	/* without any answer: more of them than can be down */
	LEADERLESS_MS = 2000,	/* Longer than an election, after which meta's log would bring the map. */
	LEFT_OUT_MS = 3000,	/* a leader tells its members that it leads several times in it */
};

static void members_of(const struct node *node, const struct cluster_map *map, struct membership *members)
{
	meta_membership_wanted(map, node->options.meta_voters_only ? 0 : META_LEARNERS_MAX, members);
}

static void outside_map_noticed(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *own = map_node_find(map, node->identity.node);
	const bool was = node->outside->is;
	struct membership members;

	members_of(node, map, &members);
	if (own != NULL && own->state != NODE_GONE)
		node->outside->is = membership_find(&members, own->meta_replica) < 0;
	else if (own != NULL) /* who is gone and hears so through meta's log learns the rest there too */
		node->outside->is = node->bootstrap;
	if (node->outside->is && !was)
		node->outside->next_ns = node->time.now_ns;
	/* The first one came with the answer to JOIN. Without it here the next start asks for another. Who is gone may
	 * have no place in meta at its next start, and nobody to ask. */
	if (((node->outside->is && node->bootstrap) || (own != NULL && own->state == NODE_GONE)) &&
		node->outside->kept_epoch < map->epoch && !node->outside->keeping &&
		last_map_store(node->data, node->data_keys, node_map_bytes(node)) == STATUS_OK)
		node->outside->kept_epoch = map->epoch;
}

uint64_t outside_meta_leader(const struct node *node)
{
	if (!node->outside->is || (node->meta != NULL && driver_leads(node->meta->driver)))
		return node->meta == NULL ? 0 : driver_leader_node(node->meta->driver);
	return period_elapsed(node->time.now_ns, node->outside->leader_ns, LEADER_KNOWN_MS * MS_NS)
		       ? 0
		       : node->outside->leader;
}

/* --- asking ------------------------------------------------------------------------------------------- */

static void ask(struct node *node, uint64_t to)
{
	struct outside *outside = node->outside;
	struct message message = { .kind = MESSAGE_MAP_REQUEST, .request = ++outside->asked };

	message.map_request.epoch = node_map_in_force(node)->epoch;
	message.map_request.delta = map_feature(node_map_in_force(node), FEATURE_SCALE) && !outside->needs_full;
	outside->whom[outside->asked % OUTSIDE_QUESTIONS] = to;
	outside->asked_ns = node->time.now_ns;
	if (outside->silent_ns == 0)
		outside->silent_ns = node->time.now_ns;
	node_send(node, to, &message);
}

/* Whose turn it is. A directory is anybody's word: it counts when no member that we know by a map in force answers. */
static uint64_t source(struct node *node)
{
	const bool silent = node->outside->silent_ns != 0 &&
			    period_elapsed(node->time.now_ns, node->outside->silent_ns, SILENT_MS * MS_NS);
	const struct cluster_map *map = silent ? node_directory(node) : node_map_in_force(node);
	uint32_t turn = node->outside->turn++;
	struct membership members;

	if (silent && turn % 2 == 1)
		return map->node_count == 0 ? 0 : map->nodes[turn / 2 % map->node_count].id;
	members_of(node, map, &members);
	return members.count == 0 ? 0 : members.at[(silent ? turn / 2 : turn) % members.count].node;
}

/* A restarted replica of meta has the map of its last checkpoint, which may be many changes old. Without a leader, only
 * its own journal can tell it which later entries were committed. */
static void check_meta_leader(struct node *node)
{
	if (node->meta == NULL || node_leader_heard(node, node->meta)) {
		node->outside->leaderless_ns = 0;
		return;
	}
	if (node->outside->leaderless_ns == 0)
		node->outside->leaderless_ns = node->time.now_ns;
	driver_apply_hinted(node->meta->driver, node->time);
	node_touch(node, node->meta);
}

static bool has_long_lacked_leader(const struct node *node)
{
	return node->outside->leaderless_ns != 0 && node->meta != NULL && !node_leader_heard(node, node->meta) &&
	       period_elapsed(node->time.now_ns, node->outside->leaderless_ns, LEADERLESS_MS * MS_NS);
}

static void outside_expired(struct node *node)
{
	uint64_t to;

	if (node->outside->next_ns > node->time.now_ns)
		return;
	node->outside->next_ns = node->time.now_ns + (uint64_t)ASK_PERIOD_MEMBER_MS * 1000000;
	check_meta_leader(node);
	if (node->meta == NULL || driver_leads(node->meta->driver))
		return;
	to = source(node);
	if (to == node->identity.node)
		to = source(node);
	if (to == 0 || to == node->identity.node)
		return;
	ask(node, to);
	node->outside->next_ns = node->time.now_ns + (uint64_t)ASK_AGAIN_MS * 1000000; /* an answer puts it off */
}

void outside_heard(struct node *node, uint64_t map_epoch)
{
	uint64_t soon_ns = node->outside->asked_ns + (uint64_t)ASK_AGAIN_MS * 1000000;

	if (node->outside->is && map_epoch > node_map_in_force(node)->epoch && node->outside->next_ns > soon_ns)
		node->outside->next_ns = soon_ns;
}

static void outside_asked(struct node *node, uint64_t from, const struct message *message)
{
	struct message reply = { .kind = MESSAGE_MAP_REPLY, .request = message->request };
	const struct map_node *there = map_node_find(node_map_in_force(node), from);

	/* Only who hears the leader itself names it: two outside would tell each other for ever. */
	if (node->meta != NULL && !node->outside->is && node_leader_heard(node, node->meta))
		reply.map_reply.leader_node = driver_leader_node(node->meta->driver);
	if (there != NULL) {
		reply.map_reply.head_sequence = there->ledger.at.sequence;
		reply.map_reply.head_us = there->ledger.time_us;
	}
	const struct message_map_request *request = &message->map_request;
	const struct cluster_map *map = node_map_in_force(node);
	if (map->epoch > request->epoch && map_feed_throttled(node->map_feed, map, node->time.now_ns))
		map = NULL;
	reply.map_reply.epoch = map != NULL ? map->epoch : node->map_feed->epoch;
	if (reply.map_reply.epoch > request->epoch)
		reply.map_reply.map = map_feed_reply(node->map_feed, map, request->delta ? request->epoch : 0);
	node_send(node, from, &reply);
}

/* --- taking ------------------------------------------------------------------------------------------- */

/* Of this cluster, newer than the one in force, and it names this node; to a member, that it is none any more: all else
 * comes through meta's log. */
static bool is_news(const struct node *node, const struct cluster_map *map)
{
	const struct map_node *own = map_node_find(map, node->identity.node);
	struct membership members;

	if (memcmp(map->cluster, node->identity.cluster, sizeof(map->cluster)) != 0 ||
		map->epoch <= node_map_in_force(node)->epoch || own == NULL ||
		own->incarnation != node->identity.incarnation)
		return false;
	members_of(node, map, &members);
	return node->outside->is || node->outside->replaces_log || membership_find(&members, own->meta_replica) < 0;
}

static enum status decoded(struct bytes bytes, struct cluster_map **map)
{
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	enum status status;

	*map = NULL;
	if (memory == NULL)
		return STATUS_NO_MEMORY;
	*map = cluster_map_init(memory, &map_limits_default);
	status = cluster_map_decode(bytes, *map);
	if (status == STATUS_OK)
		return status;
	free(memory);
	*map = NULL;
	return status;
}

static void take(struct node *node, const struct cluster_map *map)
{
	bool copied = cluster_map_copy(map, node->bootstrap_map);

	assert(copied); /* their limits are the same */
	node->bootstrap = true;
	node->outside->kept_epoch = map->epoch;
}

/* A map on its way to the disk, where a thread may wait for it. */
struct keeping {
	struct pool_job pool;
	struct cluster_map *map;
	struct buffer *bytes;
};

static enum status keep_run(void *arg)
{
	struct keeping *keeping = arg;

	return last_map_store(keeping->pool.node->data, keeping->pool.node->data_keys, buffer_bytes(keeping->bytes));
}

static void keep_done(void *arg)
{
	struct keeping *keeping = arg;
	struct node *node = keeping->pool.node;
	const enum status status = keeping->pool.status;

	node->outside->keeping = false;
	/* On a full disk it is in force all the same, as at a member of meta: it may say what makes room. */
	if (status != STATUS_OK && status != STATUS_NO_SPACE) { /* it is asked for again */
		log_warn("cannot save the new cluster map", LOG_S("status", status_text(status)));
	} else if (is_news(node, keeping->map)) {
		const uint64_t kept = node->outside->kept_epoch;

		take(node, keeping->map);
		if (status != STATUS_OK)
			node->outside->kept_epoch = kept;
		node_map_noticed(node);
		node->io.flush_wanted(node->io.arg); /* whoever owns the loop looks at the deadline anew */
	}
	free(keeping->map);
	buffer_unref(keeping->bytes);
	free(keeping);
}

static const struct pool_job_type keep_type = { .run = keep_run, .done = keep_done };

static enum status keep(struct node *node, struct cluster_map *map, struct bytes bytes)
{
	struct keeping *keeping = calloc(1, sizeof(*keeping));
	struct buffer *copy = buffer_copy(bytes);

	if (keeping == NULL || copy == NULL) {
		free(keeping);
		buffer_unref(copy);
		free(map);
		return STATUS_NO_MEMORY;
	}
	*keeping = (struct keeping){ .map = map, .bytes = copy };
	node->outside->keeping = true;
	node_job_start(&keeping->pool, node, NULL, &keep_type, keeping);
	return STATUS_OK;
}

/* Late answers count too: a map may take longer than it takes to ask the next one for it. */
static bool was_asked(const struct outside *outside, uint64_t from, uint64_t request)
{
	return outside->asked - request < OUTSIDE_QUESTIONS && outside->whom[request % OUTSIDE_QUESTIONS] == from;
}

/* By the map in force. Who is outside too may know as little as we do: its answer ends no silence. */
static bool is_source(const struct node *node, uint64_t from)
{
	struct membership members;

	members_of(node, node_map_in_force(node), &members);
	for (unsigned i = 0; i < members.count; i++)
		if (members.at[i].node == from)
			return true;
	return false;
}

static void repair_spare(struct node *node)
{
	const struct map_node *leader = map_node_find(node_map_in_force(node), node->outside->leader);

	if (node->outside->is && node->meta != NULL && leader != NULL)
		driver_reseed_spare(node->meta->driver, leader, node->time);
}

static void answered(struct node *node, uint64_t from, const struct message_map_reply *reply)
{
	struct outside *outside = node->outside;
	const uint64_t leader = reply->leader_node;
	uint64_t period_ms = outside->is || outside->leaderless_ns != 0 ? ASK_PERIOD_MS : ASK_PERIOD_MEMBER_MS;

	if (is_source(node, from))
		outside->silent_ns = 0;
	if (reply->head_sequence > outside->head_sequence) {
		outside->head_sequence = reply->head_sequence;
		outside->head_us = reply->head_us;
	}
	if (leader != 0) {
		outside->leader = leader;
		outside->leader_ns = node->time.now_ns;
		repair_spare(node);
	} else if (outside->is) {
		period_ms = ASK_AGAIN_MS; /* another one may know */
	}
	outside->next_ns = node->time.now_ns + period_ms * 1000000;
	if (node->meta == NULL || driver_leader_node(node->meta->driver) != 0)
		outside->unheard_ns = 0;
	else if (leader != 0 && outside->unheard_ns == 0)
		outside->unheard_ns = node->time.now_ns;
}

bool outside_left_out(const struct node *node)
{
	const struct map_node *own = map_node_find(node_map_in_force(node), node->identity.node);

	return node->outside->is && own != NULL && !own->meta_voting && node->outside->unheard_ns != 0 &&
	       driver_leader_node(node->meta->driver) == 0 &&
	       period_elapsed(node->time.now_ns, node->outside->unheard_ns, LEFT_OUT_MS * MS_NS);
}

/* A full map, as received or as built from a delta. */
static enum status received_map(struct node *node, struct bytes bytes)
{
	struct cluster_map *map;
	enum status status = decoded(bytes, &map);

	node->outside->needs_full = false;
	if (status == STATUS_OK && is_news(node, map))
		return keep(node, map, bytes);
	free(map);
	return status;
}

static enum status received_delta(struct node *node, struct bytes delta)
{
	void *memory = malloc(map_delta_memory(delta));
	struct bytes bytes;
	enum status status;

	if (memory == NULL)
		return STATUS_NO_MEMORY;
	status = map_delta_apply(node_map_in_force(node), delta, memory, &bytes);
	if (status == STATUS_OK) {
		status = received_map(node, bytes);
	} else {
		node->outside->needs_full = true;
		node->outside->next_ns = node->time.now_ns;
	}
	free(memory);
	return status == STATUS_CONFLICT ? STATUS_OK : status;
}

static void outside_told(struct node *node, uint64_t from, const struct message *message)
{
	const struct message_map_reply *reply = &message->map_reply;
	enum status status;

	if (!was_asked(node->outside, from, message->request)) {
		node->dropped++;
		return;
	}
	answered(node, from, reply);
	if (reply->map.size == 0 || reply->epoch <= node_map_in_force(node)->epoch || node->outside->keeping)
		return;
	node->outside->replaces_log = has_long_lacked_leader(node) && is_source(node, from);
	status = map_is_delta(reply->map) ? received_delta(node, reply->map) : received_map(node, reply->map);
	if (status == STATUS_UNSUPPORTED) {
		node_fail(node, status,
			"this version is too old for the cluster's feature level; install the version that the other "
			"nodes run");
	} else if (status != STATUS_OK) {
		log_warn("cannot apply the new cluster map", LOG_U("from", from), LOG_S("status", status_text(status)));
	}
}

enum status outside_begin(struct node *node, const char **why)
{
	struct cluster_map *map = NULL;
	struct buffer *bytes;
	enum status status = last_map_load(node->data, node->data_keys, &bytes);

	/* A random start: an answer to an earlier process is none to this one. */
	node->outside->asked = node->boot;
	if (status == STATUS_OK)
		status = decoded(buffer_bytes(bytes), &map);
	if (status == STATUS_OK) {
		node->outside->is = true; /* as when it was given: what it is now the map will say */
		if (is_news(node, map))
			take(node, map);
	}
	free(map);
	buffer_unref(bytes);
	if (status_is_damage(status)) /* members have it anew; until then IDENTITY keeps us from acting by older ones */
		log_warn("cannot read the saved cluster map (file MAP); requesting it from a peer");
	if (status == STATUS_OK || status == STATUS_NOT_FOUND || status_is_damage(status))
		return STATUS_OK;
	*why = "cannot read the saved cluster map (file MAP)";
	return status;
}

static bool outside_received(struct node *node, uint64_t from, const struct message *message)
{
	if (message->kind == MESSAGE_MAP_REQUEST)
		outside_asked(node, from, message);
	else if (message->kind == MESSAGE_MAP_REPLY)
		outside_told(node, from, message);
	else
		return false;
	return true;
}

static uint64_t outside_deadline(const struct node *node)
{
	return node->outside->next_ns;
}

const struct service outside_service = {
	.state_size = sizeof(struct outside),
	.deadline = outside_deadline,
	.expired = outside_expired,
	.map_changed = outside_map_noticed,
	.received = outside_received,
};

static void close_feed(struct node *node)
{
	map_feed_free(node->map_feed);
}

const struct service map_feed_service = {
	.state_size = sizeof(struct map_feed),
	.close = close_feed,
};
