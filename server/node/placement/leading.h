/* Chooses the leader of each shard that is led here. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_LEADING_H
#define DOMICILE_SERVER_NODE_PLACEMENT_LEADING_H

#include "policy/placement/leading.h"
#include "policy/map/map.h"
#include "wire/message.h"

struct hosted;
struct node;

struct leading_replica {
	struct leading writers;	 /* Recent writes by region. */
	bool follows;		 /* The shard is led here, and its policy moves the leader to the writers. */
	uint64_t central_inputs; /* A hash of the inputs for which this replica was last found to be central, or 0. */
};

/* These count a write for its client's place, or for its origin (low bits of a replica's ID), by its keys. */
void leading_wrote_at(
	struct node *node, struct hosted *hosted, const struct place *place, const struct message_request *ask);
bool leading_noticed(struct node *node, struct hosted *hosted, const struct map_shard *shard);
struct leading_choice leading_wanted(struct node *node, struct hosted *hosted, const struct map_shard *shard);
void leading_offer(
	struct node *node, struct hosted *hosted, const struct map_shard *shard, struct leading_choice choice);
/* Whether a member of a shard that is led here could lead at once: it votes, is reachable and healthy, and has nearly
 * all of the log. */
bool leading_able(const struct node *node, const struct hosted *hosted, const struct member *member);

#endif
