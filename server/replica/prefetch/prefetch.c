#include "server/replica/prefetch/prefetch.h"

#include <stdlib.h>

#include "server/replica/rows/absent_run.h"
#include "server/replica/group_driver_internal.h"
#include "wire/command_keys.h"

enum {
	KEYS_MAX = 1024, /* Per job. This also bounds the rows that the following batch reads on the event loop. */
	BULK_PROBES =
		16, /* Further rows of a move's command go to the job unchecked: checking costs as much as reading. */
};

struct cold_key {
	struct cold_key *next;
	bool is_run; /* The data is the parts of a transaction; see absent_run.h. */
	size_t size;
	uint8_t data[];
};

struct prefetch_job {
	struct pool_job pool;
	struct cold_key *keys;
	uint32_t count;
	bool has_puts; /* Some keys are loaded only to tell whether a put overwrites them (obsolete.h). */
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
	cold->is_run = false;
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
	const bool cold = engine_get_cached(driver->engine, ENGINE_SPACE_KEYS, key, &row) == STATUS_BUSY;
	if (cold)
		add_key(&driver->prefetch, key);
	buffer_unref(row);
	return cold;
}

static void note_put(struct driver *driver, struct bytes key)
{
	if (obsolete_reads_disk(&driver->obsolete) && note_key(driver, key) && driver->prefetch.job != NULL)
		driver->prefetch.job->has_puts = true;
}

/* True if the transaction's keys need no lookups on the event loop. */
static bool note_run(struct driver *driver, struct bytes parts)
{
	const enum status status = absent_run_check(driver->engine, parts, false);
	const uint32_t count = driver->prefetch.job != NULL ? driver->prefetch.job->count : 0;

	if (status == STATUS_BUSY)
		add_key(&driver->prefetch, parts);
	if (driver->prefetch.job == NULL || driver->prefetch.job->count == count)
		return status == STATUS_OK;
	driver->prefetch.job->keys->is_run = true;
	driver->prefetch.job->count = count + txn_write_count(parts);
	return true;
}

bool prefetch_is_full(const struct prefetch *prefetch)
{
	return prefetch->job != NULL && prefetch->job->count >= KEYS_MAX;
}

void prefetch_note(struct driver *driver, struct bytes body)
{
	const uint8_t kind = command_peek_kind(body);
	const bool overwrites = command_has_trait(kind, COMMAND_OVERWRITES);
	const bool is_txn = command_scope(kind) == COMMAND_ON_PARTS;
	struct command command;
	struct txn_part part;
	struct marker_row marker;
	if (command_peek_guard(body, &command.guard) && guard_has_marker(&command.guard) &&
		driver_marker(driver, command.guard.marker, false, &marker) == STATUS_BUSY)
		add_key(&driver->prefetch, command.guard.marker);
	/* Puts are the common case and rarely read, so most are not decoded. */
	if ((overwrites && !obsolete_reads_disk(&driver->obsolete)) || command_decode(body, &command) != STATUS_OK ||
		(is_txn && note_run(driver, command.value)))
		return;
	struct command_parts parts = command_parts_of(&command);
	for (unsigned i = 0; command_parts_next(&parts, &part); i++) {
		if (is_txn && part.kind == TXN_DELETE) /* A transaction reads only what it expects. */
			continue;
		if (overwrites || (is_txn && part.kind == TXN_PUT))
			note_put(driver, part.key);
		else if (is_txn || i < BULK_PROBES)
			note_key(driver, part.key);
		else
			add_key(&driver->prefetch, part.key);
	}
}

void prefetch_row(struct engine *engine, struct bytes key)
{
	struct buffer *row = NULL;
	enum status status = engine_get(engine, ENGINE_SPACE_KEYS, key, &row);
	(void)status; /* The engine remembers a failure, and reports it to the event loop's own read. */
	buffer_unref(row);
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

static enum status job_run(void *arg)
{
	const struct prefetch_job *job = arg;
	for (const struct cold_key *cold = job->keys; cold != NULL; cold = cold->next)
		(cold->is_run ? prefetch_run : prefetch_row)(job->pool.engine, bytes_of(cold->data, cold->size));
	return STATUS_OK;
}

static void job_done(void *arg)
{
	struct prefetch_job *job = arg;
	job->pool.driver->prefetch.job = NULL;
	while (job->keys != NULL) {
		struct cold_key *cold = job->keys;
		job->keys = cold->next;
		free(cold);
	}
	free(job);
}

static const struct pool_job_type job_type = { .run = job_run, .done = job_done };

bool prefetch_start(struct driver *driver, uint64_t index)
{
	struct prefetch_job *job = driver->prefetch.job;
	if (job == NULL)
		return false;
	driver->prefetch.index = index;
	driver->obsolete.disk_reads += job->has_puts;
	driver_job_start(&job->pool, driver, &job_type, job);
	return true;
}
