/* Shows the result of a check, as text or as the item of JSON kind ClusterCheck. */
#ifndef DOMICILE_TOOLS_RECOVER_CHECK_VIEW_H
#define DOMICILE_TOOLS_RECOVER_CHECK_VIEW_H

#include <jansson.h>

#include "tools/cli/errors.h"
#include "tools/recovery/check.h"

enum finding_kind finding_kind_named(struct bytes name); /* FINDING_KINDS if there is none. */
json_t *check_view_new(const struct check *check);
void check_view_print(const json_t *view);
/* Fails with the time from which all suspended directories can reopen. Returns EXIT_OK if none has to wait. `fix`
 * is NULL for the advice to run the check then. */
int check_fail_if_early(
	const struct invocation *invocation, const struct check *check, const char *what, const char *fix);

#endif
