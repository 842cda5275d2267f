/* Describes this node and its replicas to `domctl shard recover` and `cluster recover`. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_RECOVERY_SURVEY_H
#define DOMICILE_SERVER_NODE_RECOVERY_SURVEY_H

#include "base/buffer.h"
#include "wire/rebuild.h"

struct node;
struct hosted;

enum replica_condition survey_condition(struct node *node, const struct hosted *hosted);
struct buffer *survey_encoded(struct node *node); /* The answer to REBUILD_VERB_SURVEY; NULL if out of memory. */

#endif
