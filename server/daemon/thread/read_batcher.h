/* Hands point reads to the block pool in batches. A read from the page cache costs about as much as waking a thread
 * and the loop for it, and replies that complete together share a TLS record. A batch starts when it is full, or at the
 * end of the loop iteration, or, if another is running, when that ends or READ_BATCH_WAIT_US have passed.
 *
 * Reads that wait for the disk must run in parallel instead. A batch is therefore full when it is expected to hold one
 * such read, and it returns its remaining reads after READ_BATCH_WAIT_US. All calls are made on the event loop. */
#ifndef DOMICILE_SERVER_DAEMON_READ_BATCHER_H
#define DOMICILE_SERVER_DAEMON_READ_BATCHER_H

enum { READ_BATCH_MAX = 32, READ_BATCH_WAIT_US = 2000 };

struct event_base;
struct read_batcher;

/* Runs job(job_arg) on a thread that may block, and then done(job_arg) on the event loop. */
typedef void read_batcher_submit_fn(void *arg, void (*job)(void *), void (*done)(void *), void *job_arg);

/* Returns NULL if there is no memory. */
struct read_batcher *read_batcher_new(struct event_base *base, read_batcher_submit_fn *submit, void *arg);
/* Like `submit`, but the job may wait for others. */
void read_batcher_add(struct read_batcher *batcher, void (*job)(void *), void (*done)(void *), void *job_arg);
/* Submits the waiting jobs now. */
void read_batcher_flush(struct read_batcher *batcher);
/* Every job must have completed. Accepts NULL. */
void read_batcher_free(struct read_batcher *batcher);

#endif
