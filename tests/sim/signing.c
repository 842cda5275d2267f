/* See signing.h. */
#include "tests/sim/signing.h"

#include <stdlib.h>
#include <string.h>

#include "replication/meta/meta_signed.h"
#include "server/node/map_gate.h"
#include "server/node/node_internal.h"
#include "tests/lib/toy_signature.h"
#include "tests/sim/found.h"

bool signing_everywhere;

struct cluster_map *signing_copy_map(const struct cluster_map *map)
{
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	if (memory == NULL || !cluster_map_copy(map, cluster_map_init(memory, &map_limits_default)))
		abort();
	return memory;
}

const struct change *signing_sign(const struct world *world, const struct change *change)
{
	static struct toy_signer admin = { .ca = SIGNING_ADMIN_CA, .certificate = "ops.admin.sim" };
	static struct change local;
	const struct cluster_map *map = world_newest_map(world);
	struct meta_result result;
	if (map == NULL || !meta_may_need_signature(map, change))
		return change;
	local = *change;
	/* As attest_ca() does in found.c. */
	if (local.kind == CHANGE_REGION_ADD)
		memset(local.region.spki_sha256, local.region.ca_der[0], sizeof(local.region.spki_sha256));
	struct cluster_map *draft = signing_copy_map(map);
	if (meta_prepare(map, &local, &result) && meta_draft_signed(map, &local, draft, &result))
		toy_sign_change(&admin, draft, &local);
	free(draft);
	return &local;
}

bool signing_was_stale(const char *detail)
{
	return strstr(detail, META_UNSIGNED) != NULL || strstr(detail, META_SIGNED_TOO_EARLY) != NULL;
}

bool signing_begin(struct world *world)
{
	static struct change change = { .kind = CHANGE_SIGNING, .signing.required = 1 };
	if (!signing_everywhere && !world->knobs.signed_rules)
		return true;
	const enum status status = found_change(world, &change, 20 * (uint64_t)WORLD_SECOND);
	if (status != STATUS_OK)
		world_fail(world, "rules enable: %s: %s", status_name(status), found_detail());
	return status == STATUS_OK;
}

static bool trusts_admin_ca(void *arg, const uint8_t key[SIGNER_KEY_SIZE])
{
	(void)arg;
	return key[0] == SIGNING_ADMIN_CA;
}

static bool signer_revoked(void *arg, const struct signature *signature)
{
	(void)arg;
	return bytes_starts_with(signature->certificate, bytes_text("revoked."));
}

void signing_set_io(struct node_io *io)
{
	io->check_signature = toy_check;
	io->trusts_admin_ca = trusts_admin_ca;
	io->signer_revoked = signer_revoked;
}

void signing_observe(struct world *world, const struct world_node *node)
{
	const struct rules_verdict *rejection = &node->node->map_gate->rejection;
	if (rejection->fault != RULES_OK && !world->forging)
		world_fail(world, "node %u rejected an honest map: %s", node->slot, rejection->reason);
}
