/* What the client library's calls are to the product's state machines: requests, verbs and maps that end with one
 * result. Callers and their calls last until the end of the run. One run at a time. */
#ifndef DOMICILE_TESTS_SIM_CALLER_H
#define DOMICILE_TESTS_SIM_CALLER_H

#include "client/restore/restore.h"
#include "tests/sim/sim_client.h"

enum { CALLER_CLIENT = 10000 }; /* Their numbers on the network start here. */

struct caller {
	struct client_process client;
	bool is_everywhere; /* Each verb is sent from its node's region, so that no partition hides the node. */
	struct list calls;
	unsigned running; /* Requests. */
};

struct sim_call {
	/* The owner may set these. `wake` runs in an event of its own after the call has ended. */
	event_fn *wake;
	void *arg;
	bool held; /* A request is not sent until caller_release() clears this. */

	bool ended;
	enum status status;
	char message[ROUTER_WHY_MAX];
	struct buffer *value; /* Or NULL. */
	uint64_t version, expires_us;
	uint64_t home; /* As from client_restore_home(). */
	bool large, locked, yields;

	struct caller *caller;
	struct list link;
	uint64_t number, deadline_ns;
	struct buffer *key, *body;
	/* Of a verb or a map. */
	unsigned slot;
	const char *verb; /* NULL for a map. */
	/* Of a request. */
	bool is_request, started, hides_value;
	uint64_t restore_ticket;
	struct operation_spec spec;
	char guard[POLICY_NAME_MAX], home_name[POLICY_NAME_MAX];
};

/* A process in that region. `who` is NULL for a client of the region. A restorer sends requests of a restore. */
struct caller *caller_new(struct world *world, unsigned region, const struct peer_identity *who, bool restorer);
void callers_free(void); /* After world_free(). */

/* These copy their arguments, but for `verb`. No call starts before the next event. */
struct sim_call *caller_request(struct caller *caller, const struct operation_spec *spec);
struct sim_call *caller_restore(struct caller *caller, const struct restore_call *request);
struct sim_call *caller_ask(
	struct caller *caller, uint64_t node, const char *verb, struct bytes body, uint32_t timeout_ms);
struct sim_call *caller_fetch_map(struct caller *caller, uint64_t node, uint32_t timeout_ms);
void caller_release(struct caller *caller, const void *arg); /* The held requests with that `arg`. */

/* Runs the world until the call ends or the world fails. */
enum status sim_call_wait(struct sim_call *call);
void sim_call_free(struct sim_call *call); /* Accepts NULL. A request must have ended, unless the world has failed. */

/* For the world, as in sim_client.h. */
void callers_replied(unsigned client, const struct message *message);
void callers_lost(unsigned client, unsigned slot, uint64_t undelivered);

#endif
