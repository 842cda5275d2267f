/* Receives snapshots. Chunks wait in a ring until the block pool has written them beside the engine, and are
 * acknowledged only then, so a slow disk slows the sender. The last chunk is acknowledged when the core has
 * decided. A replica has one directory for incoming data, so an abandoned transfer's files are deleted before the next
 * transfer writes any. */
#include <assert.h>
#include <stdlib.h>

#include "policy/quorum.h"
#include "server/replica/expiry/expire.h"
#include "server/replica/feature.h"
#include "server/replica/snapshot/internal.h"
#include "storage/engine/engine_snapshot.h"

enum {
	CHUNKS_ALWAYS_QUEUED = 9, /* Whatever memory_max says: chunk 0 and the first release's window of 8. */
	ENGINE_POLL_MS = 20,
	OBSOLETE_SILENCE_MS = 2000,
};

struct chunk_in {
	bool present;
	struct buffer *data; /* NULL if the chunk has none. */
};

/* Belongs to the pool while `job` is running. */
struct writer {
	struct pool_job job;
	struct engine_install *install; /* NULL until the first job. */
	uint64_t index, term;		/* Of the snapshot in `install`. */
	struct buffer *chunks[SNAPSHOT_JOB_CHUNKS];
	uint32_t count;
	bool seal; /* These chunks end the snapshot. */
	uint64_t rows, hash;
	bool discard; /* The job deletes the files instead. */
};

struct snapshot_in {
	uint64_t transfer; /* 0 if only the writer is left. */
	struct received_snapshot snapshot;
	uint64_t written, received; /* Chunk counts without gaps; written <= received. */
	uint64_t last;		    /* Sequence number of the last chunk; UINT64_MAX until it arrives. */
	uint64_t rows, hash;	    /* The sender's totals, from the last chunk. */
	uint64_t bytes, owner_kept; /* The arguments of the owner's takes_snapshot. */
	uint64_t heard_ns;	    /* When a chunk last arrived. */
	uint64_t poll_ns;	    /* When to check again whether the engine can be replaced. */
	struct writer writer;
	bool writer_stale;				/* The writer's files belong to a transfer that has ended. */
	struct chunk_in chunks[SNAPSHOT_WINDOW_CHUNKS]; /* Ring, indexed by sequence number. */
};

static enum status writer_run(void *arg)
{
	struct writer *writer = arg;
	enum status status = STATUS_OK;
	if (writer->discard)
		engine_install_discard(writer->install);
	for (uint32_t i = 0; i < writer->count && status == STATUS_OK; i++)
		if (writer->chunks[i])
			status = engine_install_chunk(writer->install, buffer_bytes(writer->chunks[i]));
	if (status == STATUS_OK && writer->seal)
		status = engine_install_seal(writer->install, writer->index, writer->term, writer->rows, writer->hash);
	return status;
}

static const struct pool_job_type writer_type = { .run = writer_run };

static void writer_clear(struct writer *writer)
{
	pool_job_reset(&writer->job);
	while (writer->count > 0)
		buffer_unref(writer->chunks[--writer->count]);
	writer->seal = false;
}

static void send_ack(
	struct driver *driver, uint64_t to, uint64_t transfer, uint64_t sequence, enum status status, bool installed)
{
	struct message message = { .kind = MESSAGE_SNAPSHOT_ACK,
		.group = driver_group_id(driver),
		.from = driver_replica_id(driver),
		.to = to,
		.term = group_status(driver_group(driver), driver_now_ns(driver)).term };
	message.snapshot_ack.transfer = transfer;
	message.snapshot_ack.sequence = sequence;
	message.snapshot_ack.status = (uint32_t)status;
	message.snapshot_ack.installed = installed;
	driver_send(driver, to, &message);
}

static void send_result(struct driver *driver, uint64_t to)
{
	const struct snapshot_result *result = &replica_snapshots(driver)->result;
	send_ack(driver, to, result->transfer, result->last_sequence, result->installed ? STATUS_OK : STATUS_CONFLICT,
		result->installed);
}

/* Chunk 0 counts on arrival: that leaves an acknowledgement to repeat while the files are being created. */
static void send_progress(struct driver *driver, const struct snapshot_in *in)
{
	uint64_t count = in->written > 0 ? in->written : 1;
	if (count > in->last)
		count = in->last;
	if (count > 0)
		send_ack(driver, in->snapshot.from, in->transfer, count - 1, STATUS_OK, false);
}

