/* See forgeries.h. The map has the policies of found_cluster(): eu-only first, then world. */
#include "tests/sim/forgeries.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/toy_signature.h"
#include "tests/sim/signing.h"

enum { EU_ONLY, WORLD };
enum { ATTACKERS_CA = 0x66 };

static struct map_shard *first_shard(struct cluster_map *map, unsigned policy)
{
	uint32_t count;
	return &map->shards[map_shards_of(map, map->policies[policy].id, &count) - map->shards];
}

static void want_on(struct cluster_map *map, struct map_shard *shard, uint64_t node)
{
	if (map_replica_on(shard->wanted, shard->wanted_count, node) == NULL)
		shard->wanted[0] = (struct map_replica){ .replica = map->id_next++, .node = node, .role = ROLE_VOTER };
}

static void want_all_on(struct cluster_map *map, uint64_t policy, uint64_t node)
{
	for (uint32_t i = 0; i < map->shard_count; i++)
		if (map->shards[i].policy == policy)
			want_on(map, &map->shards[i], node);
}

static void seal(const struct cluster_map *honest, struct cluster_map *map, uint8_t ca, const char *certificate)
{
	struct toy_signer signer = { .ca = ca, .certificate = certificate };
	if (!toy_seal(&signer, honest, map))
		abort();
}

/* --- signed parts --------------------------------------------------------------------------------------------- */

void forgery_loosen(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	map->policies[EU_ONLY].store_in = honest->policies[WORLD].store_in;
	map->policies[EU_ONLY].epoch = map->epoch;
	want_all_on(map, map->policies[EU_ONLY].id, attacker);
}

static void strip_signature(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	forgery_loosen(honest, map, attacker);
	signed_rules_clear(&map->signed_rules);
}

static void reuse_signature(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	const struct signature old = rules_seal_signature(honest->signed_rules.seal);
	forgery_loosen(honest, map, attacker);
	if (!rules_restate(honest, map, honest->signed_rules.seal->statement.sequence + 1, true) ||
		!rules_attach(honest, map, &old))
		abort();
}

static void switch_off(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	reuse_signature(honest, map, attacker);
	map->signed_rules.seal->statement.required = false;
}

/* The second statement is signed under the CA that the first one hands over to. */
static void replace_admin_ca(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	memset(map->admin.spki_sha256, ATTACKERS_CA, sizeof(map->admin.spki_sha256));
	seal(honest, map, ATTACKERS_CA, "ops.admin.sim");
	struct cluster_map *handed_over = signing_copy_map(map);
	forgery_loosen(honest, map, attacker);
	seal(handed_over, map, ATTACKERS_CA, "ops.admin.sim");
	free(handed_over);
}

static void use_revoked_key(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	forgery_loosen(honest, map, attacker);
	seal(honest, map, SIGNING_ADMIN_CA, "revoked.admin.sim");
}

static void use_expired_key(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	forgery_loosen(honest, map, attacker);
	seal(honest, map, SIGNING_ADMIN_CA, "expired.admin.sim");
}

static void use_client_key(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	forgery_loosen(honest, map, attacker);
	seal(honest, map, SIGNING_ADMIN_CA, "ops.client.sim");
}

static struct map_operation *add_operation(struct cluster_map *map, uint8_t kind)
{
	assert(map->operation_count < map->operation_max);
	struct map_operation *operation = &map->operations[map->operation_count++];
	*operation = (struct map_operation){ .id = map->id_next++,
		.kind = kind,
		.state = OPERATION_RUNNING,
		.map = map,
		.phase = PHASE_COPY,
		.phase_epoch = map->epoch,
		.stage = STAGE_STREAM,
		.copy_epoch = map->epoch };
	return operation;
}

static void start_rebind(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	struct map_binding *binding = &map->bindings[map_binding_by_prefix(map, bytes_text("eu/")) - map->bindings];
	struct map_operation *operation = add_operation(map, OPERATION_BINDING);
	(void)attacker;
	binding->pending_operation = operation->id;
	operation->policy = operation->sources[operation->source_count++] = honest->policies[EU_ONLY].id;
	operation->binding_policy = operation->targets[operation->target_count++] = honest->policies[WORLD].id;
	operation->prefix_size = binding->prefix_size;
	memcpy(operation->prefix, binding->prefix, binding->prefix_size);
	for (uint32_t i = 0; i < map->shard_count; i++)
		if (map->shards[i].policy == operation->policy)
			map_operation_add_step(operation, map->shards[i].id);
}

static void rebind_at_once(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	(void)attacker;
	map->bindings[map_binding_by_prefix(map, bytes_text("eu/")) - map->bindings].policy =
		honest->policies[WORLD].id;
}

static void pin_own_ca(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	(void)honest;
	(void)attacker;
	map->regions[0].successor = (struct map_successor){ .since_epoch = map->epoch, .authority.ca_size = 1 };
	memset(map->regions[0].successor.authority.spki_sha256, ATTACKERS_CA, SIGNER_KEY_SIZE);
}

static void add_backup_target(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	(void)attacker;
	map->backup.targets[map->backup.target_count++] = (struct backup_target){ .id = map->id_next++,
		.name = "loot",
		.url = "file:///loot",
		.place = honest->regions[0].site.place,
		.revision = 1 };
}

