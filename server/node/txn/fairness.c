/* See server/node/txn/fairness.h. */
#include "server/node/txn/fairness.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "server/node/core.h"
#include "wire/command_keys.h"
#include "wire/command_txn.h"
#include "wire/txn.h"

static const uint64_t starved_after_ns =
	50 * MS_NS; /* Conflicts within one data centre resolve sooner by themselves. */
/* Library clients in one data centre may be many, and polling for turns would slow them all down. */
static const uint64_t nearby_starved_after_ns = 1000 * MS_NS;
static const uint64_t turn_slack_ns = 50 * MS_NS;
static const uint64_t turn_max_ns = 3000 * MS_NS;
static const uint64_t remembered_ns = 4000 * MS_NS;
static const uint64_t hold_max_ns = 2000 * MS_NS;

enum {
	DISTANT_US =
		30000,	 /* The key was so much newer than the version expected. Above the clients' polling interval. */
	YIELDS = 4,	 /* Trades throughput for the share of distant clients, which is about 1 / (YIELDS + 1). */
	REST_FACTOR = 2, /* After an unused turn, the client has none for so many times its length. */
	TIMEOUT_MS_MIN = 500,
};

/* Iterates over the expectations of a CAS, a transaction or a PREPARE. */
struct expectations {
	const struct command *cas; /* NULL once it has been returned, and for a transaction. */
	struct unpacker parts;
};

static bool compares(const struct command *command)
{
	return command_has_trait(command->kind, COMMAND_COMPARES);
}

static bool is_conditional(const struct command *command)
{
	const uint8_t step = txn_step_kind(command->txn_step);

	return command->client != 0 &&
	       (compares(command) || (command->kind == COMMAND_TXN && (step == 0 || step == TXN_STEP_PREPARE)));
}

static struct expectations expectations_of(const struct command *command)
{
	struct expectations all = { .cas = compares(command) ? command : NULL };

	unpack_init(&all.parts, all.cas ? bytes_of(NULL, 0) : command->value);
	return all;
}

static bool next_expectation(struct expectations *all, struct txn_part *part)
{
	if (all->cas) {
		*part = (struct txn_part){ .kind = TXN_EXPECT, .version = all->cas->version, .key = all->cas->key };
		all->cas = NULL;
		return true;
	}
	while (txn_part_next(&all->parts, part))
		if (part->kind == TXN_EXPECT && !part->is_range)
			return true;
	return false;
}

static bool is_live(const struct losing_streak *streak, uint64_t key_hash, uint64_t now_ns)
{
	return streak->key_hash == key_hash && now_ns < streak->expires_ns;
}

static bool takes_turns(const struct fairness *fairness, const struct command *command)
{
	return command->front_end || fairness->all_clients;
}

/* Such a write waits by fairness_must_wait(), unless the turn is its own. */
static bool takes_turns_on(const struct fairness *fairness, const struct command *command, struct bytes key)
{
	struct txn_part expectation;

	if (!takes_turns(fairness, command))
		return false;
	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);)
		if (bytes_equal(expectation.key, key))
			return true;
	return false;
}

/* A turn blocks writers, so a client gets one only on a key that it may write itself. */
static bool may_have_turn(const struct command *command, struct bytes key)
{
	return compares(command) || command->front_end || command->by_writer || txn_writes(command->value, key);
}

/* A transaction across shards states since when it has been trying, so that all its shards put it in the same order.
 * UINT64_MAX for any other write. */
static uint64_t stated_rank(const struct command *command)
{
	struct txn_step step;

	if (txn_step_kind(command->txn_step) != TXN_STEP_PREPARE || !txn_step_decode(command->txn_step, &step))
		return UINT64_MAX;
	return hlc_next(0, step.first_us);
}

/* --- the line of a key --------------------------------------------------------------------------------------- */

