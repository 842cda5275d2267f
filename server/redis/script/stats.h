/* Settings and metrics of Lua scripts: all that the daemon knows of them. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_STATS_H
#define DOMICILE_SERVER_REDIS_SCRIPT_STATS_H

#include <stdbool.h>
#include <stdint.h>

struct script_settings {
	bool disabled;
	bool log;	     /* Whether redis.log() writes to the node's log. */
	uint32_t timeout_ms; /* 0: 5 s. */
};

/* How one run of a script ended. */
enum script_end {
	SCRIPT_END_OK,
	SCRIPT_END_ERROR,     /* Its reply is an error. */
	SCRIPT_END_INVALID,   /* It does not compile. */
	SCRIPT_END_RESTARTED, /* It needs a key that was not read yet. */
	SCRIPT_END_TIME_LIMIT,
	SCRIPT_END_MEMORY_LIMIT,
	SCRIPT_END_SIZE_LIMIT,
	SCRIPT_END_KILLED,
	SCRIPT_END_CRASHED,
	SCRIPT_END_NO_WORKER,
	SCRIPT_ENDS
};
extern const char *const script_end_names[SCRIPT_ENDS];

struct script_stats {
	uint64_t runs[SCRIPT_ENDS];
	uint64_t repeats; /* Runs after a request's first. */
	uint64_t run_ns;
	uint64_t worker_starts;
	uint32_t workers;
	uint64_t cache_bytes;
};

#endif
