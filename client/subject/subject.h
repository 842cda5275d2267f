/* The dom_subject_* calls. subject.c has the calls on one subject, which client/routing/ carries out, and the
 * accessors; subject/import.c has dom_subject_set_many. */
#ifndef DOMICILE_CLIENT_SUBJECT_H
#define DOMICILE_CLIENT_SUBJECT_H

#include "client/client_internal.h"

struct subject_outcome {
	enum dom_status status;
	const char *message; /* Static, or owned by the call. NULL: the status says it all. */
	char home[POLICY_NAME_MAX];
};

struct subject_call {
	enum dom_subject_state state;
	char destination[POLICY_NAME_MAX];
	struct subject_import *import; /* NULL unless it is dom_subject_set_many. */
	struct alias_lookup *lookup;   /* Owned. NULL unless it reads an alias's index row, and accepts a hint. */
	size_t count;
	struct subject_outcome rows[];
};

/* Gives the call room for `count` results, or refuses it. */
bool subject_call_attach(struct dom_call *call, size_t count);
/* Copies the result of the call's finished operation. */
void subject_call_ended(struct dom_call *call);
void subject_call_free(struct subject_call *subject);
/* Copies "" if the map has no such policy. */
void subject_name_policy(const struct dom_client *client, uint64_t policy, char name[POLICY_NAME_MAX]);

void subject_import_start(struct dom_call *call);
void subject_import_free(struct subject_import *import);

#endif