static void chunk_release(struct driver *driver, struct chunk_in *chunk)
{
	driver_options(driver)->snapshots.totals->queued_bytes -= buffer_bytes(chunk->data).size;
	buffer_unref(chunk->data);
	*chunk = (struct chunk_in){ 0 };
}

static void transfer_end(struct driver *driver, struct snapshot_in *in, bool ok)
{
	struct snapshot_counts *counts = &driver_options(driver)->snapshots.totals->in;
	assert(!driver_replacing_engine(driver));
	if (in->transfer == 0)
		return;
	counts->finished += ok;
	counts->failed += !ok;
	for (unsigned i = 0; i < SNAPSHOT_WINDOW_CHUNKS; i++)
		chunk_release(driver, &in->chunks[i]);
	in->transfer = 0;
	in->writer_stale = in->writer.install != NULL;
}

static void transfer_fail(struct driver *driver, struct snapshot_in *in, enum status status)
{
	send_ack(driver, in->snapshot.from, in->transfer, 0, status, false);
	transfer_end(driver, in, false);
}

static void transfer_decided(struct driver *driver, struct snapshot_in *in, enum replace_outcome outcome)
{
	if (outcome == REPLACE_PENDING || driver_failed(driver))
		return;
	replica_snapshots(driver)->result = (struct snapshot_result){ in->transfer, in->last, outcome == REPLACE_DONE };
	replica_snapshots(driver)->awaits_append = outcome == REPLACE_DONE;
	send_result(driver, in->snapshot.from);
	transfer_end(driver, in, outcome == REPLACE_DONE);
}

static void write_next(struct driver *driver, struct snapshot_in *in)
{
	struct writer *writer = &in->writer;
	if (!writer->install) {
		enum status status = engine_install_begin(driver_options(driver)->engines, driver_replica_id(driver),
			driver_is_meta(driver) ? NULL : expire_derive, &writer->install);
		if (status != STATUS_OK) {
			transfer_fail(driver, in, status);
			return;
		}
		in->snapshot.install = writer->install;
		writer->index = in->snapshot.index;
		writer->term = in->snapshot.term;
	}
	while (writer->count < SNAPSHOT_JOB_CHUNKS && in->written + writer->count < in->received) {
		struct buffer *data = in->chunks[(in->written + writer->count) % SNAPSHOT_WINDOW_CHUNKS].data;
		writer->chunks[writer->count++] = data ? buffer_ref(data) : NULL;
	}
	writer->seal = in->written + writer->count > in->last;
	writer->rows = in->rows;
	writer->hash = in->hash;
	driver_job_start(&writer->job, driver, &writer_type, writer);
}

static void take_written(struct driver *driver, struct snapshot_in *in)
{
	struct writer *writer = &in->writer;
	const uint32_t count = writer->count;
	writer_clear(writer);
	if (writer->discard) {
		engine_install_abort(writer->install);
		*writer = (struct writer){ 0 };
		in->writer_stale = false;
		return;
	}
	if (in->writer_stale)
		return;
	if (writer->job.status != STATUS_OK) {
		transfer_fail(driver, in, writer->job.status);
		return;
	}
	for (uint32_t i = 0; i < count; i++)
		chunk_release(driver, &in->chunks[in->written++ % SNAPSHOT_WINDOW_CHUNKS]);
	send_progress(driver, in);
}

static bool sealed(const struct snapshot_in *in)
{
	return in->transfer != 0 && in->written > in->last;
}

/* Takes the result of a job that has ended and starts the next step. May free the receiver. */
static void advance(struct driver *driver, struct node_time time)
{
	struct snapshot_in *in = replica_snapshots(driver)->in;
	if (driver_replacing_engine(driver))
		transfer_decided(driver, in, replace_continue(driver, time));
	if (driver_failed(driver) || driver_install_job_running(driver))
		return;
	if (pool_job_ended(&in->writer.job))
		take_written(driver, in);
	if (sealed(in)) {
		in->poll_ns = time.now_ns + (uint64_t)ENGINE_POLL_MS * 1000000;
		driver_flush_settle(driver, time);
		if (!driver_failed(driver) && replace_blocked_by_full_disk(driver))
			transfer_fail(driver, in, STATUS_NO_SPACE); /* Deleting its files frees space. */
		else if (!driver_failed(driver) && replace_possible(driver, &in->snapshot))
			transfer_decided(driver, in, replace_begin(driver, &in->snapshot, time));
	} else if (in->transfer != 0 && !in->writer_stale && in->written < in->received) {
		write_next(driver, in);
	}
	if (in->writer_stale) {
		in->writer.discard = true;
		driver_job_start(&in->writer.job, driver, &writer_type, &in->writer);
	} else if (in->transfer == 0) {
		driver_install_free(driver);
	}
}

