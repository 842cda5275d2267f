/* server/replica/group_driver_reseed.c: an engine that gives back something else than was written, found by a read, a
 * flush, a compaction or at the start. Nothing of it is believed any more; another state comes from the shard's leader,
 * as a snapshot, and takes its place (snapshot/install.c). Meanwhile
 *
 *   - the journal is what it was: term, vote and log are whole, so the replica votes, takes entries and acknowledges
 *     them as ever, and is never shorter than what it said;
 *   - it applies nothing, so a snapshot must reach what it had applied (after a start: where its log begins, for the
 *     journal has all above). It reads nothing, and campaigns last; if it leads, it hands over: it can still
 *     replicate and commit, and so bring a successor up to date, however many tries that takes.
 *
 * Asking is a MESSAGE_REPAIR for entry 0, to every other member with data, again and again. It says by itself that the
 * asker is damaged: nobody offers it the lead, which it would not take, and its log is as long as anybody's. When all
 * voters with data say so for STOPPED_ROUNDS rounds, the group has no intact copy. It stops serving, and keeps its
 * files and keeps asking until a copy returns or an operator recovers it. The node's other groups go on.
 *
 * A witness asks like any replica, and makes a new engine from the position that it is sent. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>
#include <stdlib.h>

#include "base/log.h"
#include "policy/quorum.h"
#include "storage/engine/engine_damage.h"
#include "storage/engine/engine_scrub.h"

enum { STOPPED_ROUNDS = 5, HEARD_ROUNDS = 4, TRANSFER_ROUNDS = 4, CARETAKER_ROUNDS = 12 };

static uint64_t round_ns(const struct driver *driver)
{
	return 2 * group_retransmit_ns(driver->group);
}

static const struct membership *members_of(const struct driver *driver)
{
	const struct membership *known = group_membership(driver->group);
	return known->count == 0 && driver->reseed.mapped ? driver->reseed.mapped : known;
}

static void tell_damaged(struct driver *driver, const char *found)
{
	if (driver->owner->engine_damaged != NULL)
		driver->owner->engine_damaged(driver->owner->arg, driver, found);
}

static void tell_repaired(struct driver *driver)
{
	if (driver->owner->engine_repaired != NULL)
		driver->owner->engine_repaired(driver->owner->arg, driver);
}

static void report_damage(struct driver *driver, const char *found)
{
	if (driver->engine && engine_condemned(driver->engine))
		found = "the copy check";
	log_warn("a replica's engine is damaged; fetching a snapshot from the leader",
		LOG_H("group", driver->options.group), LOG_S("found", found));
	tell_damaged(driver, found);
}

void reseed_report_label(struct driver *driver)
{
	log_warn("a replica's label is damaged; rewriting it", LOG_H("group", driver->options.group));
	tell_damaged(driver, "in the replica's label");
	tell_repaired(driver);
}

static void begin(struct driver *driver, const char *what)
{
	report_damage(driver, what);
	driver->reseed = (struct reseeding){ .running = true, .ask_ns = driver->now_ns };
	driver->flush.restore_due = driver->flush_due = false;
	group_set_damaged(driver->group, true);
	HOOKS_RUN(on_source_lost, driver, true);
	driver_waiters_lost(driver, 0);
	driver_forwards_lost(driver);
	driver_rounds_refuse(driver);
	driver_held_look_again(driver);
}

void driver_engine_failed(struct driver *driver, enum status status, const char *what)
{
	assert(status != STATUS_OK);
	if (status == STATUS_IO && !driver->failed && engine_disk_error(driver->engine) == ENGINE_WRITE_ERROR)
		tell_damaged(driver, what);
	if (status != STATUS_CORRUPT || !engine_damaged(driver->engine))
		driver_fail(driver, status, what);
	else if (!driver->reseed.running && !driver->failed)
		begin(driver, what);
}

bool driver_engine_damaged(const struct driver *driver)
{
	return driver->reseed.running;
}

/* Found by somebody who only read. Not from within a step. */
void reseed_notice(struct driver *driver)
{
	assert(!driver->stepping);
	if (driver->started && engine_damaged(driver->engine))
		driver_engine_failed(driver, STATUS_CORRUPT, "a read");
}

