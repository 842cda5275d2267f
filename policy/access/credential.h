/* The credential of a Redis user or HTTP token in the access table: a salted hash and, for a Redis user, the settings
 * that a `redis.users` file also offers. Pure.
 *
 *	u8 format (1), u32 iterations, salt, digest, text prefix, text place */
#ifndef DOMICILE_POLICY_ACCESS_CREDENTIAL_H
#define DOMICILE_POLICY_ACCESS_CREDENTIAL_H

#include "base/pack.h"
#include "base/password.h"
#include "policy/place.h"

enum { CREDENTIAL_PREFIX_MAX = 64 }; /* Bytes, with the NUL. */

struct credential {
	struct password_hash hash;
	char prefix[CREDENTIAL_PREFIX_MAX]; /* Put before each key. Empty: the port's databases. */
	char place[PLACE_TEXT_MAX];	    /* Checked against read_from and write_from. Empty: only the node's. */
};

void credential_encode(const struct credential *credential, struct packer *packer);
/* False if the bytes are malformed. */
bool credential_decode(struct bytes bytes, struct credential *credential) MUST;
bool credential_equal(const struct credential *a, const struct credential *b);

#endif
