/* Shows a recovery's plan and its result, as text or as JSON of kind RecoveryPlan. */
#ifndef DOMICILE_TOOLS_RECOVER_PLAN_VIEW_H
#define DOMICILE_TOOLS_RECOVER_PLAN_VIEW_H

#include <jansson.h>

#include "tools/recovery/procedure.h"

json_t *plan_view_new(const struct recovery *recovery); /* The one item of a RecoveryPlan. */
void plan_view_print(const json_t *view);
/* Records that the plan was carried out, and from which survivors in the end. */
void plan_view_finish(json_t *view, const struct recovery *recovery);
void plan_view_print_result(const json_t *view);

#endif
