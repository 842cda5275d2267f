/* Posts OTLP/HTTP requests with libcurl, one at a time. Each request blocks a thread of its own.
 * Call all functions from one thread. */
#ifndef DOMICILE_SERVER_DAEMON_OTLP_CLIENT_H
#define DOMICILE_SERVER_DAEMON_OTLP_CLIENT_H

#include "base/bytes.h"
#include "server/daemon/server.h"

struct otlp_client;

struct otlp_result {
	long http_status;	 /* 0 if no complete response arrived. */
	const char *error;	 /* NULL if there was a complete response. Valid until the next request. */
	bool retryable;		 /* The same request may succeed later. */
	uint64_t retry_after_s;	 /* From the Retry-After header; 0 if absent. */
	uint64_t rejected_spans; /* From a partial-success response. */
};

/* Validates the trace.* settings and reads their files. Makes no connection. Returns NULL on failure. */
struct otlp_client *otlp_client_new(const struct server_config *config, struct server_failure *failure);
const char *otlp_client_url(const struct otlp_client *client); /* Without credentials, so it may be logged. */
/* Copies the JSON body and starts the request. Returns false if out of memory or threads. */
bool otlp_client_post(struct otlp_client *client, struct bytes body) MUST;
/* Returns true, once, when the request has finished. Never waits. */
bool otlp_client_poll(struct otlp_client *client, struct otlp_result *result) MUST;
/* Cancels a running request and waits for it, about 1 s at most. Accepts NULL. */
void otlp_client_free(struct otlp_client *client);

#endif
