/* Tells a follower that is stuck from one that is a round trip behind. A count of missing entries cannot: a busy shard
 * has thousands in flight, while a quiet one may lack a single write for hours. So the leader samples its commit index
 * on every node tick, and an entry is due at all followers one tick later: 5 to 10 s after it was committed. Used for
 * reporting only. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_TELEMETRY_LAG_H
#define DOMICILE_SERVER_NODE_TELEMETRY_LAG_H

#include <stdbool.h>
#include <stdint.h>

struct hosted;
struct node;

/* For a leader: the log index that every follower should have by now. 0 early in a term. */
uint64_t lag_due_index(const struct node *node, const struct hosted *hosted);
/* For a leader: whether `replica` has yet to acknowledge the due index. */
bool lag_is_behind(const struct node *node, const struct hosted *hosted, uint64_t replica);
/* For a leader: whether an entry has been uncommitted for a whole tick. */
bool lag_is_stalled(const struct node *node, const struct hosted *hosted);

#endif
