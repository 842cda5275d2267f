/* The child processes that run Lua, and the queue of jobs that wait for one. A script cannot block the event loop or
 * reach the node's memory, and SIGKILL stops it even inside a C function. A process serves one principal for its whole
 * life, so even a script that took it over would see no other principal's data. Event loop only. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_POOL_H
#define DOMICILE_SERVER_REDIS_SCRIPT_POOL_H

#include "base/list.h"
#include "server/redis/script/protocol.h"
#include "server/redis/script/stats.h"

struct event_base;
struct script_job;
struct script_pool;
struct script_worker;

enum { SCRIPT_JOBS_MAX = 8, SCRIPT_JOBS_PER_PRINCIPAL_MAX = 4, SCRIPT_WORKERS_MAX = 32 };

enum script_call_result {
	SCRIPT_CALL_ANSWERED,
	SCRIPT_CALL_CANCEL, /* Ends the job as SCRIPT_END_RESTARTED. */
	SCRIPT_CALL_PAUSE   /* The handler is called again after script_job_resume(). The time limit keeps running. */
};

/* None of these is called from within a function below. */
struct script_job_handlers {
	void (*write_start)(struct script_job *job, struct writer *message); /* RUN or COMPILE. */
	/* Answers CALL, or CHECK if `check_only`. */
	enum script_call_result (*call)(struct script_job *job, const struct bytes *arguments, uint32_t count,
		bool check_only, struct writer *reply);
	void (*log)(struct script_job *job, int64_t level, struct bytes text);
	/* May free the job or submit it again. `reply` is set for OK, ERROR and INVALID. */
	void (*end)(struct script_job *job, enum script_end end, struct bytes reply);
};

struct script_job {
	const struct script_job_handlers *handlers;
	const char *principal;
	uint64_t spent_ns; /* Counts against the time limit. The pool adds to it; the owner may reset it. */

	/* The pool's: */
	struct list waiting;
	struct script_worker *worker; /* NULL unless it is running. */
	uint64_t submitted_ns;
};

/* Updates `stats` for as long as it lives. NULL: no memory. */
struct script_pool *script_pool_new(struct event_base *base, uint64_t time_limit_ns, struct script_stats *stats) MUST;
void script_pool_free(struct script_pool *pool); /* After its jobs have ended or were cancelled. Accepts NULL. */

void script_job_init(struct script_job *job, const struct script_job_handlers *handlers, const char *principal);
void script_pool_submit(struct script_pool *pool, struct script_job *job);
void script_job_resume(struct script_job *job); /* Also from within the handler that is about to pause it. */
void script_job_cancel(struct script_job *job); /* No handler is called afterwards. Harmless if it has ended. */
/* Makes the principal's running jobs end soon, as SCRIPT_END_KILLED. False if there is none. */
bool script_pool_kill(struct script_pool *pool, const char *principal);

#endif
