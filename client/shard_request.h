/* An internal call that sends one request, not a write, to a given shard, and keeps the reply as it came. It does not
 * count towards in_flight_max. Runs on the loop. */
#ifndef DOMICILE_CLIENT_SHARD_REQUEST_H
#define DOMICILE_CLIENT_SHARD_REQUEST_H

#include "client/client_internal.h"

struct shard_answer {
	struct operation_action finished;
	struct message_reply reply; /* If it was answered: status, more, map_epoch and detail. */
};

/* Starts it for the actor of `parent`, and copies the spec's bytes. When it has ended, see its `answer`. NULL: no
 * memory. */
dom_call *shard_request_start(const struct dom_call *parent, const struct operation_spec *spec);

#endif