/* A new transfer replaces the current one, unless its sender has an older term. */
static enum status transfer_begin(struct driver *driver, const struct message *message)
{
	if (!replica_snapshots(driver)->in)
		replica_snapshots(driver)->in = calloc(1, sizeof(*replica_snapshots(driver)->in));
	struct snapshot_in *in = replica_snapshots(driver)->in;
	if (!in)
		return STATUS_NO_MEMORY;
	if (in->transfer != 0 && message->term < in->snapshot.sender_term)
		return STATUS_BUSY;
	transfer_end(driver, in, false);
	in->transfer = message->chunk.transfer;
	in->snapshot = (struct received_snapshot){ .from = message->from,
		.sender_term = message->term,
		.index = message->chunk.index,
		.term = message->chunk.term,
		.membership = message->chunk.membership };
	in->written = in->received = in->bytes = 0;
	in->last = UINT64_MAX;
	driver_options(driver)->snapshots.totals->in.started++;
	return STATUS_OK;
}

static bool has_room(
	const struct driver *driver, const struct snapshot_in *in, const struct message_snapshot_chunk *chunk)
{
	const struct snapshot_options *options = &driver_options(driver)->snapshots;
	const uint64_t ahead = chunk->sequence - in->written;
	if (ahead < CHUNKS_ALWAYS_QUEUED)
		return true;
	return ahead < SNAPSHOT_WINDOW_CHUNKS && options->totals->queued_bytes < options->memory_max;
}

/* A chunk that is dropped here is sent again after the sender's timeout. */
static enum status chunk_queue(
	struct driver *driver, struct snapshot_in *in, const struct message_snapshot_chunk *chunk)
{
	struct chunk_in *slot = &in->chunks[chunk->sequence % SNAPSHOT_WINDOW_CHUNKS];
	const bool bare = chunk->last && chunk->count == 0; /* A witness gets this and nothing else. */
	if (bare != driver_is_witness(driver) || (bare && (chunk->data.size > 0 || chunk->sequence > 0)))
		return STATUS_RESIDENCY_REFUSED;
	if (chunk->sequence < in->received) {
		send_progress(driver, in);
		return STATUS_OK;
	}
	if (chunk->sequence > in->last || !has_room(driver, in, chunk) || slot->present)
		return STATUS_OK;
	const struct driver_owner *owner = driver_owner(driver);
	if (owner->takes_snapshot && !owner->takes_snapshot(owner->arg, driver, in->bytes, &in->owner_kept))
		return STATUS_NO_SPACE;
	in->bytes += chunk->data.size;
	slot->data = chunk->data.size > 0 ? buffer_copy(chunk->data) : NULL;
	if (chunk->data.size > 0 && !slot->data)
		return STATUS_NO_MEMORY;
	slot->present = true;
	driver_options(driver)->snapshots.totals->queued_bytes += chunk->data.size;
	driver_options(driver)->snapshots.totals->in.bytes += chunk->data.size;
	if (chunk->last) {
		in->last = chunk->sequence;
		in->rows = chunk->count;
		in->hash = chunk->hash;
	}
	while (in->received <= in->last && in->received - in->written < SNAPSHOT_WINDOW_CHUNKS &&
		in->chunks[in->received % SNAPSHOT_WINDOW_CHUNKS].present)
		in->received++;
	if (bare)
		in->written = in->received;
	if (chunk->sequence == 0)
		send_progress(driver, in);
	return STATUS_OK;
}

bool driver_install_lags(const struct driver *driver)
{
	const struct snapshot_in *in = replica_snapshots(driver)->in;
	return driver_applied(driver) < replica_snapshots(driver)->backlog_end ||
	       (in && in->transfer != 0 && driver_applied(driver) < in->snapshot.index);
}

bool driver_install_is_active(const struct driver *driver)
{
	return replica_snapshots(driver)->in != NULL;
}

void driver_install_note_append(struct driver *driver, const struct message *message)
{
	if (!replica_snapshots(driver)->awaits_append)
		return;
	replica_snapshots(driver)->awaits_append = false;
	replica_snapshots(driver)->backlog_end = message->append.commit;
	if (driver_is_catching_up(driver))
		driver_rounds_refuse(driver);
}

