/* Meta refuses a change of policies or bindings while one of their shards is split or merged. An operator cannot
 * foresee the autopilot's operations, so domctl waits for those and sends the change again. A refused change has had no
 * effect, and meta validates the repeated one anew. */
#ifndef DOMICILE_TOOLS_CLI_AUTOPILOT_WAIT_H
#define DOMICILE_TOOLS_CLI_AUTOPILOT_WAIT_H

#include "tools/cli/session.h"

/* Sends the change and returns the finished call of the last attempt, or NULL: then *code is the exit code of an error
 * that has been printed. May refresh session->map. */
dom_call *autopilot_wait_and_change(struct session *session, const struct change *change, int *code);
/* By the recent decisions, which the map keeps. */
bool started_by_autopilot(const struct cluster_map *map, uint64_t operation);

#endif
