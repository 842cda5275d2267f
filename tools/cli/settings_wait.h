/* A revocation survives the loss of the cluster only once it is in the backup targets, so commands wait for that. */
#ifndef DOMICILE_TOOLS_CLI_SETTINGS_WAIT_H
#define DOMICILE_TOOLS_CLI_SETTINGS_WAIT_H

#include "tools/cli/session.h"

/* Waits up to 5 s until each target has the nodes' CRLs and the settings of map `epoch`. Warns of those that do not. */
void settings_await_archive(struct session *session, uint64_t epoch);

#endif
