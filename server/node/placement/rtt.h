/* server/rtt.h: round trips between regions, as every node knows them without asking: its own row from liveness pings
 * (replication/liveness.h), the others' rows from what their nodes say. Each node tells its row to the others when it
 * has changed by more than a tenth or a millisecond, at most every RTT_TELL_MS, and every RTT_REPEAT_MS whatever it is:
 * a few bytes a region, over the peer connection, nothing of it in meta's log. What was not repeated for RTT_FRESH_MS
 * is forgotten.
 *
 * Regions are known by their position in the map, which another one's removal changes: so a row names the list that it
 * speaks of, and of one by another list nothing is believed.
 *
 * MESSAGE_ADMIN "rtt": u8 version (2), u64 digest of the regions' names in order, u16 count, then u16 region (its
 * position), u32 microseconds each.
 *
 * One thread: the node's. */
#ifndef DOMICILE_SERVER_RTT_H
#define DOMICILE_SERVER_RTT_H

#include "policy/placement/paths.h"

enum { RTT_TELL_MS = 10000, RTT_REPEAT_MS = 30000, RTT_FRESH_MS = 120000, RTT_MATRIX_MS = 1000 };

struct node;

struct rtt_heard {
	uint32_t us;
	uint64_t from, heard_ns; /* node; 0: nothing */
};
/* The peers that another node last said it does not hear. */
enum { LOST_LINKS_MAX = 8 };
struct lost_links {
	uint64_t node, until_ns;
	uint32_t count; /* Above LOST_LINKS_MAX, all its links count as lost. */
	uint64_t peers[LOST_LINKS_MAX];
};
struct rtt_rows {
	uint64_t map_epoch, regions; /* the list of regions that all here is by: of that map; its digest */
	uint32_t region_count;
	uint32_t told_us[MAP_REGIONS_MAX]; /* our row as last told; LATENCY_UNKNOWN: not */
	uint64_t told_ns;		   /* 0: never */
	struct rtt_heard heard[MAP_REGIONS_MAX][MAP_REGIONS_MAX];
	struct rtt_matrix matrix;
	uint64_t matrix_ns;	  /* when it was put together; 0: never */
	struct rtt_matrix steady; /* `matrix` as of its last significant change. */
	uint64_t steady_version;  /* Increases whenever `steady` changes. */
	bool told_lost;		  /* This node's last report named a lost link. */
	uint32_t lost_count;
	struct lost_links lost[MAP_NODES_MAX];
};

void rtt_tick(struct node *node); /* tells our row if it is time */
/* Ours, by region: the least to any node there that is heard; LATENCY_UNKNOWN: none. */
void rtt_own_row(const struct node *node, uint32_t row_us[MAP_REGIONS_MAX]);
/* What is known now; at most RTT_MATRIX_MS old. Valid until the next call. */
const struct rtt_matrix *rtt_matrix_now(struct node *node);
/* A copy of the matrix that ignores small changes, so that decisions based on it need not be repeated. */
const struct rtt_matrix *rtt_steady(struct node *node, uint64_t *version);
bool rtt_steady_update(struct node *node); /* Returns true if the copy changed. */
/* Whether node `from` has lately reported that it does not hear node `to`. */
bool rtt_link_lost(struct node *node, uint64_t from, uint64_t to);

#endif
