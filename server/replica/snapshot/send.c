/* Sends snapshots: the engine's state at its applied index, as numbered chunks. The block pool reads them, a window
 * limits what is unacknowledged, and a timeout resends from the first unacknowledged chunk. After a failed transfer the
 * group asks for a new one. There is one transfer per follower.
 *
 * A receiver takes the sender for the leader of the term in the chunk. That is the term in which the transfer began,
 * and transfers end with leadership. */
#include <assert.h>
#include <stdlib.h>

#include "base/flow_window.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/time_units.h"
#include "policy/quorum.h"
#include "server/replica/divergence.h"
#include "server/replica/feature.h"
#include "server/replica/snapshot/internal.h"
#include "storage/engine/engine_snapshot.h"

enum { TRANSFERS_MAX = 4 };

/* A chunk's round trip includes the receiver's write, so the window follows whichever is slower, the link or the disk.
 * The target exceeds the link's own, which keeps the link supplied. */
static const struct flow_limits window_limits = {
	.min = 4 * SNAPSHOT_CHUNK_BYTES, .initial = 2 << 20, .max = 64 << 20, .target_ns = 150 * MS_NS
};

struct chunk_out {
	struct buffer *data; /* NULL for the last chunk, which carries only the totals. */
	uint64_t offset;     /* Bytes in all earlier chunks. */
	uint64_t sent_ns;    /* 0 until it is sent. */
	uint64_t in_flight;  /* Unacknowledged bytes right after it was sent. */
	bool resent;	     /* Its acknowledgement does not measure a round trip. */
};

/* Belongs to the pool while `job` is running. */
struct reader {
	struct pool_job job;
	struct engine_snapshot *stream; /* NULL once closed. */
	uint32_t wanted, count;		/* Of chunks. Wanting none closes the stream. */
	struct buffer *chunks[SNAPSHOT_JOB_CHUNKS];
	uint64_t estimate; /* Bytes of all chunks; 0 until the first job. */
	uint64_t rows, hash;
};

struct snapshot_out {
	struct snapshot_out *next;
	uint64_t to; /* The receiving replica; 0 once the transfer has ended. */
	uint64_t transfer, index, term, sender_term;
	struct membership membership;
	struct reader reader;
	uint64_t acked, sent, read; /* Chunk counts; acked <= sent <= read <= acked + SNAPSHOT_WINDOW_CHUNKS. */
	uint64_t read_bytes, total_bytes;
	bool whole; /* Chunk read - 1 is the last. */
	struct flow_window window;
	uint64_t timeout_ns;				 /* Meaningful while acked < sent. */
	uint32_t retries;				 /* Timeouts since the receiver was last heard. */
	struct chunk_out chunks[SNAPSHOT_WINDOW_CHUNKS]; /* Ring, indexed by sequence number. */
};

uint64_t snapshot_timeout_ns(const struct driver *driver)
{
	return 4 * group_retransmit_ns(driver_group(driver));
}

/* Closing runs on the pool too, since it may unlink the files that only this stream kept alive. */
static enum status reader_run(void *arg)
{
	struct reader *reader = arg;
	enum status status = reader->wanted > 0 ? STATUS_OK : STATUS_CANCELLED;
	if (status == STATUS_OK && reader->estimate == 0)
		reader->estimate = engine_snapshot_estimate(reader->stream) + 1;
	while (status == STATUS_OK && reader->count < reader->wanted) {
		status = engine_snapshot_next(reader->stream, SNAPSHOT_CHUNK_BYTES, &reader->chunks[reader->count]);
		reader->count += status == STATUS_OK;
	}
	if (status != STATUS_OK) {
		engine_snapshot_total(reader->stream, &reader->rows, &reader->hash);
		engine_snapshot_close(reader->stream);
		reader->stream = NULL;
	}
	return status;
}

/* The driver takes the result in driver_snapshot_expired(). */
static const struct pool_job_type reader_type = { .run = reader_run };

static void reader_start(struct driver *driver, struct reader *reader, uint32_t wanted)
{
	assert(reader->count == 0);
	assert(!pool_job_started(&reader->job));
	reader->wanted = wanted;
	driver_job_start(&reader->job, driver, &reader_type, reader);
}

