/* Builds the member `report` of docs/schema/ResidencyReport.json. */
#ifndef DOMICILE_TOOLS_REPORT_RESIDENCY_H
#define DOMICILE_TOOLS_REPORT_RESIDENCY_H

#include "tools/audit/cmd_audit.h"
#include "tools/report/report.h"

/* The verdict rests on the ledgers and the backup targets. `with_counts` also searches the access logs, to count the
 * customers who were to be moved or erased, and counts the holds. */
json_t *residency_document(struct auditing *auditing, struct report *report, bool with_counts);

#endif
