/* See backups.h. */
#include "tests/sim/backups.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "policy/backup/change.h"
#include "server/node/backup/access.h"
#include "server/node/node_internal.h"
#include "storage/backup/names.h"
#include "tests/sim/found.h"

#define URL_PREFIX "file:///"
enum { BACKUP_SECONDS_MAX = 900 }; /* A scan at the lowest rate takes minutes. */

static struct sim_backups *current; /* For the fault callback. */

static enum status inject_fault(void *arg, enum backup_call call, const char *name)
{
	struct sim_target *target = arg;
	struct world *world = current->world;

	if (world->healing)
		return STATUS_OK;
	if (world->now_ns < target->down_until_ns || prng_chance(&current->prng, target->fault_ppm))
		return STATUS_CANNOT_CONNECT;
	if (target->refused_part != NULL && call == BACKUP_CALL_PUT && strstr(name, target->refused_part) != NULL)
		return STATUS_CANNOT_CONNECT;
	if (call == BACKUP_CALL_PUT && target->manifest_reply_ns > world->job_end_ns &&
		bytes_starts_with(bytes_text(name), bytes_text(BACKUP_MANIFESTS_PREFIX)))
		world->job_end_ns = target->manifest_reply_ns;
	target->puts += call == BACKUP_CALL_PUT_DONE;
	if (call == BACKUP_CALL_PUT_DONE)
		world_log(world, "target %s has %s", target->name, name);
	return STATUS_OK;
}

struct backup_store *backups_open_store(
	void *node, const char *url, const struct backup_credentials *credentials, struct backup_error *error)
{
	struct sim_target *targets = ((struct world_node *)node)->world->backups->targets;
	const bool eu = strcmp(url + strlen(URL_PREFIX), targets[TARGET_EU].name) == 0;
	struct sim_target *target = &targets[eu ? TARGET_EU : TARGET_US];
	struct backup_store *store = backup_memory_open(&target->memory);

	(void)credentials;
	(void)error;
	if (store != NULL)
		store->is_directory = target->is_directory;
	return store;
}

/* As domctl does. Nodes outside the target's place get the other keys from their peers. */
static void install_keys(
	struct world *world, const struct sim_target *target, const struct backup_add_target *added, uint64_t revision)
{
	struct backup_secrets secrets = {
		.revision = revision, .epoch = world_newest_map(world)->epoch, .catalog = target->catalog
	};
	struct backup_error error;

	memcpy(secrets.target, added->name, sizeof(secrets.target));
	memcpy(secrets.url, added->url, sizeof(secrets.url));
	for (unsigned i = 0; i < world->node_count; i++) {
		struct world_node *node = &world->nodes[i];

		secrets.has_master = backup_may_hold_master(&node->who.place, &added->place);
		secrets.master = secrets.has_master ? target->master : (struct backup_key){ 0 };
		if (node->node != NULL && backup_access_install(node->node, &secrets, &error) != STATUS_OK)
			world_fail(world, "node %u cannot store keys: %s", i, error.text);
		node_kick(node);
	}
}

static enum status submit(struct world *world, const struct backup_change *backup, bool wait)
{
	static struct backup_change_bytes storage;
	static struct change change;

	backup_change_wrap(backup, &storage, &change);
	if (wait)
		return found_change(world, &change, 30 * (uint64_t)WORLD_SECOND);
	found_change_async(world, &change);
	return STATUS_OK;
}

static void add_target(struct world *world, struct sim_target *target, const char *name, const char *place)
{
	struct backup_change add = { .action = BACKUP_ADD_TARGET, .add_target.archive = true };
	const char *why;

	*target = (struct sim_target){ .name = name,
		.master = backup_key_master(bytes_text(name), (uint8_t[BACKUP_TARGET_SALT_SIZE]){ 0 }),
		.memory = { .fault = inject_fault, .fault_arg = target } };
	target->catalog = backup_key_catalog(&target->master);
	backup_key_fingerprint(&target->catalog, add.add_target.fingerprint);
	snprintf(add.add_target.name, sizeof(add.add_target.name), "%s", name);
	snprintf(add.add_target.url, sizeof(add.add_target.url), URL_PREFIX "%s", name);
	if (!place_parse(place, &add.add_target.place, &why) || submit(world, &add, true) != STATUS_OK)
		world_fail(world, "cannot add target %s: %s", name, found_detail());
	else
		install_keys(world, target, &add.add_target, 1);
}

void backups_add_again(struct world *world, unsigned number)
{
	const struct sim_target *target = &world->backups->targets[number];
	const struct backup_target *listed = backup_target_by_name(&world_newest_map(world)->backup, target->name);
	struct backup_change add = { .action = BACKUP_ADD_TARGET,
		.add_target = backup_addition_of(listed != NULL ? listed : &target->removed) };
	const uint64_t revision = listed != NULL ? listed->revision + 1 : 1;

	add.add_target.identity[0] = 1;
	add.add_target.resend_records = listed != NULL;
	if (submit(world, &add, true) != STATUS_OK)
		world_fail(world, "cannot add target %s again: %s", target->name, found_detail());
	else
		install_keys(world, target, &add.add_target, revision);
}

