/* See records.h. */
#include "policy/map/consent_records.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "policy/map/seal.h"

/* Kind, sequence, time, statement and the change's length. */
enum { PROPOSAL_HEAD_SIZE = 1 + 8 + 8 + SHA256_SIZE + 4 };

/* The fields before a proposal's change, or before an approval's proposal. */
static void head_codec(struct codec codec, struct consent_record *record)
{
	uint8_t kind = (uint8_t)record->kind;

	codec_enum(codec, &kind, CONSENT_PROPOSAL, CONSENT_APPROVAL);
	CODEC_SET(codec, record->kind, kind);
	assert(kind == CONSENT_PROPOSAL || kind == CONSENT_APPROVAL);
	codec_u64(codec, &record->sequence);
	if (kind == CONSENT_PROPOSAL) {
		codec_u64(codec, &record->proposed_us);
		CODEC_RAW(codec, record->statement);
	}
}

static void record_codec(struct codec codec, struct consent_record *record)
{
	CODEC_CLEAR(codec, record);
	head_codec(codec, record);
	if (record->kind == CONSENT_PROPOSAL) {
		codec_bytes(codec, &record->change, PROPOSAL_SIZE_MAX);
		CODEC_CHECK(codec, record->change.size > 0);
		CODEC_SET(codec, record->proposal, proposal_id_of(record->change));
		return;
	}
	CODEC_RAW(codec, record->proposal.bytes);
	place_codec(codec, &record->region);
	CODEC_RAW(codec, record->holdings);
	signature_codec(codec, &record->signature);
}

void consent_action_codec(struct codec codec, uint8_t *action, struct consent_record *record)
{
	codec_enum(codec, action, CONSENT_WITHDRAW, CONSENT_APPROVE);
	if (*action == CONSENT_APPROVE) {
		record_codec(codec, record);
		CODEC_CHECK(codec, record->kind == CONSENT_APPROVAL);
	} else {
		CODEC_RAW(codec, record->proposal.bytes);
	}
}

/* Returns the record's size, or 0 if it is malformed. */
static uint32_t decode_at(struct bytes all, uint32_t offset, struct consent_record *record)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes_of((const uint8_t *)all.data + offset, all.size - offset));
	record_codec(codec_reader(&unpacker), record);
	return unpacker.bad ? 0 : (uint32_t)unpacker.at;
}

bool consent_next(const struct consent_records *records, struct consent_cursor *cursor, struct consent_record *record)
{
	cursor->start = cursor->end;
	if (cursor->start == records->size)
		return false;
	cursor->end += decode_at(bytes_of(records->data, records->size), cursor->start, record);
	assert(cursor->end > cursor->start);
	return true;
}

bool consent_find_proposal(
	const struct consent_records *records, const struct proposal_id *id, struct consent_record *proposal)
{
	for (struct consent_cursor cursor = { 0 }; consent_next(records, &cursor, proposal);) {
		if (proposal->kind == CONSENT_PROPOSAL && proposal_id_equal(&proposal->proposal, id))
			return true;
	}
	return false;
}

void consent_remove(struct consent_records *records, struct consent_cursor *cursor)
{
	assert(cursor->start < cursor->end);
	assert(cursor->end <= records->size);
	memmove(records->data + cursor->start, records->data + cursor->end, records->size - cursor->end);
	records->size -= cursor->end - cursor->start;
	cursor->end = cursor->start;
}

uint8_t *consent_proposal_space(const struct consent_records *records, size_t change_size)
{
	if (change_size > PROPOSAL_SIZE_MAX || PROPOSAL_HEAD_SIZE + change_size > records->capacity - records->size)
		return NULL;
	return records->data + records->size + PROPOSAL_HEAD_SIZE;
}

bool consent_append(struct consent_records *records, const struct consent_record *record)
{
	struct packer packer;

	pack_init(&packer, records->data + records->size, records->capacity - records->size);
	if (record->kind == CONSENT_APPROVAL) {
		record_codec(codec_writer(&packer), (struct consent_record *)record);
		records->size += packer.overflow ? 0 : (uint32_t)packer.size;
		return !packer.overflow;
	}
	uint8_t *space = consent_proposal_space(records, record->change.size);

	if (space == NULL)
		return false;
	memmove(space, record->change.data, record->change.size);
	head_codec(codec_writer(&packer), (struct consent_record *)record);
	pack_u32(&packer, (uint32_t)record->change.size);
	assert(packer.size == PROPOSAL_HEAD_SIZE);
	records->size += PROPOSAL_HEAD_SIZE + (uint32_t)record->change.size;
	return true;
}

struct proposal_id proposal_id_of(struct bytes change)
{
	uint8_t digest[SHA256_SIZE];
	struct proposal_id id;

	sha256_of(change, digest);
	memcpy(id.bytes, digest, sizeof(id.bytes));
	return id;
}

bool proposal_id_equal(const struct proposal_id *a, const struct proposal_id *b)
{
	return memcmp(a->bytes, b->bytes, sizeof(a->bytes)) == 0;
}

const char *proposal_id_text(const struct proposal_id *id, char text[PROPOSAL_ID_TEXT_SIZE])
{
	hex_encode(text, PROPOSAL_ID_TEXT_SIZE, bytes_of(id->bytes, sizeof(id->bytes)));
	return text;
}

static bool records_are_valid(struct bytes all)
{
	struct consent_record record;

	for (uint32_t offset = 0, size; offset < all.size; offset += size) {
		size = decode_at(all, offset, &record);
		if (size == 0)
			return false;
	}
	return true;
}

void consent_records_codec(struct codec codec, struct consent_records *records)
{
	CODEC_COUNT(codec, uint32_t, records->size, records->capacity);
	codec_raw(codec, records->data, records->size);
	CODEC_CHECK(codec, records_are_valid(bytes_of(records->data, records->size)));
	if (codec_failed(codec))
		records->size = 0;
}
