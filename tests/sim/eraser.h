/* An administrator who erases the names of a restore job as the client library does: it deletes the name, polls the
 * nodes, and starts again if one finds the name. The calls run the world until they are done. One at a time. */
#ifndef DOMICILE_TESTS_SIM_ERASER_H
#define DOMICILE_TESTS_SIM_ERASER_H

#include "tests/sim/restore_job.h"

enum { ERASER_CLIENT = RESTORE_JOB_CLIENT + 1 };

void eraser_start(struct world *world, unsigned region);
void eraser_stop(void);
/* Deletes a key, or queues the erasure of a subject. `again`: a node has found the name. */
void eraser_delete(const struct restore_name *name, bool again);
/* True once every node has confirmed twice. False if a node finds the name, or the world has failed. */
bool eraser_confirm(const struct restore_name *name);
/* For replies to ERASER_CLIENT. */
void eraser_replied(const struct message *message);

#endif
