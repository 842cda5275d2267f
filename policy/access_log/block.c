/* See policy/access_log/block.h. */
#include "policy/access_log/block.h"

#include <string.h>

enum { BLOCK_MAGIC = 0x31414c44 }; /* "DLA1"; the digit is the format version. */

static void header_codec(struct codec codec, struct log_header *header, uint32_t *body_size)
{
	uint32_t magic = BLOCK_MAGIC;

	CODEC_CLEAR(codec, header);
	codec_u32(codec, &magic);
	codec_u32(codec, body_size);
	CODEC_CHECK(codec, magic == BLOCK_MAGIC && *body_size <= LOG_BODY_MAX);
	codec_u64(codec, &header->policy);
	codec_u64(codec, &header->before.sequence);
	CODEC_RAW(codec, header->before.hash);
	codec_u64(codec, &header->time_us);
	codec_u64(codec, &header->previous_us);
	codec_u64(codec, &header->base);
	codec_u64(codec, &header->map_epoch);
	codec_u32(codec, &header->keep_s);
	codec_u32(codec, &header->size_mib);
	codec_enum(codec, &header->state, LOG_OPEN, LOG_AWAY);
	codec_bool(codec, &header->handed_over);
	CODEC_CHECK(codec, header->before.sequence < INT64_MAX && header->base <= header->before.sequence + 1);
	CODEC_CHECK(codec, header->previous_us < header->time_us && header->time_us < INT64_MAX);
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
	uint32_t body_size = (uint32_t)block->body.size;
	struct packer packer;

	assert(block->body.size <= LOG_BODY_MAX);
	pack_init(&packer, header, LOG_HEADER_SIZE);
	header_codec(codec_writer(&packer), &block->header, &body_size);
	assert(packer.size == LOG_HEADER_SIZE);
	block->after = position_after(block, header);
}

bool log_header_decode(struct bytes bytes, struct log_header *header, uint32_t *body_size)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	header_codec(codec_reader(&unpacker), header, body_size);
	return !unpacker.bad;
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

void log_anchor_codec(struct codec codec, struct log_anchor *anchor)
{
	codec_u64(codec, &anchor->policy);
	codec_u64(codec, &anchor->at.sequence);
	CODEC_RAW(codec, anchor->at.hash);
	codec_u64(codec, &anchor->time_us);
}
CODEC_ENCODER(log_anchor_encode, log_anchor_codec, struct log_anchor)
CODEC_ITERATOR(log_checkpoint_next, log_anchor_codec, struct log_anchor)

uint64_t log_checkpoint_open(struct bytes body, struct unpacker *anchors)
{
	unpack_init(anchors, body);
	return unpack_u64(anchors);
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
