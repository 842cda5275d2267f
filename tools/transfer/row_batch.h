/* Writes rows of an import as transactions of one log entry each. Like a restore's, they have their keys in ascending
 * order, which lets a replica check that all are absent with one seek (server/replica/rows/absent_run.h). */
#ifndef DOMICILE_TOOLS_TRANSFER_ROW_BATCH_H
#define DOMICILE_TOOLS_TRANSFER_ROW_BATCH_H

#include "tools/transfer/import_pace.h"
#include "tools/transfer/loader.h"

struct row_batch {
	dom_call *call;
	uint64_t sent_ns;
	uint64_t deadline_ns; /* The command's timeout after the send. */
	size_t members;	      /* That have not left it yet. */
};

struct batch_member {
	const struct key_row *row;
	uint64_t shard;
	struct row_batch *batch; /* NULL until it is sent, and after it has left. */
};

/* The shard whose batches can take the row. 0: it needs a request of its own. */
uint64_t row_batch_shard(const struct load *load, const struct key_row *row);
/* Reorders the members, whose keys must differ, and sends each in a batch. */
void row_batch_send(const struct load *load, struct batch_member **members, size_t count);
/* Waits for the batch. True: nothing was written, and requests for single rows may succeed or tell which is at fault.
 * A cluster that was busy until the deadline would only be busy for those too, unless it has completed other rows. */
bool row_batch_refused(const struct row_batch *batch, const struct import_pace *pace);
void row_batch_leave(struct batch_member *member); /* The last one frees the batch. It need not be in one. */

#endif
