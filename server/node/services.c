/* Owns the services' states and timers, and calls their hooks in the order of service_table.h. A service has its state
 * exactly while it is open. Runs on the event loop. */
#include "server/node/services.h"

#include <assert.h>
#include <stdalign.h>
#include <stdlib.h>

#include "server/metrics/metrics.h"
#include "server/node/node_internal.h"

#define SERVICE_ADDRESS(name, type) &name##_service,
static const struct service *const services[SERVICE_COUNT] = { NODE_SERVICES(SERVICE_ADDRESS) };

static service_set set_of(enum service_id id)
{
	return (service_set)1 << id;
}

static enum service_id first_of(service_set set)
{
	assert(set != 0);
	return (enum service_id)__builtin_ctzll(set);
}

static service_set members_after(service_set set, enum service_id id)
{
	return set & (~(service_set)1 << id);
}

static bool is_open(const struct node *node, enum service_id id)
{
	return (node->services.open & set_of(id)) != 0;
}

static void set_member(service_set *set, enum service_id id, bool member)
{
	*set = member ? *set | set_of(id) : *set & ~set_of(id);
}

/* Enters the service in the sets for the hooks of `service`, and removes it from the others. */
static void register_hooks(struct services *all, enum service_id id, const struct service *service)
{
	set_member(&all->with_run, id, service->run != NULL);
	set_member(&all->with_deadline, id, service->deadline != NULL);
	set_member(&all->with_replica_turned, id, service->replica_turned != NULL);
	set_member(&all->with_requested, id, service->requested != NULL);
	set_member(&all->with_intercepts, id, service->intercepts != NULL);
	set_member(&all->with_fenced, id, service->fenced != NULL);
	set_member(&all->with_decided, id, service->decided != NULL);
	set_member(&all->with_proposing, id, service->proposing != NULL);
	for (unsigned i = 0; i < DIRECTIONS; i++)
		set_member(&all->with_drops[i], id, service->drops[i] != NULL);
	for (unsigned i = 0; i < NODE_EVENTS; i++)
		set_member(&all->on[i], id, service->on[i] != NULL);
	for (unsigned i = 0; i < REPLICA_EVENTS; i++)
		set_member(&all->on_replica[i], id, service->on_replica[i] != NULL);
	for (unsigned i = 0; i < PEER_EVENTS; i++)
		set_member(&all->on_peer[i], id, service->on_peer[i] != NULL);
}

/* Sets the service's member of struct node, and frees the state that it had. */
static void replace_state(struct node *node, enum service_id id, void *state)
{
#define REPLACE(name, type)                                                                                            \
	case SERVICE_ID(name):                                                                                         \
		free(node->name);                                                                                      \
		node->name = state;                                                                                    \
		break;

	switch (id) {
		NODE_SERVICES(REPLACE)
	case SERVICE_COUNT:
		abort();
	}
}

void services_attach(struct driver_owner *owner)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->attach != NULL)
			services[id]->attach(owner);
}

enum status service_open(struct node *node, enum service_id id, const char **why)
{
	const struct service *service = services[id];

	assert(!is_open(node, id));
	if (service->state_size > 0) {
		void *state = calloc(1, service->state_size);

		if (state == NULL) {
			*why = "out of memory";
			return STATUS_NO_MEMORY;
		}
		replace_state(node, id, state);
	}
	node->services.open |= set_of(id);
	node->services.wake_ns[id] = UINT64_MAX;
	register_hooks(&node->services, id, service);
	return service->open != NULL ? service->open(node, why) : STATUS_OK;
}

enum status services_open(struct node *node, enum service_stage stage, const char **why)
{
	enum status status = STATUS_OK;

	for (unsigned id = 0; id < SERVICE_COUNT && status == STATUS_OK; id++) {
		assert(services[id]->stage >= stage || is_open(node, id));
		if (services[id]->stage == stage && !is_open(node, id))
			status = service_open(node, id, why);
	}
	return status;
}

enum status services_start(struct node *node, enum start_step step, struct start *start)
{
	enum status status = STATUS_OK;

	for (unsigned id = 0; id < SERVICE_COUNT && status == STATUS_OK; id++)
		if (services[id]->start[step] != NULL && is_open(node, id))
			status = services[id]->start[step](node, start);
	return status;
}

enum status services_recovered(struct node *node, const char **why)
{
	enum status status = STATUS_OK;

