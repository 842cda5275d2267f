/* Signatures as pure code sees them. The daemon, the client and domctl check them with OpenSSL (wire/signature.h); the
 * simulator has its own scheme. */
#ifndef DOMICILE_BASE_SIGNATURE_H
#define DOMICILE_BASE_SIGNATURE_H

#include "base/bytes.h"
#include "base/status.h"

enum { SIGNATURE_CERTIFICATE_MAX = 4096, SIGNATURE_VALUE_MAX = 512, SIGNER_KEY_SIZE = 32 };

/* All three are borrowed. */
struct signature {
	struct bytes certificate; /* The signer's, in DER. */
	struct bytes issuer;	  /* The certificate of the CA that issued it, in DER. */
	struct bytes value;
};

/* What the signer's certificate says. It means nothing until the caller has compared `issuer_key` with a pin. */
struct signer_identity {
	bool admin;	 /* It is an administrator's certificate. */
	char place[256]; /* Of a node or client; empty for an administrator. */
	char name[64];
	char cluster[64];
	uint8_t issuer_key[SIGNER_KEY_SIZE]; /* SHA-256 of the issuer's SubjectPublicKeyInfo. */
	int64_t expires_s;		     /* Seconds since 1970. */
};

/* True if the issuer's key signed the certificate and the certificate's key signed `text`. The result depends on the
 * arguments alone, not on the time or on revocation lists, so replicas agree on it. */
typedef bool signature_check_fn(const struct signature *signature, struct bytes text, struct signer_identity *signer);

#endif
