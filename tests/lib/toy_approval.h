/* Owners' approvals in the signature scheme of toy_signature.h. */
#ifndef DOMICILE_TESTS_LIB_TOY_APPROVAL_H
#define DOMICILE_TESTS_LIB_TOY_APPROVAL_H

#include "policy/consent/approval.h"
#include "tests/lib/toy_signature.h"

/* The result borrows from the signer. */
static inline struct consent_record toy_approve(struct toy_signer *signer, const struct cluster_map *current,
	const struct cluster_map *approved, const char *owner)
{
	struct consent_record approval = approval_of(current, approved, owner);
	struct approval_text text;

	approval.signature = toy_sign(signer, approval_signed_text(current->cluster, &approval, &text));
	return approval;
}

/* The ID of the newest proposal; all zero if there is none. */
static inline struct proposal_id newest_proposal(const struct cluster_map *map)
{
	struct proposal_id id = { 0 };
	struct consent_record record;

	for (struct consent_cursor cursor = { 0 }; consent_next(&map->consent, &cursor, &record);) {
		if (record.kind == CONSENT_PROPOSAL)
			id = record.proposal;
	}
	return id;
}

#endif
