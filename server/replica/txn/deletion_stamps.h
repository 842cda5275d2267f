/* When keys were last deleted, by their hash. Deleted keys leave no tombstone, so a reader that finds a key absent
 * twice needs this to know that it was absent in between. Local to a replica; runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_DELETION_STAMPS_H
#define DOMICILE_SERVER_REPLICA_DELETION_STAMPS_H

struct driver;

/* Rows may have been deleted without a note. */
void deletion_stamps_clear(struct driver *driver);

#endif
