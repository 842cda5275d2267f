/* Changes of the cluster map. Every node applies meta's log, so a change that fails an assertion, or leaves a map that
 * does not decode, stops the whole cluster. The input is a list of steps. Each builds a change from the IDs in the map,
 * edits its bytes, and applies it if it still decodes. A refusal or a dry run must change nothing. */
#include <assert.h>
#include <stdio.h>

#include "policy/backup/change.h"
#include "policy/restore/change.h"
#include "tests/fuzz/edits.h"
#include "tests/lib/change_aim.h"
#include "tests/unit/replication/meta_map.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { STEPS_MAX = 16, ADVANCE_FROM = 5 * CHANGE_KIND_LAST, RULES_MAX = 3, BUFFER_SIZE = 1 << 18, NOW_US = 1000000 };

static const char *const regions[] = { "eu/ie", "eu/de", "us/va", "ap/jp" };
static const char *const names[] = { "a", "b", "c", "d", "ie", "de", "va", "jp", "" };
static const char *const prefixes[] = { "", "s/", "b/", "b/c", "t/" };
static const char *const places[] = { "*", "eu", "us", "eu/ie" };
#define PICK(array, number) ((array)[(number) % (sizeof(array) / sizeof(*(array)))])

/* One kind reads the three numbers as positions in the map's tables, another as a state or a count. */
struct step {
	uint8_t kind, a, b, c;
};

static struct cluster_map *base, *map, *decoded;
static struct policy policies[RULES_MAX];
static struct change_binding bindings[RULES_MAX];

static void must_apply(const struct change *change)
{
	struct meta_result result;

	meta_apply(base, change, &result);
	assert(result.status == STATUS_OK);
}

static void admit_node(struct change *change, unsigned region, unsigned number)
{
	char place[32];

	snprintf(place, sizeof(place), "%s/z%u/n%u", PICK(regions, region), number % 2, number);
	change_node(change, place, 100 + number);
}

static void default_rules(struct change *change)
{
	policies[0] = policy_of("a", "*", 3, SPREAD_REGION);
	policies[1] = policy_of("b", "eu", 1, SPREAD_NODE);
	policies[2] = policy_of("c", "us", 1, SPREAD_NODE);
	policies[0].shards = 2;
	policies[1].shards = policies[2].shards = 1;
	bindings[0] = binding_of("", "a");
	bindings[1] = binding_of("b/", "b");
	bindings[2] = binding_of("s/", "a");
	bindings[2].subject = SUBJECT_BY_SEGMENT;
	bindings[2].among = bytes_text("b,c");
	change->policies = policies;
	change->bindings = bindings;
	change->policy_count = change->binding_count = RULES_MAX;
}

static void fill_rules(struct change *change, struct step step)
{
	default_rules(change);
	if (step.kind == CHANGE_APPLY) {
		PICK(policies, step.a) =
			policy_of(names[step.a % 4], PICK(places, step.b), 1 + step.c % 3, SPREAD_NODE);
		PICK(policies, step.a).shards = step.c / 3 % 4;
		return;
	}
	bindings[0] = step.c % 2 ? exact_of(step.a, names[step.b % 4])
				 : binding_of(PICK(prefixes, step.a), names[step.b % 4]);
	change->policy_count = 0;
	change->binding_count = 1;
}

static void fill_backup(struct change *change, struct step step)
{
	static struct backup_change_bytes storage;
	const struct backup_state *state = &map->backup;
	const enum backup_action action = 1 + step.a % BACKUP_ACTION_LAST;
	struct backup_slots slots = { .target = { .name = { (char)('m' + step.b % 2) },
					      .url = "file:///m",
					      .place = { "eu/ie" },
					      .archive = true },
		.full = step.c % 2,
		.run = state->run.id,
		.stage_epoch = state->run.stage_epoch,
		.stream = step.c,
		.cut = step.c,
		.cause = "cause" };

	if (step.b % 2) {
		snprintf(slots.target.url, sizeof(slots.target.url), "file:///n");
		slots.target.place = (struct place){ "us/va" };
	}
	if (action == BACKUP_CREATE && step.b == 0)
		slots.target.name[0] = '\0';
	else if (action != BACKUP_ADD_TARGET && state->target_count > 0)
		slots.target = state->targets[step.b % state->target_count];
	struct backup_change backup = backup_change_from_slots(action, &slots);

	if (action == BACKUP_NOTE_IDENTITY)
		memcpy(backup.note_identity.identity, slots.target.identity, BACKUP_IDENTITY_SIZE);
	backup_change_wrap(&backup, &storage, change);
}

