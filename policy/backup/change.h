/* The body of CHANGE_BACKUP and CHANGE_BACKUP_STEP. Pure. */
#ifndef DOMICILE_POLICY_BACKUP_CHANGE_H
#define DOMICILE_POLICY_BACKUP_CHANGE_H

#include "policy/map/change.h"

/* Each comment names the fields that the action uses. */
enum backup_action {
	/* An administrator's, in CHANGE_BACKUP. They name a target by `target.name`. */
	BACKUP_ADD_TARGET = 1,	  /* target: url, place, fingerprint, archive, history, read_only, identity. */
	BACKUP_REMOVE_TARGET = 2, /* target. */
	BACKUP_SET_SCHEDULE = 3,  /* target.schedule. */
	BACKUP_CREATE = 4,	  /* target, which may be empty; policies; full; rate. */
	BACKUP_CANCEL = 5,	  /* run. */
	/* The coordinator's, in CHANGE_BACKUP_STEP. They name a target by `target.id`. */
	BACKUP_START_SCHEDULED = 6, /* target.id, target.scheduled_us as the coordinator saw it. */
	BACKUP_START_REPAIR = 7,    /* target.id: a full backup of its streams that have a gap. */
	BACKUP_NOTE_GAP = 8,	    /* stream; run: the base that the shard reported. */
	/* These also have `run` and `stage_epoch`, and are refused once the stage is over. */
	BACKUP_BEGIN_SEAL = 9, /* cut. */
	BACKUP_BEGIN_COMMIT = 10,
	BACKUP_NOTE_MANIFEST = 11, /* target.id; bytes. */
	BACKUP_FAIL = 12,	   /* cause; target.id if objects are missing there, else 0. */
	BACKUP_RESCAN = 13,	   /* From SEAL back to SCAN. */
	BACKUP_ADD_ANCESTORS = 14, /* An administrator's, at level 3. ancestors: without their times; inheritance. */
	BACKUP_ROTATE_KEY =
		15, /* An administrator's, at level 3. target: its id and revision now, the new fingerprint. */
	BACKUP_NOTE_IDENTITY = 16,  /* The coordinator's, at level 4. target: id, revision, identity. */
	BACKUP_GIVE_UP_POLICY = 17, /* An administrator's, at level 4. unrestored. */
	/* An administrator's, at level 4, without fields. They set the flags of struct restore_table. */
	BACKUP_EXPECT_RESTORE = 18, /* The cluster is no drill. If it is new, it awaits a restore. */
	BACKUP_BEGIN_DRILL = 19,    /* The same, but it is a drill. */
	BACKUP_START_AFRESH = 20,   /* It awaits none. */
	BACKUP_FORGET_TARGET = 21,  /* An administrator's, at level 4. target: the name of a removed one. */
	/* The coordinator's, at level 4. target: id, history, and as revision the digest of the ownership that the
	 * history is for; stage_epoch: of the map in which the search began. */
	BACKUP_NOTE_SEARCH = 22,
	/* The coordinator's, at level 4. target.id; cut: shards may drop their erasure records up to this version. */
	BACKUP_RELEASE_RECORDS = 23,
	BACKUP_ACTION_LAST = BACKUP_RELEASE_RECORDS,
};

struct backup_change {
	uint8_t action; /* enum backup_action */
	bool full;
	struct backup_target target;
	struct bytes policies; /* Packed 64-bit IDs; empty: all. Borrowed. */
	uint64_t rate, run, stage_epoch, stream, cut, bytes;
	char cause[BACKUP_CAUSE_MAX];
	struct lineage ancestors;
	struct bytes inheritance; /* Level 4: see policy/backup/inheritance.h. May be empty. Borrowed. */
	char unrestored[POLICY_NAME_MAX];
};

struct backup_change_bytes {
	uint8_t data[2 * sizeof(struct backup_change) + MAP_POLICIES_MAX * sizeof(uint64_t)];
};
/* Makes `change` a change of the kind that the action needs. It borrows from `storage`. */
void backup_change_wrap(const struct backup_change *backup, struct backup_change_bytes *storage, struct change *change);
/* The same for one with an inheritance. `storage` needs that many bytes more than a struct backup_change_bytes. */
void backup_change_wrap_large(const struct backup_change *backup, void *storage, struct change *change);
/* False if the body is malformed, or if its action does not belong to the change's kind. */
bool backup_change_unwrap(const struct change *change, struct backup_change *backup) MUST;

#endif
