/* Sends and answers the recovery polls of a replica (replication/recovery/poll.h). Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_POLLING_H
#define DOMICILE_SERVER_REPLICA_POLLING_H

#include "server/replica/group_driver.h"

bool driver_quorum_lost(const struct driver *driver); /* Recovery waits for `accept_data_loss`. */

#endif
