/* Which trusted CA may vouch for which certificate.
 *
 * Every CA in the store is a trust anchor, whether self-signed or not. A node or client certificate must be signed
 * directly by an anchor that is constrained to its region. A root in the store therefore vouches for nothing: not for
 * its own leaves, and not for other intermediates that a peer sends. The cluster map's pins apply on top of this. */
#ifndef DOMICILE_WIRE_TRUST_H
#define DOMICILE_WIRE_TRUST_H

#include "wire/certificate.h"

struct x509_store_st;
struct x509_store_ctx_st;

/* Replaces X509_verify_cert. A malformed leaf passes here; certificate_name_of rejects it with a better reason. */
bool trust_verify(struct x509_store_ctx_st *check) MUST;
const char *trust_error_text(long error); /* For an X509_V_ERR code that trust_verify has set. */

/* True if the CA is constrained to the region of `name`, or to administrators. Checks no signature. */
bool trust_ca_covers(struct x509_st *ca, const struct certificate_name *name) MUST;

/* Whether the CA with this key may vouch for an administrator while no map pins the admin CA. trust_verify leaves
 * administrators out, because a cluster may have pinned an unconstrained admin CA. Such a CA can still initialize a
 * cluster, unless the store holds an intermediate, whose root it might be. */
bool trust_admin_issuer(struct x509_store_st *store, const uint8_t issuer_spki_sha256[32],
	const struct certificate_name *name, const char **why) MUST;
/* Whether two CAs differ in key or name constraints, but OpenSSL could take one for the other as an issuer. */
bool trust_cas_ambiguous(struct x509_st *ca, struct x509_st *other);

#endif
