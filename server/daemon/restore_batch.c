/* Packs a restore's rows into batches, and starts their calls. A batch is a transaction that expects each of its keys
 * to be absent, or to have the version that was read. Runs on the restore's thread. */
#include "base/clock.h"
#include "client/restore.h"
#include "server/daemon/restore_writer_internal.h"
#include "wire/large.h"

/* NULL if there is no memory or no client. */
static dom_call *start_call(
	struct restore_writer *writer, const struct restore_route *route, struct restore_call request)
{
	const struct policy *policy = map_policy_find(writer->map, route->policy);
	const char *name = policy != NULL ? policy->name : "(deleted)";

	if (route->entries)
		request.directory = route->policy;
	else if (route->shard != 0)
		request.policy = name;
	else if (request.operation != OPERATION_GET && !writer->removal.begun)
		request.home = name;
	pthread_mutex_lock(&writer->gate->lock);
	dom_call *call = writer->gate->client != NULL ? client_restore_call(writer->gate->client, &request) : NULL;
	pthread_mutex_unlock(&writer->gate->lock);
	return call;
}

enum dom_status restore_await(dom_call *call)
{
	return call != NULL ? dom_call_wait(call) : DOM_NO_MEMORY;
}

bool restore_batch_next(struct unpacker *parts, struct restore_row *row)
{
	struct txn_part expect, put;

	if (!txn_part_next(parts, &expect) || !txn_part_next(parts, &put))
		return false;
	*row = (struct restore_row){ put.key, put.value, put.expires_us, expect.version, 0, put.large };
	return true;
}

size_t restore_row_size(const struct restore_row *row)
{
	return 2 * (TXN_PART_HEAD_MAX + row->key.size) + row->value.size;
}

bool restore_batch_append(struct restore_batch *batch, const struct restore_row *row)
{
	struct packer *parts = &batch->parts;

	if (parts->capacity - parts->size < restore_row_size(row)) {
		const size_t capacity = 2 * parts->size + restore_row_size(row);
		uint8_t *data = realloc(parts->data, capacity);

		if (data == NULL)
			return false;
		parts->data = data;
		parts->capacity = capacity;
	}
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = row->key, .version = row->expected }, parts);
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
			      .key = row->key,
			      .value = row->value,
			      .ends = row->expires_us != 0,
			      .expires_us = row->expires_us,
			      .large = row->large },
		parts);
	batch->count++;
	return true;
}

struct restore_batch *restore_batch_new(const struct restore_route *route)
{
	struct restore_batch *batch = calloc(1, sizeof(*batch));

	if (batch != NULL) {
		list_init(&batch->link);
		batch->route = *route;
	}
	return batch;
}

static void end_call(dom_call *call)
{
	if (call != NULL) {
		(void)restore_await(call);
		dom_call_free(call);
	}
}

void restore_batch_end_calls(struct restore_batch *batch)
{
	end_call(batch->write);
	for (uint32_t i = 0; batch->reads != NULL && i < batch->count; i++) {
		end_call(batch->reads[i]);
	}
	free(batch->reads);
	batch->write = NULL;
	batch->reads = NULL;
}

void restore_batch_free(struct restore_batch *batch)
{
	if (batch == NULL)
		return;
	restore_batch_end_calls(batch);
	free(batch->parts.data);
	free(batch);
}

static void enqueue(struct restore_writer *writer, struct restore_batch *batch)
{
	batch->sent_ns = clock_boot_ns();
	if (writer->sent_count == 0 && writer->success_ns == 0)
		writer->success_ns = batch->sent_ns;
	list_push_back(&writer->sent, &batch->link);
	writer->sent_count++;
	writer->sent_rows += batch->count;
	writer->sent_bytes += batch->parts.size;
}

static dom_call *start_large_write(
	struct restore_writer *writer, const struct restore_route *route, const struct restore_row *row)
{
	struct buffer *parts = restore_large_parts(row);
	const struct restore_call request = {
		.operation = OPERATION_TXN, .value = buffer_bytes(parts), .life_us = LARGE_LEASE_US_MAX
	};
	dom_call *call = parts != NULL ? start_call(writer, route, request) : NULL;

	buffer_unref(parts);
	return call;
}

void restore_send_write(struct restore_writer *writer, struct restore_batch *batch)
{
	struct restore_call request = { .operation = OPERATION_TXN, .value = pack_result(&batch->parts) };
	struct unpacker parts;
	struct restore_row row;

	unpack_init(&parts, request.value);
	const bool any = restore_batch_next(&parts, &row);
	if (any && (key_is_internal(row.key) || (row.large && batch->replaces))) {
		batch->write = start_large_write(writer, &batch->route, &row);
		enqueue(writer, batch);
		return;
	}
	/* A transaction names the key twice, which leaves no room for the largest values. */
	if (any && (batch->parts.size > TXN_BYTES_MAX || batch->replaces))
		request = (struct restore_call){ .operation = batch->replaces ? OPERATION_PUT : OPERATION_CAS,
			.key = row.key,
			.value = row.value,
			.version = row.expected,
			.expires_us = row.expires_us };
	batch->write = start_call(writer, &batch->route, request);
	enqueue(writer, batch);
}

/* Without memory it starts no call, which fails the batch. */
void restore_send_deletes(struct restore_writer *writer, struct restore_batch *batch)
{
	const size_t capacity = batch->parts.size + 2 * (size_t)TXN_PART_HEAD_MAX * batch->count;
	struct packer deletes;
	struct unpacker parts;
	struct restore_row row;

	pack_init(&deletes, malloc(capacity), capacity);
	unpack_init(&parts, pack_result(&batch->parts));
	while (deletes.data != NULL && restore_batch_next(&parts, &row)) {
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = row.key, .version = row.expected }, &deletes);
		txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = row.key }, &deletes);
	}
	if (deletes.data != NULL)
		batch->write = start_call(writer, &batch->route,
			(struct restore_call){ .operation = OPERATION_TXN, .value = pack_result(&deletes) });
	free(deletes.data);
	enqueue(writer, batch);
}

/* Without memory it starts no call, which fails the batch. */
void restore_send_reads(struct restore_writer *writer, struct restore_batch *batch)
{
	struct unpacker parts;
	struct restore_row row;

	batch->reads = calloc(batch->count, sizeof(*batch->reads));
	unpack_init(&parts, pack_result(&batch->parts));
	for (uint32_t i = 0; batch->reads != NULL && restore_batch_next(&parts, &row); i++) {
		batch->reads[i] = start_call(
			writer, &batch->route, (struct restore_call){ .operation = OPERATION_GET, .key = row.key });
	}
	enqueue(writer, batch);
}

void restore_send_open(struct restore_writer *writer, size_t slot)
{
	struct restore_batch *batch = writer->open[slot];

	if (batch == NULL)
		return;
	writer->open[slot] = NULL;
	writer->open_bytes -= batch->parts.size;
	if (writer->read_first || writer->removal.begun || writer->request->mode != RESTORE_WRITE)
		restore_send_reads(writer, batch);
	else
		restore_send_write(writer, batch);
}

void restore_send_all_open(struct restore_writer *writer)
{
	for (size_t slot = 0; slot < writer->open_count && writer->open_bytes > 0; slot++) {
		restore_send_open(writer, slot);
	}
}
