/* See entry_rows.h. */
#include "server/replica/rows/entry_rows.h"

#include "replication/group/hlc.h"

uint64_t entry_time_us(const struct command *command, uint64_t version)
{
	const uint64_t version_us = hlc_wall_us(version);

	return command->clock_us != 0 && command->clock_us < version_us ? command->clock_us : version_us;
}

/* Never above LIFE_US_MAX, the latest time that a move can carry to another shard. */
uint64_t entry_expires_us(const struct command *command, uint64_t version)
{
	const uint64_t begin_us = entry_time_us(command, version);

	if (command->life_us == 0)
		return command->expires_us;
	return command->life_us < LIFE_US_MAX - begin_us ? begin_us + command->life_us : LIFE_US_MAX;
}

struct entry_rows entry_rows_of(const struct command *command, uint64_t entry_version)
{
	const uint64_t stamp = command_row_version(command, entry_version);

	return (struct entry_rows){ stamp, entry_expires_us(command, stamp), command_parts_of(command) };
}

bool entry_rows_next(struct entry_rows *rows, struct command_row *row)
{
	struct txn_part part;

	while (command_parts_next(&rows->parts, &part)) {
		if (part.kind == TXN_EXPECT || key_is_feed_row(part.key))
			continue;
		*row = (struct command_row){ .key = part.key };
		if (part.kind == TXN_DELETE)
			return true;
		row->version = part.version != 0 ? part.version : rows->stamp;
		row->value = part.value;
		row->expires_us = part.ends ? part.expires_us : rows->expires_us;
		row->large = part.large;
		return true;
	}
	return false;
}
