/* What the access logs say of one customer: who used which key, and which homes the customer has had. */
#ifndef DOMICILE_TOOLS_REPORT_SUBJECT_TRAIL_H
#define DOMICILE_TOOLS_REPORT_SUBJECT_TRAIL_H

#include "tools/report/history.h"

/* Adds the members `accessors`, `accesses`, `requests` and `homes` of docs/schema/SubjectReport.json, using the
 * document's `home` and `keys`. The subject is the command's argument. Returns whether the logs are verified and
 * complete. */
bool subject_trail_read(struct session *admin, const struct map_binding *binding, const struct history *history,
	json_t *document, struct report *report);

#endif
