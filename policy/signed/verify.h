/* Decides whether a node, a client or domctl may act on a map, without trusting whoever sent it. The checks are
 * numbered as in docs/internals/signed-rules.md. Pure. */
#ifndef DOMICILE_POLICY_SIGNED_VERIFY_H
#define DOMICILE_POLICY_SIGNED_VERIFY_H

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

/* `before` is the last map that the caller accepted, or an empty one. Returns true if `after` may replace it. Unsigned
 * maps pass until a signed one has been accepted. The cost is linear in the size of the map. */
bool rules_verify(const struct cluster_map *before, const struct cluster_map *after,
	const struct rules_verifier *verifier, struct rules_verdict *verdict) MUST;

/* Checks the signature of the map's statement and returns who made it. Says nothing about the signer's authority. */
bool rules_signer(const struct cluster_map *map, signature_check_fn *check, struct signer_identity *signer) MUST;

/* Whether `text` is signed by someone who may sign the next statement of this map, which the caller has verified. */
bool rules_verify_text(const struct cluster_map *map, const struct signature *signature, struct bytes text,
	const struct rules_verifier *verifier) MUST;

/* Joins the NULL-terminated texts and returns false. */
bool rules_reject(struct rules_verdict *verdict, enum rules_fault fault, const char *const texts[]);
#define RULES_REASON(...) ((const char *const[]){ __VA_ARGS__, NULL })
/* V7 to V9. `before` is NULL if there is no verified map with signed rules. */
bool rules_verify_layout(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict) MUST;

#endif
