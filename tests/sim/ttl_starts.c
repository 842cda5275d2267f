/* See ttl_starts.h. */
#include "tests/sim/ttl_starts.h"

#include <stdlib.h>

#include "base/array.h"
#include "replication/group/hlc.h"
#include "server/replica/rows/entry_rows.h"
#include "tests/sim/load.h"

struct ttl_start {
	uint64_t version, value, clock_us;
};

static struct ttl_start *starts;
static size_t start_count;

void ttl_starts_observe(const struct change_record *change)
{
	const struct command *command = &change->command;

	if (command->clock_us == 0 || command->life_us == 0 || change->effect != EFFECT_WHOLE)
		return;
	struct entry_rows rows = entry_rows_of(command, change->entry.version);

	for (struct command_row row; entry_rows_next(&rows, &row);) {
		const struct ttl_start start = { row.version, load_value_number(row.value), command->clock_us };

		if (start.clock_us < ttl_start_us(start.version, start.value) &&
			!ARRAY_APPEND(starts, start_count, start))
			abort();
	}
}

uint64_t ttl_start_us(uint64_t version, uint64_t value)
{
	for (size_t i = start_count; i-- > 0;)
		if (starts[i].version == version && starts[i].value == value)
			return starts[i].clock_us;
	return hlc_wall_us(version);
}

void ttl_starts_reset(void)
{
	free(starts);
	starts = NULL;
	start_count = 0;
}