static struct losing_streak *streak_of(struct fairness *fairness, uint64_t key_hash, uint64_t client, uint64_t now_ns)
{
	struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];

	for (unsigned i = 0; i < FAIRNESS_WAYS; i++)
		if (is_live(&bucket[i], key_hash, now_ns) && bucket[i].client == client)
			return &bucket[i];
	return NULL;
}

/* A distant client may take the slot of a served or nearby one, which would otherwise crowd it out. NULL: none. */
static struct losing_streak *free_slot(struct fairness *fairness, uint64_t key_hash, bool distant, uint64_t now_ns)
{
	struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS], *evicted = NULL;

	for (unsigned i = 0; i < FAIRNESS_WAYS; i++) {
		if (now_ns >= bucket[i].expires_ns)
			return &bucket[i];
		if (bucket[i].state == STREAK_SERVED || (bucket[i].state == STREAK_LOSING && !bucket[i].distant))
			evicted = &bucket[i];
	}
	return distant ? evicted : NULL;
}

static bool is_in_line(const struct losing_streak *streak, uint64_t key_hash, uint64_t now_ns)
{
	return is_live(streak, key_hash, now_ns) && streak->state == STREAK_STARVED && streak->yields == 0 &&
	       now_ns < streak->blocks_until_ns;
}

static bool goes_before(const struct losing_streak *streak, uint64_t rank, uint64_t client)
{
	return streak->rank != rank ? streak->rank < rank : streak->client < client;
}

/* The position in its bucket of the client that has been losing the key for longest, or -1. */
static int first_way(const struct losing_streak *bucket, uint64_t key_hash, uint64_t now_ns)
{
	int first = -1;

	for (int i = 0; i < FAIRNESS_WAYS; i++)
		if (is_in_line(&bucket[i], key_hash, now_ns) &&
			(first < 0 || goes_before(&bucket[i], bucket[first].rank, bucket[first].client)))
			first = i;
	return first;
}

static struct losing_streak *first_in_line(struct fairness *fairness, uint64_t key_hash, uint64_t now_ns)
{
	struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];
	const int first = first_way(bucket, key_hash, now_ns);

	return first >= 0 ? &bucket[first] : NULL;
}

/* Gives the client time for one more attempt, within the limit of a turn. */
static void renew_turn(struct losing_streak *streak, uint64_t now_ns)
{
	assert(streak->state == STREAK_STARVED && streak->yields == 0);
	if (streak->turn_began_ns == 0)
		streak->turn_began_ns = now_ns;
	streak->blocks_until_ns = now_ns + 2 * streak->attempt_ns + turn_slack_ns;
	if (streak->blocks_until_ns > streak->turn_began_ns + turn_max_ns)
		streak->blocks_until_ns = streak->turn_began_ns + turn_max_ns;
}

/* Starts the turn of the first in line. The others are silent because they wait, so their time does not run. A turn
 * ends with a success, after 3 s, or after a silence of twice the client's longest attempt. */
static void assign_turn(struct fairness *fairness, uint64_t key_hash, uint64_t now_ns)
{
	struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];
	struct losing_streak *first = first_in_line(fairness, key_hash, now_ns);

	for (unsigned i = 0; i < FAIRNESS_WAYS; i++) {
		if (&bucket[i] == first || !is_in_line(&bucket[i], key_hash, now_ns) || bucket[i].turn_began_ns == 0)
			continue;
		bucket[i].turn_began_ns = bucket[i].exclusive_ns = 0;
		bucket[i].blocks_until_ns = bucket[i].last_ns + turn_max_ns;
	}
	if (first && first->turn_began_ns == 0)
		renew_turn(first, now_ns);
}

static bool turn_ran_out(const struct losing_streak *streak, uint64_t now_ns)
{
	return streak->state == STREAK_STARVED && streak->turn_began_ns != 0 && now_ns >= streak->blocks_until_ns;
}

