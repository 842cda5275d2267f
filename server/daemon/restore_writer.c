/* See restore_writer.h. */
#include "server/daemon/restore_writer.h"

#include "base/large_key.h"
#include "client/admin.h"
#include "server/daemon/restore_writer_internal.h"
#include "storage/backup/rules.h"

enum { ROWS_IN_FLIGHT_MAX = 8192, BATCHES_IN_FLIGHT_MAX = 512, MAP_TIMEOUT_MS = 10000 };

enum status restore_cancelled(struct backup_error *error)
{
	return backup_fail(error, STATUS_CANCELLED, "the restore was cancelled");
}

enum status restore_fetch_map(struct restore_gate *gate, struct cluster_map **map, struct backup_error *error)
{
	pthread_mutex_lock(&gate->lock);
	dom_call *call = gate->client != NULL ? client_map(gate->client, MAP_TIMEOUT_MS) : NULL;
	pthread_mutex_unlock(&gate->lock);
	if (call == NULL)
		return gate->stop ? restore_cancelled(error) : backup_no_memory(error);
	enum status status = (enum status)dom_call_wait(call);
	if (status == STATUS_OK) {
		const dom_bytes encoded = dom_call_value(call, 0);

		status = backup_rules_decode(bytes_of(encoded.data, encoded.size), map, error);
	} else {
		backup_fail(error, status, "cannot read the cluster map: %s", dom_call_message(call));
	}
	dom_call_free(call);
	return status;
}

enum status restore_writer_open(struct restore_gate *gate, const struct restore_request *request,
	const struct cluster_map *rules, struct restore_progress *progress, struct restore_writer **writer,
	struct backup_error *error)
{
	*writer = calloc(1, sizeof(**writer));
	if (*writer == NULL)
		return backup_no_memory(error);
	**writer = (struct restore_writer){ .gate = gate,
		.request = request,
		.rules = rules,
		.origin = map_policy_by_name(rules, request->source.policy),
		.progress = progress,
		.error = error,
		.window = restore_window_new(request->rate) };
	assert((*writer)->origin != NULL);
	list_init(&(*writer)->sent);
	restore_large_init(&(*writer)->large);
	return restore_refresh_map(*writer);
}

static bool is_full(const struct restore_writer *writer)
{
	return writer->sent_bytes > writer->window.bytes || writer->sent_rows > ROWS_IN_FLIGHT_MAX ||
	       writer->sent_count > BATCHES_IN_FLIGHT_MAX;
}

enum status restore_writer_add(struct restore_writer *writer, const struct backup_row *row, const char *moved_to)
{
	const bool large = row->large || key_is_internal(row->key);
	enum status status = (large ? restore_large_add : restore_route_new)(writer, row, moved_to);

	while (status == STATUS_OK && is_full(writer)) {
		status = restore_finish_oldest(writer);
	}
	return status;
}

enum status restore_writer_flush(struct restore_writer *writer)
{
	enum status status = STATUS_OK;

	restore_send_all_open(writer);
	while (status == STATUS_OK && writer->sent_count > 0) {
		status = restore_finish_oldest(writer);
	}
	if (status == STATUS_OK)
		restore_large_renew(writer);
	writer->success_ns = 0;
	return status;
}

uint64_t restore_writer_doubtful(const struct restore_writer *writer)
{
	return writer->removal.doubtful;
}

void restore_writer_close(struct restore_writer *writer)
{
	if (writer == NULL)
		return;
	LIST_EACH_SAFE(link, &writer->sent)
	{
		restore_batch_free(LIST_ENTRY(link, struct restore_batch, link));
	}
	for (size_t slot = 0; slot < writer->open_count; slot++) {
		restore_batch_free(writer->open[slot]);
	}
	restore_large_end(writer);
	free(writer->open);
	if (writer->map != NULL)
		backup_rules_free(writer->map);
	if (!writer->removal.begun)
		free(writer->removal.versions);
	free(writer);
}