static void fill_restore(struct change *change, struct step step)
{
	static uint8_t task_bytes[RESTORE_CHANGE_SIZE], storage[2 * RESTORE_CHANGE_SIZE];
	const uint64_t node = map->shard_count > 0 ? map->nodes[step.b % map->node_count].id : 0;
	const struct restore_source source = {
		.target = "m", .policy = { names[step.b % 4][0] }, .backup = 5, .version = 9
	};
	struct restore_change restore = { .action = 1 + step.a % RESTORE_ACTION_LAST,
		.id = 1 + step.c % 2,
		.token = 1,
		.request = { .id = 1 + step.c % 2, .mode = RESTORE_CHECK, .source = source },
		.task = { .source = source,
			.candidate_count = 1,
			.candidates = { node },
			.progress.state = RESTORE_QUEUED } };
	struct packer packer;

	if (restore.action != RESTORE_SUBMIT) {
		if (map->restores->task_count > 0)
			restore.task = map->restores->tasks[step.b % map->restores->task_count];
		restore.request.mode = RESTORE_WRITE;
		restore.task.progress.state = 1 + step.c % RESTORE_CANCELLED;
	}
	if ((restore.action >= RESTORE_ADOPT && restore.action <= RESTORE_RELEASE_PRUNE) ||
		restore.action == RESTORE_NOTE_HOLDS)
		restore.node = node;
	pack_init(&packer, task_bytes, sizeof(task_bytes));
	restore_task_encode(&restore.task, &packer);
	restore.tasks = pack_result(&packer);
	pack_init(&packer, storage, sizeof(storage));
	restore_change_wrap(&restore, &packer, change);
}

static void fill_shard_ids(struct change *change, struct step step)
{
	static const struct map_operation no_operation;
	const struct map_shard *shard = &map->shards[step.a % map->shard_count];
	const struct map_operation *operation =
		map->operation_count > 0 ? &map->operations[step.b % map->operation_count] : &no_operation;
	const uint64_t node = map->nodes[step.b % map->node_count].id,
		       other = map->shards[step.b % map->shard_count].id;

	switch (step.kind) {
	case CHANGE_SHARD_PLACE:
	case CHANGE_SHARD_LEAD:
	case CHANGE_SHARD_REPORT:
	case CHANGE_FENCE_REPORT:
	case CHANGE_META_REPORT:
		change->shard = (struct change_shard){ .id = shard->id,
			.operation = operation->id,
			.generation = shard->generation,
			.membership_index = shard->membership_index + 1,
			.leader = node,
			.keys_found = step.c >> 6 & 1,
			.replica_count = shard->wanted_count };
		memcpy(change->shard.replicas, shard->wanted, sizeof(change->shard.replicas));
		break;
	case CHANGE_MOVE_REPORT:
		change->move = (struct change_move){ .shard = shard->id,
			.operation = operation->id,
			.phase = operation->phase,
			.keys_found = step.c >> 6 & 1,
			.phase_epoch = map_operation_copies_online(operation) ? operation->phase_epoch : 0,
			.outcome = (uint8_t)((step.c + 1) % 5),
			.full_node = node };
		break;
	case CHANGE_SHARD_SPLIT:
	case CHANGE_SHARD_MERGE:
		change->range = (struct change_range){ shard->id, other };
		break;
	case CHANGE_CANCEL:
		change->cancelled_operation = operation->id;
		break;
	case CHANGE_AUTOPILOT_DECISION:
		change->decision = (struct decision){ .kind = 1 + step.c % DECISION_KIND_LAST,
			.epoch = map->epoch,
			.shard = shard->id,
			.other = other,
			.from = node,
			.to = change->away[0] };
		break;
	default:
		change_aim(change, node, shard->id);
	}
}

static void fill_ids(struct change *change, struct step step)
{
	const struct map_node *node = &map->nodes[step.b % map->node_count];
	const uint8_t state = (uint8_t)((step.c + 1) % 5);

	change->away_count = change_has_trait(step.kind, CHANGE_HAS_AWAY) ? step.c >> 7 : 0;
	change->away[0] = map->nodes[step.c % map->node_count].id;
	switch (step.kind) {
	case CHANGE_NODE_ADDRESSES:
	case CHANGE_NODE_ISSUER:
	case CHANGE_NODE_FEATURES:
		change->node = *node;
		break;
	case CHANGE_LEDGER_HEAD:
		change->ledger = (struct change_ledger){ node->id, node->ledger, state == 1 };
		break;
	case CHANGE_NODE_STATE:
	case CHANGE_REGION_STATE:
	case CHANGE_NODE_REMOVE:
	case CHANGE_REGION_REMOVE:
		change->drain = (struct change_drain){ .node = node->id, .state = state };
		break;
	case CHANGE_AUTHORITY:
		change->rotation.step = state;
		change->rotation.authority = (struct map_authority){ .ca_size = 1, .spki_sha256 = { step.b } };
		break;
	case CHANGE_FEATURE_LEVEL:
		change->feature_level = state;
		break;
	case CHANGE_AUTOPILOT_PAUSE:
		change->paused = state;
		break;
	case CHANGE_SIGNING:
		change->signing.required = state % 2;
		break;
	case CHANGE_POLICY_DELETE:
		(void)snprintf(change->deleted_policy, sizeof(change->deleted_policy), "%s", PICK(names, step.a));
		break;
	case CHANGE_FEED_CREATE:
	case CHANGE_FEED_DELETE:
		change->feed =
			(struct feed_definition){ .name = { (char)('f' + step.a % 2) }, .retain_bytes = 1 << 30 };
		break;
	case CHANGE_ACCESS:
		memcpy(change->access.base_digest, map->access.digest, sizeof(map->access.digest));
		break;
	default:
		fill_shard_ids(change, step);
	}
	change_aim_at_region(change, PICK(names, step.a));
}