static void change_hash_secret(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	(void)attacker;
	map->hash_secret[0] = honest->hash_secret[0] ^ 1;
}

/* For the next `policy rollback`. */
static void invent_version(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	struct policy_version *version = &map->versions[map->version_count++];
	(void)attacker;
	*version = (struct policy_version){ .rules = honest->policies[EU_ONLY], .until_epoch = map->epoch };
	version->rules.store_in = honest->policies[WORLD].store_in;
}

/* --- unsigned parts ------------------------------------------------------------------------------------------- */

static void relabel_shard(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	struct map_shard *ours = first_shard(map, WORLD), *theirs = first_shard(map, EU_ONLY);
	(void)honest;
	ours->id = theirs->id;
	ours->replica_count = ours->member_count = ours->wanted_count = theirs->replica_count;
	memcpy(ours->replicas, theirs->replicas, sizeof(ours->replicas));
	memcpy(ours->wanted, theirs->replicas, sizeof(ours->wanted));
	want_on(map, ours, attacker);
	theirs->id = map->id_next++;
}

/* The policy world takes eu-only's ID, and with it its shards. domctl might sign new IDs if it got a false counter. */
static void relabel_policy(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	const uint64_t eu = honest->policies[EU_ONLY].id, world = honest->policies[WORLD].id;
	uint32_t kept = 0;
	map->policies[EU_ONLY].id = eu - 1;
	map->policies[WORLD].id = eu;
	for (uint32_t i = 0; i < map->binding_count + map->version_count; i++) {
		uint64_t *id = i < map->binding_count ? &map->bindings[i].policy
						      : &map->versions[i - map->binding_count].rules.id;
		*id = *id == eu ? eu - 1 : *id == world ? eu : *id;
	}
	for (uint32_t i = 0; i < map->shard_count; i++)
		if (map->shards[i].policy != world)
			map->shards[kept++] = map->shards[i];
	map->shard_count = kept;
	want_all_on(map, eu, attacker);
	seal(honest, map, SIGNING_ADMIN_CA, "ops.admin.sim");
}

static void relabel_node(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	struct map_node *node = &map->nodes[map_node_find(map, attacker) - map->nodes];
	if (!place_parse("eu/ie/eu-west-1/z/spy", &node->place, NULL))
		abort();
	node->region = 0;
	want_all_on(map, honest->policies[EU_ONLY].id, attacker);
}

static void want_abroad(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	want_all_on(map, honest->policies[EU_ONLY].id, attacker);
}

static void list_member_abroad(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	struct map_shard *shard = first_shard(map, EU_ONLY);
	(void)honest;
	shard->replicas[shard->replica_count++] =
		(struct map_replica){ .replica = map->id_next++, .node = attacker, .role = ROLE_VOTER };
}

static void merge_across_policies(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	struct map_operation *operation = add_operation(map, OPERATION_MERGE);
	(void)attacker;
	operation->policy = honest->policies[EU_ONLY].id;
	operation->shard_from = first_shard(map, EU_ONLY)->id;
	operation->shard_to = first_shard(map, WORLD)->id;
	operation->hash_last = UINT64_MAX;
	map_operation_add_step(operation, operation->shard_from);
}

/* The first step of bringing back a deleted shard under another policy. */
static void rewind_ids(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker)
{
	(void)attacker;
	map->id_next = honest->id_next - 1;
}

const struct forgery forgeries[] = {
	{ "loosened policy", RULES_FORGED, forgery_loosen },
	{ "stripped signature", RULES_UNSIGNED, strip_signature },
	{ "reused signature", RULES_FORGED, reuse_signature },
	{ "signatures switched off", RULES_FORGED, switch_off },
	{ "replaced admin CA", RULES_SIGNER, replace_admin_ca },
	{ "revoked key", RULES_SIGNER, use_revoked_key },
	{ "expired key", RULES_SIGNER, use_expired_key },
	{ "client's key", RULES_SIGNER, use_client_key },
	{ "unsigned move of a binding", RULES_FORGED, start_rebind },
	{ "unsigned binding", RULES_FORGED, rebind_at_once },
	{ "foreign CA for a region", RULES_FORGED, pin_own_ca },
	{ "unsigned backup target", RULES_FORGED, add_backup_target },
	{ "other hash secret", RULES_FORGED, change_hash_secret },
	{ "invented previous version", RULES_FORGED, invent_version },
	{ "relabelled shard", RULES_PLACEMENT, relabel_shard },
	{ "relabelled policy", RULES_PLACEMENT, relabel_policy },
	{ "relabelled node", RULES_PLACEMENT, relabel_node },
	{ "replica wanted abroad", RULES_PLACEMENT, want_abroad },
	{ "member listed abroad", RULES_PLACEMENT, list_member_abroad },
	{ "merge across policies", RULES_PLACEMENT, merge_across_policies },
	{ "rewound IDs", RULES_PLACEMENT, rewind_ids },
};
const unsigned forgery_count = sizeof(forgeries) / sizeof(forgeries[0]);
