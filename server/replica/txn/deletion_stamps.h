/* When keys were last deleted, by their hash. Deleted keys leave no tombstone, so a reader that finds a key absent
 * twice needs this to know that it was absent in between. Local to a replica; runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_DELETION_STAMPS_H
#define DOMICILE_SERVER_REPLICA_DELETION_STAMPS_H

#include "base/bytes.h"

struct deletion_stamps {
	uint64_t *slots;  /* Log indexes. NULL until a deletion; driver_last_deletion() then covers all keys. */
	uint64_t index;	  /* The last one of the batch that is being applied. */
	uint64_t unnoted; /* While that is applied without slots: no key was deleted after this index. */
};

void deletion_stamps_note(struct deletion_stamps *stamps, struct bytes key);
/* Rows may have been deleted without a note. */
void deletion_stamps_clear(struct deletion_stamps *stamps);

#endif
