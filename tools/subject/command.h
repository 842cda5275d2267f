/* What the commands on one subject share. They act as a client. */
#ifndef DOMICILE_TOOLS_SUBJECT_COMMAND_H
#define DOMICILE_TOOLS_SUBJECT_COMMAND_H

#include <jansson.h>

#include "policy/map/subject.h"
#include "tools/cli/form.h"
#include "tools/cli/session.h"

struct subject_command {
	const struct invocation *invocation;
	const char *failure; /* What to say first if it fails. */
	struct session session;
	struct owned_bytes name;
	struct subject subject;
	const struct policy *wanted; /* The POLICY argument, or NULL. */
	dom_call *call;		     /* The latest one. */
	json_t *erasure;	     /* Its state, if the command has asked for it. */
};

/* Connects, and checks the subject's name. Each of these returns an exit code, and the last must always be called. */
int subject_command_begin(struct subject_command *command, const struct invocation *invocation, const char *failure);
/* Takes over the call and waits for it. With `absent_ok`, a subject without a home is no failure. */
int subject_command_finish(struct subject_command *command, dom_call *call, bool absent_ok);
int subject_command_end(struct subject_command *command, int code);

dom_bytes subject_command_name(const struct subject_command *command);

#endif
