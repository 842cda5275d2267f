/* Remembers when each replica read rows or log entries for a backup. Objects in a target do not name the replica that
 * wrote them, so this is how a differing copy's backups are found. The times may cover too much, but never too little.
 * Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_CAPTURE_HISTORY_H
#define DOMICILE_SERVER_NODE_BACKUP_CAPTURE_HISTORY_H

#include "base/codec.h"

struct hosted;
struct node;

/* Unix times. The replica may have captured until `earlier_us`, and from `from_us` to `to_us`, but at no other time. */
struct capture_times {
	uint64_t earlier_us, from_us, to_us;
};

struct capture_history {
	struct capture_times times;
	uint64_t settled_term; /* Another replica led this term, so `times` is final until a later one. */
	uint64_t term; /* In which the replica captured from `from_us` on; 0 if that is not known. Not stored. */
};

/* Call it before the replica, which leads, reads anything for a backup. */
void capture_history_note(struct node *node, struct hosted *hosted);

/* The file CAPTURES is a sequence of these. */
struct capture_record {
	uint64_t replica, settled_term;
	struct capture_times times;
};
void capture_record_codec(struct codec codec, struct capture_record *record);

#endif
