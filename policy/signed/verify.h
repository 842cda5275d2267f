/* Decides whether a node, a client or domctl may act on a map, without trusting whoever sent it. See
 * docs/internals/security.md. Pure. */
#ifndef DOMICILE_POLICY_SIGNED_VERIFY_H
#define DOMICILE_POLICY_SIGNED_VERIFY_H

#include "policy/map/verdict.h"

/* `before` is the last map that the caller accepted, or an empty one. Returns true if `after` may replace it. Unsigned
 * maps pass until a signed one has been accepted. The cost is linear in the size of the map. */
bool rules_verify(const struct cluster_map *before, const struct cluster_map *after,
	const struct rules_verifier *verifier, struct rules_verdict *verdict) MUST;

/* Checks the signature of the map's statement and returns who made it. Says nothing about the signer's authority. */
bool rules_signer(const struct cluster_map *map, signature_check_fn *check, struct signer_identity *signer) MUST;

/* Whether `text` is signed by someone who may sign the next statement of this map, which the caller has verified. */
bool rules_verify_text(const struct cluster_map *map, const struct signature *signature, struct bytes text,
	const struct rules_verifier *verifier) MUST;

/* V7 to V9. `before` is NULL if there is no verified map with signed rules. */
bool rules_verify_layout(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict) MUST;

#endif
