/* EVAL, EVALSHA and SCRIPT. A script runs in a worker process, and its commands run here on the view of the
 * transaction that whole.c commits. See docs/internals/requests.md. Event loop only. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_SCRIPTS_H
#define DOMICILE_SERVER_REDIS_SCRIPT_SCRIPTS_H

#include "server/redis/commands.h"
#include "server/redis/script/stats.h"

struct event_base;
struct scripts;

/* NULL: no memory. */
struct scripts *scripts_new(struct event_base *base, const struct script_settings *settings, uint64_t seed) MUST;
void scripts_free(struct scripts *scripts); /* After all requests. Accepts NULL. */
struct script_stats scripts_stats(const struct scripts *scripts);

/* For the command table. */
script_fn script_eval, script_evalsha, script_eval_ro, script_evalsha_ro, script_admin;
task_fn script_state_free;
bool script_eval_is_alone(const struct caller *caller, const struct bytes *arguments, uint32_t count);
bool script_evalsha_is_alone(const struct caller *caller, const struct bytes *arguments, uint32_t count);

#endif