void backups_change_target(struct world *world, unsigned number, uint8_t action)
{
	struct sim_target *target = &world->backups->targets[number];
	const struct backup_target *listed = backup_target_by_name(&world_newest_map(world)->backup, target->name);
	struct backup_slots slots = { 0 };

	if (listed != NULL)
		target->removed = *listed;
	memcpy(slots.target.name, target->removed.name, sizeof(slots.target.name));
	const struct backup_change change = backup_change_from_slots(action, &slots);

	if (submit(world, &change, true) != STATUS_OK)
		world_fail(world, "cannot change target %s: %s", slots.target.name, found_detail());
}

bool backups_begin(struct world *world)
{
	current = world->backups = calloc(1, sizeof(*world->backups));
	if (current == NULL)
		abort();
	current->world = world;
	prng_seed(&current->prng, world->seed ^ UINT64_C(0xbac0));
	add_target(world, &current->targets[TARGET_EU], "europe", "eu");
	add_target(world, &current->targets[TARGET_US], "america", "us");
	return world->failure[0] == '\0';
}

void backups_free(struct sim_backups *backups)
{
	for (unsigned i = 0; backups != NULL && i < SIM_TARGETS; i++)
		backup_memory_clear(&backups->targets[i].memory);
	free(backups);
}

static struct backup_change creation(const struct world *world, unsigned target, bool full, uint64_t rate)
{
	struct backup_change create = { .action = BACKUP_CREATE, .create = { .full = full, .rate = rate } };

	snprintf(create.create.name, sizeof(create.create.name), "%s", world->backups->targets[target].name);
	return create;
}

void backups_request(struct world *world, bool full, uint64_t rate)
{
	const struct backup_change create = creation(world, TARGET_EU, full, rate);

	(void)submit(world, &create, false);
}

static const struct backup_state *await_idle(struct world *world, uint64_t end_ns)
{
	while (world_run_until(world, world->now_ns + WORLD_SECOND / 10) && world_newest_map(world)->backup.run.id != 0)
		if (world->now_ns > end_ns)
			world_fail(world, "backup %llu does not leave stage %u",
				(unsigned long long)world_newest_map(world)->backup.run.id,
				world_newest_map(world)->backup.run.stage);
	return &world_newest_map(world)->backup;
}

struct backup_result backups_complete(struct world *world, bool full)
{
	const struct backup_change create = creation(world, TARGET_EU, full, 0);
	const uint64_t end_ns = world->now_ns + BACKUP_SECONDS_MAX * (uint64_t)WORLD_SECOND;
	const struct backup_state *state;
	enum status status;

	do { /* The cluster may start a backup of its own after a gap. */
		(void)await_idle(world, end_ns);
		status = submit(world, &create, true);
	} while (status != STATUS_OK && world->failure[0] == '\0' && world->now_ns < end_ns);
	state = await_idle(world, end_ns);
	if (status != STATUS_OK || state->result_count == 0) {
		world_fail(world, "cannot create a backup: %s", found_detail());
		return (struct backup_result){ 0 };
	}
	const struct backup_result result = state->results[state->result_count - 1];
	if (result.outcome != BACKUP_COMPLETE)
		world_fail(world, "a backup of a healthy cluster failed: %s", result.cause);
	return result;
}

/* Mostly for `world`, which is allowed there unless its policy has been tightened. */
static void request_abroad(struct world *world, bool full, uint64_t rate)
{
	const struct cluster_map *map = world_newest_map(world);
	struct backup_change create = creation(world, TARGET_US, full, rate);
	uint8_t ids[sizeof(uint64_t)];
	struct packer packer;

	if (map == NULL || map->policy_count == 0)
		return;
	pack_init(&packer, ids, sizeof(ids));
	pack_u64(&packer, prng_below(&current->prng, 4) != 0 && map_policy_by_name(map, "world") != NULL
				  ? map_policy_by_name(map, "world")->id
				  : map->policies[prng_below(&current->prng, map->policy_count)].id);
	create.create.policies = pack_result(&packer);
	(void)submit(world, &create, false);
}

static void on_operate(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct prng *prng = &current->prng;
	const bool full = prng_below(prng, 3) == 0;
	const uint64_t rate = prng_below(prng, 2) == 0 ? 0 : 60 + world->knobs.value_size_max + prng_below(prng, 400);
	const uint64_t choice = prng_below(prng, 8);

	(void)arg, (void)value, (void)bytes;
	if (world->healing)
		return;
	if (choice == 0)
		current->targets[prng_below(prng, SIM_TARGETS)].down_until_ns =
			world->now_ns + prng_below(prng, 10 * (uint64_t)WORLD_SECOND);
	else if (choice == 1)
		request_abroad(world, full, rate);
	else
		backups_request(world, full, rate);
	world_at(world, world->now_ns + prng_below(prng, 4 * (uint64_t)WORLD_SECOND), on_operate, NULL, 0, NULL);
}

void backups_operate(struct world *world)
{
	current->targets[TARGET_EU].fault_ppm = prng_below(&current->prng, 3) == 0 ? 30000 : 0;
	world_at(world, world->now_ns + WORLD_SECOND, on_operate, NULL, 0, NULL);
}
