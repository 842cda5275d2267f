/* See server/node/gateway/fairness.h. */
#include "server/node/gateway/fairness.h"

#include "base/hash.h"
#include "wire/command_txn.h"
#include "wire/txn.h"

#define MS UINT64_C(1000000)
static const uint64_t starved_after_ns = 50 * MS; /* Conflicts within one data centre resolve sooner by themselves. */
static const uint64_t silence_max_ns = 2000 * MS;
static const uint64_t turn_slack_ns = 50 * MS;
/* Writes that were under way still arrive for a WAN round trip, however many attempts fit into that. */
static const uint64_t exclusive_min_ns = 1000 * MS;
static const uint64_t hold_max_ns = 2000 * MS;

enum {
	EXCLUSIVE_LOSSES = 2, /* From this value of `turn_losses`, an overtaken front end's turn is exclusive. */
	TURN_LOSSES_MAX = 3,  /* It may be losing to writes that never wait. */
};

/* Iterates over the expectations of a CAS, a transaction or a PREPARE. */
struct expectations {
	const struct command *cas; /* NULL once it has been returned, and for a transaction. */
	struct unpacker parts;
};

static bool is_conditional(const struct command *command)
{
	const uint8_t step = txn_step_kind(command->txn_step);

	return command->client != 0 &&
	       (command->kind == COMMAND_CAS ||
		       (command->kind == COMMAND_TXN && (step == 0 || step == TXN_STEP_PREPARE)));
}

static struct expectations expectations_of(const struct command *command)
{
	struct expectations all = { .cas = command->kind == COMMAND_CAS ? command : NULL };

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
		if (part->kind == TXN_EXPECT)
			return true;
	return false;
}

static bool is_live(const struct losing_streak *streak, uint64_t key_hash, uint64_t now_ns)
{
	return streak->key_hash == key_hash && now_ns < streak->expires_ns;
}

/* The client's streak on the key, or else a free slot, or else NULL. */
static struct losing_streak *slot_for(struct fairness *fairness, uint64_t key_hash, uint64_t client, uint64_t now_ns)
{
	struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS], *unused = NULL;

	for (unsigned i = 0; i < FAIRNESS_WAYS; i++) {
		if (is_live(&bucket[i], key_hash, now_ns) && bucket[i].client == client)
			return &bucket[i];
		if (now_ns >= bucket[i].expires_ns)
			unused = &bucket[i];
	}
	return unused;
}

/* The position in its bucket of the client that has been starved on the key for longest, or -1. */
static int first_way(const struct losing_streak *bucket, uint64_t key_hash, uint64_t now_ns)
{
	int first = -1;

	for (int i = 0; i < FAIRNESS_WAYS; i++)
		if (is_live(&bucket[i], key_hash, now_ns) && bucket[i].turn_losses > 0 &&
			(first < 0 || bucket[i].first_ns < bucket[first].first_ns))
			first = i;
	return first;
}

static struct losing_streak *first_in_line(struct fairness *fairness, uint64_t key_hash, uint64_t now_ns)
{
	struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];
	const int first = first_way(bucket, key_hash, now_ns);

	return first >= 0 ? &bucket[first] : NULL;
}

static void note_success(struct fairness *fairness, uint64_t client, struct bytes key, uint64_t now_ns)
{
	const uint64_t key_hash = hash64(key);
	struct losing_streak *streak = slot_for(fairness, key_hash, client, now_ns);

	if (!streak || now_ns >= streak->expires_ns)
		return;
	const bool had_turn = streak == first_in_line(fairness, key_hash, now_ns);
	streak->expires_ns = 0;
	struct losing_streak *next = had_turn ? first_in_line(fairness, key_hash, now_ns) : NULL;
	if (next) {
		next->expires_ns = now_ns + next->turn_ns;
		fairness->expires_ns = now_ns + silence_max_ns;
	}
}

/* A conflict names only the first key that changed. With a turn on that alone, the client would lose on the next. */
static void extend_to_other_keys(
	struct fairness *fairness, const struct command *command, const struct losing_streak *streak, uint64_t now_ns)
{
	struct txn_part expectation;

	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);) {
		const uint64_t key_hash = hash64(expectation.key);
		struct losing_streak *other = slot_for(fairness, key_hash, command->client, now_ns);
		if (!other || other == streak)
			continue;
		*other = *streak;
		other->key_hash = key_hash;
		other->expected = UINT64_MAX;
	}
}

static bool turn_is_used_up(const struct losing_streak *streak, uint64_t now_ns)
{
	return streak->turn_losses >= TURN_LOSSES_MAX &&
	       (streak->exclusive_ns == 0 || now_ns - streak->exclusive_ns >= exclusive_min_ns);
}

static void note_conflict(
	struct fairness *fairness, const struct command *command, const struct txn_part *failed, uint64_t now_ns)
{
	const uint64_t key_hash = hash64(failed->key), client = command->client;
	struct losing_streak *streak = slot_for(fairness, key_hash, client, now_ns);

