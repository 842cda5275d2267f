/* Sends and answers the recovery polls of a replica (replication/recovery/poll.h). Part of the driver; event loop. */
#ifndef DOMICILE_SERVER_REPLICA_POLLING_H
#define DOMICILE_SERVER_REPLICA_POLLING_H

#include "server/replica/node_time.h"
#include "wire/message.h"

struct driver;
struct polling;

/* After each step of the group: starts polling if the replica is recovering, and stops when it no longer is. */
void polling_settle(struct driver *driver);
/* Another replica was heard from, or (0) a peer came back, so asking again soon is worthwhile. */
void polling_wake(struct driver *driver, uint64_t replica);
void polling_answer(struct driver *driver, const struct message *request);
void polling_answered(struct driver *driver, const struct message *reply, struct node_time time);
void polling_expired(struct driver *driver, struct node_time time);
uint64_t polling_deadline(const struct driver *driver);

#endif
