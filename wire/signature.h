/* Makes and checks signatures (base/signature.h) with X.509 certificates. */
#ifndef DOMICILE_WIRE_SIGNATURE_H
#define DOMICILE_WIRE_SIGNATURE_H

#include "base/signature.h"

struct revocations;
struct tls_context;

bool signature_check(const struct signature *signature, struct bytes text, struct signer_identity *signer) MUST;

struct signature_storage {
	uint8_t certificate[SIGNATURE_CERTIFICATE_MAX], issuer[SIGNATURE_CERTIFICATE_MAX], value[SIGNATURE_VALUE_MAX];
};
/* Signs with the context's key. The signature borrows from `storage`. *why is static or per-thread text. */
enum status signature_make(const struct tls_context *context, struct bytes text, struct signature_storage *storage,
	struct signature *signature, const char **why) MUST;

/* Whether the PEM file has a CA with this key that is constrained to the cluster's administrators. */
bool signature_ca_is_admins(const char *ca_file, const char *cluster, const uint8_t key[SIGNER_KEY_SIZE]) MUST;
/* Whether one of the lists, which may be NULL, names the signer's certificate. */
bool signature_is_revoked(const struct signature *signature, const struct revocations *revocations) MUST;

#endif
