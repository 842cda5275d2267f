/* What the checks of signed rules and of consent share: whom the verifier trusts, and why it rejects a map. Pure. */
#ifndef DOMICILE_POLICY_MAP_VERDICT_H
#define DOMICILE_POLICY_MAP_VERDICT_H

#include "policy/map/statement.h"

struct rules_verifier {
	signature_check_fn *check;
	void *arg;
	/* Whether local configuration trusts this admin CA. It is asked when there is no verified statement to go by.
	 * NULL: the map's own admin CAs are trusted then. */
	bool (*trusts_ca)(void *arg, const uint8_t key[SIGNER_KEY_SIZE]);
	/* Why a new statement's signer is no longer acceptable (revoked, expired), or NULL. May be NULL. */
	const char *(*refuses_signer)(
		void *arg, const struct signature *signature, const struct signer_identity *signer);
	uint64_t sequence_min; /* If not 0, maps must be signed, with at least this sequence. */
	bool client;	       /* Skips the sections that clients do not hold in full. */
};

enum rules_fault {
	RULES_OK,
	RULES_UNSIGNED,	 /* The signature is missing. */
	RULES_FORGED,	 /* It is invalid, or the rules differ from what it covers. */
	RULES_SIGNER,	 /* It is valid, but its signer may not sign. */
	RULES_ROLLBACK,	 /* The rules are older than, or branch off before, those already verified. */
	RULES_PLACEMENT, /* The unsigned parts contradict the rules or the previous map. */
	RULES_CONSENT,	 /* An owner region has not approved. */
	RULES_FAULTS
};
const char *rules_fault_name(enum rules_fault fault); /* "rollback" */

struct rules_verdict {
	enum rules_fault fault;
	char reason[240];
};

/* Joins the NULL-terminated texts and returns false. */
bool rules_reject(struct rules_verdict *verdict, enum rules_fault fault, const char *const texts[]);
#define RULES_REASON(...) ((const char *const[]){ __VA_ARGS__, NULL })

#endif
