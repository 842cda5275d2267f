/* See policy/access_log/archive.h. */
#include "policy/access_log/archive.h"

#include <string.h>

enum { INDEX_VERSION = 1, PART_MAX = 1024 };

static void encode_start(const struct log_index *index, struct packer *packer)
{
	pack_u8(packer, INDEX_VERSION);
	pack_raw(packer, index->cluster, sizeof(index->cluster));
	pack_u64(packer, index->node);
	pack_u64(packer, index->incarnation);
	pack_text(packer, index->place.text);
	pack_u64(packer, index->map_epoch);
	pack_u64(packer, index->altered_us);
	ledger_head_encode(&index->ledger, packer);
	pack_u32(packer, index->count);
}

static void encode_log(const struct archived_log *log, struct packer *packer)
{
	log_anchor_encode(&log->end, packer);
	pack_u64(packer, log->base);
	pack_u64(packer, log->through_us);
	pack_u32(packer, log->keep_s);
	pack_text(packer, log->policy);
}

void log_index_encode(const struct log_index *index, struct packer *packer)
{
	encode_start(index, packer);
	for (uint32_t i = 0; i < index->count; i++)
		encode_log(&index->logs[i], packer);
	pack_bytes(packer, bytes_of(index->signature, index->signature_size));
}

static bool decode_log(struct unpacker *unpacker, struct archived_log *log)
{
	*log = (struct archived_log){ 0 };
	if (!log_checkpoint_next(unpacker, &log->end))
		return false;
	log->base = unpack_u64(unpacker);
	log->through_us = unpack_u64(unpacker);
	log->keep_s = unpack_u32(unpacker);
	unpack_text(unpacker, log->policy, sizeof(log->policy));
	return !unpacker->bad && log->end.policy != CHECKPOINT_LOG;
}

bool log_index_decode(struct bytes bytes, struct log_index *index)
{
	char place[PLACE_TEXT_MAX];
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	const uint8_t version = unpack_u8(&unpacker);
	unpack_little(&unpacker, index->cluster, sizeof(index->cluster));
	index->node = unpack_u64(&unpacker);
	index->incarnation = unpack_u64(&unpacker);
	unpack_text(&unpacker, place, sizeof(place));
	index->map_epoch = unpack_u64(&unpacker);
	index->altered_us = unpack_u64(&unpacker);
	ledger_head_decode(&unpacker, &index->ledger);
	const uint32_t count = unpack_u32(&unpacker);
	if (unpacker.bad || version != INDEX_VERSION || count > LOG_INDEX_MAX ||
		!place_parse(place, &index->place, NULL))
		return false;
	for (index->count = 0; index->count < count; index->count++)
		if (!decode_log(&unpacker, &index->logs[index->count]))
			return false;
	const struct bytes signature = unpack_bytes(&unpacker, sizeof(index->signature));
	index->signature_size = (uint16_t)signature.size;
	if (signature.size > 0)
		memcpy(index->signature, signature.data, signature.size);
	return unpack_end(&unpacker);
}

struct bytes log_index_text(const struct log_index *index, uint8_t out[SHA256_SIZE])
{
	uint8_t part[PART_MAX + PLACE_TEXT_MAX];
	struct sha256 sha256;
	struct packer packer;

	sha256_init(&sha256);
	sha256_add(&sha256, bytes_text("domicile log archive"));
	for (uint32_t i = 0; i <= index->count; i++) {
		pack_init(&packer, part, sizeof(part));
		if (i == 0)
			encode_start(index, &packer);
		else
			encode_log(&index->logs[i - 1], &packer);
		assert(!packer.overflow);
		sha256_add(&sha256, pack_result(&packer));
	}
	sha256_end(&sha256, out);
	return bytes_of(out, SHA256_SIZE);
}

const struct archived_log *log_index_find(const struct log_index *index, uint64_t policy)
{
	for (uint32_t i = 0; i < index->count; i++)
		if (index->logs[i].end.policy == policy)
			return &index->logs[i];
	return NULL;
}

struct archived_log *log_index_entry(struct log_index *index, uint64_t policy)
{
	struct archived_log *entry = index->logs;

	for (struct archived_log *log = index->logs; log < index->logs + index->count; log++) {
		if (log->end.policy == policy)
			return log;
		if (log->through_us < entry->through_us)
			entry = log;
	}
	if (index->count < LOG_INDEX_MAX)
		entry = &index->logs[index->count++];
	*entry = (struct archived_log){ .end.policy = policy, .base = 1 };
	return entry;
}

enum log_verdict log_archive_verdict(
	const struct log_verifier *verifier, const struct archived_log *log, uint64_t expired_us)
{
	assert(verifier->anchor.at.sequence == log->end.at.sequence);
	if (verifier->rewritten)
		return LOG_REWRITTEN;
	if (verifier->has_tail)
		return LOG_DAMAGED;
	if (verifier->last.after.sequence < log->end.at.sequence && log->end.time_us > expired_us)
		return LOG_TRUNCATED;
	if (verifier->absent_sequence >= log->base && verifier->absent_until_us > expired_us)
		return LOG_MISSING;
	return LOG_INTACT;
}

void log_archive_request_encode(const struct log_archive_request *request, struct packer *packer)
{
	pack_u64(packer, request->target);
	pack_raw(packer, request->cluster, sizeof(request->cluster));
	pack_u64(packer, request->node);
	pack_u64(packer, request->policy);
	pack_text(packer, request->policy_name);
	pack_u64(packer, request->sequence);
	pack_u64(packer, request->since_us);
}

bool log_archive_request_decode(struct bytes bytes, struct log_archive_request *request)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	request->target = unpack_u64(&unpacker);
	unpack_little(&unpacker, request->cluster, sizeof(request->cluster));
	request->node = unpack_u64(&unpacker);
	request->policy = unpack_u64(&unpacker);
	unpack_text(&unpacker, request->policy_name, sizeof(request->policy_name));
	request->sequence = unpack_u64(&unpacker);
	request->since_us = unpack_u64(&unpacker);
	return unpack_end(&unpacker);
}
