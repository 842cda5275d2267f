/* What a service may ask of the node. With this header, hosted.h and pending.h it has no need to see struct node, and
 * so cannot change the core's state. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_CORE_H
#define DOMICILE_SERVER_NODE_CORE_H

#include "server/node/hosted.h"
#include "server/node/pending.h"
#include "server/node/service.h"
#include "storage/identity.h"

enum { NODE_DATA_PATH_MAX = 512 }; /* Bytes, including the NUL. */

/* NAME_state(node) for each service. NULL while the service is closed. */
#define SERVICE_DECLARE_STATE(name, type) type *name##_state(const struct node *node);
NODE_SERVICES(SERVICE_DECLARE_STATE)

/* The map that the node acts on. Its epoch is 0 while there is no cluster. */
const struct cluster_map *node_map_in_force(const struct node *node);
struct bytes node_map_bytes(struct node *node); /* That map, encoded. Valid until the next call. */

/* The node's settings and identity. */
const struct node_options *node_options(const struct node *node);
const struct identity *node_identity(const struct node *node);
uint64_t node_self(const struct node *node); /* Its ID. Unlike node_id(), it is valid during startup. */
uint64_t node_boot(const struct node *node); /* Random, and new with each start. */
const char *node_data_path(const struct node *node);
const struct buffer *node_certificate(const struct node *node); /* DER; NULL if it has none. */
const struct place *node_region(const struct node *node);
const struct site *node_site(const struct node *node); /* Its place, with its region's tags. */

/* Its condition. */
bool node_running(const struct node *node);   /* It is admitted, and its journal and engines are open. */
bool node_resigning(const struct node *node); /* It is transferring its leaderships in order to stop. */
bool node_failed(const struct node *node);
void node_fail(struct node *node, enum status status, const char *what); /* Stops the node for good. */
/* For a start that has met a key that DATA_KEYS lacks. Returns CONFLICT, since waiting does not help. */
enum status node_refuse_unknown_key(const char **why) MUST;
bool node_recovery_enabled(const struct node *node); /* It knows that the cluster has FEATURE_RECOVERY. */
void node_enable_recovery(struct node *node);

/* These ask for NODE_RECONCILE (events.h), which looks at every shard. */
enum { RECONCILE_PERIOD_MS = 250 };	     /* Between runs, while something is unsettled. */
void node_reconcile_soon(struct node *node); /* After a pause, so that one run serves many shards. */
void node_reconcile_now(struct node *node);  /* At the end of this event. */

/* Time. The first two give the time of the current event, and the third reads the monotonic clock anew. */
struct node_time node_time(const struct node *node);
uint64_t node_now_ns(const struct node *node);
uint64_t node_clock_ns(const struct node *node);

/* Replicas and storage. */
struct hosted *node_meta(const struct node *node);	    /* Meta's replica; NULL if there is none yet. */
struct cluster_map *node_meta_map(const struct node *node); /* As that replica has applied it, not verified. */
size_t node_hosted_count(const struct node *node);
size_t node_hosted_slots(const struct node *node);
struct hosted *node_hosted_at(const struct node *node, size_t slot); /* NULL if the slot is empty. */
struct journal *node_journal(const struct node *node);
struct engine_shared *node_engines(const struct node *node);
struct liveness *node_liveness(const struct node *node);

/* Input and output. The functions below cover the common callbacks of struct node_io. */
const struct node_io *node_io(const struct node *node);
uint64_t node_random(const struct node *node);
void node_send(const struct node *node, uint64_t to, const struct message *message);
void node_reply(const struct node *node, uint64_t connection, const struct message *message);
void node_flush_wanted(const struct node *node); /* Also makes the event loop read the deadline again. */

/* Counters. */
uint64_t node_request_count(const struct node *node); /* Clients' requests for keys since the start. */
void node_count_dropped(struct node *node);	      /* A peer's message was ignored. */
void node_count_violation(struct node *node, enum residency_layer layer);

#endif
