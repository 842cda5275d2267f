/* server/daemon/ledger/ledger_sign.h: the node's certificate as its ledger has it, and the signature under a head. With
 * attest.h the one thing of the node's core that needs OpenSSL; the simulator has its own. */
#ifndef DOMICILE_SERVER_LEDGER_SIGN_H
#define DOMICILE_SERVER_LEDGER_SIGN_H

#include "base/bytes.h"
#include "wire/tls.h"

enum { LEDGER_DER_MAX = 16 << 10 };

/* Encodes the certificate into `der`. Empty if there is none. */
struct bytes ledger_certificate(const struct tls_context *context, uint8_t der[LEDGER_DER_MAX]);
bool ledger_sign(
	const struct tls_context *context, struct bytes text, uint8_t *signature, size_t capacity, size_t *size);
/* False if the certificate or its signatures are too large for the ledger. */
bool ledger_accepts(const struct tls_context *context, const char **why) MUST;

#endif
