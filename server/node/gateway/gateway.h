/* Answers clients' requests for keys: writes in gateway.c, reads in gateway/read.c and watches in watch/watch.c.
 * Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_GATEWAY_H
#define DOMICILE_SERVER_NODE_GATEWAY_GATEWAY_H

#include "server/node/node.h"
#include "server/node/telemetry/node_counts.h"

struct command;
struct driver_outcome;
struct hosted;
struct pending;
struct scan_page;
struct subject_route;

/* What the gateway caches for each replica. */
struct gateway_replica {
	uint64_t copies_index;		 /* Log index of the membership that `copies` describes. */
	uint32_t copies;		 /* The fewest that a commit needs; 0 if not computed yet. */
	uint64_t no_subjects_epoch;	 /* The map of this epoch has no subject binding that uses the policy. */
	struct export_snapshot *exports; /* A list; see export.h. */
	uint32_t export_count;
};

/* gateway.c */
bool gateway_keys_fit(const struct cluster_map *map, const struct map_shard *shard, const struct message_request *ask);
void gateway_request(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);
void gateway_proposed(struct node *node, struct hosted *hosted, uint64_t token, const struct driver_outcome *outcome);
/* Proposes a client's write. A copy of one that this replica has applied is answered before this returns. */
void gateway_propose(struct node *node, struct hosted *hosted, uint64_t token, const struct command *command);

/* redirect.c */
/* True if the other replicas should serve the request, and the client has been told so. */
bool gateway_redirect(struct node *node, uint64_t connection, const struct message *message);

/* gateway/read.c */
/* Checks the request against the current rules and map. True if it was refused, and has been answered. */
bool gateway_refused(struct node *node, const struct hosted *hosted, struct pending *pending);
/* Whether the replica has confirmed its age since keys last moved between shards. */
bool gateway_fresh_since_switch(const struct node *node, const struct hosted *hosted);
/* Call it after reading rows. False: the lease has expired, and the read returns after a ReadIndex round. */
bool gateway_lease_stood(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
void gateway_reply_page(struct node *node, struct hosted *hosted, struct pending *pending, enum status status,
	struct scan_page *page, uint64_t index);
void gateway_readable(struct node *node, struct hosted *hosted, uint64_t token, enum status status, uint64_t leader);

/* watch/watch.c */
void gateway_changes(struct node *node, struct hosted *hosted, struct pending *pending); /* Takes over the slot. */
void gateway_changes_look(struct node *node, struct hosted *hosted);	   /* Its log or the map has changed. */
void gateway_changes_released(struct node *node, struct pending *pending); /* It waits no longer. */
void gateway_changes_end(struct node *node, struct hosted *hosted);	   /* The replica is being removed. */

#endif