/* Without a label the replica knows only its group. The map and the leader's snapshot supply the rest. */
static enum status assume_recorded_group(struct driver *driver)
{
	if (driver->options.group == 0)
		driver->options.group = driver->options.recorded_group;
	if (driver->options.group != META_GROUP)
		driver->options.map = NULL;
	else
		log_warn("meta's engine and label are damaged; if the cluster map does not arrive, set `join` and "
			 "restart");
	driver->membership = (struct membership){ 0 };
	return driver->options.group != 0 ? STATUS_OK : STATUS_CORRUPT;
}

/* The replica is opened without its engine: as the label says. behind: the engine can be read, but what the journal was
 * cut for is not in it. */
enum status reseed_open(struct driver *driver, bool behind)
{
	if (driver->engine)
		engine_close(driver->engine);
	driver->engine = NULL;
	state_forget(driver);
	enum status status = label_load(driver);
	if (status == STATUS_CORRUPT)
		status = assume_recorded_group(driver);
	if (status != STATUS_OK)
		return status;
	int own = membership_find(&driver->membership, driver->options.replica); /* its own word is lost */
	driver->options.witness |= own >= 0 && member_is_witness(&driver->membership.at[own]);
	driver->reseed.running = true;
	status = engine_open_damaged(driver->options.engines, driver->options.replica, &driver->engine);
	if (status == STATUS_OK)
		report_damage(driver, behind ? "the engine is older than the first journal entry" : "at startup");
	return status;
}

void driver_reseed_from_map(struct driver *driver, const struct cluster_map *map)
{
	const struct map_shard *shard = map_shard_find(map, driver->options.group);
	if (!driver->reseed.running || driver->membership.count > 0 || shard == NULL)
		return;
	const struct map_replica *own = map_replica_on(shard->replicas, shard->replica_count, driver->options.node);
	if (own == NULL)
		own = map_replica_on(shard->wanted, shard->wanted_count, driver->options.node);
	if (own == NULL || own->replica != driver->options.replica)
		return;
	driver->options.witness = own->role == ROLE_WITNESS; /* A replica keeps its role for life. */
	memcpy(driver->options.hash_secret, map->hash_secret, sizeof(driver->options.hash_secret));
	struct membership *mapped = driver->reseed.mapped ? driver->reseed.mapped : malloc(sizeof(*mapped));
	driver->reseed.mapped = mapped;
	if (mapped == NULL)
		return; /* It still asks a leader that it hears. */
	*mapped = (struct membership){ .count = shard->replica_count };
	for (unsigned i = 0; i < shard->replica_count; i++)
		mapped->at[i] = (struct member){ .replica = shard->replicas[i].replica,
			.node = shard->replicas[i].node,
			.role_new = shard->replicas[i].role };
}

enum status reseed_discard_engine(struct driver *driver)
{
	assert(driver->reseed.running);
	label_write(driver); /* Without a label, an empty directory would pass for an interrupted creation. */
	return driver->label_due ? STATUS_NO_SPACE : engine_discard(driver->engine);
}

enum status reseed_recreate_engine(struct driver *driver, struct engine_batch *batch)
{
	enum status status = reseed_discard_engine(driver);
	if (status == STATUS_OK)
		status = engine_recreate(driver->engine);
	if (status != STATUS_OK)
		return status;
	state_forget(driver);
	state_put_birth(driver, batch);
	state_put_secret(driver, batch);
	state_put_mark(driver, batch);
	return STATUS_OK;
}

/* Another state is in the damaged one's place. The group hears of it once no step is being made. */
void reseed_ended(struct driver *driver)
{
	if (!driver->reseed.running)
		return;
	free(driver->reseed.mapped);
	driver->reseed = (struct reseeding){ .mended = true };
	log_info("replaced a damaged engine", LOG_H("group", driver->options.group), LOG_U("index", driver->applied));
	tell_repaired(driver);
}

void reseed_settle(struct driver *driver)
{
	assert(!driver->stepping);
	if (!driver->reseed.mended || driver->failed)
		return;
	driver->reseed.mended = false;
	group_set_damaged(driver->group, false);
}

/* --- asking --------------------------------------------------------------------------------------- */

