/* The body of CHANGE_RESTORE and CHANGE_RESTORE_STEP. Pure. */
#ifndef DOMICILE_POLICY_RESTORE_CHANGE_H
#define DOMICILE_POLICY_RESTORE_CHANGE_H

#include "policy/map/change.h"
#include "policy/map/restore_table.h"

/* Each comment names the fields that the action uses. */
enum restore_action {
	/* An administrator's, in CHANGE_RESTORE. */
	RESTORE_SUBMIT = 1,   /* request, a CHECK; tasks, with their sources and candidates; signature. */
	RESTORE_BEGIN_WRITES, /* request, a WRITE; signature. */
	RESTORE_CANCEL,	      /* id, or 0 for every restore; task.progress.cause. */
	/* A node's, in CHANGE_RESTORE_STEP. `node` is the sender. */
	RESTORE_ADOPT,	     /* request, a WRITE; task, with its candidates and progress. */
	RESTORE_REPORT,	     /* id; task, with its source, epoch and final progress. */
	RESTORE_RESUME,	     /* The same, after a restart. The job gets a new epoch if it is still the assigned one. */
	RESTORE_CLAIM_PRUNE, /* id: the target; token. */
	RESTORE_RELEASE_PRUNE, /* token. */
	/* Those of meta's leader, in CHANGE_RESTORE_STEP. `node` is 0. */
	RESTORE_NODE_SILENT, /* id: a node. Its parts move if they can. */
	RESTORE_NODE_DEAD,   /* id: a node. Its parts move or fail. */
	RESTORE_EXPIRE,	     /* id: a verified restore whose writes domctl did not start. */
	/* An administrator's, in CHANGE_RESTORE. */
	RESTORE_RECORD_DRILL, /* tasks: those that another cluster has run, with their sources and final progress. */
	/* A node's, in CHANGE_RESTORE_STEP. Level 5. */
	RESTORE_NOTE_HOLDS, /* Sets `has_holds`. */
	RESTORE_ACTION_LAST = RESTORE_NOTE_HOLDS,
};

struct restore_change {
	uint8_t action; /* enum restore_action */
	uint64_t node, id, token;
	struct restore_request request;
	struct restore_task task;
	struct bytes tasks;	/* Encoded with restore_task_encode(). Borrowed. */
	struct bytes signature; /* Encoded with signature_encode(); may be empty. Borrowed. */
};

enum { RESTORE_CHANGE_SIZE = 2 * RESTORE_REQUEST_SIZE_MAX }; /* Encoded, without `tasks` and `signature`. */

/* Makes `change` a change of the kind that the action needs. It borrows the packer's memory, which must suffice. */
void restore_change_wrap(const struct restore_change *restore, struct packer *packer, struct change *change);
/* False if the body is malformed, or if its action does not belong to the change's kind and sender. */
bool restore_change_unwrap(const struct change *change, struct restore_change *restore) MUST;

#endif
