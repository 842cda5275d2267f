/* See client/scan/export.h. */
#include "client/scan/export.h"

#include "client/scan/listing.h"
#include "wire/large.h"

void export_page_start(struct dom_call *call)
{
	const struct cursor *from = &listing_of(call)->from;
	const struct operation_spec spec = {
		.operation = OPERATION_SCAN,
		.level = READ_STRONG,
		.after = from->last,
		.listing = { .flags = listing_of(call)->flags | (from->manifest.size > 0 ? LISTING_CHUNKS : 0),
			.snapshot = from->snapshot,
			.chunk = from->chunk },
		.only_node = from->node,
		.limit = SCAN_ROWS_MAX,
		.page_bytes = endpoints_page_bytes(call->client, call->timeout_ns, 1),
		.deadline_ns = call->parts->deadline_ns,
		.trace = call->trace,
	};

	if (parts_plan_subject(call))
		part_start(call, call->parts->at, &spec);
	else
		call_end(call, STATUS_NO_MEMORY, NULL);
}

/* A page ends at a large value, whose chunks come next. */
static enum status take_rows(struct part *part, const struct message_reply *reply, struct cursor *next)
{
	for (uint32_t i = 0; i < reply->row_count; i++) {
		const struct reply_row *row = &reply->rows[i];

		if (next->manifest.size > 0 || bytes_compare(row->key, next->last) <= 0 ||
			(row->large && row->value.size != LARGE_MANIFEST_SIZE))
			return STATUS_INVALID;
		if (!part_keep(part, row))
			return STATUS_NO_MEMORY;
		*next = (struct cursor){ .last = row->key, .manifest = row->large ? row->value : bytes_of(NULL, 0) };
	}
	return STATUS_OK;
}

static enum status take_chunks(struct part *part, const struct message_reply *reply, struct cursor *next)
{
	struct large_manifest manifest;

	if (!large_manifest_decode(next->manifest, &manifest))
		return STATUS_INVALID;
	for (uint32_t i = 0; i < reply->row_count; i++) {
		struct reply_row piece = reply->rows[i];
		uint64_t checksum;

		if (!large_chunk_open(&manifest, next->chunk++, reply->rows[i].value, &piece.value, &checksum))
			return STATUS_INVALID;
		next->digest = large_digest_add(next->digest, checksum);
		if (!part_keep(part, &piece))
			return STATUS_NO_MEMORY;
	}
	if ((uint64_t)next->chunk * manifest.chunk_size < manifest.size)
		return STATUS_OK;
	if (next->digest != manifest.digest)
		return STATUS_INVALID;
	*next = (struct cursor){ .last = next->last };
	return STATUS_OK;
}

static enum status take_page(struct dom_call *call, const struct message_reply *reply, uint64_t node)
{
	struct part *part = call->parts->at;
	struct cursor next = listing_of(call)->from;
	const enum status status = (next.manifest.size > 0 ? take_chunks : take_rows)(part, reply, &next);

	if (status != STATUS_OK)
		return status;
	if (reply->more ? reply->row_count == 0 || reply->version == 0 : next.manifest.size > 0)
		return STATUS_INVALID;
	next.snapshot = reply->version;
	next.node = node;
	if (reply->more && !listing_set_next(call, &next))
		return STATUS_NO_MEMORY;
	call->more = reply->more;
	call->rows = part->rows;
	call->row_count = part->row_count;
	part->rows = NULL;
	call_set_served_by(call, node);
	return STATUS_OK;
}

void export_page_done(
	struct dom_call *call, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	const struct operation_machine *operation = &call->parts->at->run.operation;
	enum status status = action->status;
	const char *why = operation->text;

	if (status == STATUS_OK) {
		status = take_page(call, reply, node);
		why = status == STATUS_INVALID ? "the node's reply is malformed, or a value failed its checksum" : NULL;
	} else if (status == STATUS_CONFLICT || (status == STATUS_NOT_FOUND && listing_of(call)->from.snapshot != 0)) {
		status = STATUS_CONFLICT;
		why = "the export's snapshot is gone, after a pause, a move, an erasure or a restart; start again";
	} else if (status == STATUS_NOT_FOUND && operation->subject.unmarked && operation->subject.place.home != 0) {
		status = STATUS_OK; /* It has a home, and was never written. */
	} else if (status == STATUS_NOT_FOUND) {
		why = "the subject has no home";
	}
	call_end(call, status, why);
}
