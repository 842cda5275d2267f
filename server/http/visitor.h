/* server/http/visitor.h: who is at the other end of a connection, as far as a certificate of the cluster attests it. */
#ifndef DOMICILE_SERVER_HTTP_VISITOR_H
#define DOMICILE_SERVER_HTTP_VISITOR_H

#include "policy/place.h"
#include "wire/certificate.h"

struct visitor {
	bool certified; /* else the rest is 0 */
	enum certificate_role role;
	struct place place; /* empty for an administrator */
	uint8_t issuer_spki_sha256[32];
	int64_t ends_s; /* since 1970 */
};

#endif
