/* How many subjects are under a legal hold now, from the gauges of the shards' leaders. No log records past holds. */
#ifndef DOMICILE_TOOLS_REPORT_HOLD_COUNTS_H
#define DOMICILE_TOOLS_REPORT_HOLD_COUNTS_H

#include "tools/cli/session.h"
#include "tools/report/report.h"

/* A new object with the member `holds` of docs/schema/ResidencyReport.json for each of the map's policies, by name. A
 * node that does not answer is a gap. */
json_t *report_count_holds(const struct session *session, struct report *report);

#endif
