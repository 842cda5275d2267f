/* A shard's replicated state for online moves (docs/internals/placement.md): as a source, its checkpoints; as a
 * destination, how far each source has come. Kept in memory and in the engine's marks, in the batch of the entry that
 * changes it. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_MOVE_MARKS_H
#define DOMICILE_SERVER_REPLICA_MOVE_MARKS_H

#include "server/replica/group_driver.h"
#include "wire/command_copy.h"

struct change_record;

/* Decides whether the rows of an IMPORT are applied, and records its position if so. The outcome is OK, CONFLICT (newer
 * rows of this source were applied) or CLOSED (the source has sent its last batch). Returns OK or NO_MEMORY. */
enum status move_marks_admit(
	struct driver *driver, struct change_record *change, const struct import_batch *import) MUST;
/* A move that is still copying, and made progress in the last 30 s, needs the log up to `index`. */
bool move_marks_hold_log(const struct driver *driver, uint64_t index, uint64_t now_ns);

/* The operation's last applied checkpoint, or NULL. Valid until the next entry is applied. */
const struct copy_checkpoint *driver_copy_checkpoint(const struct driver *driver, uint64_t operation);
/* Only a source has a checkpoint. A destination purges keys that it has never served. */
static inline bool move_is_source(const struct driver *driver, const struct command *purge)
{
	return driver_copy_checkpoint(driver, purge->operation) != NULL;
}
/* Decodes an applied entry; command->kind is 0 if it is no command. The command borrows from *body, which the caller
 * releases. Returns NOT_FOUND if this replica no longer has the entry. */
enum status driver_applied_command(
	struct driver *driver, uint64_t index, struct entry *entry, struct buffer **body, struct command *command) MUST;
/* Completes a record from the deduplication table, given its client and sequence. False if it is not there. */
bool driver_session_record(const struct driver *driver, struct command_record *record);

#endif
