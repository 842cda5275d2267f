/* The blocking part of a task. It gets copies of what it needs, and never touches the node. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_TASK_WORK_H
#define DOMICILE_SERVER_NODE_BACKUP_TASK_WORK_H

#include "policy/backup/task.h"
#include "server/node/backup/absence.h"
#include "server/node/backup/access.h"
#include "server/node/backup/target_history.h"
#include "storage/backup/deadline.h"
#include "storage/backup/log_upkeep.h"
#include "storage/backup/twins.h"

/* The event loop may change READING to ABANDONED. The prune then ends without deleting anything. */
enum twin_read { TWIN_READ_NONE, TWIN_READ_READING, TWIN_READ_ABANDONED };

struct task_work {
	struct backup_task request; /* Without its `secrets`. */
	struct backup_access *access;
	struct backup_salt salt,
		nonce; /* CLAIM: for the identity object, and its content. PUT_HISTORY: for the copies. */
	struct backup_access *replaced; /* CLAIM: the writable bucket with its present credentials, or NULL. */
	struct target_history history;	/* CLAIM. */
	struct site site;		/* VERIFY: this node's. */
	bool encrypts;			/* VERIFY: whether this node encrypts its files. */
	uint64_t refused_policy;	/* VERIFY: as in struct backup_verify. */
	struct backup_error refusal;	/* VERIFY: why this node may not read that policy. */
	uint64_t last_base;		/* VERIFY: the ID of the policy's last full backup in the target, or 0. */
	struct backup_verification verification;
	struct backup_prune prune;
	uint64_t pruned_target; /* PRUNE: its ID. */
	/* PRUNE: the targets with its identity that this node could open, and their handles. */
	struct backup_twin twins[BACKUP_TARGETS_MAX];
	struct backup_access *twin_accesses[BACKUP_TARGETS_MAX];
	unsigned twin_count;
	_Atomic(enum twin_read) twin_read; /* PRUNE: whether it waits for a twin. */
	atomic_uint twin_reads;		   /* PRUNE: rises whenever a read of a twin has ended. */
	struct backup_deadline deadline;   /* An automatic PRUNE of a target that has one. */
	uint64_t now_us;		   /* Unix time at its start. */
	struct backup_prune_gate gate;
	struct log_retention logs;    /* LIST, VERIFY, PRUNE. */
	struct absence_check absence; /* LIST, PRUNE. */

	enum status status;
	struct backup_error error;
	char *json; /* With OK; from malloc(). */
	size_t json_size;
	uint64_t pruned_objects;
};

void task_work_run(struct task_work *work);
void task_work_clear(struct task_work *work);

#endif