	if (!streak)
		return;
	/* A client that expects the same version again is polling, as for a lock, and a turn would not help it. */
	if (now_ns >= streak->expires_ns || streak->expected == failed->version || turn_is_used_up(streak, now_ns)) {
		*streak = (struct losing_streak){ .key_hash = key_hash, .client = client, .first_ns = now_ns };
	} else if (now_ns - streak->first_ns >= starved_after_ns) {
		const uint64_t turn_ns = 2 * (now_ns - streak->last_ns) + turn_slack_ns;
		streak->turn_ns = turn_ns < silence_max_ns ? turn_ns : silence_max_ns;
		if (streak->turn_losses < TURN_LOSSES_MAX)
			streak->turn_losses++;
		if (command->front_end && streak->overtaken && streak->turn_losses >= EXCLUSIVE_LOSSES &&
			streak->exclusive_ns == 0)
			streak->exclusive_ns = now_ns;
	}
	streak->expected = failed->version;
	streak->last_ns = now_ns;
	streak->expires_ns = fairness->expires_ns = now_ns + silence_max_ns;
	if (streak == first_in_line(fairness, key_hash, now_ns)) /* The others are silent because they wait. */
		streak->expires_ns = now_ns + streak->turn_ns;
	if (streak->exclusive_ns != 0)
		extend_to_other_keys(fairness, command, streak, now_ns);
}

/* The transaction may still lose in another shard, and then needs this shard's turn again. */
static void note_prepared(struct fairness *fairness, const struct command *command, uint64_t now_ns)
{
	struct txn_part expectation;

	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);) {
		struct losing_streak *first = first_in_line(fairness, hash64(expectation.key), now_ns);
		if (!first || first->client != command->client || first->exclusive_ns == 0 ||
			now_ns - first->exclusive_ns >= hold_max_ns)
			continue;
		first->expires_ns = now_ns + first->turn_ns;
		fairness->expires_ns = now_ns + silence_max_ns;
	}
}

/* A front end's write that expects the key waits by fairness_must_wait(), unless the turn is its own. */
static bool takes_turns(const struct command *command, struct bytes key)
{
	struct txn_part expectation;

	if (!command->front_end)
		return false;
	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);)
		if (bytes_equal(expectation.key, key))
			return true;
	return false;
}

static void note_written(struct fairness *fairness, const struct command *command, struct bytes key, uint64_t now_ns)
{
	const uint64_t key_hash = hash64(key);
	struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];

	for (unsigned i = 0; i < FAIRNESS_WAYS; i++)
		if (is_live(&bucket[i], key_hash, now_ns) && !bucket[i].overtaken)
			bucket[i].overtaken = !takes_turns(command, key);
}

/* A PREPARE is no success yet. If it ended the streak, shards would disagree on whose turn it is. */
static void note_applied(struct fairness *fairness, const struct command *command, uint64_t now_ns)
{
	struct unpacker parts;
	struct txn_part part;

	if (txn_step_kind(command->txn_step) == TXN_STEP_PREPARE)
		note_prepared(fairness, command, now_ns);
	if (!command_changes_keys(command))
		return;
	if (command->kind == COMMAND_CAS)
		note_success(fairness, command->client, command->key, now_ns);
	if (command->kind != COMMAND_TXN) {
		note_written(fairness, command, command->key, now_ns);
		return;
	}
	for (unpack_init(&parts, command->value); txn_part_next(&parts, &part);) {
		if (part.kind == TXN_EXPECT)
			note_success(fairness, command->client, part.key, now_ns);
		else
			note_written(fairness, command, part.key, now_ns);
	}
}

void fairness_note(
	struct fairness *fairness, const struct command *command, enum status status, uint32_t part, uint64_t now_ns)
{
	struct txn_part failed = { .key = command->key, .version = command->version };

	if (status == STATUS_OK && now_ns < fairness->expires_ns)
		note_applied(fairness, command, now_ns);
	else if (status == STATUS_CONFLICT && is_conditional(command) &&
		 (command->kind == COMMAND_CAS || txn_part_at(command->value, part, &failed)))
		note_conflict(fairness, command, &failed, now_ns);
}

bool fairness_must_wait(const struct fairness *fairness, const struct command *command, uint64_t now_ns)
{
	uint64_t own_since_ns = UINT64_MAX, others_since_ns = UINT64_MAX;
	struct txn_part expectation;

	if (now_ns >= fairness->expires_ns || !is_conditional(command))
		return false;
	for (struct expectations all = expectations_of(command); next_expectation(&all, &expectation);) {
		const uint64_t key_hash = hash64(expectation.key);
		const struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];
		for (unsigned i = 0; i < FAIRNESS_WAYS; i++) {
			uint64_t *since_ns = bucket[i].client == command->client ? &own_since_ns : &others_since_ns;
			if (is_live(&bucket[i], key_hash, now_ns) && bucket[i].turn_losses > 0 &&
				bucket[i].first_ns < *since_ns)
				*since_ns = bucket[i].first_ns;
		}
	}
	return others_since_ns < own_since_ns;
}

static bool key_is_taken(const struct fairness *fairness, const struct command *command, struct bytes key,
	uint64_t since_ns, uint64_t now_ns)
{
	const uint64_t key_hash = hash64(key);
	const struct losing_streak *bucket = fairness->streaks[key_hash % FAIRNESS_BUCKETS];
	const int first = first_way(bucket, key_hash, now_ns);

	return first >= 0 && bucket[first].exclusive_ns != 0 && bucket[first].exclusive_ns <= since_ns &&
	       !takes_turns(command, key);
}

static bool writes_taken_key(
	const struct fairness *fairness, const struct command *command, uint64_t since_ns, uint64_t now_ns)
{
	struct unpacker parts;
	struct txn_part part;

	if (command->kind != COMMAND_TXN)
		return key_is_taken(fairness, command, command->key, since_ns, now_ns);
	for (unpack_init(&parts, command->value); txn_part_next(&parts, &part);)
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