static void reader_clear(struct reader *reader)
{
	pool_job_reset(&reader->job);
	while (reader->count > 0)
		buffer_unref(reader->chunks[--reader->count]);
}

static struct snapshot_out *out_find(const struct driver *driver, uint64_t to)
{
	struct snapshot_out *out = to != 0 ? replica_snapshots(driver)->out : NULL;
	while (out && out->to != to)
		out = out->next;
	return out;
}

static struct chunk_out *chunk_at(struct snapshot_out *out, uint64_t sequence)
{
	return &out->chunks[sequence % SNAPSHOT_WINDOW_CHUNKS];
}

static uint64_t bytes_before(const struct snapshot_out *out, uint64_t sequence)
{
	return sequence == out->read ? out->read_bytes : out->chunks[sequence % SNAPSHOT_WINDOW_CHUNKS].offset;
}

static void release_chunks(struct snapshot_out *out, uint64_t end)
{
	for (; out->acked < end; out->acked++)
		buffer_unref(chunk_at(out, out->acked)->data);
	if (out->sent < out->acked)
		out->sent = out->acked;
}

/* driver_snapshot_expired closes its stream and frees it. */
static void out_stop(struct driver *driver, struct snapshot_out *out, bool ok)
{
	struct snapshot_counts *counts = &driver_options(driver)->snapshots.totals->out;
	counts->finished += ok;
	counts->failed += !ok;
	if (!ok)
		log_retention_release(driver, out->to);
	release_chunks(out, out->read);
	out->to = 0;
}

static void out_end(struct driver *driver, struct snapshot_out *out, bool ok)
{
	uint64_t to = out->to;
	out_stop(driver, out, ok);
	driver_snapshot_sent(driver, to, out->index, ok);
}

/* Frees the ended transfers whose stream is closed, and starts closing the others. */
static void reap(struct driver *driver)
{
	for (struct snapshot_out **at = &replica_snapshots(driver)->out, *out; (out = *at);) {
		if (out->to != 0 || pool_job_running(&out->reader.job)) {
			at = &out->next;
			continue;
		}
		reader_clear(&out->reader);
		if (out->reader.stream) {
			reader_start(driver, &out->reader, 0);
			at = &out->next;
			continue;
		}
		*at = out->next;
		free(out);
	}
}

static void send_next(struct driver *driver, struct snapshot_out *out)
{
	assert(out->sent < out->read);
	assert(driver_is_raft_leader(driver));
	const uint64_t sequence = out->sent++;
	struct chunk_out *chunk = chunk_at(out, sequence);
	bool last = out->whole && sequence + 1 == out->read;
	struct message message = { .kind = MESSAGE_SNAPSHOT_CHUNK,
		.group = driver_group_id(driver),
		.from = driver_replica_id(driver),
		.to = out->to,
		.term = out->sender_term };
	message.chunk.transfer = out->transfer;
	message.chunk.index = out->index;
	message.chunk.term = out->term;
	message.chunk.sequence = sequence;
	message.chunk.last = last;
	message.chunk.count = last ? out->reader.rows : 0;
	message.chunk.hash = last ? out->reader.hash : 0;
	uint8_t terms[TERM_HISTORY_SIZE_MAX];
	if (sequence == 0) {
		message.chunk.membership = out->membership;
		message.chunk.terms = divergence_terms_for(driver, out->to, out->index, terms);
	}
	message.chunk.data = buffer_bytes(chunk->data);
	chunk->resent = chunk->sent_ns != 0;
	chunk->sent_ns = driver_now_ns(driver);
	chunk->in_flight = bytes_before(out, out->sent) - bytes_before(out, out->acked);
	driver_options(driver)->snapshots.totals->out.bytes += message.chunk.data.size;
	driver_send(driver, out->to, &message);
}

