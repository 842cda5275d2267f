/* The part of the cluster map that holds pending proposals and owners' approvals. No administrator signs it: a proposal
 * contains its proposer's signature, and an approval its operator's. Pure. See docs/internals/security.md. */
#ifndef DOMICILE_POLICY_CONSENT_RECORDS_H
#define DOMICILE_POLICY_CONSENT_RECORDS_H

#include "base/codec.h"
#include "base/feature.h"
#include "base/sha256.h"
#include "base/signature.h"
#include "policy/place.h"

enum {
	CONSENT_PROPOSALS_MAX = 4,
	PROPOSAL_SIZE_MAX = 64 << 10, /* Bytes of its encoded change. */
	PROPOSAL_ID_SIZE = 16,
	PROPOSAL_ID_TEXT_SIZE = 2 * PROPOSAL_ID_SIZE + 1,
	APPROVAL_SIZE_MAX = 1024 + 2 * SIGNATURE_CERTIFICATE_MAX + SIGNATURE_VALUE_MAX,
};

enum consent_action { CONSENT_WITHDRAW, CONSENT_APPROVE };
enum consent_kind { CONSENT_PROPOSAL = 1, CONSENT_APPROVAL };

/* A hash of the proposal's change, so that nobody can swap what an operator has reviewed. */
struct proposal_id {
	uint8_t bytes[PROPOSAL_ID_SIZE];
};

/* A decoded record borrows from the encoded one. */
struct consent_record {
	enum consent_kind kind;
	uint64_t sequence;	     /* Of the signed rules that it was made against. */
	struct proposal_id proposal; /* All zero in an approval of the rules as they are. */

	/* Proposals: */
	uint64_t proposed_us;		/* Wall clock. */
	uint8_t statement[SHA256_SIZE]; /* Digest of the statement that it leads to. */
	struct bytes change;

	/* Approvals: */
	struct place region;
	uint8_t holdings[2][SHA256_SIZE]; /* Of the approved rules, by enum holdings_time. */
	struct signature signature;
};

struct consent_records {
	uint8_t *data; /* Encoded records, oldest first, in the map's block. */
	uint32_t size, capacity;
};

/* For a map with room for this many policies: 500 KiB by default. */
static inline uint32_t consent_capacity(uint32_t policies)
{
	return 512 * (policies < 32 ? 32 : policies);
}

struct consent_cursor {
	uint32_t start, end; /* Offsets of the current record. Both are 0 at first. */
};
bool consent_next(const struct consent_records *records, struct consent_cursor *cursor, struct consent_record *record);
bool consent_find_proposal(
	const struct consent_records *records, const struct proposal_id *id, struct consent_record *proposal) MUST;
/* Removes the current record; the cursor then precedes the next. Records decoded earlier become invalid. */
void consent_remove(struct consent_records *records, struct consent_cursor *cursor);
/* False if there is no room. A proposal's change may already be at consent_proposal_space(). */
bool consent_append(struct consent_records *records, const struct consent_record *record) MUST;
/* Where the change of the next appended proposal goes, or NULL if one of this size does not fit. */
uint8_t *consent_proposal_space(const struct consent_records *records, size_t change_size);

struct proposal_id proposal_id_of(struct bytes change);
bool proposal_id_equal(const struct proposal_id *a, const struct proposal_id *b);
const char *proposal_id_text(const struct proposal_id *id, char text[PROPOSAL_ID_TEXT_SIZE]);

/* The body of CHANGE_CONSENT. */
void consent_action_codec(struct codec codec, uint8_t *action, struct consent_record *record);
void consent_records_codec(struct codec codec, struct consent_records *records);

#endif
