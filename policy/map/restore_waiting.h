/* How a node tells that a restore's job waits for something unavailable, in states that every version of domctl knows.
 * A job that waits for its target stays RUNNING, and its cause begins with this text. */
#ifndef DOMICILE_POLICY_RESTORE_WAITING_H
#define DOMICILE_POLICY_RESTORE_WAITING_H

#include "policy/map/restore.h"

#define RESTORE_WAITING "waiting for target "

static inline bool restore_is_waiting(const struct restore_progress *progress)
{
	return progress->state == RESTORE_RUNNING &&
	       bytes_starts_with(bytes_text(progress->cause), bytes_text(RESTORE_WAITING));
}

/* Whether some of the refused rows only wait for another home or the directory. The job goes on with the other rows and
 * ends as COMPLETE. Its cause names the region. */
static inline bool restore_held_back(const struct restore_progress *progress)
{
	return progress->state != RESTORE_FAILED && progress->status == STATUS_QUORUM_UNAVAILABLE;
}

#endif
