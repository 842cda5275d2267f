/* Searches the access logs for a report, and words every reason to doubt the result as a gap. */
#ifndef DOMICILE_TOOLS_REPORT_ACCESS_GAPS_H
#define DOMICILE_TOOLS_REPORT_ACCESS_GAPS_H

#include "tools/audit/access_query.h"
#include "tools/report/report.h"

/* The caller sets the query's session, filter and consumer. Returns whether the logs are verified and complete. */
bool report_search_access(struct access_query *query, bool limits_verdict, struct report *report);

#endif
