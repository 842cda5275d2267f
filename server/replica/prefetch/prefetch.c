/* Loads the rows that committed entries will read into the cache on the block pool, so that applying them does not
 * make the event loop wait for the disk. This affects timing only: apply reads every row itself, and blocks if one has
 * been evicted again. */
#include <stdlib.h>

#include "server/replica/erasure/obsolete.h"
#include "server/replica/feature.h"
#include "server/replica/hold/retention.h"
#include "server/replica/rows/absent_run.h"
#include "server/replica/rows/load.h"
#include "server/replica/rows/range_rows.h"
#include "server/replica/subject/markers.h"
#include "wire/command_keys.h"

enum {
	KEYS_MAX = 1024, /* Per job. This also bounds the rows that the following batch reads on the event loop. */
	BULK_PROBES =
		16, /* Further rows of a move's command go to the job unchecked: checking costs as much as reading. */
};

struct cold_key {
	struct cold_key *next;
	bool is_run;   /* The data is the parts of a transaction; see absent_run.h. */
	bool is_range; /* The data is one packed part, which is a range. */
	size_t size;
	uint8_t data[];
};

struct prefetch_job {
	struct pool_job pool;
	struct cold_key *keys;
	uint32_t count;
	bool has_puts; /* Some keys are loaded only to tell whether a put overwrites them (obsolete.h). */
};

struct prefetch {
	struct prefetch_job *job; /* Collecting keys or running; nothing is applied while it exists. */
	uint64_t index;		  /* Entries up to this index have had their prefetch, and get no second one. */
};

/* Without memory the key is left for apply to read. */
static void add_key(struct prefetch *prefetch, struct bytes key)
{
	if (prefetch->job == NULL)
		prefetch->job = calloc(1, sizeof(*prefetch->job));
	struct cold_key *cold = prefetch->job != NULL ? malloc(sizeof(*cold) + key.size) : NULL;
	if (cold == NULL)
		return;
	cold->next = prefetch->job->keys;
	cold->is_run = cold->is_range = false;
	cold->size = key.size;
	if (key.size > 0)
		memcpy(cold->data, key.data, key.size);
	prefetch->job->keys = cold;
	prefetch->job->count++;
}

/* Returns true if the row is cold. */
static bool note_key(struct driver *driver, struct bytes key)
{
	struct buffer *row = NULL;
	const bool cold = engine_get_cached(driver_engine(driver), ENGINE_SPACE_KEYS, key, &row) == STATUS_BUSY;
	if (cold)
		add_key(replica_prefetch(driver), key);
	buffer_unref(row);
	return cold;
}

static void note_put(struct driver *driver, struct bytes key)
{
	if (obsolete_reads_disk(driver_obsolete(driver)) && note_key(driver, key) &&
		replica_prefetch(driver)->job != NULL)
		replica_prefetch(driver)->job->has_puts = true;
}

/* True if the transaction's keys need no lookups on the event loop. */
static bool note_run(struct driver *driver, struct bytes parts)
{
	const enum status status = absent_run_check(driver_engine(driver), parts, false);
	const uint32_t count = replica_prefetch(driver)->job != NULL ? replica_prefetch(driver)->job->count : 0;

	if (status == STATUS_BUSY)
		add_key(replica_prefetch(driver), parts);
	if (replica_prefetch(driver)->job == NULL || replica_prefetch(driver)->job->count == count)
		return status == STATUS_OK;
	replica_prefetch(driver)->job->keys->is_run = true;
	replica_prefetch(driver)->job->count = count + txn_write_count(parts);
	return true;
}

static const struct overlay no_overlay;

/* `packed` is the part as it is encoded. A range costs as much as a full job. */
static void note_range(struct driver *driver, const struct txn_part *part, struct bytes packed)
{
	struct prefetch *prefetch = replica_prefetch(driver);
	const uint32_t count = prefetch->job != NULL ? prefetch->job->count : 0;

	if (range_rows_compare(driver_engine(driver), &no_overlay, part, false) == STATUS_BUSY)
		add_key(prefetch, packed);
	if (prefetch->job == NULL || prefetch->job->count == count)
		return;
	prefetch->job->keys->is_range = true;
	prefetch->job->count += KEYS_MAX;
}

/* Later entries should wait for the next job. */
static bool is_full(const struct prefetch *prefetch)
{
	return prefetch->job != NULL && prefetch->job->count >= KEYS_MAX;
}

