/* The rows of large values in a restore. Chunks are written under a lease, and manifests only after all chunks, so that
 * a value becomes visible whole. A backup also has the chunks of unfinished uploads, which may still be running. So
 * only an upload whose manifest is restored is touched. See docs/internals/requests.md. */
#include "server/daemon/restore/writer_internal.h"
#include "wire/large.h"

enum { LEASE_CALLS_MAX = 64, LEASE_TICKETS_MAX = 3 }; /* Calls in flight, and attempts that the fence refuses. */
#define RENEWAL_NS (LARGE_LEASE_US_MAX * 1000 / 4)

/* An upload that the backup has a manifest or a chunk of. */
struct upload {
	struct list link;
	struct hash_link by_id;
	uint64_t id;
	struct bytes key;      /* Points into this struct. */
	struct backup_row row; /* Its manifest, which points into this struct. The kind is 0 until that is met. */
	bool deferred;	       /* A chunk came before the manifest, so its chunks wait for the second pass. */
	bool leased, refused;
	struct restore_route
		route; /* Of its lease. A key without a subject has no policy here, and follows a rebind. */
	uint8_t manifest[LARGE_MANIFEST_SIZE];
	uint8_t key_data[];
};

static struct upload *find_upload(const struct restore_large *large, struct bytes key, uint64_t id)
{
	for (struct hash_link *link = hash_table_find(&large->by_id, id); link != NULL;
		link = hash_table_find_next(link)) {
		struct upload *upload = LIST_ENTRY(link, struct upload, by_id);

		if (bytes_equal(upload->key, key))
			return upload;
	}
	return NULL;
}

/* Adds it if it is new. NULL: out of memory. */
static struct upload *take_upload(struct restore_large *large, struct bytes key, uint64_t id)
{
	struct upload *upload = find_upload(large, key, id);

	if (upload != NULL || !hash_table_reserve(&large->by_id, 1) ||
		(upload = calloc(1, sizeof(*upload) + key.size)) == NULL)
		return upload;
	upload->id = id;
	upload->key = bytes_of(memcpy(upload->key_data, key.data, key.size), key.size);
	hash_table_add(&large->by_id, &upload->by_id, id);
	list_init(&upload->link);
	list_push_back(&large->uploads, &upload->link);
	return upload;
}

static struct upload *next_upload(const struct restore_large *large, const struct upload *upload)
{
	struct list *link = upload != NULL ? upload->link.next : large->uploads.next;

	return link != &large->uploads ? LIST_ENTRY(link, struct upload, link) : NULL;
}

/* For a chunk that has been routed. */
static struct upload *upload_of_chunk(const struct restore_writer *writer, struct bytes key)
{
	struct large_key chunk;
	struct upload *upload =
		large_key_decode(key, &chunk) ? find_upload(&writer->large, chunk.owner, chunk.upload) : NULL;

	assert(upload != NULL && upload->row.kind != 0);
	return upload;
}

/* --- chunks and manifests ----------------------------------------------------------------------------------- */

static enum status hold_manifest(struct restore_writer *writer, const struct backup_row *row)
{
	struct large_manifest manifest;

	if (!large_manifest_decode(row->value, &manifest))
		return backup_fail(writer->error, STATUS_UNSUPPORTED,
			"a large value has a format that this version cannot read; upgrade the node");
	struct upload *upload = take_upload(&writer->large, row->key, manifest.upload);
	if (upload == NULL)
		return backup_no_memory(writer->error);
	upload->row = *row;
	upload->row.key = upload->key;
	upload->row.value = large_manifest_encode(&manifest, upload->manifest);
	return STATUS_OK;
}

enum status restore_large_add(struct restore_writer *writer, const struct backup_row *row)
{
	struct large_key chunk;

	if (row->large)
		return hold_manifest(writer, row);
	if (writer->request->mode != RESTORE_WRITE || !large_key_decode(row->key, &chunk) ||
		chunk.row != LARGE_ROW_CHUNK)
		return STATUS_OK;
	struct upload *upload = take_upload(&writer->large, chunk.owner, chunk.upload);
	if (upload == NULL)
		return backup_no_memory(writer->error);
	upload->deferred |= upload->row.kind == 0;
	if (upload->row.kind == 0 || upload->refused || upload->deferred != writer->large.second_pass)
		return STATUS_OK;
	return restore_route_new(writer, row);
}

