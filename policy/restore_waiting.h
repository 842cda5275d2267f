/* How a node tells that a restore's job waits for an unreachable target. The job stays RUNNING, which every version of
 * domctl knows, and its cause begins with this text. */
#ifndef DOMICILE_POLICY_RESTORE_WAITING_H
#define DOMICILE_POLICY_RESTORE_WAITING_H

#include "policy/restore.h"

#define RESTORE_WAITING "waiting for target "

static inline bool restore_is_waiting(const struct restore_progress *progress)
{
	return progress->state == RESTORE_RUNNING &&
	       bytes_starts_with(bytes_text(progress->cause), bytes_text(RESTORE_WAITING));
}

#endif