/* The window, within this transfer's share of the node's memory. At least one chunk. */
static uint64_t window_bytes(const struct driver *driver, const struct snapshot_out *out)
{
	const struct snapshot_options *options = &driver_options(driver)->snapshots;
	uint64_t share = options->memory_max / snapshots_in_flight(&options->totals->out);
	if (share < SNAPSHOT_CHUNK_BYTES)
		return SNAPSHOT_CHUNK_BYTES;
	return out->window.bytes < share ? out->window.bytes : share;
}

static void restart_timer(const struct driver *driver, struct snapshot_out *out)
{
	out->timeout_ns = driver_now_ns(driver) + snapshot_timeout_ns(driver) + out->window.delay_ns;
}

/* Sends and reads as far as the window allows. Chunk 0 goes alone: the receiver may not exist yet, and it refuses
 * other chunks of a transfer that it has not seen begin. */
static void out_pump(struct driver *driver, struct snapshot_out *out)
{
	const uint64_t end = bytes_before(out, out->acked) + window_bytes(driver, out);
	if (out->sent == out->acked)
		restart_timer(driver, out);
	while (out->sent < out->read && bytes_before(out, out->sent) < end && (out->acked > 0 || out->sent == 0))
		send_next(driver, out);
	if (out->whole || pool_job_started(&out->reader.job) || out->read_bytes >= end ||
		out->read - out->acked + SNAPSHOT_JOB_CHUNKS > SNAPSHOT_WINDOW_CHUNKS)
		return;
	uint64_t wanted = (end - out->read_bytes + SNAPSHOT_CHUNK_BYTES - 1) / SNAPSHOT_CHUNK_BYTES;
	reader_start(driver, &out->reader, wanted < SNAPSHOT_JOB_CHUNKS ? (uint32_t)wanted : SNAPSHOT_JOB_CHUNKS);
}

static void chunk_append(struct snapshot_out *out, struct buffer *data)
{
	assert(out->read - out->acked < SNAPSHOT_WINDOW_CHUNKS);
	*chunk_at(out, out->read++) = (struct chunk_out){ .data = data, .offset = out->read_bytes };
	out->read_bytes += buffer_bytes(data).size;
}

static void out_take_read(struct driver *driver, struct snapshot_out *out)
{
	struct reader *reader = &out->reader;
	if (reader->job.status != STATUS_OK && reader->job.status != STATUS_END) {
		out_end(driver, out, false);
		return;
	}
	for (uint32_t i = 0; i < reader->count; i++)
		chunk_append(out, buffer_ref(reader->chunks[i]));
	reader_clear(reader);
	out->whole = reader->job.status == STATUS_END;
	if (out->whole)
		chunk_append(out, NULL);
	out->total_bytes = out->whole || out->read_bytes > reader->estimate ? out->read_bytes : reader->estimate;
	log_retention_size(driver, out->to, out->total_bytes);
	out_pump(driver, out);
}

static bool may_start(const struct driver *driver, bool witness)
{
	unsigned count = 0;
	for (const struct snapshot_out *out = replica_snapshots(driver)->out; out; out = out->next)
		count += out->to != 0;
	return count < TRANSFERS_MAX && driver_rows_whole(driver) &&
	       (witness || !HOOKS_ANY(excludes_snapshots, driver));
}

/* A witness gets only the position and the membership, in one chunk without rows. */
static enum status out_open(struct driver *driver, uint64_t to, bool witness, struct snapshot_out *out)
{
	enum status status = driver_is_meta(driver) ? meta_checkpoint(driver) : STATUS_OK;
	if (status == STATUS_OK)
		status = log_retention_hold(driver, to, driver_applied(driver));
	if (status == STATUS_OK && !witness)
		status = engine_snapshot_open(driver_engine(driver), &out->reader.stream);
	if (status != STATUS_OK)
		return status;
	uint64_t engine_index, engine_term;
	engine_applied(driver_engine(driver), &engine_index, &engine_term);
	assert(engine_index == driver_applied(driver));
	uint64_t number = ++replica_snapshots(driver)->transfers;
	out->to = to;
	out->sender_term = group_status(driver_group(driver), driver_now_ns(driver)).term;
	out->transfer = hash64_seeded(bytes_of(&number, sizeof(number)),
		driver_options(driver)->seed ^ driver_replica_id(driver) ^ driver_now_ns(driver));
	out->membership = *driver_applied_membership(driver);
	out->index = driver_applied(driver);
	out->term = driver_applied_term(driver);
	flow_window_init(&out->window, window_limits);
	out->whole = !out->reader.stream;
	if (out->whole)
		chunk_append(out, NULL);
	else
		engine_snapshot_position(out->reader.stream, &out->index, &out->term);
	assert(out->index == driver_applied(driver));
	assert(out->term == driver_applied_term(driver));
	return STATUS_OK;
}

