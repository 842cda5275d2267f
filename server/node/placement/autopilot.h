/* Runs the placement controller (policy/controller/) on meta's leader, and answers its polls on every node. Nothing is
 * sent or decided below FEATURE_AUTOPILOT. Runs on the event loop. */
#ifndef DOMICILE_SERVER_AUTOPILOT_H
#define DOMICILE_SERVER_AUTOPILOT_H

#include "policy/controller/state.h"
#include "wire/message.h"

struct change;
struct controller;
struct meta_result;
struct metrics;
struct node;

/* Per replica. */
struct load_counter {
	uint64_t reads;	  /* Since the last report. */
	uint64_t applied; /* The applied index at the last report if the replica led then; else 0. */
};

/* Per node; all zeros is the initial state. */
struct autopilot {
	struct controller *controller;		    /* NULL unless this node leads meta. */
	uint64_t term;				    /* Meta's term in which the controller was started. */
	uint64_t tick_ns;			    /* The next tick; valid while there is a controller. */
	bool proposed;				    /* The last tick added entries to meta's log. */
	uint64_t barrier;			    /* No decisions until meta has applied this index. */
	uint64_t reported_ns;			    /* When this node last answered a poll. */
	uint64_t decisions[DECISION_KIND_LAST + 1]; /* Proposed by this process, by kind. */
};

void autopilot_expired(struct node *node); /* Also starts and stops the controller as leadership changes. */
uint64_t autopilot_deadline(const struct node *node);
/* For an administrator's change on meta's leader, after admin_name_away(); see meta_check_room(). */
bool autopilot_check_room(struct node *node, struct change *change, struct meta_result *result);
void autopilot_metrics(const struct node *node, struct metrics *metrics);
void autopilot_close(struct node *node);

#endif
