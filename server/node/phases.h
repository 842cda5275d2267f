/* Divides the time that a request has spent in this node among the things that it waited for. No clock or state. */
#ifndef DOMICILE_SERVER_NODE_PHASES_H
#define DOMICILE_SERVER_NODE_PHASES_H

#include <stdint.h>

struct write_times;

enum phase {
	PHASE_QUEUE,	 /* a write: until it was given to the log, or to the leader */
	PHASE_FORWARD,	 /* to the leader and back: a write into this replica's log, a read with how far it must wait */
	PHASE_JOURNAL,	 /* this node's disk */
	PHASE_REPLICATE, /* the other copies that the policy wants */
	PHASE_HOLD,	 /* a read: a write of its key was under way */
	PHASE_APPLY,	 /* a write: committed, and not yet in the engine */
	PHASE_READ,	 /* the value */
	PHASES
};
/* All times are microseconds since the request arrived. Zeroed memory is one that has not waited yet. */
struct phases {
	uint32_t us[PHASES];
	uint8_t last; /* of a write: enum phase, of what is not told by `us` */
};
uint32_t phases_total(const uint32_t us[PHASES]);
/* What has passed since the last call, until upto_us, was that. */
void phases_upto(struct phases *phases, enum phase phase, uint64_t upto_us);
void phases_of_write(struct phases *phases, const struct write_times *times, uint64_t arrived_ns);
const char *phase_name(enum phase phase);

#endif
