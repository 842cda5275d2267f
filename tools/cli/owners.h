/* Tells the user of a dry run that the real change would wait for owners. Meta does not check that in a dry run. */
#ifndef DOMICILE_TOOLS_CLI_OWNERS_H
#define DOMICILE_TOOLS_CLI_OWNERS_H

#include "tools/cli/session.h"

void owners_warn_of_dry_run(const struct session *session, const struct change *change); /* On stderr. */

#endif
