/* See subject_rig.h. */
#include "tests/sim/subject_rig.h"

#include <stdio.h>
#include <string.h>

#include "tests/sim/found.h"
#include "tests/sim/story.h"
#include "wire/txn.h"

static const char *const policy_names[RIG_POLICIES] = { "first", "second", "directory" };
static uint8_t writes; /* Of this run, so that successive values differ. */
static const char *const prefixes[] = {
	[SUBJECT_BY_SEGMENT] = "seg/", [SUBJECT_BY_TAG] = "tag/", [SUBJECT_BY_KEY] = "one/"
};

static void place_apart(struct policy *policy, unsigned number)
{
	static const char *const places[RIG_POLICIES][4] = { { "eu/ie", "eu/de" }, { "us", "eu/se" },
		{ "ap", "eu/ie", "us" } };
	struct selectors *in = &policy->store_in;
	const char *why;

	for (in->count = 0; places[number][in->count] != NULL; in->count++)
		if (!selector_parse(places[number][in->count], &in->at[in->count], &why))
			abort();
	if (number == RIG_DIRECTORY)
		return;
	policy->spread = SPREAD_NODE;
	policy->survive = SURVIVE_NODE;
}

static bool has_pending_binding(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->binding_count; i++)
		if (map->bindings[i].subject != SUBJECT_NONE && map->bindings[i].pending_operation != 0)
			return true;
	return false;
}

static bool init(struct rig *rig, struct world *world, bool apart)
{
	static const enum subject_kind kinds[] = { SUBJECT_BY_SEGMENT, SUBJECT_BY_TAG, SUBJECT_BY_KEY };
	static struct policy policies[RIG_POLICIES];
	static struct change_binding bindings[3];
	static struct change change;

	*rig = (struct rig){ .world = world };
	writes = 0;
	for (unsigned i = 0; i < RIG_POLICIES; i++) {
		found_policy_other(&policies[i], world->knobs.local_reads);
		policies[i].shards = 1;
		if (apart)
			place_apart(&policies[i], i);
		snprintf(policies[i].name, sizeof(policies[i].name), "%s", policy_names[i]);
	}
	for (unsigned i = 0; i < 3; i++) {
		bindings[i] = (struct change_binding){ .prefix_size = 4,
			.subject = kinds[i],
			.among = bytes_text("first,second"),
			.policy = "directory" };
		memcpy(bindings[i].prefix, prefixes[kinds[i]], 4);
	}
	change = (struct change){ .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = RIG_POLICIES,
		.bindings = bindings,
		.binding_count = 3 };
	const enum status status = found_change(world, &change, 30 * (uint64_t)WORLD_SECOND);
	if (status != STATUS_OK) {
		world_fail(world, "the subject bindings are refused: %s: %s", status_name(status), found_detail());
		return false;
	}
	story_wait_ms(world, 4000);
	for (unsigned i = 0; i < 100 && has_pending_binding(world_newest_map(world)); i++)
		story_wait_ms(world, 100);
	if (has_pending_binding(world_newest_map(world)))
		world_fail(world, "the subject bindings do not come into force");
	for (unsigned i = 0; i < RIG_POLICIES; i++)
		rig->policies[i] = map_policy_by_name(world_newest_map(world), policy_names[i])->id;
	return world->failure[0] == '\0';
}

bool rig_init(struct rig *rig, struct world *world)
{
	return init(rig, world, false);
}

bool rig_init_apart(struct rig *rig, struct world *world)
{
	return init(rig, world, true);
}

void rig_knobs_apart(struct world_knobs *knobs)
{
	story_five_regions(knobs);
	knobs->nodes_per_region = 2;
	knobs->follow = knobs->outside = knobs->clock_jumps = knobs->clock_steps = false;
	knobs->watched = knobs->local_reads = false;
	knobs->disk_full = knobs->bit_flips = knobs->damages = false;
	knobs->clients_per_region = 1;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
}

bool rig_allow_target(const struct rig *rig)
{
	struct world *world = rig->world;
	static struct policy policies[RIG_POLICIES];
	struct change change = { .kind = CHANGE_APPLY, .policies = policies, .policy_count = RIG_POLICIES };

	for (unsigned i = 0; i < RIG_POLICIES; i++) {
		struct selectors *in = &policies[i].store_in;

		policies[i] = *map_policy_find(world_newest_map(world), rig->policies[i]);
		policies[i].id = policies[i].epoch = policies[i].changed_us = 0;
		if (!selector_parse("eu", &in->at[in->count++], NULL))
			abort();
	}
	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the wider policies are refused: %s", found_detail());
	story_wait_ms(world, 1000);
	return world->failure[0] == '\0';
}

struct bytes rig_key(const struct rig_subject *subject, unsigned index)
{
	static char key[48];
	const char *prefix = prefixes[subject->kind];
	int size;

