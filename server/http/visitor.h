/* server/http/visitor.h: who is at the other end of a connection. */
#ifndef DOMICILE_SERVER_HTTP_VISITOR_H
#define DOMICILE_SERVER_HTTP_VISITOR_H

#include "base/actor.h"
#include "base/password.h"
#include "policy/place.h"
#include "wire/certificate.h"

enum visitor_proof {
	PROOF_NONE,
	PROOF_LOOPBACK,
	PROOF_NODE_TOKEN,
	PROOF_CLUSTER_TOKEN,
	PROOF_CERTIFICATE,
	PROOF_PROXY, /* The actor is a person. The certificate and its place are the proxy's. */
};

struct visitor {
	enum visitor_proof proof;   /* Of the connection's latest authenticated request. */
	struct dom_actor actor;	    /* The principal is empty with PROOF_LOOPBACK. */
	struct password_hash token; /* That was matched, with PROOF_CLUSTER_TOKEN. */
	bool viewing;		    /* That request needed the admin or auditor role. */
	bool names_place;	    /* That request had Dom-For, whose place is in `place`. Never with a certificate. */
	bool certified;		    /* else the rest is 0 */
	enum certificate_role role;
	struct place place; /* empty for an administrator */
	uint8_t issuer_spki_sha256[32];
	int64_t ends_s; /* since 1970 */
};

/* Whether policies must allow the visitor's place, as well as the node's. */
static inline bool visitor_has_place(const struct visitor *visitor)
{
	return visitor->certified || visitor->names_place;
}

#endif
