/* Starts and reaps worker processes. A worker is this program, executed anew, so it holds none of the node's memory. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_PROCESS_H
#define DOMICILE_SERVER_REDIS_SCRIPT_PROCESS_H

#include <stdbool.h>
#include <sys/types.h>

/* Returns 0 or an errno. `*fd` is a non-blocking socket to the worker's standard input. */
int script_process_start(pid_t *pid, int *fd);
/* False if it has not exited yet and `wait` is false. */
bool script_process_reap(pid_t pid, bool wait);

#endif
