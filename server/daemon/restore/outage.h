/* The store through which a restore reads its target. While the target is unreachable, a read waits and is repeated, so
 * the restore continues where it was. Several threads may read at once. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_OUTAGE_H
#define DOMICILE_SERVER_DAEMON_RESTORE_OUTAGE_H

#include "server/daemon/restore/run.h"

/* Borrows the job and its store, and cannot write. NULL: out of memory. */
struct backup_store *restore_outage_store_open(struct restore_job *job) MUST;

/* The job's progress for an administrator: while it waits, `cause` says for what. The caller holds gate.lock. */
struct restore_progress restore_outage_progress(const struct restore_job *job);

#endif
