/* Reading and changing the access table from domctl. Functions that return int have printed their failure and return
 * its exit code. */
#ifndef DOMICILE_TOOLS_ACCESS_EDIT_H
#define DOMICILE_TOOLS_ACCESS_EDIT_H

#include "config/access_draft.h"
#include "tools/cli/session.h"

/* Connects with an admin certificate and puts the table into session->map->access. An auditor gets it without
 * credentials. */
int access_session_open(struct session *session, const struct invocation *invocation);
void access_own_principal(const struct session *session, char name[PRINCIPAL_TEXT_MAX]);

/* Completes and checks a PRINCIPAL argument. A name without a kind is taken as `kind`. */
int access_principal_argument(
	const struct session *session, const char *text, enum principal_kind kind, char name[PRINCIPAL_TEXT_MAX]);
/* Fails if the principal names a region that does not exist, unless the table already has it. */
int access_check_region(const struct session *session, const char *name);

/* Changes a copy of the current table. It is called again if another administrator changes the table first. */
typedef int access_edit_fn(struct session *session, struct access_draft *draft, void *arg);

struct access_outcome {
	bool changed;
	struct change_answer answer;
};
/* Honours --dry-run, and waits briefly until the nodes and backup targets have the change. `failure` is the headline of
 * an error. Afterwards session->map is the map from before the change. */
int access_edit(
	struct session *session, const char *failure, access_edit_fn *edit, void *arg, struct access_outcome *outcome);
/* Prints a ChangeResult. */
int access_report(struct session *session, const char *what, const struct access_outcome *outcome);

#endif
