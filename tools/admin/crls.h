/* What `cert publish-crl` and `cert list-crls` share with a restore. */
#ifndef DOMICILE_TOOLS_ADMIN_CRLS_H
#define DOMICILE_TOOLS_ADMIN_CRLS_H

#include "client/view/crls.h"
#include "tools/cli/session.h"

/* False if no node that answers has a CRL of this CA. */
bool crl_newest_published(struct session *session, const uint8_t ca[SHA256_SIZE], struct crl_summary *newest);
/* Returns an exit code. It fails if no node enforces the CRL, and warns of each node that has yet to get it. */
int crl_publish(struct session *session, const char *issuer, const struct crl *crl);

#endif
