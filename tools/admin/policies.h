/* tools/policies.h: policies as files, for the policy verbs and the demo. */
#ifndef DOMICILE_TOOLS_POLICIES_H
#define DOMICILE_TOOLS_POLICIES_H

#include "config/policy_file.h"
#include "tools/cli/session.h"

/* Prints what is wrong with the file; the exit code. */
int policies_load(const struct invocation *invocation, const char *path, struct policy_file *file);
int policies_apply(struct session *session, const struct policy_file *file, struct change_answer *answer);
bool policies_in_force(const struct cluster_map *map, const char *name); /* No shard has yet to adopt a change. */
/* If the command is to wait, waits until every shard has adopted the current version of the policy. */
int policies_await(struct session *session, const char *name);
/* Asks meta whether it would accept a file that has passed rules_check_file(). Prints only a refusal. */
int policies_check(struct session *session, const struct policy_file *file);
/* The rules that it had at that epoch. Prints what is wrong; the exit code. */
int policies_as_of(const struct session *session, const char *name, const char *epoch_text, struct policy *rules);

#endif
