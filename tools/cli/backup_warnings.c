/* See backup_warnings.h. */
#include "tools/cli/backup_warnings.h"

#include <stdio.h>

#include "client/view/backup_findings.h"
#include "client/view/json.h"
#include "tools/cli/errors.h"

void backup_warn_of_setup(struct session *session, uint64_t epoch)
{
	if (session->invocation->quiet || session->invocation->dry_run ||
		session_refresh_upto(session, epoch) != EXIT_OK)
		return;
	json_t *items = json_array();

	backup_findings_of_setup(session->map, items);
	for (size_t i = 0; i < json_array_size(items); i++)
		fprintf(stderr, "warning: %s; %s\n", field_text(json_array_get(items, i), "what"),
			field_text(json_array_get(items, i), "do"));
	json_decref(items);
}
