/* The checks of `domctl doctor --production` that need requests or files of their own. See client/view/production.h. */
#ifndef DOMICILE_TOOLS_ADMIN_PRODUCTION_PROBES_H
#define DOMICILE_TOOLS_ADMIN_PRODUCTION_PROBES_H

#include "tools/cli/session.h"

/* Has the nodes measure their files, and puts the results into their statuses, which may have older ones. */
void production_measure(struct session *session, struct statuses *statuses);
/* Appends findings and prints nothing. Whatever cannot be asked or read is a finding. */
void production_probe(struct session *session, const struct statuses *statuses, uint64_t now_us, json_t *items);

#endif
