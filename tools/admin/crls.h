/* What `cert publish-crl` and `cert list-crls` share with a restore. */
#ifndef DOMICILE_TOOLS_ADMIN_CRLS_H
#define DOMICILE_TOOLS_ADMIN_CRLS_H

#include "tools/cli/session.h"
#include "wire/crl.h"

/* A region's name, or "admin". NULL if the map pins no CA with this key. */
const char *crl_ca_name(const struct cluster_map *map, const uint8_t ca[SHA256_SIZE]);
/* False if no node that answers has a CRL of this CA. */
bool crl_newest_published(struct session *session, const uint8_t ca[SHA256_SIZE], struct crl_summary *newest);
/* Returns an exit code. It fails if no node enforces the CRL, and warns of each node that has yet to get it. */
int crl_publish(struct session *session, const char *issuer, const struct crl *crl);

#endif
