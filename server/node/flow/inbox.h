/* Joins the fragments that one peer sends into messages. A message with a missing fragment is dropped, like any other
 * that a broken connection loses. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_FLOW_INBOX_H
#define DOMICILE_SERVER_NODE_FLOW_INBOX_H

#include "wire/message.h"

/* All zero is empty. */
struct inbox {
	struct inbox_stream {
		uint8_t *data; /* NULL unless a message is incomplete. */
		uint64_t number;
		uint32_t size, total;
		bool has_grown; /* Since the last inbox_drop_stale(). */
	} streams[FRAGMENT_STREAMS];
};

/* Returns the encoding of the message that the fragment completes, or empty bytes. It lies in the fragment, or in
 * *owned, which the caller frees. */
struct bytes inbox_take(struct inbox *inbox, const struct message_fragment *fragment, void **owned);
/* Drops the incomplete messages that have not grown since the last call. */
void inbox_drop_stale(struct inbox *inbox);
void inbox_deinit(struct inbox *inbox);

#endif
