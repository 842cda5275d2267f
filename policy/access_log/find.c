/* See policy/access_log/find.h. */
#include "policy/access_log/find.h"

#include "policy/access_log/block.h"

struct bytes log_find_encode(const struct log_find *find, uint8_t out[LOG_FIND_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, LOG_FIND_SIZE);
	pack_u64(&packer, find->policy);
	pack_u64(&packer, find->sequence);
	pack_u64(&packer, find->since_us);
	pack_u64(&packer, find->subject);
	return pack_result(&packer);
}

bool log_find_decode(struct bytes bytes, struct log_find *find)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	find->policy = unpack_u64(&unpacker);
	find->sequence = unpack_u64(&unpacker);
	find->since_us = unpack_u64(&unpacker);
	find->subject = unpack_u64(&unpacker);
	return unpack_end(&unpacker) && find->subject != 0;
}

bool log_find_in_segment(const struct log_find *find, struct bytes segment, struct log_encoder *found)
{
	struct log_block block;
	size_t offset = 0;
	bool intact = true;

	while (log_block_next(segment, &offset, &block)) {
		struct log_decoder decoder;
		struct log_record record;

		log_decoder_init(&decoder, block.body);
		while (log_decoder_next(&decoder, &record)) {
			if (record.time_ms >= find->since_us / 1000 &&
				(record.gap != GAP_NONE || record.subject == find->subject))
				intact &= log_encoder_add(found, &record);
		}
		intact &= !decoder.body.bad;
	}
	return intact && offset == segment.size;
}