/* The end of the pause that follows a turn that ran out. */
static uint64_t rest_ends_ns(const struct losing_streak *streak)
{
	return streak->blocks_until_ns + REST_FACTOR * (streak->blocks_until_ns - streak->turn_began_ns);
}

static bool is_between_turns(const struct losing_streak *streak, uint64_t now_ns)
{
	return streak->yields > 0 ||
	       now_ns < (turn_ran_out(streak, now_ns) ? rest_ends_ns(streak) : streak->eligible_ns);
}

static void remember(struct fairness *fairness, struct losing_streak *streak, uint64_t now_ns)
{
	streak->last_ns = now_ns;
	streak->expires_ns = (streak->eligible_ns > now_ns ? streak->eligible_ns : now_ns) + remembered_ns;
	if (fairness->expires_ns < streak->expires_ns)
		fairness->expires_ns = streak->expires_ns;
}

/* --- conflicts ----------------------------------------------------------------------------------------------- */

/* The client's turn on any key that the command expects, or NULL. */
static struct losing_streak *turn_of(struct fairness *fairness, const struct command *command, uint64_t now_ns)
{
	struct txn_part expectation;

	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);) {
		struct losing_streak *first = first_in_line(fairness, hash64(expectation.key), now_ns);
		if (first && first->client == command->client && first->turn_began_ns != 0)
			return first;
	}
	return NULL;
}

/* Returns the client's streak on that key, which now has the same turn. NULL without a free slot, or if the client may
 * not have a turn there yet. A turn that it has there already does not get longer. */
static struct losing_streak *extend_turn(
	struct fairness *fairness, const struct losing_streak *turn, uint64_t key_hash, uint64_t now_ns)
{
	struct losing_streak *other = streak_of(fairness, key_hash, turn->client, now_ns);
	const uint64_t newest = other ? other->newest : 0;
	const bool exists = other && other->exists;
	const uint64_t began_ns = other && !turn_ran_out(other, now_ns) ? other->turn_began_ns : 0;

	if (other == turn)
		return other;
	if (other && is_between_turns(other, now_ns))
		return NULL;
	if (!other && !(other = free_slot(fairness, key_hash, true, now_ns)))
		return NULL;
	*other = *turn;
	other->key_hash = key_hash;
	other->newest = newest;
	other->exists = exists;
	other->expected = 0;
	other->has_prepared = false;
	if (began_ns != 0 && began_ns < other->turn_began_ns) {
		other->turn_began_ns = began_ns;
		renew_turn(other, now_ns);
	}
	return other;
}

/* A conflict names only the first key that changed. With a turn on that alone, the client would lose on the next. */
static void lose_during_turn(struct fairness *fairness, const struct command *command, struct losing_streak *turn,
	uint64_t failed_hash, uint64_t now_ns)
{
	struct txn_part expectation;

	if (turn->overtaken && turn->exclusive_ns == 0 && takes_turns(fairness, command) &&
		(command->front_end || !compares(command)))
		turn->exclusive_ns = now_ns;
	renew_turn(turn, now_ns);
	remember(fairness, turn, now_ns);
	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);) {
		const uint64_t key_hash = hash64(expectation.key);
		if ((key_hash == failed_hash || turn->exclusive_ns != 0 ||
			    streak_of(fairness, key_hash, turn->client, now_ns)) &&
			may_have_turn(command, expectation.key) && extend_turn(fairness, turn, key_hash, now_ns))
			assign_turn(fairness, key_hash, now_ns);
	}
}

static void start_losing(struct losing_streak *streak, uint64_t rank, uint64_t eligible_ns)
{
	streak->state = STREAK_LOSING;
	streak->rank = rank;
	streak->eligible_ns = eligible_ns;
	streak->turn_began_ns = streak->exclusive_ns = 0;
	streak->overtaken = false;
}