	if (subject->kind == SUBJECT_BY_TAG && index == 0)
		size = snprintf(key, sizeof(key), "%s{%u}", prefix, subject->number);
	else if (subject->kind == SUBJECT_BY_TAG)
		size = snprintf(key, sizeof(key), "%s%u{%u}", prefix, index, subject->number);
	else if (index == 0)
		size = snprintf(key, sizeof(key), "%s%u", prefix, subject->number);
	else
		size = snprintf(key, sizeof(key), "%s%u/%u", prefix, subject->number, index);
	return bytes_of(key, (size_t)size);
}

struct bytes rig_row_key(const struct rig *rig, const struct rig_subject *subject, enum subject_row row)
{
	static uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct subject found;

	if (subject_of_key(world_newest_map(rig->world), rig_key(subject, 0), &found) != SUBJECT_KEY_USER)
		abort();
	return subject_row_key(&found, row, key);
}

const struct map_shard *rig_shard(const struct rig *rig, const struct rig_subject *subject, unsigned policy)
{
	return map_shard_of(world_newest_map(rig->world), rig->policies[policy], rig_key(subject, 0));
}

struct rig_leader rig_leader(const struct rig *rig, const struct rig_subject *subject, unsigned policy)
{
	const struct map_shard *shard = rig_shard(rig, subject, policy);
	const int slot = story_leader_slot_of(rig->world, shard->id);

	if (slot < 0)
		return (struct rig_leader){ 0 };
	struct world_node *at = &rig->world->nodes[slot];
	struct hosted *hosted = node_hosted(at->node, shard->id);
	const struct group *group = driver_group(hosted->driver);
	const struct group_status status = group_status(group, at->last_local_ns);
	const bool current = status.applied == status.last || group_term_of(group, status.applied) == status.term;

	if (!current || node_map(at->node)->epoch < shard->range_epoch || !driver_rows_whole(hosted->driver))
		return (struct rig_leader){ 0 };
	return (struct rig_leader){ at, hosted };
}

struct rig_leader rig_await_leader(const struct rig *rig, const struct rig_subject *subject, unsigned policy)
{
	struct rig_leader leader;

	for (unsigned ms = 0; (leader = rig_leader(rig, subject, policy)).at == NULL; ms += 10) {
		if (ms > 60000)
			world_fail(rig->world, "policy %s has no leader", policy_names[policy]);
		if (rig->world->failure[0] != '\0')
			break;
		story_wait_ms(rig->world, 10);
	}
	return leader;
}

bool rig_cast_of(const struct rig *rig, const struct rig_subject *subject, unsigned policy, struct rig_cast *cast)
{
	const struct rig_leader leader = rig_await_leader(rig, subject, policy);

	if (rig->world->failure[0] != '\0')
		return false;
	const struct map_shard *shard = rig_shard(rig, subject, policy);
	*cast = (struct rig_cast){ .group = shard->id, .leader = leader.at->slot };
	for (unsigned i = 0; i < shard->replica_count; i++) {
		const unsigned slot = story_slot_of(rig->world, shard->replicas[i].node);

		if (slot != cast->leader) {
			cast->second = cast->survivor;
			cast->survivor = slot;
		}
	}
	if (rig->world->nodes[cast->second].region ==
		leader.at->region) { /* Other policies need a node in each region. */
		const unsigned neighbour = cast->second;

		cast->second = cast->survivor;
		cast->survivor = neighbour;
	}
	return true;
}

struct stored_value rig_row(struct rig_leader leader, struct bytes key)
{
	static uint8_t copy[VALUE_SIZE_MAX];
	struct stored_value stored = { 0 };
	struct buffer *row = NULL;

	if (leader.at != NULL &&
		engine_get(driver_engine(leader.hosted->driver), ENGINE_SPACE_KEYS, key, &row) == STATUS_OK &&
		stored_value_decode(buffer_bytes(row), &stored) == STATUS_OK && stored.value.size > 0)
		stored.value.data = memcpy(copy, stored.value.data, stored.value.size);
	buffer_unref(row);
	return stored;
}

struct subject_marker rig_marker(const struct rig *rig, const struct rig_subject *subject, struct rig_leader leader)
{
	const struct stored_value row = rig_row(leader, rig_row_key(rig, subject, SUBJECT_ROW_MARKER));
	struct subject_marker marker = { 0 };

	if (row.version != 0 && subject_marker_decode(row.value, &marker) != STATUS_OK)
		world_fail(rig->world, "the marker of subject %u does not decode", subject->number);
	return marker;
}

uint64_t rig_digest(const struct rig_subject *subject, struct rig_leader leader)
{
	uint64_t digest = 0;

	for (unsigned i = 0; i < subject->key_count; i++) {
		const struct stored_value row = rig_row(leader, rig_key(subject, i));
		const uint64_t fields[] = { i, row.version, row.expires_us, hash64(row.value) };

		digest += row.version != 0 ? hash64(bytes_of(fields, sizeof(fields))) : 0;
	}
	return digest;
}

