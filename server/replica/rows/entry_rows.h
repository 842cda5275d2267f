/* Decodes a command that took effect into the rows that it wrote and deleted. Watches, backups and feeds all read
 * changes through it. Pure. */
#ifndef DOMICILE_SERVER_REPLICA_ENTRY_ROWS_H
#define DOMICILE_SERVER_REPLICA_ENTRY_ROWS_H

#include "wire/command_keys.h"

struct entry_rows {
	uint64_t stamp;	     /* The version of the change: the log entry's, or a cross-shard transaction's. */
	uint64_t expires_us; /* Of the values that have no expiry time of their own. */
	struct command_parts parts;
};

/* The Unix time at which the command takes effect: the version's, unless that was ahead of the leader's clock. Both are
 * in the log, so all replicas agree. */
uint64_t entry_time_us(const struct command *command, uint64_t version);
/* When the command's values expire; 0: never. A TTL counts from entry_time_us(). */
uint64_t entry_expires_us(const struct command *command, uint64_t version);
/* The command must outlive the iteration. */
struct entry_rows entry_rows_of(const struct command *command, uint64_t entry_version);
/* A row of version 0 was deleted. Feed rows that a move carries are left out: they are not changes. */
bool entry_rows_next(struct entry_rows *rows, struct command_row *row);

#endif