/* A client that expects the same version again is polling, as for a lock, and a turn would not help it. */
static bool has_starved(
	const struct losing_streak *streak, const struct command *command, uint64_t expected, uint64_t now_ns)
{
	const uint64_t after_ns = command->front_end || streak->distant ? starved_after_ns : nearby_starved_after_ns;

	return expected != streak->expected && now_ns >= streak->eligible_ns + after_ns;
}

static void lose_again(
	struct losing_streak *streak, const struct command *command, uint64_t expected, uint64_t rank, uint64_t now_ns)
{
	if (turn_ran_out(streak, now_ns)) {
		start_losing(streak, rank, rest_ends_ns(streak));
	} else if (streak->state == STREAK_SERVED) {
		start_losing(streak, rank, now_ns);
		if (streak->distant && expected != 0) /* It has shown before that it needs a turn. */
			streak->state = STREAK_STARVED;
	}
	if (streak->state == STREAK_LOSING && has_starved(streak, command, expected, now_ns))
		streak->state = STREAK_STARVED;
	streak->blocks_until_ns = now_ns + turn_max_ns;
}

static void note_conflict(struct fairness *fairness, const struct command *command, const struct txn_part *failed,
	uint64_t current, uint64_t now_ns)
{
	const uint64_t key_hash = hash64(failed->key), stated = stated_rank(command);
	const uint64_t newest = current > failed->version ? current : failed->version;
	const uint64_t rank = stated != UINT64_MAX ? stated : newest;
	struct losing_streak *streak = streak_of(fairness, key_hash, command->client, now_ns);
	/* An absent key has no version to tell by. */
	const bool distant = current == 0 || hlc_wall_us(current) >= hlc_wall_us(failed->version) + DISTANT_US ||
			     (streak && failed->version <= streak->stale_version);
	struct losing_streak *turn = turn_of(fairness, command, now_ns);

	if (streak && now_ns - streak->last_ns > streak->attempt_ns)
		streak->attempt_ns = now_ns - streak->last_ns;
	if (turn) {
		lose_during_turn(fairness, command, turn, key_hash, now_ns);
		streak = streak_of(fairness, key_hash, command->client, now_ns);
	} else if (streak) {
		streak->distant = distant;
		lose_again(streak, command, failed->version, rank, now_ns);
	} else if ((streak = free_slot(fairness, key_hash, distant, now_ns))) {
		*streak = (struct losing_streak){ .key_hash = key_hash, .client = command->client, .distant = distant };
		start_losing(streak, rank, now_ns);
	}
	if (!streak)
		return;
	if (stated != UINT64_MAX)
		streak->rank = stated;
	if (current > streak->newest)
		streak->newest = current;
	streak->exists = current != 0;
	streak->expected = failed->version;
	remember(fairness, streak, now_ns);
	assign_turn(fairness, key_hash, now_ns);
}

/* --- successes ----------------------------------------------------------------------------------------------- */

static void end_streak(struct fairness *fairness, struct losing_streak *streak, uint64_t now_ns)
{
	streak->has_prepared = false;
	if (streak->state == STREAK_LOSING && streak->eligible_ns <= now_ns) {
		streak->expires_ns = 0;
	} else if (streak->state == STREAK_STARVED) {
		streak->state = STREAK_SERVED;
		streak->turn_began_ns = streak->exclusive_ns = 0;
		streak->attempt_ns -= streak->attempt_ns / 4; /* It may have included waiting for others. */
		remember(fairness, streak, now_ns);
	}
	streak->yields = YIELDS;
	assign_turn(fairness, streak->key_hash, now_ns);
}

static void note_success(struct fairness *fairness, uint64_t client, struct bytes key, uint64_t now_ns)
{
	struct losing_streak *streak = streak_of(fairness, hash64(key), client, now_ns);

	if (streak)
		end_streak(fairness, streak, now_ns);
}