static bool may_receive(const struct driver *driver, uint64_t replica)
{
	return membership_find(group_membership(driver_group(driver)), replica) >= 0 ||
	       (driver_peer_damaged(driver, replica, driver_now_ns(driver)) && driver_may_reseed(driver, replica));
}

void driver_snapshot_start(struct driver *driver, uint64_t to, bool restarts, struct node_time time)
{
	assert(to != 0);
	if (!driver_is_raft_leader(driver) || (!restarts && driver_snapshot_runs(driver, to)) ||
		reseed_probes_instead(driver, to))
		return;
	driver_set_time(driver, time);
	struct snapshot_out *out = out_find(driver, to);
	if (out)
		out_stop(driver, out, false);
	const struct membership *membership = group_membership(driver_group(driver));
	const int member = membership_find(membership, to);
	const bool witness = member >= 0 && member_is_witness(&membership->at[member]);
	out = may_receive(driver, to) && may_start(driver, witness) ? calloc(1, sizeof(*out)) : NULL;
	enum status status = out ? out_open(driver, to, witness, out) : STATUS_BUSY;
	if (status != STATUS_OK) {
		free(out);
		log_retention_release(driver, to);
		driver_snapshot_sent(driver, to, driver_applied(driver), false);
		if (status == STATUS_IO || status == STATUS_CORRUPT)
			driver_engine_failed(driver, status, "a snapshot could not be taken");
		return;
	}
	out->next = replica_snapshots(driver)->out;
	replica_snapshots(driver)->out = out;
	driver_options(driver)->snapshots.totals->out.started++;
	out_pump(driver, out);
}

static void driver_snapshot_acked(struct driver *driver, const struct message *message, struct node_time time)
{
	const struct message_snapshot_ack *ack = &message->snapshot_ack;
	struct snapshot_out *out = out_find(driver, message->from);
	if (!out || ack->transfer != out->transfer || ack->sequence >= out->read)
		return;
	if (ack->status != STATUS_OK || (out->whole && ack->sequence + 1 == out->read)) {
		out_end(driver, out, ack->status == STATUS_OK && ack->installed);
		return;
	}
	out->retries = 0; /* A repeated acknowledgement means that the receiver is waiting for its disk. */
	if (ack->sequence < out->acked)
		return;
	const struct chunk_out *chunk = chunk_at(out, ack->sequence);
	if (ack->sequence > 0 && chunk->sent_ns != 0 && !chunk->resent) /* Chunk 0 is acknowledged before its write. */
		flow_window_sample(&out->window,
			(struct flow_sample){ .in_flight = chunk->in_flight, .delay_ns = time.now_ns - chunk->sent_ns },
			time.now_ns);
	release_chunks(out, ack->sequence + 1);
	restart_timer(driver, out);
	out_pump(driver, out);
}

void snapshot_received(struct driver *driver, const struct message *message, struct node_time time)
{
	if (message->kind == MESSAGE_APPEND)
		driver_install_note_append(driver, message);
	else if (message->kind == MESSAGE_SNAPSHOT_CHUNK)
		driver_install_received(driver, message, time);
	else if (message->kind == MESSAGE_SNAPSHOT_ACK)
		driver_snapshot_acked(driver, message, time);
}

static void out_timed_out(struct driver *driver, struct snapshot_out *out)
{
	if (driver_is_delivering(driver, driver_node_of(driver, out->to), chunk_at(out, out->acked)->sent_ns)) {
		restart_timer(driver, out);
		return;
	}
	if (++out->retries > SNAPSHOT_RETRIES_MAX || !may_receive(driver, out->to)) {
		out_end(driver, out, false);
		return;
	}
	out->window.bytes = window_limits.min;
	out->sent = out->acked;
	out_pump(driver, out);
}

