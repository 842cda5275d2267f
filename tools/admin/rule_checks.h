/* Checks rules against the cluster before domctl submits a change. Warnings go to stderr. Functions that return int
 * print their failure and return an exit code. */
#ifndef DOMICILE_TOOLS_RULE_CHECKS_H
#define DOMICILE_TOOLS_RULE_CHECKS_H

#include "config/policy_file.h"
#include "tools/cli/session.h"

/* Resolves region names in the file's policies in place, and refuses selectors that look like mistakes. */
int rules_check_file(const struct session *session, const struct policy_file *file);

/* Refuses a new region that a stored never_in rule seems to mean but would not match. */
int rules_check_new_region(const struct session *session, const struct map_region *region);

void rules_check_prefix(struct bytes prefix, bool exact, uint32_t line);

/* For `policy test`: resolves region names in the client's place and in the file. Contacts the cluster only if the
 * place may be a name. Sets *unresolved if it may be one and no cluster is configured. */
int rules_resolve_client(
	const struct invocation *invocation, const struct policy_file *file, struct site *client, bool *unresolved);

#endif
