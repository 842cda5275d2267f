/* Keeps a signed change as a proposal until the owners that it concerns have approved, and then applies it. Pure.
 * See docs/internals/security.md. */
#ifndef DOMICILE_REPLICATION_META_CONSENT_H
#define DOMICILE_REPLICATION_META_CONSENT_H

#include "replication/meta/meta_signed.h"

/* The refusal of a change that became a proposal begins with this. domctl looks for it. */
#define META_AWAITS_OWNERS "it is waiting for approval by "

/* For meta_prepare(): owners need feature level 2 and signed rules, and must be registered regions. */
bool meta_owners_supported(const struct cluster_map *map, const struct change *change, struct meta_result *result);

/* Called when `draft`, the result of a validly signed change, fails with RULES_CONSENT. Stores the change as a proposal
 * if approvals could allow it, which raises the epoch. Either way the change is refused, and this returns false. */
bool meta_consent_defer(struct cluster_map *map, const struct cluster_map *draft, const struct change *change,
	signature_check_fn *check, struct meta_result *result);

/* Memory for applying a proposal. */
struct consent_scratch {
	struct cluster_map *draft; /* With the limits of the map. */
	struct change_scratch decoding;
};

/* Applies CHANGE_CONSENT. With the last approval it also applies the proposal, and `result` is that change's. */
void meta_apply_consent(struct cluster_map *map, const struct change *change, signature_check_fn *check,
	const struct consent_scratch *scratch, struct meta_result *result);

#endif