/* The COMMIT of a piece without writes names no keys, and one that recovery has logged names no client. */
static void note_committed(struct fairness *fairness, struct txn_id id, uint64_t now_ns)
{
	for (unsigned bucket = 0; bucket < FAIRNESS_BUCKETS; bucket++)
		for (unsigned i = 0; i < FAIRNESS_WAYS; i++) {
			struct losing_streak *streak = &fairness->streaks[bucket][i];
			if (streak->has_prepared && now_ns < streak->expires_ns && txn_id_equal(streak->prepared, id))
				end_streak(fairness, streak, now_ns);
		}
}

/* The transaction may still lose in another shard, and then needs this shard's turn again. */
static void note_prepared(struct fairness *fairness, const struct command *command, struct txn_id id, uint64_t now_ns)
{
	struct txn_part expectation;

	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);) {
		const uint64_t key_hash = hash64(expectation.key);
		struct losing_streak *streak = streak_of(fairness, key_hash, command->client, now_ns);
		if (!streak)
			continue;
		streak->prepared = id;
		streak->has_prepared = true;
		if (streak == first_in_line(fairness, key_hash, now_ns))
			renew_turn(streak, now_ns);
	}
}

/* Versions that are ahead of the clock stand still, so only the leader's clock tells how far apart two writes were. */
static void sample_write(struct losing_streak *streak, uint64_t version, uint64_t clock_us)
{
	if (clock_us < streak->sampled_us + DISTANT_US)
		return;
	streak->stale_version = streak->sampled_version;
	streak->sampled_version = version;
	streak->sampled_us = clock_us;
}

static void note_written(struct fairness *fairness, const struct command *command, struct bytes key, uint64_t version,
	bool exists, uint64_t now_ns)
{
	const uint64_t key_hash = hash64(key);
	struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];

	for (unsigned i = 0; i < FAIRNESS_WAYS; i++) {
		struct losing_streak *streak = &bucket[i];
		if (!is_live(streak, key_hash, now_ns))
			continue;
		const bool in_turn = takes_turns_on(fairness, command, key);
		sample_write(streak, version, command->clock_us);
		streak->newest = version;
		streak->exists = exists;
		streak->overtaken = streak->overtaken || !in_turn;
		if (streak->yields > 0 && (streak->client != command->client || !in_turn))
			streak->yields--;
	}
	assign_turn(fairness, key_hash, now_ns);
}

/* A PREPARE is no success yet. If it ended the streak, shards would disagree on whose turn it is. */
static void note_applied(struct fairness *fairness, const struct command *command, uint64_t version, uint64_t now_ns)
{
	struct txn_part part;
	struct txn_step step;
	const uint8_t kind = command->txn_step.size > 0 && txn_step_decode(command->txn_step, &step) ? step.kind : 0;

	if (kind == TXN_STEP_PREPARE)
		note_prepared(fairness, command, step.id, now_ns);
	if (kind == TXN_STEP_COMMIT && (command->value.size == 0 || command->client == 0))
		note_committed(fairness, step.id, now_ns);
	if (!command_changes_keys(command))
		return;
	if (compares(command))
		note_success(fairness, command->client, command->key, now_ns);
	for (struct command_parts parts = command_parts_of(command); command_parts_next(&parts, &part);) {
		if (part.kind == TXN_EXPECT)
			note_success(fairness, command->client, part.key, now_ns);
		else
			note_written(fairness, command, part.key, version, part.kind != TXN_DELETE, now_ns);
	}
}

void fairness_note(
	struct fairness *fairness, const struct command *command, struct fairness_result result, uint64_t now_ns)
{
	struct txn_part failed = { .key = command->key, .version = command->version };

	if (result.status == STATUS_OK && now_ns < fairness->expires_ns)
		note_applied(fairness, command, result.version, now_ns);
	else if (result.status == STATUS_CONFLICT && is_conditional(command) &&
		 (compares(command) || txn_part_at(command->value, result.part, &failed)) && failed.kind != TXN_ADD &&
		 !failed.is_range && may_have_turn(command, failed.key))
		note_conflict(fairness, command, &failed, result.version, now_ns);
}