static void fill(struct change *change, struct step step)
{
	*change = (struct change){ .kind = step.kind };
	if (map->shard_count > 0)
		fill_ids(change, step);
	switch (step.kind) {
	case CHANGE_INIT:
		change_init(change, regions[0], "eu/ie/z0/n0");
		break;
	case CHANGE_REGION_ADD:
		change_region(change, PICK(regions, step.a), step.b % 2 ? "tag" : NULL);
		break;
	case CHANGE_NODE_ADMIT:
		admit_node(change, step.a, step.b);
		break;
	case CHANGE_APPLY:
	case CHANGE_BINDING_SET:
	case CHANGE_BINDING_UNSET:
		fill_rules(change, step);
		break;
	case CHANGE_BACKUP:
	case CHANGE_BACKUP_STEP:
		fill_backup(change, step);
		break;
	case CHANGE_RESTORE:
	case CHANGE_RESTORE_STEP:
		fill_restore(change, step);
		break;
	case CHANGE_CONSENT:
		change->consent.action = CONSENT_WITHDRAW;
		break;
	default:
		break;
	}
	change->now_us = NOW_US + map->epoch;
}

static void build_base(void)
{
	static const struct step steps[] = { { CHANGE_INIT, 0, 0, 0 }, { CHANGE_REGION_ADD, 1, 0, 0 },
		{ CHANGE_REGION_ADD, 2, 0, 0 }, { CHANGE_NODE_ADMIT, 0, 1, 0 }, { CHANGE_NODE_ADMIT, 1, 2, 0 },
		{ CHANGE_NODE_ADMIT, 2, 3, 0 }, { CHANGE_NODE_ADMIT, 2, 4, 0 }, { CHANGE_BACKUP, 0, 0, 0 },
		{ CHANGE_BACKUP, 0, 1, 0 } };
	static struct change change;

	map = base = map_new();
	for (size_t i = 0; i < sizeof(steps) / sizeof(*steps); i++) {
		fill(&change, steps[i]);
		must_apply(&change);
	}
	change = (struct change){ .kind = CHANGE_APPLY };
	default_rules(&change);
	must_apply(&change);
	map = map_new();
	decoded = map_new();
}

static void check_map(void)
{
	static uint8_t bytes[BUFFER_SIZE];
	struct packer packer;

	meta_check(map);
	pack_init(&packer, bytes, sizeof(bytes));
	cluster_map_encode(map, &packer);
	const enum status status = cluster_map_decode(pack_result(&packer), decoded);

	assert(status == STATUS_OK);
	assert(meta_digest(decoded) == meta_digest(map));
}

static void try_change(struct bytes encoded)
{
	const struct change_scratch scratch = { policies, RULES_MAX, bindings, RULES_MAX };
	static struct change change;
	struct meta_result result;

	if (change_decode(encoded, &scratch, &change) != STATUS_OK || !meta_prepare(map, &change, &result))
		return;
	const uint64_t before = meta_digest(map);

	meta_apply(map, &change, &result);
	if (result.status != STATUS_OK || change.dry_run)
		assert(meta_digest(map) == before);
	else
		check_map();
}

/* Every shard reports that it has done its part, so that operations reach their later phases in a few steps. */
static void advance(struct step step)
{
	static const uint8_t kinds[] = { CHANGE_SHARD_REPORT, CHANGE_FENCE_REPORT, CHANGE_MOVE_REPORT };
	static struct change change;
	struct meta_result result;

	for (uint32_t shard = 0; shard < map->shard_count; shard++) {
		for (size_t i = 0; i < sizeof(kinds); i++) {
			fill(&change, (struct step){ kinds[i], (uint8_t)shard, step.b, 0 });
			if (kinds[i] == CHANGE_FENCE_REPORT)
				change.shard.keys_found = step.c % 2;
			meta_apply(map, &change, &result);
		}
	}
	check_map();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static uint8_t bytes[BUFFER_SIZE];
	static struct change change;
	struct unpacker script;
	struct packer packer;
	struct step step;

	if (base == NULL)
		build_base();
	if (!cluster_map_copy(base, map))
		abort();
	try_change(bytes_of(data, size));
	unpack_init(&script, bytes_of(data, size));
	for (unsigned i = 0; i < STEPS_MAX; i++) {
		const struct bytes next = unpack_raw(&script, sizeof(step));

		if (script.bad)
			break;
		memcpy(&step, next.data, sizeof(step));
		if (step.kind >= ADVANCE_FROM) {
			advance(step);
			continue;
		}
		step.kind = 1 + step.kind % CHANGE_KIND_LAST;
		fill(&change, step);
		pack_init(&packer, bytes, sizeof(bytes));
		change_encode(&change, &packer);
		apply_edits(&script, bytes, packer.size);
		try_change(pack_result(&packer));
	}
	return 0;
}
