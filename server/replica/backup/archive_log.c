/* See archive_log.h. */
#include "server/replica/backup/archive_log.h"

#include "replication/cluster_clock.h"
#include "replication/group/hlc.h"
#include "server/replica/rows/entry_rows.h"
#include "server/replica/group_driver_internal.h"
#include "server/replica/txn/intents.h"

enum {
	RETAINED_BYTES_MAX = 1 << 30, /* Per replica. */
	ENTRY_OVERHEAD = 96,	      /* Approximate bytes of a journal record besides its body. */
	ERASURE_WAIT_MS = 5000,	      /* Covers a regular segment, its upload and its ARCHIVE_ADVANCE. */
};

/* --- retention ---------------------------------------------------------------------------------------------- */

uint64_t driver_next_change(const struct driver *driver, uint64_t index)
{
	return archive_effects_next(&driver->archive.effects, index);
}

uint64_t driver_next_commit(const struct driver *driver, uint64_t index, uint64_t version)
{
	return archive_effects_next_commit(&driver->archive.effects, index, version);
}

static bool can_afford(const struct driver *driver, uint64_t first)
{
	const uint64_t mean = driver->applied_count > 0 ? driver->applied_size / driver->applied_count : 0;
	struct journal_stats stats;

	journal_stats(driver->options.journal, &stats);
	return (driver->applied - first) * (mean + ENTRY_OVERHEAD) <= RETAINED_BYTES_MAX &&
	       stats.index_size <= JOURNAL_INDEX_BYTES / 2 && !journal_full(driver->options.journal) &&
	       !driver->flush.no_space;
}

uint64_t archive_trim_limit(const struct driver *driver, uint64_t index)
{
	const struct archive_marks *marks = driver->archive.marks;

	for (uint32_t i = 0; marks != NULL && i < marks->stream_count; i++) {
		const uint64_t position = marks->streams[i].position.index;
		const uint64_t first = driver_next_change(driver, position);

		if (first <= index && position >= marks->forgotten && first > driver->archive.released &&
			can_afford(driver, first))
			index = first - 1;
	}
	return index;
}

bool archive_delays_erasure(struct driver *driver)
{
	struct archive *archive = &driver->archive;
	const uint64_t index = driver->erase.index;

	if (archive_trim_limit(driver, index) == index)
		return false;
	if (archive->waiting_index != index) {
		archive->waiting_index = index;
		archive->waiting_ns = driver->now_ns;
	}
	if (!driver->erase.urgent && driver->now_ns - archive->waiting_ns < (uint64_t)ERASURE_WAIT_MS * 1000000)
		return true;
	archive->released = index;
	return false;
}

bool driver_archive_is_urgent(const struct driver *driver)
{
	return driver->snapshots.holds != NULL || archive_trim_limit(driver, driver->erase.index) < driver->erase.index;
}

/* --- reading ------------------------------------------------------------------------------------------------ */

bool driver_archive_is_current(const struct driver *driver)
{
	return driver_rows_whole(driver) && driver->applied_term == group_status(driver->group, driver->now_ns).term;
}

uint64_t driver_archive_commands(const struct driver *driver)
{
	return driver->archive.commands;
}

uint64_t driver_settled_version(const struct driver *driver)
{
	const uint64_t below_intents = driver_oldest_intent(driver) - 1;

	return below_intents < driver->version_max ? below_intents : driver->version_max;
}

struct reading {
	archive_visit_fn *visit;
	void *arg;
	const struct command *command;
	uint64_t stamp;
};

static uint64_t ring_hash(const struct command *command, struct bytes key)
{
	struct hash128 subject;

	if (command->guard.kind == GUARD_NONE)
		return hash_key(key);
	(void)guard_parse_key(guard_has_marker(&command->guard) ? command->guard.marker : key, &subject);
	return subject.low;
}

/* A row of version 0 is a deletion. */
static void emit(const struct reading *reading, const struct command_row *row)
{
	struct backup_record record = { .kind = BACKUP_RECORD_DELETE,
		.hash = ring_hash(reading->command, row->key),
		.stamp = reading->stamp,
		.key = row->key };

	if (row->version != 0) {
		record.kind = BACKUP_RECORD_PUT;
		record.version = row->version;
		record.expires_us = row->expires_us;
		record.value = row->value;
		record.large = row->large;
	}
	reading->visit(reading->arg, &record);
}

