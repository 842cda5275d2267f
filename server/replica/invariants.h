/* Assertions over one replica's transactions, archive and marker cache. They take time in proportion to that state, so
 * only tests and the simulator call them. Call them on the event loop, between events, while driver_rows_whole(). */
#ifndef DOMICILE_SERVER_REPLICA_INVARIANTS_H
#define DOMICILE_SERVER_REPLICA_INVARIANTS_H

struct driver;

/* driver_check() includes these two. */
void intents_check(const struct driver *driver);
void archive_check(const struct driver *driver);

/* Reads every row of the engine, with blocking. The cached markers count as recently used afterwards. */
void markers_check(struct driver *driver);

#endif
