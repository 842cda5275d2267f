/* Checks that the operator has agreed to what a recovery cannot undo. The confirming run surveys the cluster afresh, so
 * its plan may fence more than the one that the operator read. */
#ifndef DOMICILE_TOOLS_RECOVER_CONSENT_H
#define DOMICILE_TOOLS_RECOVER_CONSENT_H

#include "tools/recovery/procedure.h"

struct consent {
	const char *name;     /* --confirm, or NULL. */
	const char *fence;    /* --fence: node names separated by commas, or NULL. */
	bool abandons_shards; /* --abandon-shards. */
};

/* `name` is that of the shard or cluster. Sets `why` if the result is false. */
bool consent_covers(
	const struct consent *given, const struct recovery *recovery, const char *name, char why[RECOVERY_TEXT_MAX]);
/* The command line that agrees to this plan. Release with free(). */
char *consent_command(const struct recovery *recovery, const char *name, bool all_shards);

#endif