/* Notes the rows that the encoded command reads and that are not in memory. */
static void note_command(struct driver *driver, struct bytes body)
{
	const uint8_t kind = command_peek_kind(body);
	const bool reads_all = driver_retention(driver)->retain_s != 0 && command_is_write(kind);
	const bool overwrites = command_has_trait(kind, COMMAND_OVERWRITES) && !reads_all;
	const bool is_txn = command_scope(kind) == COMMAND_ON_PARTS;
	struct command command;
	struct txn_part part;
	struct marker_row marker;
	if (command_peek_guard(body, &command.guard) && guard_has_marker(&command.guard) &&
		driver_marker(driver, command.guard.marker, false, &marker) == STATUS_BUSY)
		add_key(replica_prefetch(driver), command.guard.marker);
	/* Puts are the common case and rarely read, so most are not decoded. */
	if ((overwrites && !obsolete_reads_disk(driver_obsolete(driver))) ||
		command_decode(body, &command) != STATUS_OK || (is_txn && note_run(driver, command.value)))
		return;
	struct command_parts parts = command_parts_of(&command);
	for (size_t i = 0, at = 0; command_parts_next(&parts, &part); i++, at = parts.packed.at) {
		if (is_txn && !reads_all && part.kind == TXN_DELETE) /* A transaction reads only what it expects. */
			continue;
		if (part.is_range)
			note_range(driver, &part, bytes_of(parts.packed.data + at, parts.packed.at - at));
		else if (overwrites || (is_txn && !reads_all && part.kind == TXN_PUT))
			note_put(driver, part.key);
		else if (is_txn || i < BULK_PROBES)
			note_key(driver, part.key);
		else
			add_key(replica_prefetch(driver), part.key);
	}
}

static void prefetch_run(struct engine *engine, struct bytes packed)
{
	struct unpacker parts;
	struct txn_part part;

	if (absent_run_check(engine, packed, true) == STATUS_OK && absent_run_check(engine, packed, false) == STATUS_OK)
		return;
	unpack_init(&parts, packed);
	while (txn_part_next(&parts, &part))
		if (part.kind == TXN_EXPECT)
			prefetch_row(engine, part.key);
}

static void prefetch_range(struct engine *engine, struct bytes packed)
{
	struct txn_part part;
	const enum status status =
		txn_part_at(packed, 0, &part) ? range_rows_compare(engine, &no_overlay, &part, true) : STATUS_OK;

	(void)status; /* Apply compares again. */
}

static enum status job_run(void *arg)
{
	const struct prefetch_job *job = arg;
	for (const struct cold_key *cold = job->keys; cold != NULL; cold = cold->next)
		(cold->is_run		 ? prefetch_run
			: cold->is_range ? prefetch_range
					 : prefetch_row)(job->pool.engine, bytes_of(cold->data, cold->size));
	return STATUS_OK;
}

static void job_done(void *arg)
{
	struct prefetch_job *job = arg;
	replica_prefetch(job->pool.driver)->job = NULL;
	while (job->keys != NULL) {
		struct cold_key *cold = job->keys;
		job->keys = cold->next;
		free(cold);
	}
	free(job);
}

static const struct pool_job_type job_type = { .run = job_run, .done = job_done };

bool prefetch_is_running(const struct driver *driver)
{
	return replica_prefetch(driver)->job != NULL;
}

/* Entries that were committed later may need a prefetch of their own. */
uint64_t prefetch_batch_limit(const struct driver *driver)
{
	const uint64_t index = replica_prefetch(driver)->index;

	return index > driver_applied(driver) && index <= driver_committed(driver) ? index : UINT64_MAX;
}

bool prefetch_batch(struct driver *driver, const struct apply *apply)
{
	struct prefetch *prefetch = replica_prefetch(driver);
	uint32_t count = 0;

	if (driver_owner(driver)->block == NULL || prefetch_batch_limit(driver) != UINT64_MAX)
		return false;
	for (; count < apply->count && !is_full(prefetch); count++)
		if (apply->changes[count].entry.kind == ENTRY_COMMAND)
			note_command(driver, buffer_bytes(apply->changes[count].body));
	if (prefetch->job == NULL)
		return false;
	prefetch->index = driver_applied(driver) + count;
	if (prefetch->job->has_puts)
		obsolete_count_prefetch(driver);
	driver_job_start(&prefetch->job->pool, driver, &job_type, prefetch->job);
	return true;
}

const struct replica_feature prefetch_feature = {
	.state_size = sizeof(struct prefetch),
};
