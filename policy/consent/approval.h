/* Checks that the owners have approved whatever a map widens. Meta runs this before it applies a change, and every node
 * again before it acts on a map. See docs/internals/security.md. Pure. */
#ifndef DOMICILE_POLICY_CONSENT_APPROVAL_H
#define DOMICILE_POLICY_CONSENT_APPROVAL_H

#include "policy/consent/widening.h"
#include "policy/map/verdict.h"

struct approval_text {
	uint8_t data[PLACE_TEXT_MAX + 160];
};
/* The bytes that an operator signs. Borrows from `text`. */
struct bytes approval_signed_text(
	const uint8_t cluster[16], const struct consent_record *approval, struct approval_text *text);

/* An unsigned approval, by the region at `owner`, of the step from `current` to `approved`. */
struct consent_record approval_of(
	const struct cluster_map *current, const struct cluster_map *approved, const char *owner);

/* Why the approval does not allow the step from `before` to `after`, or NULL if it does. */
const char *approval_flaw(const struct cluster_map *before, const struct cluster_map *after,
	const struct consent_record *approval, const struct rules_verifier *verifier);

/* Those of `required`, regions of `before`, that have no valid approval among the records of `after`. */
region_set approvals_missing(const struct cluster_map *before, const struct cluster_map *after, region_set required,
	const struct rules_verifier *verifier);

/* What no approval can allow. False with RULES_CONSENT. */
bool consent_check_form(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict) MUST;
/* A14: refuses a step that only a removed owner could approve. False with RULES_CONSENT. */
bool consent_check_removed_owners(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict) MUST;
/* The part of rules_verify() that concerns owners. False with RULES_CONSENT. */
bool consent_verify(const struct cluster_map *before, const struct cluster_map *after,
	const struct rules_verifier *verifier, struct rules_verdict *verdict) MUST;

struct waiting_proposals {
	uint32_t count;
	uint64_t oldest_us; /* Wall clock; 0 if there is none. */
};
/* Outdated proposals do not count, because nobody can approve them. */
struct waiting_proposals proposals_waiting(const struct cluster_map *map);

/* Names separated by commas. */
void region_set_describe(const struct cluster_map *map, region_set regions, struct text *text);

#endif
