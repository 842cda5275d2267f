/* The rows of large values in a restore. Chunks are written under a lease, and manifests only after all chunks, so that
 * a value becomes visible whole. See docs/internals/large-values.md. Runs on the restore's thread. */
#include "base/clock.h"
#include "client/restore.h"
#include "server/daemon/restore_writer_internal.h"
#include "wire/large.h"

enum { LEASE_CALLS_MAX = 64 }; /* In flight. */
#define RENEWAL_NS (LARGE_LEASE_US_MAX * 1000 / 4)

/* A manifest that waits, an upload that has a lease, or a key that was refused. */
struct held_row {
	struct list link;
	uint64_t upload;
	struct backup_row row; /* Of a manifest; it points into this struct. */
	uint8_t manifest[LARGE_MANIFEST_SIZE];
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

static enum status hold_manifest(struct restore_writer *writer, const struct backup_row *row)
{
	struct large_manifest manifest;

	if (!large_manifest_decode(row->value, &manifest))
		return backup_fail(writer->error, STATUS_UNSUPPORTED,
			"a large value has a format that this version cannot read; upgrade the node");
	struct held_row *held = hold(&writer->large.manifests, row->key);
	if (held == NULL)
		return backup_no_memory(writer->error);
	held->upload = manifest.upload;
	held->row = *row;
	held->row.key = key_of(held);
	held->row.value = large_manifest_encode(&manifest, held->manifest);
	return STATUS_OK;
}

static dom_call *start_call(struct restore_gate *gate, const struct restore_call *request)
{
	pthread_mutex_lock(&gate->lock);
	dom_call *call = gate->client != NULL ? client_restore_call(gate->client, request) : NULL;
	pthread_mutex_unlock(&gate->lock);
	return call;
}

static bool is_refused(const struct restore_writer *writer, struct bytes key)
{
	for (struct list *link = writer->large.refused.prev; link != &writer->large.refused; link = link->prev)
		if (bytes_equal(key_of(LIST_ENTRY(link, struct held_row, link)), key))
			return true;
	return false;
}

/* L12: a collection begins with the first chunk. It can follow an erasure, or the end of the lease. */
static bool was_collected(const struct restore_writer *writer, const struct held_row *held)
{
	uint8_t key[LARGE_KEY_SIZE];
	const struct restore_call request = { .operation = OPERATION_GET,
		.key = large_key_encode(&(struct large_key){ key_of(held), LARGE_ROW_CHUNK, held->upload, 0 }, key) };
	dom_call *call = start_call(writer->gate, &request);
	const bool collected = restore_await(call) == DOM_NOT_FOUND;

	dom_call_free(call);
	return collected;
}

static enum status add_manifest(struct restore_writer *writer, const struct backup_row *row, const char *moved_to)
{
	if (writer->removal.begun)
		return restore_route_new(writer, row, moved_to);
	if (writer->large.taken == NULL)
		return hold_manifest(writer, row);
	if (is_refused(writer, row->key))
		return STATUS_OK;
	if (writer->request->mode != RESTORE_WRITE || !was_collected(writer, writer->large.taken))
		return restore_route_new(writer, row, moved_to);
	restore_count_refused(writer, 1, "the chunks of a large value were deleted meanwhile", "; restore it again");
	return STATUS_OK;
}

/* The chunks of an upload mostly follow each other, and a lease may be deleted twice. */
static bool note_lease(struct restore_writer *writer, const struct large_key *chunk)
{
	struct list *leases = &writer->large.leases;
	const struct held_row *last = LIST_ENTRY(leases->prev, struct held_row, link);

	if (!list_empty(leases) && last->upload == chunk->upload && bytes_equal(key_of(last), chunk->owner))
		return true;
	struct held_row *held = hold(leases, chunk->owner);
	if (held != NULL)
		held->upload = chunk->upload;
	return held != NULL;
}

enum status restore_large_add(struct restore_writer *writer, const struct backup_row *row, const char *moved_to)
{
	struct large_key chunk;