bool driver_peer_damaged(const struct driver *driver, uint64_t replica, uint64_t now_ns)
{
	for (unsigned at = 0; at < REPLICAS_MAX; at++) {
		const struct damaged_peer *peer = &driver->damaged_peers[at];
		if (peer->replica == replica)
			return now_ns - peer->at_ns <= HEARD_ROUNDS * round_ns(driver);
	}
	return false;
}

bool driver_lacks_intact_voter(const struct driver *driver, uint64_t now_ns)
{
	const struct membership *membership = members_of(driver);
	for (unsigned i = 0; i < membership->count; i++) {
		uint64_t replica = membership->at[i].replica;
		if (!membership_is_voter(membership, replica) || member_is_witness(&membership->at[i]))
			continue;
		if (replica == driver->options.replica ? !driver->reseed.running
						       : !driver_peer_damaged(driver, replica, now_ns))
			return false;
	}
	return membership->count > 0;
}

bool driver_stopped_by_damage(const struct driver *driver)
{
	return driver->reseed.all_damaged >= STOPPED_ROUNDS;
}

/* 0 if no intact copy can take over now. */
static uint64_t find_successor(const struct driver *driver, struct node_time time)
{
	const struct membership *membership = members_of(driver);
	unsigned first = driver->reseed.rounds / TRANSFER_ROUNDS;
	for (unsigned i = 0; i < membership->count; i++) {
		uint64_t to = membership->at[(first + i) % membership->count].replica;
		struct group_progress progress;
		if (to == driver->options.replica || driver_peer_damaged(driver, to, time.now_ns) ||
			membership->at[(first + i) % membership->count].role_new != ROLE_VOTER)
			continue;
		if (!group_progress(driver->group, to, &progress) || !progress.active || progress.snapshotting)
			continue;
		return to;
	}
	return 0;
}

/* Without a successor it resigns, since witnesses and other damaged copies would let it lead for ever. It campaigns
 * again if a copy that returns needs its log. */
static void hand_over(struct driver *driver, struct node_time time)
{
	struct reseeding *reseed = &driver->reseed;
	const uint64_t successor = driver->leads ? find_successor(driver, time) : 0;
	reseed->stranded_rounds = driver->leads && successor == 0 ? reseed->stranded_rounds + 1 : 0;
	if (successor != 0 && reseed->rounds % TRANSFER_ROUNDS == 0)
		driver_transfer(driver, successor, time);
	else if (reseed->stranded_rounds >= CARETAKER_ROUNDS)
		driver_transfer(driver, 0, time);
}

static struct message reseed_request(const struct driver *driver, struct node_time time)
{
	return (struct message){ .kind = MESSAGE_REPAIR,
		.group = driver->options.group,
		.from = driver->options.replica,
		.term = group_status(driver->group, time.now_ns).term };
}

void driver_reseed_spare(struct driver *driver, const struct map_node *leader, struct node_time time)
{
	assert(driver_is_meta(driver));
	if (driver->failed || !driver->reseed.running || leader->id == driver->options.node)
		return;
	struct message message = reseed_request(driver, time);
	message.to = leader->meta_replica;
	driver->owner->send(driver->owner->arg, driver, leader->id, &message);
}

void driver_hurry_repair(struct driver *driver)
{
	assert(driver->reseed.running);
	driver->reseed.hurried = true;
}

/* The others are still told of the damage, since only an intact leader answers with a snapshot. */
static uint64_t leader_to_spare(struct driver *driver, struct node_time time)
{
	const struct driver_owner *owner = driver->owner;
	if (driver->reseed.hurried || driver->leader == 0 || driver_peer_damaged(driver, driver->leader, time.now_ns))
		return 0;
	const uint64_t waited_ns = driver->reseed.rounds * round_ns(driver);
	return owner->delays_repair != NULL && owner->delays_repair(owner->arg, driver, waited_ns) ? driver->leader : 0;
}

static void ask(struct driver *driver, struct node_time time)
{
	const struct membership *membership = members_of(driver);
	const uint64_t spared = leader_to_spare(driver, time);
	struct message message = reseed_request(driver, time);
	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];
		if (member->node == driver->options.node || member->replica == spared || member_is_witness(member))
			continue;
		message.to = member->replica;
		driver->owner->send(driver->owner->arg, driver, member->node, &message);
	}
	if (driver->leader == 0 || spared != 0 || driver->leader == driver->options.replica ||
		membership_find(membership, driver->leader) >= 0)
		return;
	message.to = driver->leader; /* of a membership that this replica has not heard of yet */
	driver_send(driver, message.to, &message);
}

