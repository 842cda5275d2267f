/* Records in the node's ledger that a policy's data goes to a backup target, or comes from one. */
#ifndef DOMICILE_SERVER_BACKUP_LEDGER_H
#define DOMICILE_SERVER_BACKUP_LEDGER_H

#include "policy/map/restore.h"

struct node;

/* Call it before each object is written. It appends one record per policy version, target and stream `id`. Proceed only
 * on OK, which means that the record is durable. BUSY: ask again in a few milliseconds. */
enum status backup_ledger_record(
	struct node *node, uint64_t policy, const struct backup_target *target, uint64_t id) MUST;
/* The same before a restore's job reads. `sequence` belongs to the job, and is 0 until the record is appended. */
enum status backup_ledger_restore(struct node *node, const struct restore_source *source,
	const struct backup_target *target, uint64_t *sequence) MUST;

#endif
