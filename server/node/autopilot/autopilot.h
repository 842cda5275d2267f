/* Runs the placement controller (policy/autopilot/) on meta's leader, and answers its polls on every node. Nothing is
 * sent or decided below FEATURE_AUTOPILOT. Runs on the event loop. */
#ifndef DOMICILE_SERVER_AUTOPILOT_H
#define DOMICILE_SERVER_AUTOPILOT_H

#include "policy/map/autopilot_state.h"
#include "wire/message.h"

struct change;
struct controller;
struct meta_result;
struct metrics;
struct node;

/* Per replica. */
struct load_counter {
	uint64_t applied; /* The applied index at the last report if the replica led then; else 0. */
};

/* On meta's leader: whether the polls show that nobody hears this node. They also cover nodes that it does not watch.
 */
bool autopilot_is_silent(const struct node *node, uint64_t id);
/* For an administrator's change on meta's leader, after admin_name_away(); see meta_check_room(). */
bool autopilot_check_room(struct node *node, struct change *change, struct meta_result *result);

#endif
