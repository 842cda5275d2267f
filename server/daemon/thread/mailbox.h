/* A one-way queue between two event loops. What the sender adds during an iteration of its loop is passed on as one
 * batch, with one lock and at most one wake-up. Items arrive in order. The mailbox never allocates or frees them. */
#ifndef DOMICILE_SERVER_DAEMON_MAILBOX_H
#define DOMICILE_SERVER_DAEMON_MAILBOX_H

#include "base/list.h"
#include "base/status.h"

struct event_base;
struct mailbox;

/* Runs on the receiver's loop. It takes over the items and need not unlink them. */
typedef void mailbox_receive_fn(void *arg, struct list *batch);

/* Neither loop may be running on another thread. Returns NULL on failure. */
struct mailbox *mailbox_new(
	struct event_base *sender, struct event_base *receiver, mailbox_receive_fn *receive, void *arg) MUST;
/* On the sender's thread. */
void mailbox_add(struct mailbox *mailbox, struct list *item);
/* On the sender's thread. Passes the batch on now instead of at the end of the iteration. */
void mailbox_flush(struct mailbox *mailbox);
/* Neither loop may be running on another thread. Calls the receiver with all undelivered items. */
void mailbox_deliver(struct mailbox *mailbox);
/* Neither loop may be running on another thread. Moves undelivered items to `rest`. Accepts NULL. */
void mailbox_free(struct mailbox *mailbox, struct list *rest);

#endif
