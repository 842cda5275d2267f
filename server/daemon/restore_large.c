/* The rows of large values in a restore. Chunks are written under a lease, and manifests only after all chunks, so that
 * a value becomes visible whole. See docs/internals/large-values.md. Runs on the restore's thread. */
#include <stdio.h>

#include "client/restore.h"
#include "server/daemon/restore_writer_internal.h"
#include "wire/large.h"

enum { RELEASES_MAX = 64 }; /* In flight. */

/* A manifest that waits, an upload that has a lease, or a key that was refused. */
struct held_row {
	struct list link;
	uint64_t upload, expires_us;
	uint8_t manifest[LARGE_MANIFEST_SIZE];
	char moved_to[POLICY_NAME_MAX];
	size_t key_size;
	uint8_t key[];
};

static struct held_row *hold(struct list *list, struct bytes key)
{
	struct held_row *held = calloc(1, sizeof(*held) + key.size);

	if (held == NULL)
		return NULL;
	held->key_size = key.size;
	memcpy(held->key, key.data, key.size);
	list_init(&held->link);
	list_push_back(list, &held->link);
	return held;
}

static struct bytes key_of(const struct held_row *held)
{
	return bytes_of(held->key, held->key_size);
}

static enum status hold_manifest(struct restore_writer *writer, const struct backup_row *row, const char *moved_to)
{
	if (row->value.size != LARGE_MANIFEST_SIZE)
		return backup_fail(writer->error, STATUS_UNSUPPORTED,
			"a large value has a format that this version cannot read; upgrade the node");
	struct held_row *held = hold(&writer->manifests, row->key);
	if (held == NULL)
		return backup_no_memory(writer->error);
	held->expires_us = row->expires_us;
	memcpy(held->manifest, row->value.data, LARGE_MANIFEST_SIZE);
	snprintf(held->moved_to, sizeof(held->moved_to), "%s", moved_to);
	return STATUS_OK;
}

/* The chunks of an upload mostly follow each other, and a lease may be deleted twice. */
static bool note_lease(struct restore_writer *writer, const struct large_key *chunk)
{
	struct held_row *held =
		list_empty(&writer->leases) ? NULL : LIST_ENTRY(writer->leases.prev, struct held_row, link);

	if (held == NULL || held->upload != chunk->upload || !bytes_equal(key_of(held), chunk->owner))
		held = hold(&writer->leases, chunk->owner);
	if (held != NULL)
		held->upload = chunk->upload;
	return held != NULL;
}

enum status restore_large_add(struct restore_writer *writer, const struct backup_row *row, const char *moved_to)
{
	struct large_key chunk;

	if (row->large)
		return writer->removal.begun ? restore_route_new(writer, row, moved_to)
					     : hold_manifest(writer, row, moved_to);
	if (writer->removal.begun || writer->request->mode != RESTORE_WRITE || !large_key_decode(row->key, &chunk) ||
		chunk.row != LARGE_ROW_CHUNK)
		return STATUS_OK;
	if (!note_lease(writer, &chunk))
		return backup_no_memory(writer->error);
	uint64_t *refused = &writer->progress->counts[RESTORE_REFUSED];
	const uint64_t before = *refused;
	enum status status = restore_route_new(writer, row, moved_to);
	bool first = true;
	if (status == STATUS_OK && *refused != before)
		status = restore_large_give_up(writer, chunk.owner, &first);
	*refused -= !first; /* A key counts once. */
	return status;
}

static bool is_refused(const struct restore_writer *writer, struct bytes key)
{
	for (struct list *link = writer->refused.prev; link != &writer->refused; link = link->prev)
		if (bytes_equal(key_of(LIST_ENTRY(link, struct held_row, link)), key))
			return true;
	return false;
}

enum status restore_large_give_up(struct restore_writer *writer, struct bytes key, bool *first)
{
	*first = !is_refused(writer, key);
	return !*first || hold(&writer->refused, key) != NULL ? STATUS_OK : backup_no_memory(writer->error);
}

enum status restore_large_write_next(struct restore_writer *writer)
{
	if (list_empty(&writer->manifests))
		return STATUS_END;
	struct held_row *held = LIST_ENTRY(list_pop_front(&writer->manifests), struct held_row, link);
	const struct backup_row row = { .kind = BACKUP_ROW_KEY,
		.key = key_of(held),
		.value = bytes_of(held->manifest, sizeof(held->manifest)),
		.expires_us = held->expires_us,
		.large = true };
	const enum status status =
		is_refused(writer, row.key) ? STATUS_OK : restore_route_new(writer, &row, held->moved_to);

	free(held);
	return status;
}

struct buffer *restore_large_parts(const struct restore_row *row)
{
	struct large_key chunk;
	struct packer parts;

	struct buffer *buffer = buffer_new(LARGE_TXN_OVERHEAD + row->value.size);
	if (buffer == NULL)
		return NULL;
	pack_init(&parts, buffer->data, buffer->size);
	if (large_key_decode(row->key, &chunk))
		large_pack_chunk(
			&parts, &(struct large_upload){ chunk.owner, chunk.upload, 0 }, chunk.index, row->value);
	else
		txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
				      .ends = true,
				      .expires_us = row->expires_us,
				      .key = row->key,
				      .value = row->value,
				      .large = true },
			&parts);
	buffer->size = parts.size;
	return buffer;
}

static dom_call *start_release(struct restore_gate *gate, const struct held_row *held)
{
	uint8_t memory[TXN_PART_HEAD_MAX + LARGE_KEY_SIZE];
	struct packer parts;

	pack_init(&parts, memory, sizeof(memory));
	large_pack_abort(&parts, &(struct large_upload){ key_of(held), held->upload, 0 });
	const struct restore_call request = { .operation = OPERATION_TXN, .value = pack_result(&parts) };
	pthread_mutex_lock(&gate->lock);
	dom_call *call = gate->client != NULL ? client_restore_call(gate->client, &request) : NULL;
	pthread_mutex_unlock(&gate->lock);
	return call;
}

void restore_large_end(struct restore_writer *writer)
{
	bool reachable = true;

	while (!list_empty(&writer->leases)) {
		dom_call *calls[RELEASES_MAX];
		unsigned count = 0, released = 0;

		for (; count < RELEASES_MAX && !list_empty(&writer->leases); count++) {
			struct held_row *held = LIST_ENTRY(list_pop_front(&writer->leases), struct held_row, link);

			calls[count] = reachable ? start_release(writer->gate, held) : NULL;
			free(held);
		}
		for (unsigned i = 0; i < count; i++) {
			const enum dom_status status = restore_await(calls[i]);

			released += !dom_status_retryable(status) && !dom_status_maybe_applied(status);
			dom_call_free(calls[i]);
		}
		reachable = reachable && released > 0;
	}
	while (!list_empty(&writer->manifests))
		free(LIST_ENTRY(list_pop_front(&writer->manifests), struct held_row, link));
	while (!list_empty(&writer->refused))
		free(LIST_ENTRY(list_pop_front(&writer->refused), struct held_row, link));
}