/* The range matters for a split or merge that began at level 1, whose commands do not say what they are for. */
static void emit_parts(const struct reading *reading, struct hash_range range)
{
	const struct command *command = reading->command;
	const bool moves = command_has_trait(command->kind, COMMAND_MOVES);
	struct entry_rows rows = entry_rows_of(command, reading->stamp);

	for (struct command_row row; entry_rows_next(&rows, &row);)
		if (!moves || hash_within(hash_key(row.key), range.first, range.last))
			emit(reading, &row);
}

static void emit_command(const struct reading *reading, unsigned effect, struct hash_range range)
{
	const struct command *command = reading->command;

	if ((effect & ARCHIVE_CLAIM) != 0)
		emit(reading,
			&(struct command_row){ reading->stamp, command->guard.marker, command->guard.claim, 0, false });
	if ((effect & ARCHIVE_ROWS) == 0)
		return;
	if (command_scope(command->kind) != COMMAND_ON_SELECTION)
		emit_parts(reading, range);
	else
		reading->visit(reading->arg, &(struct backup_record){ .kind = BACKUP_RECORD_CLEAR,
						     .hash = range.first,
						     .stamp = reading->stamp,
						     .value = command->value });
}

enum status driver_read_applied(struct driver *driver, uint64_t index, struct entry *entry, struct buffer **body)
{
	struct journal_entry read;

	if (index > driver->trimmed) {
		const enum status status = driver_log_entry(driver, index, entry, body);

		return status == STATUS_NOT_FOUND ? STATUS_BUSY : status;
	}
	const enum status status =
		journal_read_entry(driver->options.journal, driver->options.group, index, &read, body);
	if (status == STATUS_OK)
		*entry = (struct entry){ .index = index, .version = read.version, .size = read.size };
	return status;
}

enum status driver_read_changes(struct driver *driver, uint64_t index, struct hash_range range, archive_visit_fn *visit,
	void *arg, struct entry *entry)
{
	struct buffer *body = NULL;
	struct command command;
	enum status status = driver_read_applied(driver, index, entry, &body);

	if (status == STATUS_OK)
		status = command_decode(buffer_bytes(body), &command);
	if (status == STATUS_OK)
		emit_command(&(struct reading){ visit, arg, &command, command_row_version(&command, entry->version) },
			archive_effects_at(&driver->archive.effects, index), range);
	buffer_unref(body);
	return status == STATUS_CORRUPT ? STATUS_NOT_FOUND : status;
}

/* --- the cut ------------------------------------------------------------------------------------------------ */

void driver_raise_versions(struct driver *driver, uint64_t floor)
{
	if (floor > driver->version_floor)
		driver->version_floor = floor;
}

uint64_t version_before_all_clocks(uint64_t wall_us)
{
	const uint64_t margin_us = 2 * (uint64_t)CLOCK_TOLERANCE_US;

	return wall_us > margin_us ? (wall_us - margin_us) << HLC_COUNTER_BITS : 0;
}

/* The lease shows that no other leader has written since. */
uint64_t driver_idle_version(const struct driver *driver, struct node_time time)
{
	const uint64_t version = version_before_all_clocks(time.wall_us);

	if (driver_oldest_intent(driver) <= version || !driver_rows_whole(driver) ||
		group_last_position(driver->group).index != driver->applied || !driver_may_read(driver, time.now_ns))
		return 0;
	return version;
}

bool driver_hold_at_cut(struct driver *driver, uint64_t cut)
{
	const bool releases = driver->archive.holding && cut != driver->archive.cut;

	driver->archive.holding = driver->archive.holding && !releases;
	driver->archive.cut = cut;
	return releases;
}

bool archive_holds_proposals(struct driver *driver, struct node_time time)
{
	const uint64_t last = driver->version_floor > driver->version_max ? driver->version_floor : driver->version_max;

	driver->archive.holding = driver->archive.cut != 0 && hlc_next(last, time.wall_us) >= driver->archive.cut;
	return driver->archive.holding;
}
