/* The part of the cluster map that holds an administrator's signature over its rules. See
 * docs/internals/security.md. Nothing here is encoded below FEATURE_SIGNED_RULES. Pure. */
#ifndef DOMICILE_POLICY_SIGNED_SEAL_H
#define DOMICILE_POLICY_SIGNED_SEAL_H

#include "base/codec.h"
#include "base/feature.h"
#include "base/sha256.h"
#include "base/signature.h"

enum {
	RULES_HISTORY_MAX = 16,
	RULES_HANDOVERS_MAX = 8,
	RULES_SIGNERS_MAX = 64,
	RULES_SIGNER_SIZE = 16,
};

enum rules_section {
	RULES_CLUSTER, /* Name, hash secret and admin CAs. */
	RULES_REGIONS,
	RULES_POLICIES,
	RULES_BINDINGS,
	RULES_TARGETS,
	RULES_VERSIONS, /* Previous versions of policies. Clients do not check this section or the next. */
	RULES_ACCESS,
	RULES_SECTIONS
};

/* Who may sign the next statement. Unused bytes are 0. */
struct rules_authority {
	uint8_t ca_count; /* 2 during a rotation of the admin CA, else 1. */
	uint8_t cas[2][SIGNER_KEY_SIZE];
	uint8_t signer_count;				       /* 0: every administrator. */
	uint8_t signers[RULES_SIGNERS_MAX][RULES_SIGNER_SIZE]; /* Truncated SHA-256 of their names. */
};

/* What an administrator signs. It stays the same while operations run. */
struct rules_statement {
	uint64_t sequence; /* From 1; 0 if the rules were never signed. */
	bool required;	   /* False in the statement that turns signatures off. */
	uint8_t sections[RULES_SECTIONS][SHA256_SIZE];
	uint8_t history_count;
	uint8_t history[RULES_HISTORY_MAX][SHA256_SIZE]; /* [i] is the digest of statement `sequence - 1 - i`. */
	struct rules_authority authority;
};

struct rules_seal {
	struct rules_statement statement;
	uint16_t certificate_size, issuer_size, value_size;
	uint8_t certificate[SIGNATURE_CERTIFICATE_MAX], issuer[SIGNATURE_CERTIFICATE_MAX], value[SIGNATURE_VALUE_MAX];
};

/* The last two statements that changed where a policy's data may be, by sequence. */
struct rules_revision {
	uint64_t latest;
	uint64_t previous; /* 0 if `latest` created the policy. */
};

struct rules_move;
struct signed_rules {
	struct rules_seal *seal; /* In the map's block, like the arrays. */
	uint32_t handover_count, move_count, revision_count;
	struct rules_seal *handovers;	  /* The latest seals that changed `authority`, oldest first. */
	struct rules_move *moves;	  /* The bindings that were pending at signing, in the order of bindings. */
	struct rules_revision *revisions; /* By position in the map's policies, while signatures are required. */
};

static inline bool signed_rules_required(const struct signed_rules *rules)
{
	return rules->seal != NULL && rules->seal->statement.required;
}

struct signature rules_seal_signature(const struct rules_seal *seal); /* Borrows from the seal. */
/* False if a part of the signature is too large. */
bool rules_seal_set_signature(struct rules_seal *seal, const struct signature *signature) MUST;

void rules_statement_encode(const struct rules_statement *statement, struct packer *packer);
void signature_codec(struct codec codec, struct signature *signature);
void signature_encode(const struct signature *signature, struct packer *packer);
void signature_decode(struct unpacker *unpacker, struct signature *signature); /* Borrows. */

struct cluster_map;
struct map_cutter;
void signed_rules_clear(struct signed_rules *rules);
void signed_rules_copy(const struct signed_rules *rules, struct signed_rules *to); /* `to` is clear and has room. */
void signed_rules_codec(struct codec codec, struct cluster_map *map, struct map_cutter *cutter);

#endif
