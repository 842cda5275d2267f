/* See policy/access_log/block.h. */
#include "policy/access_log/block.h"

#include <string.h>

enum { BLOCK_MAGIC = 0x31414c44 }; /* "DLA1"; the digit is the format version. */

static void pack_position(struct packer *packer, const struct ledger_position *position)
{
	pack_u64(packer, position->sequence);
	pack_raw(packer, position->hash, SHA256_SIZE);
}

static void unpack_position(struct unpacker *unpacker, struct ledger_position *position)
{
	position->sequence = unpack_u64(unpacker);
	unpack_little(unpacker, position->hash, SHA256_SIZE);
}

static struct ledger_position position_after(const struct log_block *block, const uint8_t header[LOG_HEADER_SIZE])
{
	struct ledger_position position = block->header.before;
	uint8_t digest[SHA256_SIZE];
	struct sha256 sha256;

	sha256_init(&sha256);
	sha256_add(&sha256, bytes_of(header, LOG_HEADER_SIZE));
	sha256_add(&sha256, block->body);
	sha256_end(&sha256, digest);
	ledger_advance(&position, digest);
	return position;
}

void log_block_seal(struct log_block *block, uint8_t header[LOG_HEADER_SIZE])
{
	const struct log_header *fields = &block->header;
	struct packer packer;

	assert(block->body.size <= LOG_BODY_MAX);
	pack_init(&packer, header, LOG_HEADER_SIZE);
	pack_u32(&packer, BLOCK_MAGIC);
	pack_u32(&packer, (uint32_t)block->body.size);
	pack_u64(&packer, fields->policy);
	pack_position(&packer, &fields->before);
	pack_u64(&packer, fields->time_us);
	pack_u64(&packer, fields->previous_us);
	pack_u64(&packer, fields->base);
	pack_u64(&packer, fields->map_epoch);
	pack_u32(&packer, fields->keep_s);
	pack_u32(&packer, fields->size_mib);
	pack_u8(&packer, fields->state);
	pack_u8(&packer, fields->handed_over);
	assert(packer.size == LOG_HEADER_SIZE);
	block->after = position_after(block, header);
}

bool log_header_decode(struct bytes bytes, struct log_header *header, uint32_t *body_size)
{
	struct unpacker unpacker;

	*header = (struct log_header){ 0 };
	unpack_init(&unpacker, bytes);
	const uint32_t magic = unpack_u32(&unpacker);
	*body_size = unpack_u32(&unpacker);
	header->policy = unpack_u64(&unpacker);
	unpack_position(&unpacker, &header->before);
	header->time_us = unpack_u64(&unpacker);
	header->previous_us = unpack_u64(&unpacker);
	header->base = unpack_u64(&unpacker);
	header->map_epoch = unpack_u64(&unpacker);
	header->keep_s = unpack_u32(&unpacker);
	header->size_mib = unpack_u32(&unpacker);
	header->state = unpack_u8(&unpacker);
	const uint8_t handed_over = unpack_u8(&unpacker);
	header->handed_over = handed_over == 1;
	return !unpacker.bad && magic == BLOCK_MAGIC && *body_size <= LOG_BODY_MAX && handed_over <= 1 &&
	       header->state >= LOG_OPEN && header->state <= LOG_AWAY && header->before.sequence < INT64_MAX &&
	       header->previous_us < header->time_us && header->time_us < INT64_MAX &&
	       header->base <= header->before.sequence + 1;
}

static bool continues(const struct log_header *next, const struct log_block *block)
{
	return next->before.sequence == block->after.sequence && next->previous_us == block->header.time_us &&
	       memcmp(next->before.hash, block->after.hash, SHA256_SIZE) == 0;
}

bool log_block_next(struct bytes segment, size_t *offset, struct log_block *block)
{
	struct log_block next;
	uint32_t body_size;

	assert(*offset <= segment.size);
	const size_t left = segment.size - *offset;
	if (left < LOG_BLOCK_OVERHEAD)
		return false;
	const uint8_t *start = (const uint8_t *)segment.data + *offset;
	if (!log_header_decode(bytes_of(start, LOG_HEADER_SIZE), &next.header, &body_size) ||
		left - LOG_BLOCK_OVERHEAD < body_size || (*offset > 0 && !continues(&next.header, block)))
		return false;
	next.body = bytes_of(start + LOG_HEADER_SIZE, body_size);
	next.after = position_after(&next, start);
	if (memcmp(next.after.hash, start + LOG_HEADER_SIZE + body_size, SHA256_SIZE) != 0)
		return false;
	*block = next;
	*offset += LOG_BLOCK_OVERHEAD + body_size;
	return true;
}

void log_anchor_encode(const struct log_anchor *anchor, struct packer *packer)
{
	pack_u64(packer, anchor->policy);
	pack_position(packer, &anchor->at);
	pack_u64(packer, anchor->time_us);
}

uint64_t log_checkpoint_open(struct bytes body, struct unpacker *anchors)
{
	unpack_init(anchors, body);
	return unpack_u64(anchors);
}

bool log_checkpoint_next(struct unpacker *anchors, struct log_anchor *anchor)
{
	if (anchors->at == anchors->size)
		return false;
	anchor->policy = unpack_u64(anchors);
	unpack_position(anchors, &anchor->at);
	anchor->time_us = unpack_u64(anchors);
	return !anchors->bad;
}

/* A digest of the ledger's text under another label, so that neither signature can stand for the other. */
struct bytes log_head_text(const uint8_t cluster[16], uint64_t node, uint64_t incarnation,
	const struct ledger_head *head, uint8_t out[SHA256_SIZE])
{
	uint8_t text[LEDGER_HEAD_TEXT_MAX];
	struct sha256 sha256;

	sha256_init(&sha256);
	sha256_add(&sha256, bytes_text("domicile access log"));
	sha256_add(&sha256, ledger_head_text(cluster, node, incarnation, head, text));
	sha256_end(&sha256, out);
	return bytes_of(out, SHA256_SIZE);
}
