/* Derives the statement that an administrator signs from a cluster map. Meta, nodes, clients and domctl all use this
 * code, so they agree on what a signature covers. Pure. */
#ifndef DOMICILE_POLICY_SIGNED_STATEMENT_H
#define DOMICILE_POLICY_SIGNED_STATEMENT_H

#include "policy/map/map.h"

/* What a prefix or key is bound to: a policy's ID, or one of these. No policy has either ID. */
enum { BOUND_TO_NOTHING = 0, BOUND_TO_SUBJECTS = 1 };

/* A binding that was pending when the statement was signed. An operation ends without an administrator, so the
 * signature allows three states: pending from `from` to `to`, and settled at either. */
struct rules_move {
	struct map_binding binding; /* Its `policy` and `pending_operation` are 0. */
	uint64_t from, to;
	uint64_t since; /* Sequence of the statement that started the move. */
};

enum move_state { MOVE_PENDING, MOVE_AT_SOURCE, MOVE_AT_DESTINATION, MOVE_FORGED };
/* The state of the move in this map, which need not be the map that lists it. */
enum move_state rules_move_state(const struct cluster_map *map, const struct rules_move *move);

/* Computes the digest of one section as the map has it. False if the map is inconsistent, for example if a binding is
 * pending but not listed as a move. */
bool rules_section_digest(const struct cluster_map *map, enum rules_section section, uint8_t digest[SHA256_SIZE]) MUST;
const char *rules_section_name(enum rules_section section);

/* Replaces the statement in `after`, a changed copy of `before`, with the one that follows `before`'s. The result is
 * not signed yet. A `sequence` that skips numbers starts a new history, which lets nodes accept the statement whatever
 * they saw before. False if the map is inconsistent or has too many signers. */
bool rules_restate(const struct cluster_map *before, struct cluster_map *after, uint64_t sequence, bool required) MUST;
/* Stores the signature of a statement from rules_restate(). False if it is too large. */
bool rules_attach(const struct cluster_map *before, struct cluster_map *after, const struct signature *signature) MUST;

void rules_statement_digest(const struct rules_statement *statement, uint8_t digest[SHA256_SIZE]);
void rules_signer_id(struct bytes name, uint8_t id[RULES_SIGNER_SIZE]);

struct rules_text {
	uint8_t data[80];
};
/* The bytes that are signed: a label, the cluster's ID and the statement's digest. Borrows from `text`. */
struct bytes rules_signed_text(const uint8_t cluster[16], const uint8_t digest[SHA256_SIZE], struct rules_text *text);

#endif
