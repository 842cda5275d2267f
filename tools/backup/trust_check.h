/* A fenced node gets no new maps, so it may give domctl one in which it is still trusted. */
#ifndef DOMICILE_TOOLS_BACKUP_TRUST_CHECK_H
#define DOMICILE_TOOLS_BACKUP_TRUST_CHECK_H

#include "tools/cli/session.h"

/* Fails if a voter of meta has a newer map that does not trust a node that the session's map trusts. Call it before
 * sending secrets. Returns an exit code, and has printed the error under the heading `failure` if it is not 0. */
int trust_check(const struct session *session, const char *failure);

#endif
