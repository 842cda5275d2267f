/* A digest of everything in the rules that decides where one region's data may go. An approval signs this rather than
 * the whole rules, so a node that missed the approved change can still verify it after unrelated ones. Pure.
 *
 * Invariant: if two maps have the same digest for an owner, that owner's keys have the same policies, by name, and
 * those reach the same places, CAs and backup targets, and have the same access logs and protected fields. IDs are
 * left out, because meta assigns them later. */
#ifndef DOMICILE_POLICY_CONSENT_HOLDINGS_H
#define DOMICILE_POLICY_CONSENT_HOLDINGS_H

#include "base/sha256.h"
#include "policy/map/map.h"

enum holdings_time {
	HOLDINGS_NOW,
	HOLDINGS_SETTLED,   /* Once every pending binding has switched and every CA rotation has finished. */
	HOLDINGS_AS_SIGNED, /* As if every move that the signed rules list were still pending. */
};

/* `owner` is the place of a region. */
void holdings_digest(
	const struct cluster_map *map, const char *owner, enum holdings_time time, uint8_t digest[SHA256_SIZE]);

#endif