bool restore_writer_wants_chunks(struct restore_writer *writer)
{
	for (const struct upload *upload = NULL; (upload = next_upload(&writer->large, upload)) != NULL;)
		writer->large.second_pass |= upload->deferred && upload->row.kind != 0;
	return writer->large.second_pass;
}

void restore_large_note_lease(struct restore_writer *writer, struct bytes chunk, const struct restore_route *route)
{
	struct upload *upload = upload_of_chunk(writer, chunk);

	upload->leased = true;
	upload->route = (struct restore_route){ .policy = route->shard == 0 ? route->policy : 0 };
}

bool restore_large_give_up(struct restore_writer *writer, struct bytes chunk)
{
	struct upload *upload = upload_of_chunk(writer, chunk);
	const bool first = !upload->refused;

	upload->refused = true;
	return first;
}

struct buffer *restore_large_parts(const struct restore_row *chunk)
{
	struct large_key key;
	struct packer parts;
	struct buffer *buffer =
		large_key_decode(chunk->key, &key) ? buffer_new(LARGE_TXN_OVERHEAD + chunk->value.size) : NULL;

	if (buffer == NULL)
		return NULL;
	pack_init(&parts, buffer->data, buffer->size);
	large_pack_chunk(&parts, &(struct large_upload){ key.owner, key.upload, 0 }, key.index, chunk->value);
	buffer->size = parts.size;
	return buffer;
}

/* No manifest is written whose chunks have been collected. A collection begins with the first chunk, and can follow an
 * erasure or the end of the lease. */
static void read_first_chunk(struct restore_writer *writer, const struct upload *upload)
{
	uint8_t key[LARGE_KEY_SIZE];
	const struct restore_call request = { .operation = OPERATION_GET,
		.key = large_key_encode(&(struct large_key){ upload->key, LARGE_ROW_CHUNK, upload->id, 0 }, key),
		.hides_value = true };

	restore_start_call(writer, &writer->large.calls, &upload->route, 0, request);
	writer->large.stage = MANIFEST_READING_CHUNK;
}

/* False also if the exclusions cannot be read, which the next row to be routed reports. */
static bool is_kept(struct restore_writer *writer, const struct upload *upload)
{
	struct backup_verdict verdict;

	return backup_exclusions_judge(writer->exclusions, &upload->row, &verdict, writer->error) == STATUS_OK &&
	       verdict.fate == BACKUP_FATE_KEPT;
}

/* An erasure would explain that, so the manifest is judged again under a new ticket. */
static void note_missing_chunks(struct restore_writer *writer)
{
	writer->large.stage = MANIFEST_LACKS_CHUNKS;
	writer->refresh.ticket = true;
}

static enum status start_next_manifest(struct restore_writer *writer)
{
	const struct upload *upload = writer->large.finishing = next_upload(&writer->large, writer->large.finishing);

	if (upload == NULL)
		restore_writer_flush(writer);
	else if (upload->row.kind == 0 || upload->refused)
		return STATUS_OK;
	else if (writer->request->mode != RESTORE_WRITE || !is_kept(writer, upload))
		return restore_route_new(writer, &upload->row);
	else if (upload->leased)
		read_first_chunk(writer, upload);
	else
		note_missing_chunks(writer);
	return STATUS_OK;
}

enum status restore_large_write_manifests(struct restore_writer *writer)
{
	struct restore_large *large = &writer->large;
	const struct upload *upload = large->finishing;
	const bool lacks_chunks = large->stage == MANIFEST_LACKS_CHUNKS;

	if (large->stage == MANIFEST_NEXT)
		return start_next_manifest(writer);
	if (!lacks_chunks && restore_awaits(writer->port, &large->calls))
		return STATUS_OK;
	const bool collected = large->calls.count > 0 && large->calls.at[0].status == STATUS_NOT_FOUND;

