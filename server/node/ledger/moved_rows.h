/* Records the rows that a call to another shard carries (server/node/shard_call.h), before they leave or are taken.
 * Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_LEDGER_MOVED_ROWS_H
#define DOMICILE_SERVER_NODE_LEDGER_MOVED_ROWS_H

#include "server/node/shard_call.h"

/* True once the ledger of `source` durably records that rows go to `shard` through `to`. Until then the hint keeps the
 * call on that node, since another one would need another record. `operation` is 0 for a subject's move. */
bool shard_call_record_rows(struct node *node, const struct shard_call *call, struct leader_hint *hint,
	const struct map_shard *shard, uint64_t to, struct hosted *source, uint64_t operation) MUST;
/* For the called side. True once the ledger of `hosted` durably records that rows come from `source` through `from`. */
bool shard_call_record_arrival(struct node *node, struct hosted *hosted, uint64_t operation,
	const struct map_shard *source, uint64_t from) MUST;

#endif
