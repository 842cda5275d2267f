/* Bounds the bytes that an import has in flight by what the cluster completes. It thus follows whatever is slowest: the
 * client's link, the links between the nodes, or their disks. The import numbers its work, and finishes it in order. */
#ifndef DOMICILE_TOOLS_TRANSFER_IMPORT_PACE_H
#define DOMICILE_TOOLS_TRANSFER_IMPORT_PACE_H

#include "base/flow_window.h"
#include "client/domicile.h"

struct import_pace {
	struct flow_window window;
	uint64_t completed_ns; /* When work last succeeded; 0: never. */
	/* One measurement runs at a time: how long it takes to finish all that was in flight at its start. */
	uint64_t probe_ns; /* 0: none is running. */
	uint64_t probe_number, probe_bytes;
};

void import_pace_init(struct import_pace *pace, uint32_t timeout_ms, uint64_t bytes_max);
/* The import is about to wait. `bytes` are in flight, in the work up to number `newest`. */
void import_pace_waits(struct import_pace *pace, uint64_t newest, uint64_t bytes);
void import_pace_finished(struct import_pace *pace, uint64_t number, bool succeeded);
/* Whether a request ended without effect only because it waited behind others, so that it deserves another timeout. */
bool import_pace_was_crowded_out(const struct import_pace *pace, enum dom_status status, uint64_t sent_ns);

#endif
