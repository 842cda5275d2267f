/* The part of a customer's report that is read as a client: the home, the keys and the aliases. The nodes apply the
 * client's rights and place, and log the reads, as they do for an export. */
#ifndef DOMICILE_TOOLS_REPORT_SUBJECT_DATA_H
#define DOMICILE_TOOLS_REPORT_SUBJECT_DATA_H

#include "policy/erasure/state.h"
#include "tools/cli/session.h"
#include "tools/report/report.h"

/* Adds the members `home`, `erasure`, `keys`, `aliases`, `holds` and `deferred_erasures` of
 * docs/schema/SubjectReport.json. With --no-values, a missing certificate or right leaves a member null and adds a gap.
 * If the subject has no home, *erasure gets what the nodes know; otherwise it stays as it is. Returns an exit code. */
int subject_data_read(const struct invocation *invocation, struct bytes name, json_t *document, struct report *report,
	struct erase_state *erasure);

#endif