	for (unsigned id = 0; id < SERVICE_COUNT && status == STATUS_OK; id++) {
		assert(is_open(node, id));
		if (services[id]->recovered != NULL)
			status = services[id]->recovered(node, why);
	}
	return status;
}

void services_close(struct node *node, enum service_stage stage)
{
	for (unsigned id = SERVICE_COUNT; id-- > 0;) {
		if (!is_open(node, id) || services[id]->stage < stage)
			continue;
		if (services[id]->close != NULL)
			services[id]->close(node);
		node->services.open &= ~set_of(id);
		register_hooks(&node->services, id, &(struct service){ 0 });
		replace_state(node, id, NULL);
	}
}

void node_wake(struct node *node, enum service_id service, uint64_t at_ns)
{
	assert(services[service]->woken != NULL);
	if (at_ns < node->time.now_ns)
		at_ns = node->time.now_ns;
	if (at_ns < node->services.wake_ns[service])
		node->services.wake_ns[service] = at_ns;
	node->services.with_timer |= set_of(service);
}

/* This and the other hooks of a running node find every service open. */
void services_run(struct node *node)
{
	struct services *all = &node->services;

	assert(node->running);
	for (service_set left = all->with_run | all->with_timer; left != 0;) {
		const enum service_id id = first_of(left);

		if (all->wake_ns[id] <= node->time.now_ns && !node->failed) {
			all->wake_ns[id] = UINT64_MAX;
			all->with_timer &= ~set_of(id);
			services[id]->woken(node);
		}
		if (services[id]->run != NULL)
			services[id]->run(node);
		left = members_after(all->with_run | all->with_timer, id); /* A hook may have woken a later service. */
	}
}

uint64_t services_deadline(const struct node *node)
{
	const struct services *all = &node->services;
	uint64_t earliest_ns = UINT64_MAX;

	assert(node->running);
	for (service_set left = all->with_deadline; left != 0; left &= left - 1) {
		const uint64_t due_ns = services[first_of(left)]->deadline(node);

		if (due_ns < earliest_ns)
			earliest_ns = due_ns;
	}
	for (service_set left = all->with_timer; left != 0; left &= left - 1)
		if (all->wake_ns[first_of(left)] < earliest_ns)
			earliest_ns = all->wake_ns[first_of(left)];
	return earliest_ns;
}

void services_expired(struct node *node)
{
	assert(node->running);
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->expired != NULL)
			services[id]->expired(node);
}

void services_tick(struct node *node)
{
	assert(node->running);
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->tick != NULL)
			services[id]->tick(node);
}

void services_map_changed(struct node *node)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->map_changed != NULL && is_open(node, id))
			services[id]->map_changed(node);
}

bool services_received(struct node *node, uint64_t from, const struct message *message)
{
	assert(node->running);
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->received != NULL && services[id]->received(node, from, message))
			return true;
	return false;
}

void services_metrics(const struct node *node, struct metrics *metrics)
{
	assert(node->running);
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->metrics != NULL)
			services[id]->metrics(node, metrics);
}

static size_t aligned(size_t size)
{
	return (size + alignof(max_align_t) - 1) / alignof(max_align_t) * alignof(max_align_t);
}

/* Takes a state of `size` bytes from the memory at *next. */
static void *carve(uint8_t **next, size_t size)
{
	uint8_t *state = *next;

	*next += aligned(size);
	return size > 0 ? state : NULL;
}

struct hosted *services_new_replica(void)
{
#define ADD_SIZE(name, type, member) size += aligned(name##_service.replica_size);
#define CARVE(name, type, member)    hosted->member = carve(&next, name##_service.replica_size);
	size_t size = aligned(sizeof(struct hosted));

	REPLICA_STATES(ADD_SIZE)
	uint8_t *next = calloc(1, size);

	if (next == NULL)
		return NULL;
	struct hosted *hosted = carve(&next, sizeof(*hosted));

	REPLICA_STATES(CARVE)
	return hosted;
}

void services_replica_open(struct node *node, struct hosted *hosted)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->replica_open != NULL)
			services[id]->replica_open(node, hosted);
}

void services_replica_turned(struct node *node, struct hosted *hosted)
{
	assert(node->running);
	for (service_set left = node->services.with_replica_turned; left != 0; left &= left - 1)
		services[first_of(left)]->replica_turned(node, hosted);
}

