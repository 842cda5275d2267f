/* client/admin.h: what tools need beyond domicile.h: the map itself, administration, RTTs. Not exported from the shared
 * library. Calls are dom_calls like any other; dom_call_value(call, 0) holds the answer's bytes. */
#ifndef DOMICILE_CLIENT_ADMIN_H
#define DOMICILE_CLIENT_ADMIN_H

#include "client/domicile.h"
#include "policy/map/change.h"

enum { ADMIN_ANY_NODE = 0 };

/* The newest map this client can get, encoded (cluster_map_decode). */
DOM_MUST dom_call *client_map(dom_client *client, uint32_t timeout_ms);
DOM_MUST dom_call *client_map_of(dom_client *client, uint64_t node, uint32_t timeout_ms); /* That node's map. */
/* A verb at one node (by id; ADMIN_ANY_NODE: any). Its answer's detail is the value of row 0. */
DOM_MUST dom_call *client_admin(
	dom_client *client, uint64_t node, const char *verb, struct bytes body, uint32_t timeout_ms);
/* A change of the map, sent to meta's leader wherever it is; retried until done or refused. On success version(0) is
 * the id made (operation, node), and row 0's value is the packed new epoch (u64). Refused: message has reason and cure.
 */
DOM_MUST dom_call *client_change(dom_client *client, const struct change *change, uint32_t timeout_ms);
/* What the change would do, asked of meta's leader like a change: on success row 0's value is the encoded map as it
 * would be, its epoch one above the map's that the answer was made from. Refused: as client_change. */
DOM_MUST dom_call *client_plan(dom_client *client, const struct change *change, uint32_t timeout_ms);
/* Another verb for meta's leader that is answered like a change. `repeatable`: applying it twice is harmless. */
DOM_MUST dom_call *client_ask_meta(
	dom_client *client, const char *verb, struct bytes body, bool repeatable, uint32_t timeout_ms);
/* The arguments of dom_feed_create, and one that only administrators need. */
struct feed_settings {
	const char *name;
	dom_bytes prefix;
	unsigned flags;
	uint64_t max_bytes;
	const char *consumer; /* The only principal that may consume it, or NULL. */
};
DOM_MUST dom_call *client_feed_create(
	dom_client *client, const struct feed_settings *settings, const dom_options *options);
/* Like dom_feed_new, but it continues as the consumer that has this generation, unless that is 0. */
DOM_MUST dom_feed *client_feed_resume(dom_client *client, const char *name, uint64_t generation);
enum { OUTAGE_WAIT_MS = 8000 };
/* For callers whose long timeouts are meant for slow work. An erasure, a receipt or a wait for a subject's job then
 * gives up after OUTAGE_WAIT_MS if it needs unreachable or locked nodes. Call it before the first such call. */
void client_limit_outage_wait(dom_client *client);
/* For imports and exports. Time in which a request or its reply is moving over a slow link then does not count towards
 * the timeout. Call it before the first call that needs it. */
void client_wait_for_transfers(dom_client *client);
/* The name in the client's certificate, such as "ops". */
const char *client_certificate_name(const dom_client *client);
/* Measured round trip to a node: a fresh ping. version(0): microseconds. value(0): the struct feature_range of the
 * process that answered. */
DOM_MUST dom_call *client_ping(dom_client *client, uint64_t node, uint32_t timeout_ms);
/* The same for whichever node is at the seed with this index, which is below client_seed_count(). It fails as soon as
 * the connection does. dom_call_served_by() names the node if its requests now take that connection. */
DOM_MUST dom_call *client_ping_seed(dom_client *client, uint32_t index, uint32_t timeout_ms);
uint32_t client_seed_count(const dom_client *client);
/* Where an operation on this key would go from here and why, without sending anything: see client/router.h. */

#endif
