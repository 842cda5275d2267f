/* Where the keys of the transactions run are, how they move, and that their bytes go nowhere else. */
#define _GNU_SOURCE
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/checkers.h"
#include "tests/sim/found.h"
#include "tests/sim/standing.h"
#include "tests/sim/txns_internal.h"

enum { HOME_EU, HOME_OTHER, HOME_WORLD };
/* The faults change the policy `world`, which moves its replicas. */
const char *const txn_home_names[TXN_HOMES] = { "eu-home", "other", "world" };

static unsigned draw(const struct txn_run *run, unsigned below)
{
	return (unsigned)prng_below(&run->world->ranges, below);
}

static void choose_slot(struct txn_run *run, unsigned number)
{
	struct txn_slot *slot = &run->slots[number];
	const unsigned choice = draw(run, run->has_subjects ? 9 : 6);

	*slot = (struct txn_slot){ .subject = -1, .allowed = 1U << HOME_WORLD };
	if (choice == 0 && !standing_loses_eu()) {
		snprintf(slot->prefix, sizeof(slot->prefix), "eu/" CANARY_EU "/");
		slot->allowed = 1U << HOME_EU;
	} else if (choice <= 2) {
		snprintf(slot->prefix, sizeof(slot->prefix), "other/");
		slot->allowed = 1U << HOME_OTHER;
	} else if (choice == 3) { /* So that some transactions stay in one shard. */
		snprintf(slot->prefix, sizeof(slot->prefix), "{tag}/");
	} else if (choice <= 5) {
		snprintf(slot->prefix, sizeof(slot->prefix), "w/%02u/", number);
		slot->rebinds = true;
	} else {
		slot->subject = (int)draw(run, TXN_SUBJECTS);
		slot->allowed = 1U << run->first_home;
		snprintf(slot->prefix, sizeof(slot->prefix), "s/%d/", slot->subject);
	}
	run->prefixes[number] = slot->prefix;
}

void txn_layout_choose(struct txn_run *run)
{
	run->has_subjects = draw(run, 3) == 0 && !run->world->knobs.everything;
	run->first_home = standing_loses_eu() ? HOME_OTHER : draw(run, TXN_HOMES);
	for (unsigned i = 0; i < WORKLOAD_SLOTS; i++)
		choose_slot(run, i);
}

static struct change_binding binding_of(const char *prefix, const char *policy)
{
	struct change_binding binding = { .prefix_size = (uint16_t)strlen(prefix) };

	memcpy(binding.prefix, prefix, binding.prefix_size);
	snprintf(binding.policy, sizeof(binding.policy), "%s", policy);
	return binding;
}

void txn_layout_bindings(struct change_binding bindings[TXN_HOMES])
{
	bindings[HOME_EU] = binding_of("eu/", txn_home_names[HOME_EU]);
	bindings[HOME_OTHER] = binding_of("other/", txn_home_names[HOME_OTHER]);
	bindings[HOME_WORLD] = binding_of("", txn_home_names[HOME_WORLD]);
}

bool txn_layout_apply(struct txn_run *run)
{
	struct world *world = run->world;
	struct policy policies[TXN_HOMES + 1];
	struct change_binding bindings[] = { [TXN_HOMES] = binding_of("s/", "directory") };
	struct change change = { .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = TXN_HOMES + run->has_subjects,
		.bindings = bindings,
		.binding_count = TXN_HOMES + run->has_subjects };

	txn_layout_bindings(bindings);
	bindings[TXN_HOMES].subject = SUBJECT_BY_SEGMENT;
	bindings[TXN_HOMES].among = bytes_text("eu-home,other,world");
	for (unsigned i = 0; i <= TXN_HOMES; i++) {
		found_policy_world(&policies[i], i == HOME_EU, 3, i == HOME_WORLD ? draw(run, 3) : 0,
			world->knobs.local_reads && draw(run, 3) != 0);
		snprintf(policies[i].name, sizeof(policies[i].name), "%s",
			i < TXN_HOMES ? txn_home_names[i] : "directory");
		if (i == HOME_EU && world->knobs.witness)
			found_policy_witnessed(&policies[i], "us");
		standing_place(&policies[i]);
		policies[i].shards = i != HOME_WORLD ? 1 : world->knobs.moves ? 0 : 2;
	}
	const enum status status = found_change(world, &change, MS(20000));
	if (status != STATUS_OK)
		world_fail(world, "the policies were refused: %s: %s", status_name(status), found_detail());
	for (unsigned i = 0; status == STATUS_OK && i < TXN_HOMES; i++)
		run->homes[i] = map_policy_by_name(world_newest_map(world), txn_home_names[i])->id;
	return world->failure[0] == '\0';
}

