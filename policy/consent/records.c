/* See records.h. */
#include "policy/consent/records.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "policy/signed/seal.h"

/* Kind, sequence, time, statement and the change's length. */
enum { PROPOSAL_HEAD_SIZE = 1 + 8 + 8 + SHA256_SIZE + 4 };

static void encode_proposal_head(const struct consent_record *record, struct packer *packer)
{
	pack_u8(packer, CONSENT_PROPOSAL);
	pack_u64(packer, record->sequence);
	pack_u64(packer, record->proposed_us);
	pack_raw(packer, record->statement, sizeof(record->statement));
	pack_u32(packer, (uint32_t)record->change.size);
}

void consent_record_encode(const struct consent_record *record, struct packer *packer)
{
	if (record->kind == CONSENT_PROPOSAL) {
		encode_proposal_head(record, packer);
		pack_raw(packer, record->change.data, record->change.size);
		return;
	}
	assert(record->kind == CONSENT_APPROVAL);
	pack_u8(packer, CONSENT_APPROVAL);
	pack_u64(packer, record->sequence);
	pack_raw(packer, record->proposal.bytes, sizeof(record->proposal.bytes));
	pack_text(packer, record->region.text);
	pack_raw(packer, record->holdings, sizeof(record->holdings));
	signature_encode(&record->signature, packer);
}

static void unpack_array(struct unpacker *unpacker, void *array, size_t size)
{
	const struct bytes bytes = unpack_raw(unpacker, size);

	if (bytes.data != NULL)
		memcpy(array, bytes.data, size);
}

void consent_record_decode(struct unpacker *unpacker, struct consent_record *record)
{
	char region[PLACE_TEXT_MAX];
	const uint8_t kind = unpack_u8(unpacker);

	*record = (struct consent_record){ .kind = CONSENT_PROPOSAL, .sequence = unpack_u64(unpacker) };
	if (kind == CONSENT_PROPOSAL) {
		record->proposed_us = unpack_u64(unpacker);
		unpack_array(unpacker, record->statement, sizeof(record->statement));
		record->change = unpack_bytes(unpacker, PROPOSAL_SIZE_MAX);
		unpacker->bad |= record->change.size == 0;
		record->proposal = proposal_id_of(record->change);
		return;
	}
	record->kind = CONSENT_APPROVAL;
	unpack_array(unpacker, record->proposal.bytes, sizeof(record->proposal.bytes));
	unpack_text(unpacker, region, sizeof(region));
	unpack_array(unpacker, record->holdings, sizeof(record->holdings));
	signature_decode(unpacker, &record->signature);
	if (unpacker->bad || kind != CONSENT_APPROVAL || !place_parse(region, &record->region, NULL))
		unpacker->bad = true;
}

void consent_action_encode(uint8_t action, const struct consent_record *record, struct packer *packer)
{
	pack_u8(packer, action);
	if (action == CONSENT_APPROVE)
		consent_record_encode(record, packer);
	else
		pack_raw(packer, record->proposal.bytes, sizeof(record->proposal.bytes));
}

uint8_t consent_action_decode(struct unpacker *unpacker, struct consent_record *record)
{
	const uint8_t action = unpack_u8(unpacker);

	if (action == CONSENT_APPROVE)
		consent_record_decode(unpacker, record);
	else
		unpack_array(unpacker, record->proposal.bytes, sizeof(record->proposal.bytes));
	if (action == CONSENT_APPROVE ? record->kind != CONSENT_APPROVAL : action != CONSENT_WITHDRAW)
		unpacker->bad = true;
	return action;
}

/* Returns the record's size, or 0 if it is malformed. */
static uint32_t decode_at(struct bytes all, uint32_t offset, struct consent_record *record)
{
	struct unpacker unpacker;
	struct packer counter;

	unpack_init(&unpacker, bytes_of((const uint8_t *)all.data + offset, all.size - offset));
	consent_record_decode(&unpacker, record);
	if (unpacker.bad)
		return 0;
	pack_init(&counter, NULL, 0);
	consent_record_encode(record, &counter);
	return (uint32_t)counter.size;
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
		consent_record_encode(record, &packer);
		records->size += packer.overflow ? 0 : (uint32_t)packer.size;
		return !packer.overflow;
	}
	uint8_t *space = consent_proposal_space(records, record->change.size);

	if (space == NULL)
		return false;
	memmove(space, record->change.data, record->change.size);
	encode_proposal_head(record, &packer);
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

void consent_records_encode(const struct consent_records *records, struct packer *packer)
{
	pack_bytes(packer, bytes_of(records->data, records->size));
}

void consent_records_decode(struct unpacker *unpacker, struct consent_records *records)
{
	const struct bytes all = unpack_bytes(unpacker, records->capacity);
	struct consent_record record;

	records->size = 0;
	for (uint32_t offset = 0; !unpacker->bad && offset < all.size;) {
		const uint32_t size = decode_at(all, offset, &record);

		unpacker->bad |= size == 0;
		offset += size;
	}
	if (unpacker->bad || all.size == 0)
		return;
	memcpy(records->data, all.data, all.size);
	records->size = (uint32_t)all.size;
}