/* Tells the sender of a snapshot that its term is over. A leader sends no appends to a follower that needs a snapshot,
 * and ignores its vote requests, so nothing else would. */
static bool reject_stale_chunk(struct driver *driver, const struct message *chunk)
{
	const struct message reply = { .kind = MESSAGE_APPEND_REPLY,
		.group = chunk->group,
		.from = chunk->to,
		.to = chunk->from,
		.term = group_status(driver_group(driver), driver_now_ns(driver)).term,
		.append_reply = { .rejected = true } };
	if (chunk->term >= reply.term)
		return false;
	driver_send(driver, reply.to, &reply);
	return true;
}

void driver_install_received(struct driver *driver, const struct message *message, struct node_time time)
{
	const struct message_snapshot_chunk *chunk = &message->chunk;
	if (reject_stale_chunk(driver, message) || chunk->transfer == 0 || chunk->index == 0)
		return;
	if (chunk->transfer == replica_snapshots(driver)->result.transfer) {
		send_result(driver, message->from);
		return;
	}
	if (message->term < group_status(driver_group(driver), time.now_ns).term)
		return; /* The sender was deposed. The new leader sends its own snapshot. */
	if (!replica_snapshots(driver)->in || replica_snapshots(driver)->in->transfer != chunk->transfer) {
		/* CANCELLED: the beginning was lost in a restart, or another transfer has replaced this one. */
		enum status status = chunk->sequence == 0 ? transfer_begin(driver, message) : STATUS_CANCELLED;
		if (status != STATUS_OK) {
			send_ack(driver, message->from, chunk->transfer, chunk->sequence, status, false);
			return;
		}
		if (driver_is_catching_up(driver)) /* Reads that already wait. */
			driver_rounds_refuse(driver);
	}
	struct snapshot_in *in = replica_snapshots(driver)->in;
	in->heard_ns = time.now_ns;
	enum status status = chunk_queue(driver, in, chunk);
	if (status != STATUS_OK)
		transfer_fail(driver, in, status);
	advance(driver, time);
}

/* By then the sender has given up or lost leadership. */
static uint64_t abandoned_ns(const struct driver *driver, const struct snapshot_in *in)
{
	if (in->snapshot.index <
		HOOKS_LOWEST(erasure_index, driver)) /* The log has overtaken it, and it holds up an erasure. */
		return in->heard_ns + (uint64_t)OBSOLETE_SILENCE_MS * 1000000;
	return in->heard_ns + snapshot_timeout_ns(driver) * SNAPSHOT_RETRIES_MAX * 2;
}

void driver_install_expired(struct driver *driver, struct node_time time)
{
	struct snapshot_in *in = replica_snapshots(driver)->in;
	if (!in || driver_failed(driver))
		return;
	if (abandoned_ns(driver, in) <= time.now_ns)
		driver_install_drop(driver);
	advance(driver, time);
}

uint64_t driver_install_deadline(const struct driver *driver)
{
	const struct snapshot_in *in = replica_snapshots(driver)->in;
	if (!in || driver_install_job_running(driver))
		return UINT64_MAX;
	if (pool_job_ended(&in->writer.job) || in->transfer == 0 || driver_replacing_engine(driver))
		return driver_now_ns(driver);
	return sealed(in) ? in->poll_ns : abandoned_ns(driver, in);
}

bool driver_install_job_running(const struct driver *driver)
{
	const struct snapshot_in *in = replica_snapshots(driver)->in;
	return in && (pool_job_running(&in->writer.job) || replace_job_running(driver));
}

bool driver_install_below(const struct driver *driver, uint64_t index)
{
	const struct snapshot_in *in = replica_snapshots(driver)->in;
	return in && in->writer.install && in->writer.index < index;
}

void driver_install_drop(struct driver *driver)
{
	if (replica_snapshots(driver)->in && !driver_replacing_engine(driver))
		transfer_end(driver, replica_snapshots(driver)->in, false);
}

void driver_install_free(struct driver *driver)
{
	struct snapshot_in *in = replica_snapshots(driver)->in;
	if (!in)
		return;
	replace_abandon(driver);
	transfer_end(driver, in, false);
	writer_clear(&in->writer);
	if (in->writer.install)
		engine_install_abort(in->writer.install);
	free(in);
	replica_snapshots(driver)->in = NULL;
}