	if (row->large)
		return add_manifest(writer, row, moved_to);
	if (writer->request->mode != RESTORE_WRITE || !large_key_decode(row->key, &chunk) ||
		chunk.row != LARGE_ROW_CHUNK)
		return STATUS_OK;
	if (!note_lease(writer, &chunk))
		return backup_no_memory(writer->error);
	if (writer->removal.begun) /* The key was erased. Without its lease, the chunk is collected. */
		return STATUS_OK;
	uint64_t *refused = &writer->progress->counts[RESTORE_REFUSED];
	const uint64_t before = *refused;
	enum status status = restore_route_new(writer, row, moved_to);
	bool first = true;
	if (status == STATUS_OK && *refused != before)
		status = restore_large_give_up(writer, chunk.owner, &first);
	*refused -= !first; /* A key counts once. */
	return status;
}

enum status restore_large_give_up(struct restore_writer *writer, struct bytes key, bool *first)
{
	*first = !is_refused(writer, key);
	return !*first || hold(&writer->large.refused, key) != NULL ? STATUS_OK : backup_no_memory(writer->error);
}

bool restore_writer_take_manifest(struct restore_writer *writer, struct backup_row *row)
{
	struct restore_large *large = &writer->large;

	free(large->taken);
	large->taken = list_empty(&large->manifests)
			       ? NULL
			       : LIST_ENTRY(list_pop_front(&large->manifests), struct held_row, link);
	if (large->taken != NULL)
		*row = large->taken->row;
	return large->taken != NULL;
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

typedef void lease_step_fn(struct packer *parts, const struct large_upload *upload);

static dom_call *start_lease_step(struct restore_gate *gate, const struct held_row *held, lease_step_fn *step)
{
	uint8_t memory[TXN_PART_HEAD_MAX + LARGE_KEY_SIZE];
	struct packer parts;

	pack_init(&parts, memory, sizeof(memory));
	step(&parts, &(struct large_upload){ key_of(held), held->upload, 0 });
	return start_call(gate,
		&(struct restore_call){
			.operation = OPERATION_TXN, .value = pack_result(&parts), .life_us = LARGE_LEASE_US_MAX });
}

/* False: some were not answered. It gives up when a whole group is not. */
static bool for_all_leases(struct restore_writer *writer, lease_step_fn *step)
{
	const struct list *leases = &writer->large.leases;
	bool complete = true;

	for (struct list *link = leases->next; link != leases;) {
		dom_call *calls[LEASE_CALLS_MAX];
		unsigned count = 0, answered = 0;

		for (; count < LEASE_CALLS_MAX && link != leases; link = link->next)
			calls[count++] = start_lease_step(writer->gate, LIST_ENTRY(link, struct held_row, link), step);
		for (unsigned i = 0; i < count; i++) {
			const enum dom_status status = restore_await(calls[i]);

			answered += !dom_status_retryable(status) && !dom_status_maybe_applied(status);
			dom_call_free(calls[i]);
		}
		if (answered == 0)
			return false;
		complete = complete && answered == count;
	}
	return complete;
}

void restore_large_init(struct restore_large *large)
{
	*large = (struct restore_large){ .renewed_ns = clock_boot_ns() };
	list_init(&large->manifests);
	list_init(&large->leases);
	list_init(&large->refused);
}

void restore_large_renew(struct restore_writer *writer)
{
	const uint64_t now_ns = clock_boot_ns();

	if (now_ns - writer->large.renewed_ns >= RENEWAL_NS && !writer->removal.begun &&
		for_all_leases(writer, large_pack_renewal))
		writer->large.renewed_ns = now_ns;
}

void restore_large_end(struct restore_writer *writer)
{
	struct list *const lists[] = { &writer->large.manifests, &writer->large.leases, &writer->large.refused };

	(void)for_all_leases(writer, large_pack_abort);
	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
		LIST_EACH_SAFE(link, lists[i])
		{
			free(LIST_ENTRY(link, struct held_row, link));
		}
	}
	free(writer->large.taken);
}
