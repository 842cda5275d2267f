/* Allocates a replica with its features' states, and lets them and the node read the core's. See core.h. */
#include "server/replica/core.h"

#include <assert.h>
#include <stdlib.h>

#include "server/replica/group_driver_internal.h"

#define REPLICA_FEATURE_ROW(name, type) &name##_feature,
const struct replica_feature *const replica_features[REPLICA_FEATURE_COUNT] = { REPLICA_FEATURES(REPLICA_FEATURE_ROW) };

static size_t aligned(size_t size)
{
	return (size + _Alignof(max_align_t) - 1) & ~(_Alignof(max_align_t) - 1);
}

struct driver *driver_allocate(void)
{
	size_t offsets[REPLICA_FEATURE_COUNT], size = sizeof(struct driver);

	for (size_t id = 0; id < REPLICA_FEATURE_COUNT; id++) {
		offsets[id] = aligned(size);
		size = offsets[id] + replica_features[id]->state_size;
	}
	struct driver *driver = calloc(1, size);

	for (size_t id = 0; driver != NULL && id < REPLICA_FEATURE_COUNT; id++)
		driver->features[id] = (char *)driver + offsets[id];
	return driver;
}

void driver_job_start(struct pool_job *job, struct driver *driver, const struct pool_job_type *type, void *arg)
{
	const struct driver_owner *owner = driver->owner;

	assert(type->lane == POOL_BLOCK);
	pool_job_begin(job, type, arg, &driver->jobs_running);
	job->driver = driver;
	job->engine = driver->engine;
	if (owner->block != NULL) {
		owner->block(owner->arg, driver, pool_job_run, pool_job_finish, job);
		return;
	}
	pool_job_run(job);
	pool_job_finish(job);
}

bool driver_blocked(const struct driver *driver)
{
	return driver->jobs_running > 0;
}

/* --- for the node and features ------------------------------------------------------------------------------ */

const struct group *driver_group(const struct driver *driver)
{
	return driver->group;
}

struct engine *driver_engine(const struct driver *driver)
{
	return driver->engine;
}

uint64_t driver_group_id(const struct driver *driver)
{
	return driver->options.group;
}

uint64_t driver_replica_id(const struct driver *driver)
{
	return driver->options.replica;
}

uint64_t driver_applied(const struct driver *driver)
{
	return driver->applied;
}

bool driver_is_witness(const struct driver *driver)
{
	return driver->options.witness;
}

bool driver_leads(const struct driver *driver)
{
	return driver->leads && !driver->reseed.caretaker;
}

uint64_t driver_leader_node(const struct driver *driver)
{
	if (driver->leader == driver->options.replica)
		return driver->reseed.caretaker ? 0 : driver->options.node;
	return driver->leader ? driver_node_of(driver, driver->leader) : 0;
}

uint64_t driver_memory(const struct driver *driver)
{
	return driver->tail.size + driver->proposals.size + driver->forwards.size;
}

uint64_t driver_move_epoch(const struct driver *driver)
{
	return driver->move_epoch;
}

uint64_t driver_write_epoch(const struct driver *driver)
{
	return driver->write_epoch;
}

bool driver_closed_at(const struct driver *driver, uint64_t map_epoch, uint64_t version, bool retry)
{
	return driver->move_epoch >= map_epoch && driver->version_max >= version &&
	       (!retry || session_evicted_ever(driver->sessions));
}

uint64_t driver_version_max(const struct driver *driver)
{
	return driver->version_max;
}

uint64_t driver_last_deletion(const struct driver *driver)
{
	return driver->last_deletion;
}

bool driver_installed(const struct driver *driver)
{
	return driver->installed;
}

bool driver_recovering(const struct driver *driver)
{
	enum group_integrity integrity = group_integrity(driver->group);
	return integrity == GROUP_POLLING || integrity == GROUP_CATCHING_UP;
}

/* --- for features ------------------------------------------------------------------------------------------- */

const struct driver_options *driver_options(const struct driver *driver)
{
	return &driver->options;
}

const struct driver_owner *driver_owner(const struct driver *driver)
{
	return driver->owner;
}

bool driver_is_meta(const struct driver *driver)
{
	return driver->options.map != NULL;
}

uint64_t driver_now_ns(const struct driver *driver)
{
	return driver->now_ns;
}

void driver_set_time(struct driver *driver, struct node_time time)
{
	driver->now_ns = time.now_ns;
}

bool driver_failed(const struct driver *driver)
{
	return driver->failed;
}

bool driver_has_started(const struct driver *driver)
{
	return driver->started;
}

bool driver_is_raft_leader(const struct driver *driver)
{
	return driver->leads;
}

struct applied_totals driver_applied_totals(const struct driver *driver)
{
	return (struct applied_totals){ driver->applied_size, driver->applied_count };
}

uint64_t driver_committed(const struct driver *driver)
{
	return driver->commit;
}

uint64_t driver_applied_term(const struct driver *driver)
{
	return driver->applied_term;
}

const struct membership *driver_applied_membership(const struct driver *driver)
{
	return &driver->membership;
}

struct session_table *driver_sessions(const struct driver *driver)
{
	return driver->sessions;
}
