/* What uploads and downloads share: a key with its options, and a window of requests that outlive the call that started
 * them. Only the reference count is used off the loop. */
#ifndef DOMICILE_CLIENT_STREAM_H
#define DOMICILE_CLIENT_STREAM_H

#include "client/composite.h"
#include "client/routing/large/stream_pace.h"

struct stream_request {
	struct stream *stream;
	dom_call *call;
	uint64_t sent_ns, ended_ns;
	uint8_t attempts;
	bool ended; /* Its callback has run. */
};

/* The first member of a struct from calloc(), which the last reference frees. */
struct stream {
	_Atomic uint32_t refs; /* The caller's, one per call, and one per request in flight. */
	void (*release)(struct stream *stream);
	dom_client *client;
	struct bytes key;	    /* Empty if the caller's was too long. */
	const char *key_flaw;	    /* Why the key is refused, or NULL. */
	enum dom_status key_status; /* With `key_flaw`. */
	dom_options options;	    /* Its strings and actor are copies. */
	struct dom_actor actor;
	struct stream_request requests[STREAM_WINDOW_MAX]; /* A ring, oldest first. */
	uint32_t first, count;
	struct stream_pace pace;
	struct dom_call *waiter; /* A reference to the call that the next completion wakes, or NULL. */
};

/* The state of a call of a stream. */
struct stream_call {
	struct composite composite;
	struct stream *stream;
	uint64_t offset, length; /* Bytes of the value. */
	uint64_t number;	 /* Of a download's read. */
};

/* False: out of memory; the stream must still be released with stream_unref(). */
bool stream_init(struct stream *stream, dom_client *client, dom_bytes key, const dom_options *options) MUST;
void stream_unref(struct stream *stream);
/* Submits a call whose `value` is a copy of `data`. NULL: out of memory. */
dom_call *stream_submit(struct stream *stream, enum operation operation, struct bytes data, struct stream_call state);

/* An unsubmitted request, or NULL without memory. */
dom_call *stream_request_new(const struct stream *stream, enum operation operation, struct bytes key,
	struct bytes value, const dom_options *options);
/* Whether a chunk may be requested now. */
bool stream_has_room(const struct stream *stream);
/* Submits it at the end of the window. False: `parent` has ended, so its step must return. */
bool stream_push(struct stream *stream, struct dom_call *parent, dom_call *request) MUST;
/* The same in place of the oldest request, which has ended. */
bool stream_retry(struct stream *stream, struct dom_call *parent, dom_call *request) MUST;
/* The oldest request if it has ended, otherwise NULL. */
struct stream_request *stream_oldest_ended(struct stream *stream);
void stream_pop(struct stream *stream);
/* Runs the call's step again when a request ends or, if the window is empty, when the pause does. */
void stream_wait(struct stream *stream, struct dom_call *call);
/* Ends `call` with the status, message and version of a request. */
void stream_end_like(struct dom_call *call, const dom_call *request);

#endif