void driver_snapshot_expired(struct driver *driver, struct node_time time)
{
	for (struct snapshot_out *out = replica_snapshots(driver)->out; out && !driver_failed(driver);
		out = out->next) {
		if (out->to != 0 && pool_job_ended(&out->reader.job))
			out_take_read(driver, out);
		if (out->to != 0 && out->acked < out->sent && out->timeout_ns <= time.now_ns)
			out_timed_out(driver, out);
	}
	reap(driver);
	driver_install_expired(driver, time);
	log_retention_expired(driver, time);
}

uint64_t driver_snapshot_deadline(const struct driver *driver)
{
	uint64_t deadline = driver_install_deadline(driver);
	if (log_retention_deadline(driver) < deadline)
		deadline = log_retention_deadline(driver);
	for (const struct snapshot_out *out = replica_snapshots(driver)->out; out; out = out->next) {
		if (!pool_job_running(&out->reader.job) && (pool_job_started(&out->reader.job) || out->to == 0))
			return driver_now_ns(driver);
		if (out->acked < out->sent && out->timeout_ns < deadline)
			deadline = out->timeout_ns;
	}
	return deadline;
}

void driver_snapshot_peer_restarted(struct driver *driver, uint64_t node)
{
	for (struct snapshot_out *out = replica_snapshots(driver)->out; out; out = out->next)
		if (out->to != 0 && driver_node_of(driver, out->to) == node)
			out_end(driver, out, false);
}

bool driver_snapshot_runs(const struct driver *driver, uint64_t to)
{
	return out_find(driver, to) != NULL;
}

bool driver_snapshot_progress(const struct driver *driver, uint64_t to, struct snapshot_progress *progress)
{
	const struct snapshot_out *out = out_find(driver, to);
	if (out)
		*progress = (struct snapshot_progress){ bytes_before(out, out->acked), out->total_bytes };
	return out != NULL;
}

static bool out_pins_engine(const struct snapshot_out *out)
{
	return pool_job_running(&out->reader.job) || out->reader.stream;
}

bool driver_snapshot_pins_engine(const struct driver *driver)
{
	for (const struct snapshot_out *out = replica_snapshots(driver)->out; out; out = out->next)
		if (out_pins_engine(out))
			return true;
	return false;
}

void driver_snapshots_drop(struct driver *driver, bool tell)
{
	for (struct snapshot_out *out = replica_snapshots(driver)->out; out; out = out->next) {
		if (out->to != 0 && tell)
			out_end(driver, out, false);
		else if (out->to != 0)
			out_stop(driver, out, false);
	}
	reap(driver);
}

void driver_snapshots_yield(struct driver *driver, uint64_t index)
{
	for (struct snapshot_out *out = replica_snapshots(driver)->out; out; out = out->next) {
		if (out->to == 0 || !(index == 0 ? out_pins_engine(out) : out->index < index))
			continue;
		log_warn("aborting a snapshot to meet the erasure deadline", LOG_H("group", driver_group_id(driver)),
			LOG_U("replica", out->to), LOG_S("fix", "if this repeats, raise the policy's erase_within"));
		out_end(driver, out, false);
	}
	reap(driver);
	log_retention_release_below(driver, index);
	if (driver_install_below(driver, index))
		driver_install_drop(driver);
}

static void snapshots_end(struct driver *driver)
{
	for (struct snapshot_out *out; (out = replica_snapshots(driver)->out);) {
		if (out->to != 0)
			out_stop(driver, out, false);
		reader_clear(&out->reader);
		if (out->reader.stream)
			engine_snapshot_close(out->reader.stream);
		replica_snapshots(driver)->out = out->next;
		free(out);
	}
	log_retention_release_below(driver, UINT64_MAX);
	driver_install_free(driver);
}

const struct replica_feature snapshots_feature = {
	.state_size = sizeof(struct snapshots),
	.end = snapshots_end,
};
