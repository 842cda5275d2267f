/* Sizes a restore's batches and the bytes that it has in flight. Other clients' requests queue behind those bytes, so
 * the window grows only while writes are not delayed. While nearby nodes have other traffic, the restore sends a burst
 * of about one batch, waits for it, and then pauses, so that most other requests meet no batch at all. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_WINDOW_H
#define DOMICILE_SERVER_DAEMON_RESTORE_WINDOW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct restore_window {
	size_t batch_bytes;  /* A batch is sent before it exceeds this. */
	size_t bytes;	     /* Limit of unacknowledged bytes. */
	uint64_t fastest_ns; /* Of the writes so far. */
	uint64_t shared_ns;  /* When a node last reported other traffic; 0 if none has. */
	uint64_t burst_ns;   /* When the current burst became complete; 0 while there is room in it. */
	uint64_t resume_ns;  /* When the pause after that burst ends; 0 until it begins. */
};

/* `rate` is the restore's limit in bytes per second, or 0 for none. */
struct restore_window restore_window_new(uint64_t rate);
void restore_window_sample(struct restore_window *window, size_t batch_bytes, uint64_t took_ns);
/* A batch was sent, and so many bytes and rows are now in flight. That may complete a burst. */
void restore_window_sent(struct restore_window *window, size_t bytes, size_t rows, uint64_t now_ns);
/* Call it once a complete burst is answered. True until resume_ns, after which the next burst begins. */
bool restore_window_pauses(struct restore_window *window, uint64_t now_ns);

#endif
