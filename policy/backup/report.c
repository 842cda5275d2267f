/* See backup/report.h. */
#include "policy/backup/report.h"

enum { WORD_MAX = 100, WORD_TAIL = 16 }; /* Bytes. */

static void report_codec(struct codec codec, struct backup_report *report)
{
	codec_u64(codec, &report->shard);
	codec_u64(codec, &report->stream);
	codec_u64(codec, &report->hash_first);
	codec_u64(codec, &report->hash_last);
	codec_u64(codec, &report->base);
	CODEC_FLAGS(codec, &report->scanned, &report->gap, &report->permanent);
	codec_u64(codec, &report->bytes);
	codec_u64(codec, &report->highest);
	codec_u64(codec, &report->archived);
	codec_u64(codec, &report->lag_us);
	CODEC_TEXT(codec, report->error);
}
CODEC_ENCODER(backup_report_encode, report_codec, struct backup_report)
CODEC_DECODER(backup_report_decode, report_codec, struct backup_report)

static uint64_t progress_codec(struct codec codec, uint64_t stream, struct backup_progress *progress)
{
	codec_u64(codec, &stream);
	codec_u32(codec, &progress->shards);
	codec_u32(codec, &progress->reporting);
	codec_u32(codec, &progress->done);
	codec_u64(codec, &progress->bytes);
	codec_u64(codec, &progress->lag_us);
	CODEC_TEXT(codec, progress->error);
	return stream;
}

void backup_progress_encode(uint64_t stream, const struct backup_progress *progress, struct packer *packer)
{
	progress_codec(codec_writer(packer), stream, (struct backup_progress *)progress);
}

uint64_t backup_progress_decode(struct unpacker *unpacker, struct backup_progress *progress)
{
	return progress_codec(codec_reader(unpacker), 0, progress);
}

void backup_cause_add(struct text *cause, const char *error)
{
	while (*error != '\0') {
		size_t size = 0;

		while (error[size] != '\0' && error[size] != ' ')
			size++;
		if (size > WORD_MAX) {
			text_add_bytes(cause, bytes_of(error, WORD_MAX - WORD_TAIL));
			text_add(cause, "...");
			error += size - WORD_TAIL;
			size = WORD_TAIL;
		}
		size += error[size] == ' ';
		text_add_bytes(cause, bytes_of(error, size));
		error += size;
	}
}
