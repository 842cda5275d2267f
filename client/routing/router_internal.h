/* client/router_internal.h: the router's memory, which three files share: router.c (where a key may go), reach.c (how
 * far the nodes are, and whom to ping), patience.c (how long an answer is awaited). */
#ifndef DOMICILE_CLIENT_ROUTER_INTERNAL_H
#define DOMICILE_CLIENT_ROUTER_INTERNAL_H

#include "client/routing/downlink.h"
#include "client/routing/patience.h"
#include "client/routing/router.h"
#include "client/routing/stall.h"

enum { /* budgets, thousandths */
	RETRY_MAX = 100 * 1000,
	HEDGE_MAX = 10 * 1000,
};

enum { SUBJECT_SLOTS_BUILT_IN = 16 };

/* A replica that has refused strong reads, and has answered none since. */
struct refuser {
	uint64_t node;		    /* 0: none. */
	uint64_t first_ns, last_ns; /* Of its refusals. */
};

struct route {			  /* beside the shard of the same position */
	uint64_t leader;	  /* node; 0: unknown */
	uint64_t direct_until_ns; /* writes go to the leader first: a replica has just refused to be their origin */
	uint64_t silent_until_ns; /* Until then, optional questions to this owned home are skipped. 0: it answers. */
	uint64_t recheck_ns;	  /* While it is silent: when to ask it again in the background. */
	uint64_t ahead_us;	  /* How far the shard's time is ahead of the router's clock. */
	struct stalls stalls;
	struct refuser refuser;
	uint16_t compliant; /* bit i: the place of replicas[i]'s node may hold the shard's keys */
};
struct access {		  /* beside the policy of the same position */
	bool read, write; /* from our place */
	bool relay;	  /* through it; true unless we are a gateway */
};
struct router_node { /* beside the node of the same position */
	/* Copied from the map, whose entries take kilobytes, so that a request finds its nodes in a few cache lines. */
	uint64_t id;
	uint32_t region;
	uint32_t rtt_us;   /* smoothed; 0: not measured */
	uint32_t guess_us; /* by the map */
	uint32_t losses;   /* in a row */
	bool on_trial;	   /* suspect, and one operation tries it */
	uint64_t suspect_until_ns;
	uint64_t wanted_ns;	       /* when an operation last had it among its first candidates; 0: never */
	uint64_t probed_ns;	       /* when it was last to be pinged; 0: never */
	struct quantile reads, writes; /* what answers took */
};
struct half { /* a map and what was computed from it */
	struct cluster_map *map;
	struct route *routes;
	struct access *access;
	struct router_node *nodes;
	uint32_t region;     /* ours, its position; region_count: the map does not have it */
	uint32_t node_count; /* Equals map->node_count. */
	uint64_t epoch;	     /* Equals map->epoch. */
};
struct router {
	struct place place; /* "": none */
	bool gateway;
	uint64_t restore_version; /* See router_set_restore(). */
	bool has_clock;
	bool clock_set_back;	  /* A shard has done so. Until then every route's ahead_us is 0. */
	uint64_t clock_offset_us; /* See router_set_clock(). Modulo 2^64. */
	struct half in_use, spare;
	signature_check_fn *check_signature; /* NULL: maps are not verified. */
	uint32_t retries, hedges;	     /* budgets, thousandths */
	uint64_t failed_ns;		     /* When a request to any shard last failed; 0 if none has. */
	uint64_t only_policy; /* Of all requests so far; 0 before the first, UINT64_MAX if they differ. */
	struct stall_checks stall_checks;
	struct downlink downlink;
	struct subject_cache subjects;
	uint64_t subject_slots[SUBJECT_CACHE_SIZE(SUBJECT_SLOTS_BUILT_IN) / sizeof(uint64_t)];
};

/* Replicas in the order in which they are tried; nodes in that of their distance. */
struct candidate {
	uint64_t node;
	bool suspect, leads;
	uint32_t rtt_us;
};
void candidates_insert(struct candidate at[], unsigned count, struct candidate new);

/* NULL if the map does not have the node. */
static inline struct router_node *router_node_of(const struct router *router, uint64_t id)
{
	enum { LINEAR_MAX = 16 };
	const struct half *half = &router->in_use;

	if (half->node_count > LINEAR_MAX) {
		const struct map_node *node = map_node_find(half->map, id);
		return node ? &half->nodes[node - half->map->nodes] : NULL;
	}
	for (uint32_t i = 0; i < half->node_count; i++)
		if (half->nodes[i].id == id)
			return &half->nodes[i];
	return NULL;
}

/* The measured round trip, or else an estimate from the node's region. */
uint32_t router_node_rtt_us(const struct router *router, const struct router_node *node);
uint32_t router_guess_us(const struct router *router, const struct half *half, const struct map_node *node);
struct route *router_route_of(const struct router *router, uint64_t shard); /* likewise */

#endif
