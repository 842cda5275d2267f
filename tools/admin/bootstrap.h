/* Idempotent cluster bootstrap, shared by `cluster up`, `demo` and `dev`. */
#ifndef DOMICILE_TOOLS_BOOTSTRAP_H
#define DOMICILE_TOOLS_BOOTSTRAP_H

#include "config/map_file.h"
#include "tools/cli/session.h"

/* Initializes the cluster if the session's node has none, then registers the missing regions. The node must be in
 * region `first`. Fails before any change if a registered region differs from the topology. Returns an exit code. */
int bootstrap_regions(struct session *session, const char *cluster, const struct topology *topology, uint32_t first,
	const char *ca_dir);

#endif
