/* Takes from the calling process all that Lua does not need, in case a script exploits a bug in the interpreter. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_WORKER_CONFINE_H
#define DOMICILE_SERVER_REDIS_SCRIPT_WORKER_CONFINE_H

#include <stdbool.h>

/* Afterwards the process can use its standard input, manage a bounded amount of non-executable memory, and exit. Other
 * system calls fail with EPERM. False: it is not confined, and must not run scripts. */
bool worker_confine(void);

#endif
