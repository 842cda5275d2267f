/* Records in the node's ledger that a policy's data goes to a backup target, or comes from one. */
#ifndef DOMICILE_SERVER_BACKUP_LEDGER_H
#define DOMICILE_SERVER_BACKUP_LEDGER_H

#include "policy/backup.h"

struct node;

enum backup_direction { BACKUP_TO_TARGET, BACKUP_FROM_TARGET };

/* Call it before each object is written, and before a restore reads. It appends one record per policy version, target,
 * direction and `id`, which is the stream's ID or that of the restored backup. Proceed only on OK, which means that the
 * record is durable. BUSY: ask again in a few milliseconds. */
enum status backup_ledger_record(struct node *node, enum backup_direction direction, uint64_t policy,
	const struct backup_target *target, uint64_t id) MUST;

#endif
