/* Packs a restore's rows into batches, and starts their calls. A batch is a transaction that expects each of its keys
 * to be absent, or to have the version that was read. */
#include "base/array.h"
#include "server/daemon/restore/writer_internal.h"
#include "server/node/residency.h"
#include "wire/large.h"

void restore_start_call(struct restore_writer *writer, struct restore_calls *calls, const struct restore_route *route,
	uint64_t ticket, struct restore_call request)
{
	const struct policy *policy = map_policy_find(writer->map, route->policy);
	struct restore_reply *reply = restore_calls_add(calls);

	assert(!operation_is_write(request.operation) || ticket != 0);
	if (route->entries)
		request.directory = route->policy;
	else if (route->policy != 0)
		request.policy = policy != NULL ? policy->name : "(deleted)";
	if (route->shard == 0 && operation_is_write(request.operation))
		request.home = request.policy;
	if (operation_is_write(request.operation) && map_feature(writer->map, FEATURE_RESTORE_FENCE))
		request.ticket = ticket;
	if (reply != NULL)
		reply->call = writer->port->io.request(writer->port->io.arg, &request);
}

struct restore_cursor restore_batch_rows(const struct restore_batch *batch)
{
	struct restore_cursor cursor = { .batch = batch };

	unpack_init(&cursor.parts, pack_result(&batch->parts));
	return cursor;
}

bool restore_batch_next(struct restore_cursor *cursor, struct restore_row *row)
{
	struct txn_part expect, put;

	if (!txn_part_next(&cursor->parts, &expect) || !txn_part_next(&cursor->parts, &put))
		return false;
	*row = (struct restore_row){ put.key, put.value, put.expires_us, expect.version, put.large,
		cursor->batch->histories[cursor->next++], put.version != 0 };
	return true;
}

size_t restore_row_size(const struct restore_row *row)
{
	return 2 * (TXN_PART_HEAD_MAX + row->key.size) + row->value.size + (row->keeps_version ? sizeof(uint64_t) : 0);
}

bool restore_batch_append(struct restore_batch *batch, const struct restore_row *row)
{
	struct packer *parts = &batch->parts;

	if (!ARRAY_RESERVE(parts->data, parts->capacity, parts->size, restore_row_size(row)) ||
		!ARRAY_APPEND(batch->histories, batch->count, row->history))
		return false;
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = row->key, .version = row->expected }, parts);
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
			      .version = row->keeps_version ? row->history.version : 0,
			      .key = row->key,
			      .value = row->value,
			      .ends = row->expires_us != 0,
			      .expires_us = row->expires_us,
			      .large = row->large },
		parts);
	return true;
}

struct restore_batch *restore_batch_new(const struct restore_route *route, uint64_t ticket)
{
	struct restore_batch *batch = calloc(1, sizeof(*batch));

	if (batch != NULL) {
		list_init(&batch->link);
		batch->route = *route;
		batch->ticket = ticket;
	}
	return batch;
}

void restore_batch_free(const struct restore_writer *writer, struct restore_batch *batch)
{
	if (batch == NULL)
		return;
	restore_calls_clear(writer->port, &batch->calls);
	free(batch->alias);
	free(batch->parts.data);
	free(batch->histories);
	free(batch);
}

void restore_enqueue(struct restore_writer *writer, struct restore_batch *batch)
{
	batch->sent_ns = restore_now(writer);
	batch->sent_maps = writer->maps;
	if (writer->sent_count == 0 && writer->success_ns == 0)
		writer->success_ns = batch->sent_ns;
	list_push_back(&writer->sent, &batch->link);
	writer->sent_count++;
	writer->sent_rows += batch->count;
	writer->sent_bytes += batch->parts.size;
	restore_window_sent(&writer->window, writer->sent_bytes, writer->sent_rows, batch->sent_ns);
}

void restore_send_write(struct restore_writer *writer, struct restore_batch *batch)
{
	struct restore_call request = { .operation = OPERATION_TXN, .value = pack_result(&batch->parts) };
	struct restore_cursor rows = restore_batch_rows(batch);
	struct restore_row row = { 0 };
	struct buffer *chunk = NULL;

	assert(writer->request->mode == RESTORE_WRITE && batch->route.probe == PROBE_NONE);
	if (restore_batch_next(&rows, &row) && restore_is_upload_row(row.key)) {
		chunk = restore_large_parts(&row);
		request.value = buffer_bytes(chunk);
		request.life_us = LARGE_LEASE_US_MAX;
	} else if (batch->parts.size > TXN_BYTES_MAX && !row.keeps_version) {
		/* A transaction names the key twice, which leaves no room. */
		request = (struct restore_call){ .operation = OPERATION_CAS,
			.key = row.key,
			.value = row.value,
			.version = row.expected,
			.expires_us = row.expires_us };
	}
	if (chunk == NULL && restore_is_upload_row(row.key))
		batch->calls.out_of_memory = true;
	else
		restore_start_call(writer, &batch->calls, &batch->route, batch->ticket, request);
	buffer_unref(chunk);
	restore_enqueue(writer, batch);
}

static bool may_read(const struct restore_writer *writer, uint64_t policy_id)
{
	const struct policy *policy = map_policy_find(writer->map, policy_id);
	const struct map_node *node = map_node_find(writer->map, writer->node);

	return node != NULL &&
	       (residency_allows_peer(writer->map, policy_id, node->id) ||
		       residency_allows(writer->map, policy, &node->place, RESIDENCY_RELAY | RESIDENCY_READ));
}

void restore_send_reads(struct restore_writer *writer, struct restore_batch *batch)
{
	struct restore_cursor rows = restore_batch_rows(batch);
	struct restore_row row;

	batch->hides_values = !batch->route.entries && !may_read(writer, batch->route.policy);
	batch->reads = true;
	while (restore_batch_next(&rows, &row)) {
		restore_start_call(writer, &batch->calls, &batch->route, 0,
			(struct restore_call){
				.operation = OPERATION_GET, .key = row.key, .hides_value = batch->hides_values });
	}
	restore_enqueue(writer, batch);
}

void restore_send_open(struct restore_writer *writer, size_t slot)
{
	struct restore_batch *batch = writer->open[slot];

	if (batch == NULL)
		return;
	writer->open[slot] = NULL;
	writer->open_bytes -= batch->parts.size;
	/* A full disk refuses even a write that would only find that its keys exist. */
	if (batch->route.probe != PROBE_NONE)
		restore_send_probe(writer, batch);
	else if (writer->read_first || writer->request->mode != RESTORE_WRITE || writer->full_node_count > 0)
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
