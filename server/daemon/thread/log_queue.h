/* Decouples logging from stderr, which may be a full pipe, a stopped terminal or a hung file system.
 *
 * Lines wait in a bounded queue for a writer thread. A full queue drops its oldest lines, so the reason for a fatal
 * exit is always kept. There is one queue per process, and any thread may use it. */
#ifndef DOMICILE_SERVER_DAEMON_LOG_QUEUE_H
#define DOMICILE_SERVER_DAEMON_LOG_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

enum { LOG_QUEUE_BYTES = 256 << 10 };

/* Starts the writer and routes base/log.h through the queue. Returns false if the thread cannot be created. */
bool log_queue_start(void) MUST;
/* Queues one line of at most LOG_LINE_MAX bytes, including its final newline. */
void log_queue_push(const char *line, size_t size);
/* Waits up to 2 s for the queue to empty. Call it before exiting. Async-signal-safe. */
void log_queue_flush(void);
uint64_t log_queue_dropped(void); /* Lines lost to a full queue or a write error since the start. */
bool log_queue_blocked(void);	  /* True if no write has succeeded since the last line was lost. */

#endif