	restore_calls_clear(writer->port, &large->calls);
	large->stage = MANIFEST_NEXT;
	if (collected)
		note_missing_chunks(writer);
	else if (lacks_chunks && is_kept(writer, upload))
		restore_count_refused(writer, &(struct restore_row){ .key = upload->key },
			"the chunks of a large value were deleted meanwhile; restore it again");
	else
		return restore_route_new(writer, &upload->row);
	return STATUS_OK;
}

/* --- leases ------------------------------------------------------------------------------------------------- */

/* A lease has the key's name, so an erased key gets no step; its erasure removes the lease. */
static void start_lease_steps(struct restore_writer *writer)
{
	struct restore_large *large = &writer->large;
	uint8_t memory[TXN_PART_HEAD_MAX + LARGE_KEY_SIZE];
	const struct upload *upload;
	struct packer parts;

	while (large->calls.count < LEASE_CALLS_MAX && (upload = next_upload(large, large->pass.last)) != NULL) {
		large->pass.last = upload;
		if (!upload->leased || !is_kept(writer, upload))
			continue;
		pack_init(&parts, memory, sizeof(memory));
		large->pass.step(&parts, &(struct large_upload){ upload->key, upload->id, 0 });
		restore_start_call(writer, &large->calls, &upload->route, writer->ticket.id,
			(struct restore_call){ .operation = OPERATION_TXN,
				.value = pack_result(&parts),
				.life_us = LARGE_LEASE_US_MAX });
	}
	large->pass.incomplete |= large->calls.out_of_memory;
}

/* False if the whole group got no answer. */
static bool take_lease_replies(struct restore_large *large)
{
	uint32_t answered = 0;

	for (uint32_t i = 0; i < large->calls.count; i++) {
		const enum status status = large->calls.at[i].status;

		large->pass.fenced |= status == STATUS_ACCESS_DENIED;
		answered += status == STATUS_POLICY_MISMATCH ||
			    (!status_retryable(status) && !status_maybe_applied(status));
	}
	large->pass.incomplete |= answered < large->calls.count;
	return answered > 0;
}

void restore_large_end_pass(struct restore_writer *writer)
{
	restore_calls_clear(writer->port, &writer->large.calls);
	*writer->error = writer->large.pass.error;
	writer->large.pass.step = NULL;
}

void restore_large_continue_pass(struct restore_writer *writer)
{
	struct restore_large *large = &writer->large;
	struct lease_pass *pass = &large->pass;

	if (large->calls.ended && !take_lease_replies(large)) {
		restore_large_end_pass(writer);
		return;
	}
	restore_calls_clear(writer->port, &large->calls);
	start_lease_steps(writer);
	if (large->calls.count > 0 && restore_awaits(writer->port, &large->calls))
		return;
	if (pass->fenced && ++pass->tickets < LEASE_TICKETS_MAX) {
		pass->last = NULL;
		pass->fenced = pass->incomplete = false;
		writer->refresh.ticket = true;
		return;
	}
	if (!pass->fenced && !pass->incomplete)
		large->renewed_ns = pass->began_ns;
	restore_large_end_pass(writer);
}

void restore_large_init(struct restore_large *large, uint64_t now_ns)
{
	*large = (struct restore_large){ .renewed_ns = now_ns };
	list_init(&large->uploads);
}

void restore_large_renew(struct restore_writer *writer)
{
	if (restore_now(writer) - writer->large.renewed_ns >= RENEWAL_NS)
		writer->large.pass = (struct lease_pass){ large_pack_renewal, .began_ns = restore_now(writer),
			.error = *writer->error };
}

void restore_large_release(struct restore_writer *writer)
{
	writer->large.pass = (struct lease_pass){ large_pack_abort, .error = *writer->error };
}

void restore_large_free(struct restore_large *large)
{
	LIST_EACH_SAFE(link, &large->uploads)
	{
		free(LIST_ENTRY(link, struct upload, link));
	}
	hash_table_deinit(&large->by_id);
}
