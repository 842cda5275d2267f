/* Verifies an erasure receipt offline, for `domctl audit check` and `check-list`. */
#ifndef DOMICILE_TOOLS_AUDIT_RECEIPT_CHECK_H
#define DOMICILE_TOOLS_AUDIT_RECEIPT_CHECK_H

#include "tools/audit/chain.h"

/* The file is a receipt or the JSON output of a command that printed one, or the flags apply only to receipts. */
bool receipt_wanted(const struct invocation *invocation, const json_t *file);
int receipt_check(const struct invocation *invocation, json_t *file); /* Returns the exit code. */
/* The same for the erasure of this subject, but prints only a failure. */
int receipt_check_subject(
	const struct invocation *invocation, const struct trusted *trusted, const json_t *file, const char *name);

#endif
