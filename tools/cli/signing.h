/* Signs changes of the rules. domctl computes what it signs by applying the change to a map whose signature it has
 * verified, and that no reachable node contradicts. Meta's leader has no say in it. */
#ifndef DOMICILE_TOOLS_CLI_SIGNING_H
#define DOMICILE_TOOLS_CLI_SIGNING_H

#include "client/view/signed_rules.h"
#include "tools/cli/session.h"
#include "wire/signature.h"

/* Sends a change, signed if the cluster asks for that, and waits for the answer. It may refresh session->map. Returns
 * NULL, with the exit code in *code, after printing a failure of its own. */
dom_call *signing_send_change(struct session *session, const struct change *change, int *code);

/* Checks the signature of session->map against the admin CAs in cas.pem. An unsigned map passes. */
bool signing_verify_map(const struct session *session, struct rules_verdict *verdict) MUST;
/* The same for a map from a backup. Unless `sequence_min` is 0, it must be signed, with at least that sequence. */
bool signing_verify_archived(const struct session *session, const struct cluster_map *map, uint64_t sequence_min,
	struct rules_verdict *verdict) MUST;

/* Asks every node of session->map. The result is in the map's order; the caller frees it. */
struct node_rules *signing_ask_nodes(struct session *session);
/* False for nodes that are fenced or decommissioned, whose answers do not count. */
bool signing_node_counts(const struct cluster_map *map, uint32_t position);

/* Signs with the administrator's key. Prints nothing. The signature borrows from `storage`. */
bool signing_sign_text(const struct session *session, struct bytes text, struct signature_storage *storage,
	struct signature *signature, const char **why) MUST;

#endif