void rig_propose(struct rig_leader leader, struct command command)
{
	if (leader.at == NULL)
		return;
	command.map_epoch = node_map(leader.at->node)->epoch;
	driver_propose(leader.hosted->driver, &command, 0, 0, node_now(leader.at));
	node_touch(leader.at->node, leader.hosted);
	node_kick(leader.at);
}

/* With `open_only`, the command is guarded by an OPEN marker. */
static void propose_part(const struct rig *rig, const struct rig_subject *subject, unsigned policy,
	const struct txn_part *part, bool open_only)
{
	static uint8_t packed[TXN_SIZE_MAX];
	struct command command = { .kind = COMMAND_TXN };
	struct packer parts;

	pack_init(&parts, packed, sizeof(packed));
	txn_part_pack(part, &parts); /* Before anything overwrites its key. */
	command.value = pack_result(&parts);
	const struct rig_leader leader = rig_leader(rig, subject, policy);
	if (leader.at == NULL || (open_only && rig_marker(rig, subject, leader).state != SUBJECT_OPEN))
		return;
	command.guard.kind = policy == RIG_DIRECTORY ? GUARD_ENTRIES : GUARD_CLIENT;
	if (policy != RIG_DIRECTORY)
		command.guard.marker = rig_row_key(rig, subject, SUBJECT_ROW_MARKER);
	if (open_only)
		command.guard.version = rig_row(leader, command.guard.marker).version;
	rig_propose(leader, command);
}

void rig_propose_marker(const struct rig *rig, const struct rig_subject *subject, const struct subject_marker *marker)
{
	uint8_t value[SUBJECT_MARKER_SIZE];
	struct txn_part part = { .kind = TXN_PUT, .key = rig_row_key(rig, subject, SUBJECT_ROW_MARKER) };

	part.value = subject_marker_encode(marker, value);
	propose_part(rig, subject, subject->home, &part, true);
}

void rig_propose_creation(const struct rig *rig, const struct rig_subject *subject)
{
	const struct subject_entry entry = { subject->id, 1, rig->policies[subject->home], false };
	const struct subject_marker marker = { .state = SUBJECT_OPEN, .id = subject->id, .generation = 1 };
	uint8_t value[SUBJECT_MARKER_SIZE];
	struct txn_part part = { .kind = TXN_PUT, .key = rig_row_key(rig, subject, SUBJECT_ROW_ENTRY) };

	part.value = subject_entry_encode(&entry, value);
	propose_part(rig, subject, RIG_DIRECTORY, &part, false);
	part.key = rig_row_key(rig, subject, SUBJECT_ROW_MARKER);
	part.value = subject_marker_encode(&marker, value);
	propose_part(rig, subject, subject->home, &part, false);
}

bool rig_ensure_created(const struct rig *rig, const struct rig_subject *subject)
{
	const struct rig_leader home = rig_leader(rig, subject, subject->home);
	const struct rig_leader directory = rig_leader(rig, subject, RIG_DIRECTORY);
	const bool created = rig_marker(rig, subject, home).state != 0 &&
			     rig_row(directory, rig_row_key(rig, subject, SUBJECT_ROW_ENTRY)).version != 0;

	if (!created)
		rig_propose_creation(rig, subject);
	return created;
}

void rig_create(const struct rig *rig, const struct rig_subject *subject)
{
	for (unsigned tries = 0; rig->world->failure[0] == '\0' && !rig_ensure_created(rig, subject); tries++) {
		if (tries == 60)
			world_fail(rig->world, "subject %u cannot be created", subject->number);
		story_wait_ms(rig->world, 1000);
	}
}

void rig_propose_write(const struct rig *rig, const struct rig_subject *subject, unsigned index, size_t size)
{
	static uint8_t value[VALUE_SIZE_MAX];
	struct txn_part part = { .kind = size > 0 ? TXN_PUT : TXN_DELETE, .key = rig_key(subject, index) };

	value[0] = ++writes;
	part.value = bytes_of(value, size);
	part.ends = size > 0 && index % 3 == 1;
	part.expires_us = part.ends ? world_wall_us(rig->world) + UINT64_C(86400000000) : 0;
	propose_part(rig, subject, subject->home, &part, true);
}

void rig_propose_job(const struct rig *rig, const struct rig_subject *subject, bool erases)
{
	const struct subject_job job = { .kind = erases ? SUBJECT_JOB_ERASE : SUBJECT_JOB_MOVE,
		.destination = erases ? 0 : rig->policies[1 - subject->home],
		.name = rig_key(subject, 0) };
	uint8_t value[SUBJECT_JOB_HEAD_SIZE + 48];
	struct txn_part part = { .kind = TXN_PUT, .value = subject_job_encode(&job, value) };

	part.key = rig_row_key(rig, subject, SUBJECT_ROW_JOB);
	propose_part(rig, subject, subject->home, &part, true);
}
