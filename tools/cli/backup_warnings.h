/* Prints the findings of `doctor` about targets and schedules when a command has changed them. */
#ifndef DOMICILE_TOOLS_CLI_BACKUP_WARNINGS_H
#define DOMICILE_TOOLS_CLI_BACKUP_WARNINGS_H

#include "tools/cli/session.h"

/* After a change of targets, schedules or policies that made map `epoch`: warns of what cannot be backed up. */
void backup_warn_of_setup(struct session *session, uint64_t epoch);

#endif
