/* Timestamps of the stages of one write. The replica records them; the slow log and traces read them. */
#ifndef DOMICILE_SERVER_WRITE_TIMES_H
#define DOMICILE_SERVER_WRITE_TIMES_H

#include <stdint.h>

/* How far a write has come, and when, on the driver's clock; 0: it has not, or not here. */
enum write_stage {
	WRITE_HANDED,  /* it left the queue: to the log, or to the leader */
	WRITE_LOGGED,  /* in this replica's log */
	WRITE_DURABLE, /* on its disk */
	WRITE_COMMITTED,
	WRITE_STAGES
};
struct write_times {
	uint64_t ns[WRITE_STAGES];
};

#endif
