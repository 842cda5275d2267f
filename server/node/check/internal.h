/* Shared by the files of the copy check. service.c decides when a group is checked, coordinator.c leads one check,
 * reports.c answers for this node's copies, and verbs.c serves the operator. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_CHECK_INTERNAL_H
#define DOMICILE_SERVER_NODE_CHECK_INTERNAL_H

#include "server/node/core.h"
#include "wire/copy_check_step.h"

struct copy_checks {
	struct list coordinators;
	uint64_t rested_ns;			  /* Until when this node pauses for the slices that it has read. */
	uint64_t results[COPIES_NO_MAJORITY + 1]; /* Checks that this node has led, by verdict. */
};

struct check_replica {
	struct coordinator *coordinator; /* NULL unless this node is leading a check of the group. */
	uint64_t opened_ns;
};

/* What the leader knows of one member. */
struct check_member {
	struct copy_report report; /* The latest; `replica` is 0 in an unused slot. */
	uint64_t heard_ns;	   /* When that report came, or the slice began. */
	uint64_t waited_ns;	   /* Since when the slice has been awaited, not counting an erasure. */
	unsigned interruptions;	   /* Of slices in a row. */
};

/* Exists only at the leader, and holds nothing that a new leader could not ask for again. */
struct coordinator {
	struct list link;
	struct hosted *hosted;
	uint64_t after;		  /* It ends once a check that began above this log index has a result. */
	uint64_t urgent_until_ns; /* Until then an operator is waiting, so it does not pause between slices. */
	uint64_t index, entry;	  /* The check and the slice that `members` is about. */
	uint64_t ask_ns;	  /* When to ask the members again. */
	uint64_t rested_ns;	  /* The end of the longest pause that a member has asked for. */
	uint64_t retry_ns;	  /* No step is proposed before this. */
	uint64_t advanced_ns;	  /* When it last saw a new slice, or was started. */
	uint64_t counted;	  /* The last check whose result is in the metrics. */
	bool proposing;
	struct check_member members[REPLICAS_MAX];
};

/* coordinator.c */
bool check_can_lead(const struct node *node, const struct hosted *hosted);
/* Returns the group's coordinator, which is new if it had none. NULL: no memory. */
struct coordinator *coordinator_start(struct node *node, struct hosted *hosted, uint64_t after);
void coordinator_run(struct node *node, struct coordinator *coordinator); /* May free the coordinator. */
void coordinator_drop(struct hosted *hosted);
void coordinator_take_report(struct node *node, uint64_t from, const struct copy_report *report);
/* False if no slot is free. */
bool check_propose_step(struct node *node, struct hosted *hosted, const struct copy_check_step *step,
	const struct pending_type *type) MUST;

/* reports.c */
void check_attach(struct driver_owner *owner);
/* Sends the leader on node `to`, which may be this one, the state of the slice at `entry`. */
void check_send_report(struct node *node, uint64_t to, uint64_t group, uint64_t entry);
void check_send(struct node *node, uint64_t to, const char *verb, const struct copy_report *report);

#endif
