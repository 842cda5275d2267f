/* Copies values between a connection and the client library, one piece at a time, so that the slower side sets the
 * pace. Runs on the event loop. */
#ifndef DOMICILE_SERVER_HTTP_KV_STREAM_H
#define DOMICILE_SERVER_HTTP_KV_STREAM_H

#include "server/http/http_internal.h"

enum { KV_STREAMS_MAX = 32 }; /* Uploads and downloads of large values, per node. */

struct kv_upload;
/* Gets the commit, or the call that failed, and takes it over. `call` is NULL without memory or after a cancellation.
 */
typedef void kv_uploaded_fn(void *arg, dom_call *call);

/* Takes over `upload`, and feeds it the request's body. `uploaded` is called once, later. NULL: out of memory. */
struct kv_upload *kv_upload_start(
	struct http *http, struct visit *visit, dom_upload *upload, kv_uploaded_fn *uploaded, void *arg);
/* The connection has gone. `uploaded` may be called at once. */
void kv_upload_cancel(struct kv_upload *upload);

/* Answers a GET or HEAD with the value, or with the range that it asks for. Takes over `download`, whose first read is
 * `opened`. */
void kv_download_answer(struct http *http, struct visit *visit, struct buffer *key, dom_download *download,
	const dom_call *opened, const char *etag);

/* False: the node has too many streams, and the request was answered. */
bool kv_stream_admit(struct http *http, struct visit *visit);

#endif
