/* The two clock readings that accompany every event given to a node or a replica. */
#ifndef DOMICILE_SERVER_NODE_TIME_H
#define DOMICILE_SERVER_NODE_TIME_H

#include <stdint.h>

struct node_time {
	uint64_t now_ns;  /* CLOCK_BOOTTIME; never decreases. */
	uint64_t wall_us; /* Time since the Unix epoch; may step in either direction. */
};

#endif