void services_replica_close(struct hosted *hosted)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->replica_close != NULL)
			services[id]->replica_close(hosted);
}

enum status services_replica_creating(struct node *node, const struct stored_replica *stored)
{
	enum status status = STATUS_OK;

	assert(node->running);
	for (unsigned id = 0; id < SERVICE_COUNT && status == STATUS_OK; id++)
		if (services[id]->replica_creating != NULL)
			status = services[id]->replica_creating(node, stored);
	return status;
}

void services_replica_removing(struct node *node, const struct stored_replica *stored)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->replica_removing != NULL && is_open(node, id))
			services[id]->replica_removing(node, stored);
}

void services_replica_removed(struct node *node, const struct stored_replica *stored)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->replica_removed != NULL && is_open(node, id))
			services[id]->replica_removed(node, stored);
}

bool services_identify(const struct node *node, struct stored_replica *stored)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->identifies != NULL && is_open(node, id) && services[id]->identifies(node, stored))
			return true;
	return false;
}

void services_notify(struct node *node, enum node_event event)
{
	for (service_set left = node->services.on[event]; left != 0; left &= left - 1)
		services[first_of(left)]->on[event](node);
}

void services_notify_replica(struct node *node, struct hosted *hosted, enum replica_event event)
{
	for (service_set left = node->services.on_replica[event]; left != 0; left &= left - 1)
		services[first_of(left)]->on_replica[event](node, hosted);
}

void services_notify_peer(struct node *node, uint64_t peer, enum peer_event event)
{
	for (service_set left = node->services.on_peer[event]; left != 0; left &= left - 1)
		services[first_of(left)]->on_peer[event](node, peer);
}

bool services_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	for (service_set left = node->services.with_requested; left != 0; left &= left - 1)
		if (services[first_of(left)]->requested(node, connection, who, message))
			return true;
	return false;
}

bool services_refuse_verb(struct node *node, const struct verb_call *call, uint8_t callers)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->refuses_verb != NULL && is_open(node, id) &&
			services[id]->refuses_verb(node, call, callers))
			return true;
	return false;
}

bool services_intercept(struct node *node, uint64_t from, const struct message *message)
{
	for (service_set left = node->services.with_intercepts; left != 0; left &= left - 1)
		if (services[first_of(left)]->intercepts(node, from, message))
			return true;
	return false;
}

bool services_drop(struct node *node, enum direction direction, struct hosted *hosted, uint64_t peer,
	const struct message *message)
{
	for (service_set left = node->services.with_drops[direction]; left != 0; left &= left - 1)
		if (services[first_of(left)]->drops[direction](node, hosted, peer, message))
			return true;
	return false;
}

bool services_keep_replica(struct node *node, const struct hosted *hosted)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->keeps_replica != NULL && is_open(node, id) &&
			services[id]->keeps_replica(node, hosted))
			return true;
	return false;
}

bool services_need_log(struct node *node, const struct hosted *hosted)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->needs_log != NULL && is_open(node, id) && services[id]->needs_log(node, hosted))
			return true;
	return false;
}

void services_fenced(struct node *node, struct hosted *hosted, const struct command *fence)
{
	for (service_set left = node->services.with_fenced; left != 0; left &= left - 1)
		services[first_of(left)]->fenced(node, hosted, fence);
}

void services_decided(struct node *node, const struct command *command, const struct driver_outcome *outcome)
{
	for (service_set left = node->services.with_decided; left != 0; left &= left - 1)
		services[first_of(left)]->decided(node, command, outcome);
}

bool services_proposing(struct node *node, struct hosted *hosted)
{
	for (service_set left = node->services.with_proposing; left != 0; left &= left - 1)
		if (!services[first_of(left)]->proposing(node, hosted))
			return false;
	return true;
}

bool services_delay_unlock(struct node *node, struct driver *driver)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->delays_unlock != NULL && is_open(node, id) &&
			services[id]->delays_unlock(node, driver))
			return true;
	return false;
}

void services_configure(const struct node *node, struct driver_options *options)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->configure != NULL && is_open(node, id))
			services[id]->configure(node, options);
}

void services_health(struct node *node, struct message_health_reply *reply)
{
	for (unsigned id = 0; id < SERVICE_COUNT; id++)
		if (services[id]->health != NULL && is_open(node, id))
			services[id]->health(node, reply);
}
