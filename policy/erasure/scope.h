/* Works out from the map which policies, shards and nodes may hold the bytes of deleted keys. The map does not list
 * former replicas, so every node counts that the policy allows now or once allowed. Clients plan a request with these
 * functions and nodes check it with them. Pure. */
#ifndef DOMICILE_POLICY_ERASE_SCOPE_H
#define DOMICILE_POLICY_ERASE_SCOPE_H

#include "policy/erasure/request.h"

struct erase_target {
	uint8_t kind;		/* ERASE_KEY matches `name` exactly; other kinds treat it as a prefix. */
	struct bytes name;	/* Never copied into the request. */
	struct bytes shard_key; /* Selects one shard per policy; empty selects all. */
	bool has_aliases;	/* A node has said that the cluster has some, which a client's map does not show. */
	bool no_receipt;	/* The erasure only has to start, which needs none of the nodes in lost_changes.h. */
	uint64_t now_us;	/* Unix time, by which the sources of forgotten rebinds expire. 0: none has. */
	uint32_t policy_count;
	uint64_t policies[ERASE_POLICIES_MAX];
};
bool erase_target_add(struct erase_target *target, uint64_t policy) MUST; /* False if there are too many. */

/* Fills in all of the request but the name's digest and the requester. It borrows from the map. TOO_LARGE: more than
 * ERASE_POLICIES_MAX policies are involved. The sources of forgotten rebinds are added only while they fit. */
enum status erase_plan(
	const struct cluster_map *map, const struct erase_target *target, struct erase_request *request) MUST;
/* Whether confirmations of `request` still suffice, given a plan made with a newer map. */
bool erase_plan_covers(const struct erase_request *request, const struct erase_request *newer);
/* Whether the request lists every node that this map requires, and names policies and nodes as the map does. */
bool erase_request_matches(const struct cluster_map *map, const struct erase_request *request);
const struct erase_policy *erase_request_policy(const struct erase_request *request, uint64_t policy);
const struct erase_node *erase_request_node(const struct erase_request *request, uint64_t node);
/* The first of the request's policies that is waiting for its nodes, or NULL. */
const struct policy *erase_unplaced_policy(const struct cluster_map *map, const struct erase_request *request);
/* Whether keys that `policy` has or had may have been rebound to or from `other`. */
bool erase_rebind_links(const struct cluster_map *map, uint64_t policy, uint64_t other);
/* Sets allowed[i] for each policy of the request that is a home in the same subject binding as a writable one, and in
 * the erasure of a subject for that binding's directory. */
void erase_allow_homes(
	const struct cluster_map *map, const struct erase_request *request, const bool writable[], bool allowed[]);

/* The shards that a request names, and those linked to them by splits and merges. */
struct erase_shards {
	bool all; /* The map may have forgotten a link, so every shard of the policies counts. */
	uint32_t count;
	uint64_t ids[ERASE_POLICIES_MAX + MAP_OPERATIONS_MAX];
};
void erase_shards_of(const struct cluster_map *map, const struct erase_request *request, struct erase_shards *shards);
bool erase_covers_shard(
	const struct erase_request *request, const struct erase_shards *shards, uint64_t policy, uint64_t shard);
/* A running move, up to request->last_move, that may still copy or remove the name in this shard; 0 if there is none.
 * The name begins with `known`. */
uint64_t erase_awaited_move(const struct cluster_map *map, const struct erase_request *request, struct bytes known,
	uint64_t policy, uint64_t shard);

static inline bool erase_is_of_keys(uint8_t kind)
{
	return kind == ERASE_KEY || kind == ERASE_PREFIX;
}
/* The subject binding of the name, or NULL if it has none or the query lacks the subject's hash. */
const struct map_binding *erase_query_binding(const struct cluster_map *map, const struct erase_query *query);
/* AL10: whether the request erases a subject, and leaves out directory shards that may have its aliases' index rows. */
bool erase_lacks_index(
	const struct cluster_map *map, const struct erase_request *request, const struct erase_query *query);
/* Until when the request lacks a policy that a forgotten rebind may have taken the name from; 0 if it omits none. The
 * request of an older client can, and so can one that is full. */
uint64_t erase_lacks_source_until(
	const struct cluster_map *map, const struct erase_request *request, const struct erase_query *query);
/* Whether the policy is the directory of the name's subject, and cannot have had its keys. */
bool erase_is_only_directory(const struct cluster_map *map, const struct erase_query *query, uint64_t policy);
/* Whether `known` is the whole key or prefix of the request. */
bool erase_is_named(const struct cluster_map *map, const struct erase_request *request, struct bytes known);

#endif