/* --- who waits ----------------------------------------------------------------------------------------------- */

bool fairness_must_wait(
	const struct fairness *fairness, const struct command *command, uint32_t timeout_ms, uint64_t now_ns)
{
	const struct losing_streak *other = NULL;
	struct txn_part expectation;

	if (now_ns >= fairness->expires_ns || !is_conditional(command) || timeout_ms < TIMEOUT_MS_MIN)
		return false;
	uint64_t rank = stated_rank(command);
	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);) {
		const uint64_t key_hash = hash64(expectation.key);
		const struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];
		for (unsigned i = 0; i < FAIRNESS_WAYS; i++) {
			const struct losing_streak *streak = &bucket[i];
			/* Its conflict cannot disturb the turn, and is what puts its client in line. */
			if (is_live(streak, key_hash, now_ns) &&
				(expectation.version != 0 ? expectation.version < streak->newest : streak->exists))
				return false;
			if (!is_in_line(streak, key_hash, now_ns))
				continue;
			if (streak->client == command->client)
				rank = streak->rank < rank ? streak->rank : rank;
			else if (!other || goes_before(streak, other->rank, other->client))
				other = streak;
		}
	}
	return other && goes_before(other, rank, command->client);
}

static bool key_is_taken(const struct fairness *fairness, const struct command *command, struct bytes key,
	uint64_t since_ns, uint64_t now_ns)
{
	const uint64_t key_hash = hash64(key);
	const struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];
	const int first = first_way(bucket, key_hash, now_ns);

	return first >= 0 && bucket[first].exclusive_ns != 0 && bucket[first].exclusive_ns <= since_ns &&
	       !takes_turns_on(fairness, command, key);
}

static bool writes_taken_key(
	const struct fairness *fairness, const struct command *command, uint64_t since_ns, uint64_t now_ns)
{
	struct txn_part part;

	for (struct command_parts parts = command_parts_of(command); command_parts_next(&parts, &part);)
		if (part.kind != TXN_EXPECT && key_is_taken(fairness, command, part.key, since_ns, now_ns))
			return true;
	return false;
}

bool fairness_holds(const struct fairness *fairness, const struct command *command, uint64_t since_ns, uint64_t now_ns)
{
	return now_ns < fairness->expires_ns && now_ns < since_ns + hold_max_ns && command->txn_step.size == 0 &&
	       writes_taken_key(fairness, command, since_ns, now_ns);
}

bool fairness_refuses_prepare(const struct fairness *fairness, const struct command *command, uint64_t now_ns)
{
	struct txn_step step;

	if (now_ns >= fairness->expires_ns || txn_step_kind(command->txn_step) != TXN_STEP_PREPARE ||
		!txn_step_decode(command->txn_step, &step))
		return false;
	return step.start_us - step.first_us < hold_max_ns / 1000 &&
	       writes_taken_key(fairness, command, now_ns, now_ns);
}

static void fairness_decided(struct node *node, const struct command *command, const struct driver_outcome *outcome)
{
	struct fairness *fairness = fairness_state(node);

	fairness->all_clients = map_feature(node_map_in_force(node), FEATURE_WATCH_TURNS);
	fairness_note(fairness, command, (struct fairness_result){ outcome->status, outcome->part, outcome->version },
		node_now_ns(node));
}

static bool on_holds_write(void *node, const struct command *command, uint64_t since_ns)
{
	return fairness_holds(fairness_state(node), command, since_ns, node_now_ns(node));
}

static void fairness_attach(struct driver_owner *owner)
{
	owner->holds_write = on_holds_write;
}

const struct service fairness_service = {
	.state_size = sizeof(struct fairness),
	.attach = fairness_attach,
	.decided = fairness_decided,
};
