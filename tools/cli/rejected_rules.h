/* The rules that meta has applied, but that nodes reject because a certificate behind them is revoked or has expired.
 * Nodes serve only maps that they have verified, while meta accepts a signature or an approval only for its own, so
 * the commands that override a rejection must ask for that map. */
#ifndef DOMICILE_TOOLS_CLI_REJECTED_RULES_H
#define DOMICILE_TOOLS_CLI_REJECTED_RULES_H

#include <stdio.h>

#include "client/view/signed_rules.h"
#include "tools/cli/session.h"

/* The newest such map, or NULL. It has newer rules than session->map, and passes every check against that map but those
 * for revocation and expiry. If its statement turns signatures off, nobody has signed its content. `nodes` is from
 * signing_ask_nodes(). The caller frees the result. */
struct cluster_map *rejected_rules_fetch(const struct session *session, const struct node_rules *nodes);

/* Prints who signed the rejected rules, how they differ from the verified ones, and the ID that confirms them. */
void rejected_rules_print(FILE *file, const struct cluster_map *verified, const struct cluster_map *rejected);

/* If --confirm has the ID of exactly these rules, replaces session->map with them and returns true. */
bool rejected_rules_adopt(struct session *session, const struct cluster_map *rejected) MUST;
/* For rules that were not adopted: prints them and the failure, and returns its exit code. `command` adopts them. */
int rejected_rules_refuse(
	const struct session *session, const struct cluster_map *rejected, const char *failure, const char *command);

#endif
