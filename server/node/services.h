/* Calls the hooks of all services, for the node's core and for folders that have to reach higher ones. See service.h
 * for when each hook is due. */
#ifndef DOMICILE_SERVER_NODE_SERVICES_H
#define DOMICILE_SERVER_NODE_SERVICES_H

#include "server/node/service.h"

/* A set of services, one bit for each enum service_id. */
typedef uint64_t service_set;
_Static_assert(SERVICE_COUNT <= 64, "service_set needs more bits");

struct services {
	service_set open;
	uint64_t wake_ns[SERVICE_COUNT]; /* When `woken` is due; UINT64_MAX if it is not. Valid while open. */
	/* Every event calls these hooks and few services have them, so it visits only the members of these sets. */
	service_set with_run, with_deadline, with_replica_turned;
	service_set with_requested, with_intercepts, with_fenced, with_decided, with_proposing, with_drops[DIRECTIONS];
	service_set on[NODE_EVENTS], on_replica[REPLICA_EVENTS], on_peer[PEER_EVENTS];
	service_set with_timer; /* Includes each service whose wake_ns is not UINT64_MAX. */
};

void services_attach(struct driver_owner *owner);
/* Opens one service, or those of one stage up to the first failure. services_close() must follow in either case. */
enum status service_open(struct node *node, enum service_id id, const char **why) MUST;
enum status services_open(struct node *node, enum service_stage stage, const char **why) MUST;
enum status services_start(struct node *node, enum start_step step, struct start *start) MUST;
enum status services_recovered(struct node *node, const char **why) MUST;
void services_close(struct node *node, enum service_stage stage); /* Closes this stage and the later ones. */

void services_run(struct node *node);
uint64_t services_deadline(const struct node *node);
void services_expired(struct node *node);
void services_tick(struct node *node);
void services_map_changed(struct node *node);
/* Returns false if no service knows the message's kind. */
bool services_received(struct node *node, uint64_t from, const struct message *message);
void services_metrics(const struct node *node, struct metrics *metrics);

/* A zeroed replica and its services' states, in one allocation for free(). NULL if out of memory. */
struct hosted *services_new_replica(void) MUST;
void services_replica_open(struct node *node, struct hosted *hosted);
void services_replica_turned(struct node *node, struct hosted *hosted);
void services_replica_close(struct hosted *hosted);
enum status services_replica_creating(struct node *node, const struct stored_replica *stored) MUST;
void services_replica_removing(struct node *node, const struct stored_replica *stored);
void services_replica_removed(struct node *node, const struct stored_replica *stored);
bool services_identify(const struct node *node, struct stored_replica *stored);

void services_notify(struct node *node, enum node_event event);
void services_notify_replica(struct node *node, struct hosted *hosted, enum replica_event event);
void services_notify_peer(struct node *node, uint64_t peer, enum peer_event event);

bool services_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);
bool services_refuse_verb(struct node *node, const struct verb_call *call, uint8_t callers);
bool services_intercept(struct node *node, uint64_t from, const struct message *message);
bool services_drop(struct node *node, enum direction direction, struct hosted *hosted, uint64_t peer,
	const struct message *message);
bool services_need_log(struct node *node, const struct hosted *hosted);
bool services_keep_replica(struct node *node, const struct hosted *hosted);
bool services_delay_unlock(struct node *node, struct driver *driver);

void services_fenced(struct node *node, struct hosted *hosted, const struct command *fence);
void services_decided(struct node *node, const struct command *command, const struct driver_outcome *outcome);
bool services_proposing(struct node *node, struct hosted *hosted); /* False: the proposals are refused. */
void services_configure(const struct node *node, struct driver_options *options);
void services_health(struct node *node, struct message_health_reply *reply);

#endif
