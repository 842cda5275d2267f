/* The node's side of `domctl cluster check` (wire/check.h, docs/internals/recovery.md). Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_RECOVERY_CHECK_VERBS_H
#define DOMICILE_SERVER_NODE_RECOVERY_CHECK_VERBS_H

#include "server/node/node.h"

struct hosted;
struct pending;
struct driver_outcome;

#endif