static uint64_t log_base(const struct driver *driver)
{
	return group_status(driver->group, driver->now_ns).first - 1;
}

void reseed_note_candidate(struct driver *driver, const struct message *vote)
{
	if (driver->reseed.running && vote->vote.last_index >= log_base(driver) &&
		!driver_peer_damaged(driver, vote->from, driver->now_ns))
		driver->reseed.candidate_until_ns = driver->now_ns + HEARD_ROUNDS * round_ns(driver);
}

/* If this replica's vote is needed and its log is the newest, no other can be elected. So when an intact copy has
 * campaigned in vain for long, this one campaigns as a caretaker, which only replicates its log and hands over. That
 * log must have an entry, since the new term's first version must exceed all earlier ones and the engine cannot tell
 * them. */
static void campaign_if_needed(struct driver *driver)
{
	struct reseeding *reseed = &driver->reseed;
	if (driver->leads || driver->now_ns >= reseed->candidate_until_ns ||
		group_last_position(driver->group).index == log_base(driver)) {
		if (reseed->leaderless_rounds >= CARETAKER_ROUNDS)
			group_set_damaged(driver->group, true);
		reseed->leaderless_rounds = 0;
	} else if (++reseed->leaderless_rounds == CARETAKER_ROUNDS) {
		reseed->caretaker = true;
		group_set_damaged(driver->group, false);
	}
}

/* A follower with a conflicting tail reports less than it has. Without a snapshot to send, try the oldest entry. */
bool reseed_probes_instead(struct driver *driver, uint64_t replica)
{
	const int at = membership_find(members_of(driver), replica);
	if (!driver->reseed.running || at < 0 || (driver->reseed.probed >> at & 1))
		return false;
	driver->reseed.probed |= (member_set)1 << at;
	group_snapshot_sent(driver->group, replica, log_base(driver), true);
	return true;
}

void driver_reseed_expired(struct driver *driver, struct node_time time)
{
	struct reseeding *reseed = &driver->reseed;
	if (driver->failed || !reseed->running || reseed->ask_ns > time.now_ns)
		return;
	if (!driver_lacks_intact_voter(driver, time.now_ns))
		reseed->all_damaged = 0;
	else if (reseed->all_damaged < STOPPED_ROUNDS && ++reseed->all_damaged == STOPPED_ROUNDS)
		log_error("every copy of a shard is damaged, so it has stopped; run domctl doctor",
			LOG_H("group", driver->options.group));
	reseed->ask_ns = time.now_ns + round_ns(driver);
	ask(driver, time);
	campaign_if_needed(driver);
	reseed->probed = 0;
	hand_over(driver, time);
	reseed->rounds++;
}

uint64_t driver_reseed_deadline(const struct driver *driver)
{
	return driver->reseed.running ? driver->reseed.ask_ns : UINT64_MAX;
}

/* --- being asked ---------------------------------------------------------------------------------- */

static void heard(struct driver *driver, uint64_t replica, uint64_t now_ns)
{
	struct damaged_peer *peers = driver->damaged_peers;
	unsigned oldest = 0;
	for (unsigned at = 0; at < REPLICAS_MAX; at++) {
		if (peers[at].replica == replica) {
			oldest = at;
			break;
		}
		if (peers[at].at_ns < peers[oldest].at_ns)
			oldest = at;
	}
	peers[oldest] = (struct damaged_peer){ replica, now_ns };
}

/* Every node has a replica of meta. One that is not a member is a spare, and may hold the map like any member. */
bool driver_may_reseed(const struct driver *driver, uint64_t replica)
{
	if (membership_find(members_of(driver), replica) >= 0)
		return true;
	const struct map_node *node =
		driver_is_meta(driver) ? map_node_find(driver->options.map, driver_node_of(driver, replica)) : NULL;
	return node != NULL && node->meta_replica == replica && node->state != NODE_GONE;
}

void driver_reseed_asked(struct driver *driver, uint64_t replica, struct node_time time)
{
	heard(driver, replica, time.now_ns);
	if (!driver->reseed.running && driver->leads)
		HOOKS_RUN(on_snapshot_wanted, driver, replica, false, time);
}