void txn_layout_rebind(struct txn_run *run)
{
	struct txn_slot *slot = &run->slots[draw(run, WORKLOAD_SLOTS)];
	const unsigned home = draw(run, TXN_HOMES);
	struct change_binding binding = binding_of(slot->prefix, txn_home_names[home]);

	if (!slot->rebinds)
		return;
	slot->allowed |= 1U << home;
	world_log(run->world, "%s is to be bound to %s", slot->prefix, binding.policy);
	found_change_async(
		run->world, &(struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 });
	run->world->stats.rebinds++;
}

void txn_layout_move_replicas(struct txn_run *run)
{
	static const char *const places[] = { "us", "ap", "eu/ie", "eu/de", "eu/se" };
	/* A backup target in the EU takes only policies that allow all of it. */
	const char *excluded = places[draw(run, run->world->knobs.backups ? 2 : 5)], *why;
	struct policy policy;

	found_policy_other(&policy, run->world->knobs.local_reads && draw(run, 2) == 0);
	policy.shards = 1;
	policy.never_in.count = 1;
	if (!selector_parse(excluded, &policy.never_in.at[0], &why))
		abort();
	world_log(run->world, "policy %s is to leave %s", policy.name, excluded);
	found_change_async(
		run->world, &(struct change){ .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 });
	run->world->stats.moves++;
}

void txn_layout_move_subject(struct txn_run *run)
{
	const struct txn_slot *moved = &run->slots[draw(run, WORKLOAD_SLOTS)];
	const unsigned home = draw(run, TXN_HOMES);

	if (moved->subject < 0)
		return;
	for (struct txn_slot *slot = run->slots; slot < run->slots + WORKLOAD_SLOTS; slot++)
		if (slot->subject == moved->subject)
			slot->allowed |= 1U << home;
	txn_client_move_subject(run, moved->prefix, txn_home_names[home]);
}

/* Returns false if the message may carry keys of any policy, or if its shard is no longer in the map. `*policy` is 0
 * for a message that may carry none. */
static bool addressed_policy(const struct txn_run *run, const struct message *message, uint64_t *policy)
{
	const uint64_t group = message->kind == MESSAGE_ADOPT ? message->adopt.shard : message->group;

	*policy = message->kind == MESSAGE_REQUEST ? message->ask.policy : 0;
	if (message->kind == MESSAGE_REPLY || message->kind == MESSAGE_SUBJECT_STEP)
		return false;
	if (message->kind == MESSAGE_REQUEST || group == 0 || group == META_GROUP)
		return true;
	const struct map_shard *shard = map_shard_find(world_newest_map(run->world), group);
	if (shard != NULL)
		*policy = shard->policy;
	return shard != NULL;
}

void txn_layout_check_message(void *arg, const struct message *message, struct bytes encoded)
{
	const struct txn_run *run = arg;
	const size_t size = strlen(WORKLOAD_CANARY);
	const char *at = encoded.data, *end = at + encoded.size - 2;
	uint64_t policy;

	while (at < end && (at = memmem(at, (size_t)(end - at), WORKLOAD_CANARY, size)) != NULL &&
		addressed_policy(run, message, &policy)) {
		const unsigned slot = (unsigned)((at[size] - '0') * 10 + at[size + 1] - '0');
		bool allowed = slot >= WORKLOAD_SLOTS; /* A stream was cut inside the number. */

		for (unsigned home = 0; home < TXN_HOMES && !allowed; home++)
			allowed = run->homes[home] == policy && (run->slots[slot].allowed >> home & 1);
		if (!allowed)
			world_fail(run->world, "a message of kind %u takes bytes of slot %u to policy %" PRIu64,
				message->kind, slot, policy);
		at += size;
	}
}
