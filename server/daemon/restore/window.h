/* Sizes a restore's batches and the bytes that it has in flight. Other clients' requests queue behind those bytes, so
 * the window grows only while writes are not delayed. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_WINDOW_H
#define DOMICILE_SERVER_DAEMON_RESTORE_WINDOW_H

#include <stddef.h>
#include <stdint.h>

struct restore_window {
	size_t batch_bytes;  /* A batch is sent before it exceeds this. */
	size_t bytes;	     /* Limit of unacknowledged bytes. */
	uint64_t fastest_ns; /* Of the writes so far. */
};

/* `rate` is the restore's limit in bytes per second, or 0 for none. */
struct restore_window restore_window_new(uint64_t rate);
void restore_window_sample(struct restore_window *window, size_t batch_bytes, uint64_t took_ns);

#endif
