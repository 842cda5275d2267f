/* Turns what the replicas report about their engines into the node's damage records, and gives damaged replicas what
 * they need from the node. Runs on the event loop. */
#include "server/node/core.h"
#include "server/node/health/damage.h"
#include "server/node/health/failing_disk.h"
#include "storage/engine/engine_damage.h"
#include "storage/engine/engine_scrub.h"

static void on_engine_damaged(void *arg, struct driver *driver, const char *found)
{
	static const enum damage_cause causes[] = { [ENGINE_NO_DISK_ERROR] = DAMAGE_CORRUPT,
		[ENGINE_READ_ERROR] = DAMAGE_UNREADABLE,
		[ENGINE_WRITE_ERROR] = DAMAGE_WRITE_FAILED };
	const enum damage_cause cause = causes[engine_disk_error(driver_engine(driver))];

	if (engine_condemned(driver_engine(driver)))
		return; /* differing_copy.c has recorded it. */
	damage_found(arg, &(struct damage){ .part = DAMAGE_ENGINE,
				  .cause = cause,
				  .shard = driver_group_id(driver),
				  .repaired = cause == DAMAGE_WRITE_FAILED, /* The next start replays the journal. */
				  .detail = found });
}

static void on_engine_repaired(void *arg, struct driver *driver)
{
	damage_repaired(arg, DAMAGE_ENGINE, driver_group_id(driver));
}

static bool on_delays_repair(void *arg, struct driver *driver, uint64_t waited_ns)
{
	(void)driver;
	return failing_disk_delays_repair(arg, waited_ns);
}

/* A damaged replica that has moved to another node leaves nothing to repair here. */
static void on_replica_removed(struct node *node, const struct stored_replica *stored)
{
	damage_repaired(node, DAMAGE_ENGINE, stored->group);
}

static void describe_replica(struct node *node, struct hosted *hosted)
{
	driver_reseed_from_map(hosted->driver, node_map_in_force(node));
}

static void describe_replicas(struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++)
		if (node_hosted_at(node, i) != NULL)
			describe_replica(node, node_hosted_at(node, i));
}

/* Nothing else would notice that a background compaction of an idle replica has met damage. */
static void poll_engines(struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && !hosted->doomed && driver_rows_whole(hosted->driver) &&
			engine_health(driver_engine(hosted->driver)) == STATUS_CORRUPT)
			node_touch(node, hosted);
	}
}

static void engine_damage_attach(struct driver_owner *owner)
{
	owner->engine_damaged = on_engine_damaged;
	owner->engine_repaired = on_engine_repaired;
	owner->delays_repair = on_delays_repair;
}

const struct service engine_damage_service = {
	.attach = engine_damage_attach,
	.tick = poll_engines,
	.map_changed = describe_replicas,
	.replica_open = describe_replica,
	.replica_removed = on_replica_removed,
};
