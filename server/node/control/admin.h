/* Administrators' changes, cluster creation and the admission of nodes. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_CONTROL_ADMIN_H
#define DOMICILE_SERVER_NODE_CONTROL_ADMIN_H

#include "server/node/node.h"

struct change;
struct meta_result;

/* Overrides the `join` setting until a restart. A node that joins refuses to initialize a cluster. */
void admin_set_joining(struct node *node, bool joins);
/* Answers NOT_LEADER, naming meta's leader. */
void admin_not_leader(struct node *node, uint64_t connection, uint64_t request);
/* On success the caller frees *memory; otherwise that is NULL. */
enum status admin_change_decode(struct bytes body, struct change *change, void **memory) MUST;
/* Lists the unreachable nodes in a change that needs them. */
void admin_name_away(const struct node *node, struct change *change);
/* At meta's leader: proposes the change and answers with its outcome. One that a dry run refuses is not logged. */
void admin_propose_checked(struct node *node, uint64_t connection, uint64_t request, struct change *change);
/* Answers as if the change had been applied. */
void admin_answer_judged(struct node *node, uint64_t connection, uint64_t request, const struct meta_result *result);

#endif
