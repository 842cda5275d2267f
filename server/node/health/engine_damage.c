/* Turns what the replicas report about their engines into the node's damage records. Runs on the event loop. */
#include "server/node/core.h"
#include "server/node/health/damage.h"

static void on_engine_damaged(void *arg, struct driver *driver, const char *found)
{
	damage_found(arg, &(struct damage){ .part = DAMAGE_ENGINE,
				  .cause = DAMAGE_CORRUPT,
				  .shard = driver_group_id(driver),
				  .detail = found });
}

static void on_engine_repaired(void *arg, struct driver *driver)
{
	damage_repaired(arg, DAMAGE_ENGINE, driver_group_id(driver));
}

/* A damaged replica that has moved to another node leaves nothing to repair here. */
static void on_replica_removed(struct node *node, const struct stored_replica *stored)
{
	damage_repaired(node, DAMAGE_ENGINE, stored->group);
}

static void engine_damage_attach(struct driver_owner *owner)
{
	owner->engine_damaged = on_engine_damaged;
	owner->engine_repaired = on_engine_repaired;
}

const struct service engine_damage_service = { .attach = engine_damage_attach, .replica_removed = on_replica_removed };
