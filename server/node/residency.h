/* The residency check: may a policy's data be at a place, for a given use? Every path on which keys, values or access
 * records leave a node asks here, about the attested place of the other side. server/README.md lists the paths.
 *
 * A new path calls one of the residency_allows*() functions, or a function here that does; `make check-layers` rejects
 * any other use of a policy's selectors in server/. Those functions only read their arguments, so any thread may call
 * them. The others run on the event loop, and count their refusals. */
#ifndef DOMICILE_SERVER_NODE_COMPLIANCE_RESIDENCY_H
#define DOMICILE_SERVER_NODE_COMPLIANCE_RESIDENCY_H

#include "policy/map/map.h"
#include "wire/message.h"

struct hosted;
struct node;

/* For each replica: the result of residency_evacuates(), and the map and membership for which it holds. */
struct evacuation {
	uint64_t epoch, index, term;
	bool needed;
	bool evicted; /* This node may not store the policy. */
};

/* Uses can be combined; the policy must then allow all of them. */
enum residency_use {
	RESIDENCY_STORE = 1 << 0,   /* store_in and never_in. For a disk, see residency_allows_disk(). */
	RESIDENCY_WITNESS = 1 << 1, /* witness_in */
	RESIDENCY_READ = 1 << 2,    /* read_from */
	RESIDENCY_WRITE = 1 << 3,   /* write_from */
	RESIDENCY_RELAY = 1 << 4,   /* transit */
};

bool residency_allows_site(const struct policy *policy, const struct site *site, unsigned uses);
/* Whether the policy's data may rest on the disk of a node at `site`: RESIDENCY_STORE, and `encrypted`. For this node,
 * `encrypts` comes from node_encrypts(), never from the map. False if `policy` is NULL. */
bool residency_allows_disk(const struct policy *policy, const struct site *site, bool encrypts);
/* False if `policy` is NULL, or the place is in no region of the map. */
bool residency_allows(
	const struct cluster_map *map, const struct policy *policy, const struct place *place, unsigned uses);
/* For a node that connects as a client. The map must have an unfenced node at the place of its certificate. */
bool residency_allows_gateway(
	const struct cluster_map *map, const struct policy *policy, const struct place *place, unsigned uses);
/* Whether the map has the node, unfenced and allowed to store the policy. */
bool residency_allows_peer(const struct cluster_map *map, uint64_t policy, uint64_t node);
/* Whether the policy's rows and access records may be written to the backup target. */
bool residency_allows_target(const struct cluster_map *map, uint64_t policy, uint64_t target);

/* Whether a message of the replica's group may go to, or come from, the node `peer`. */
bool residency_send(struct node *node, struct hosted *hosted, uint64_t peer, const struct message *message);
bool residency_receive(struct node *node, struct hosted *hosted, uint64_t peer, const struct message *message);
/* Whether the policy's permitted voters are too few to commit, so that the group must be led out of its places. */
bool residency_evacuates(const struct node *node, struct hosted *hosted);
/* Whether new data must wait, because it would reach a forbidden place: the group evacuates, or this node leads from
 * such a place. */
bool residency_pauses_writes(const struct node *node, struct hosted *hosted);
/* Whether rows may move to a shard of `policy` on the node `peer`. */
bool residency_adopt_send(struct node *node, uint64_t policy, uint64_t peer);
/* Whether rows may move to a shard of `policy` on this node. `checked` is the result of the caller's own checks. */
bool residency_adopt_receive(struct node *node, uint64_t policy, enum status checked);
/* Whether this node may have a copy, or a witness. */
bool residency_hold(struct node *node, uint64_t policy, bool witness);
/* Whether an unfenced node at this place may restore keys of the policy, whatever read_from and write_from say. */
bool residency_restorer(const struct node *node, const struct policy *policy, const struct place *place);
/* Whether a client at this place may read or write the policy's keys, and as a gateway also relay them. With a NULL
 * `why`, a refusal is neither explained nor counted. */
bool residency_reader(struct node *node, const struct policy *policy, const struct place *place, bool gateway,
	bool write, char *why, size_t why_size);

#endif
