/* A request from domctl that a node work on a backup target. Pure; a decoded task borrows from its input.
 *
 * The reply's first byte is an enum status. With OK, JSON follows; with BUSY, the progress as JSON; otherwise the error
 * as text. After BUSY, domctl repeats the request. A node cancels a task that nobody asks about any more. */
#ifndef DOMICILE_POLICY_BACKUP_TASK_H
#define DOMICILE_POLICY_BACKUP_TASK_H

#include "base/backup_key.h"
#include "policy/backup.h"

#define BACKUP_VERB_TASK "backup.task"

enum backup_task_kind {
	BACKUP_TASK_PEEK = 1, /* Reads the target's salt. Needs only the credentials in `secrets`. */
	BACKUP_TASK_PROBE,    /* Reads the identity object. */
	BACKUP_TASK_CLAIM,    /* Also creates it if need be, and returns the backed-up policies. */
	BACKUP_TASK_LIST,
	BACKUP_TASK_VERIFY,
	BACKUP_TASK_PRUNE,
};

struct backup_task {
	uint64_t id;  /* Random. */
	uint8_t kind; /* enum backup_task_kind */
	bool dry_run;
	char target[BACKUP_TARGET_NAME_MAX];
	char label[64];			       /* VERIFY, PRUNE: one backup; empty for all. */
	char policy[POLICY_NAME_MAX];	       /* VERIFY */
	uint64_t keep_us;		       /* PRUNE: how far back restores must stay possible; 0: no limit. */
	uint8_t salt[BACKUP_TARGET_SALT_SIZE]; /* CLAIM: the one that the keys were derived with. */
	struct bytes secrets;		       /* Up to CLAIM: encoded (policy/backup_secrets.h). */
};

void backup_task_encode(const struct backup_task *task, struct packer *packer);
bool backup_task_decode(struct bytes bytes, struct backup_task *task) MUST;

#endif
