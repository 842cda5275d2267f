/* The callbacks of procedure.h for a real cluster. */
#ifndef DOMICILE_TOOLS_RECOVER_CLUSTER_IO_H
#define DOMICILE_TOOLS_RECOVER_CLUSTER_IO_H

#include "tools/cli/session.h"
#include "tools/cli/wait.h"
#include "tools/recovery/check.h"

struct cluster {
	struct session session;
	struct wait wait; /* Shared by all pauses of a run. */
};

struct recovery_io cluster_io(struct cluster *cluster);
/* Sets the deadline from --timeout, counted from now. */
void cluster_start_clock(struct cluster *cluster, const struct invocation *invocation);
struct check cluster_check_new(struct cluster *cluster);
/* Calls fail() with the recovery's failure, and returns the exit code. */
int recovery_fail(const struct invocation *invocation, const struct recovery *recovery, const char *what);

#endif
