/* Moves applied rows from the row cache to RocksDB, on the writer thread if there is one.
 *
 * An engine has at most one batch in transit, and seals the next only after RocksDB has that one. Batches therefore
 * arrive in order, each with the applied position of its last row. The cache serves a batch's rows until then, also
 * after a failed write. All state here is under the row cache's lock, which only the thread drops while it writes. */
#define _GNU_SOURCE /* SCHED_BATCH */
#include "storage/engine/engine_writer.h"

#include <assert.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>

#include "storage/engine/engine_internal.h"

struct engine_writer {
	struct rows *rows;
	pthread_t thread;
	pthread_cond_t queued, written;
	struct list queue; /* Engines whose batch is TRANSIT_QUEUED, oldest first. */
	bool stopping;
};

/* A memtable takes sorted rows several times faster. Reads only what no other thread changes during a transit. */
static enum status write_batch(struct engine *engine)
{
	const size_t count = engine->ahead.sealed_count;
	struct row **rows = (struct row **)malloc((count + 1) * sizeof(struct row *));
	char *message = NULL;

	if (rows == NULL)
		return STATUS_NO_MEMORY;
	rows_sort_sealed(&engine->ahead, rows);
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	for (size_t i = 0; i < count; i++)
		engine_row_put(batch, rows[i]);
	engine_position_put(batch, engine->transit.index, engine->transit.term);
	rocksdb_set_perf_level(rocksdb_disable); /* Otherwise this thread counts every key comparison. */
	rocksdb_write(engine->transit.db, engine->shared->write, batch, &message);
	rocksdb_writebatch_destroy(batch);
	rows_prefetch_sealed(rows, count);
	free((void *)rows);
	return message != NULL ? engine_failed(engine, message) : STATUS_OK;
}

static void end_transit(struct engine *engine, enum status status)
{
	engine->transit.state = status == STATUS_OK ? TRANSIT_NONE : TRANSIT_SEALED;
	if (status != STATUS_OK)
		return;
	rows_handed_over(&engine->shared->rows, &engine->ahead);
	engine->handed_over = engine->transit.index;
}

static void *run(void *arg)
{
	struct engine_writer *writer = arg;
	const struct sched_param parameters = { 0 };

	/* It keeps its share of the CPU, but waking it no longer preempts the event loop. */
	(void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &parameters);
	pthread_mutex_lock(&writer->rows->lock);
	while (!writer->stopping) {
		struct list *link = list_pop_front(&writer->queue);

		if (link == NULL) {
			pthread_cond_wait(&writer->queued, &writer->rows->lock);
			continue;
		}
		struct engine *engine = LIST_ENTRY(link, struct engine, transit.link);

		engine->transit.state = TRANSIT_WRITING;
		pthread_mutex_unlock(&writer->rows->lock);
		const enum status status = write_batch(engine);
		pthread_mutex_lock(&writer->rows->lock);
		end_transit(engine, status);
		pthread_cond_broadcast(&writer->written);
	}
	pthread_mutex_unlock(&writer->rows->lock);
	return NULL;
}

static void writer_free(struct engine_writer *writer)
{
	pthread_cond_destroy(&writer->queued);
	pthread_cond_destroy(&writer->written);
	free(writer);
}

enum status engine_writer_start(struct engine_shared *shared)
{
	struct engine_writer *writer = calloc(1, sizeof(*writer));
	sigset_t all, before;

	assert(shared->writer == NULL);
	if (writer == NULL)
		return STATUS_NO_MEMORY;
	writer->rows = &shared->rows;
	list_init(&writer->queue);
	pthread_cond_init(&writer->queued, NULL);
	pthread_cond_init(&writer->written, NULL);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	const bool started = pthread_create(&writer->thread, NULL, run, writer) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!started) {
		writer_free(writer);
		return STATUS_NO_MEMORY;
	}
	shared->writer = writer;
	return STATUS_OK;
}

void engine_writer_stop(struct engine_writer *writer)
{
	if (writer == NULL)
		return;
	pthread_mutex_lock(&writer->rows->lock);
	assert(list_empty(&writer->queue));
	writer->stopping = true;
	pthread_cond_signal(&writer->queued);
	pthread_mutex_unlock(&writer->rows->lock);
	pthread_join(writer->thread, NULL);
	writer_free(writer);
}

/* Afterwards the thread has nothing of this engine. Drops the lock while it waits. */
static void recall(struct engine *engine)
{
	while (engine->transit.state == TRANSIT_WRITING)
		pthread_cond_wait(&engine->shared->writer->written, &engine->shared->rows.lock);
	if (engine->transit.state == TRANSIT_QUEUED) {
		list_remove(&engine->transit.link);
		engine->transit.state = TRANSIT_SEALED;
	}
}

/* A batch that the thread has not begun is written here, so that no engine waits for another one's write stall. */
static enum status finish_transit(struct engine *engine)
{
	recall(engine);
	if (engine->transit.state == TRANSIT_NONE)
		return STATUS_OK;
	const enum status status = write_batch(engine);

	end_transit(engine, status);
	return status;
}

enum status engine_hand_over_locked(struct engine *engine, bool wait)
{
	struct engine_writer *writer = engine->shared->writer;
	const enum status status = finish_transit(engine);

	if (status != STATUS_OK || (engine->ahead.count == 0 && engine->handed_over == engine->applied_index))
		return status;
	rows_seal(&engine->ahead);
	engine->transit = (struct engine_transit){
		.state = TRANSIT_SEALED, .db = engine->db, .index = engine->applied_index, .term = engine->applied_term
	};
	if (wait || writer == NULL)
		return finish_transit(engine);
	engine->transit.state = TRANSIT_QUEUED;
	list_init(&engine->transit.link);
	list_push_back(&writer->queue, &engine->transit.link);
	pthread_cond_signal(&writer->queued);
	return STATUS_OK;
}

enum status engine_hand_over(struct engine *engine)
{
	pthread_mutex_lock(&engine->shared->rows.lock);
	const enum status status = engine_hand_over_locked(engine, true);
	pthread_mutex_unlock(&engine->shared->rows.lock);
	return status;
}

void engine_rows_forget(struct engine *engine)
{
	pthread_mutex_lock(&engine->shared->rows.lock);
	recall(engine);
	engine->transit.state = TRANSIT_NONE;
	rows_begin(&engine->shared->rows, &engine->ahead);
	pthread_mutex_unlock(&engine->shared->rows.lock);
}
