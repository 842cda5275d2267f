/* See policy/access_log/find.h. */
#include "policy/access_log/find.h"

#include "base/codec.h"
#include "policy/access_log/block.h"

static void find_codec(struct codec codec, struct log_find *find)
{
	codec_u64(codec, &find->policy);
	codec_u64(codec, &find->sequence);
	codec_u64(codec, &find->since_us);
	codec_u64(codec, &find->subject);
	CODEC_CHECK(codec, find->subject != 0);
}
CODEC_PARSER(log_find_decode, find_codec, struct log_find)

struct bytes log_find_encode(const struct log_find *find, uint8_t out[LOG_FIND_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, LOG_FIND_SIZE);
	find_codec(codec_writer(&packer), (struct log_find *)find);
	return pack_result(&packer);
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
