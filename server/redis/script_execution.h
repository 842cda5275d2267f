/* One request's script, through all its runs. Shared by the files of server/redis/script/. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_EXECUTION_H
#define DOMICILE_SERVER_REDIS_SCRIPT_EXECUTION_H

#include "server/redis/redis_internal.h"
#include "server/redis/script/cache.h"
#include "server/redis/script/pool.h"

/* Scripts with more keys are not checked for undeclared ones, and so never overlap others in a pipeline. */
enum { SCRIPT_PIPELINED_KEYS_MAX = 64 };

struct scripts {
	struct script_settings settings;
	struct script_stats stats;
	struct script_pool *pool;
	struct script_cache cache;
};

struct execution {
	struct script_job job;
	struct request *request;
	struct cached_script *script; /* Holds a reference. */
	bool compile_only;	      /* SCRIPT LOAD. */
	bool read_only;
	bool killed;	   /* By SCRIPT KILL. It must not run again. */
	uint32_t database; /* The request's own, which SELECT changes during a run. */
	uint32_t seed;	   /* For math.random. The same in each run, so that a restart needs the same keys. */
	uint32_t runs;
	uint64_t cost_paid; /* Rate-limit tokens, for the most expensive run so far. */

	/* Of the current run: */
	struct request *holder;
	struct writer *reply;
	uint64_t cost;
	int64_t started_us; /* Wall clock. TIME returns it throughout the run. */
	bool used_undeclared_key;
	bool fetching;	     /* Between whole_fetch() and its callback. */
	enum script_end end; /* How the job ended, if that was during a fetch. */
	uint32_t log_count;
	struct script_log_line *log; /* SCRIPT_LOG_LINES_MAX entries, or NULL. Written out after the last run. */
};

/* Becomes request->script_state. Takes over the reference to `script`, also on failure. NULL: no memory. */
struct execution *execution_new(struct request *request, struct cached_script *script) MUST;
void execution_free(struct execution *execution);
/* Starts a run. Returns SCRIPT_RUNNING unless the script was killed. */
enum script_result execution_start(struct execution *execution, struct request *holder, struct writer *reply);

/* calls.c: redis.call(). False as for whole_call(). */
bool execution_call(
	struct execution *execution, const struct bytes *arguments, uint32_t count, struct writer *reply) MUST;
/* calls.c: redis.acl_check_cmd(). Replies 1, 0 or an error. */
void execution_check(struct execution *execution, const struct bytes *arguments, uint32_t count, struct writer *reply);

#endif
