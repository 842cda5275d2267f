/* Detects binding prefixes that were probably not meant literally. Such a binding is valid, but the keys it was
 * written for fall through to a shorter prefix and its policy. Pure. */
#ifndef DOMICILE_POLICY_PREFIX_LINT_H
#define DOMICILE_POLICY_PREFIX_LINT_H

#include "policy/rules.h"

/* True if the prefix or exact key deserves a warning, which `flaw` then holds. An exact key is not quoted in it. */
bool prefix_is_suspicious(struct bytes prefix, bool exact, struct flaw *flaw);
/* Why the prefix deserves a warning, or NULL. */
const char *prefix_doubt(struct bytes prefix, const char **fix);

#endif
