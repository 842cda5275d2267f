/* Enforces the access table on this node. While access control is off, the same checks only record who would be
 * refused. Runs on the event loop.
 *
 *   gate.c     requests on keys
 *   roles.c    admin verbs, map changes, and who gets the table
 *   report.c   the verbs access.*, and metrics */
#ifndef DOMICILE_SERVER_NODE_ACCESS_GATE_H
#define DOMICILE_SERVER_NODE_ACCESS_GATE_H

#include "policy/access/evaluate.h"
#include "policy/access/refusals.h"
#include "policy/map/change.h"
#include "server/node/caller.h"
#include "server/node/map_feed.h"
#include "server/node/node.h"

struct metrics;
struct pending;

enum { ACCESS_COUNTERS = ACCESS_RIGHT_COUNT + 1 }; /* One for each right, then admin commands. */

struct node_access {
	struct dom_actor actor;	     /* Of the REQUEST that is being handled. */
	struct map_feed public_feed; /* Of maps without access records; unused until the table first changes. */
	struct map_feed admin_feed;  /* Of maps that lack only the alias secret; unused until there is one. */
	struct access_refusals refusals;
	uint64_t refusals_epoch;	      /* The table's changed_epoch when `refusals` was last pruned. */
	uint64_t refused[2][ACCESS_COUNTERS]; /* By whether access control was enabled. */
};

/* gate.c */
/* Sets node->access.actor. */
void node_access_identify(struct node *node, const struct peer_identity *who, const struct message_request *ask);
/* Whether the caller that access_check_request() has just admitted may write every key of a transaction. */
bool node_access_may_write_parts(const struct node *node, struct bytes parts);
/* *readable is a new buffer for policy/access/key_filter.h, or NULL if the scan sees every row. False: out of memory.
 */
bool node_access_scan_filter(const struct node *node, const struct pending *pending, struct buffer **readable) MUST;
/* Whether a watch may report this key. */
bool node_access_shows(const struct node *node, const struct pending *pending, struct bytes key);
/* Counts a refusal. `missing` is as in struct access_refusal. */
void node_access_record(struct node *node, const char *principal, uint8_t missing);

/* roles.c */
/* Counts a refusal, also while access control only observes. Returns true if it has answered the call. */
struct verb_call;
bool node_access_refuses_verb(struct node *node, const struct verb_call *call, uint8_t callers);
bool node_access_may_change(const struct node *node, const struct peer_identity *who, const struct change *change);
struct map_feed *node_access_feed(struct node *node, const struct peer_identity *who);
/* Answers a MAP_REQUEST with as much of the map as the caller may see. Returns false for any other message. */
bool node_access_map_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);

/* report.c */
void node_access_metrics(const struct node *node, struct metrics *metrics);

#endif
