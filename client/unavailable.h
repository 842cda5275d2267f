/* Adds the region that a failed call waited for to its message. The evidence is the state of this client's connections,
 * because a node that is only waiting for its quorum still answers pings. Runs on the client's loop. */
#ifndef DOMICILE_CLIENT_UNAVAILABLE_H
#define DOMICILE_CLIENT_UNAVAILABLE_H

#include "client/client_internal.h"
#include "policy/map/outage.h"

/* Whether the status says that nodes or their quorum were missing. */
bool unavailable_status(enum status status);
/* Appends "; " and the phrase of outage_describe() to `message`, which has MESSAGE_SIZE bytes. */
void unavailable_explain(struct dom_client *client, struct outage_group group, char message[MESSAGE_SIZE]);
/* Whether this client finds too many of the shard's voters unreachable. */
bool unavailable_lacks_quorum(struct dom_client *client, const struct map_shard *shard);
/* Ends the call, and says why, if the client has no cluster map. False: it has one. */
bool unavailable_end_without_map(struct dom_call *call) MUST;
/* Remembers the node if its reply says that the policy is locked there. */
void unavailable_note_reply(struct run *run, uint64_t node, const struct message_reply *reply);
/* Takes the answer to the SLOT_LOCK ping that unavailable_limit_wait() sends to a move's destination. */
void unavailable_note_lock(struct run *run, uint64_t node, const struct message_reply *reply);
/* The same as unavailable_explain() for an operation that has finished with `status`, in its own text. */
void unavailable_explain_run(struct run *run, enum status status);
/* After client_limit_outage_wait(), and for the Redis and HTTP ports, whose callers cannot choose a timeout. */
bool unavailable_limits_wait(const struct dom_client *client);
/* Moves the deadline of a wait for a subject's job to now, if that limit is reached. Call it just
 * before operation_expired(). */
void unavailable_limit_wait(struct run *run, uint64_t now_ns);

#endif
