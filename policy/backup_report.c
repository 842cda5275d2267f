/* See backup_report.h. */
#include "policy/backup_report.h"

enum { FLAG_SCANNED = 1, FLAG_GAP = 2, FLAG_PERMANENT = 4, FLAGS_KNOWN = 7 };
enum { WORD_MAX = 100, WORD_TAIL = 16 }; /* Bytes. */

void backup_report_encode(const struct backup_report *report, struct packer *packer)
{
	pack_u64(packer, report->shard);
	pack_u64(packer, report->stream);
	pack_u64(packer, report->hash_first);
	pack_u64(packer, report->hash_last);
	pack_u64(packer, report->base);
	pack_u8(packer, (uint8_t)((report->scanned ? FLAG_SCANNED : 0) | (report->gap ? FLAG_GAP : 0) |
				  (report->permanent ? FLAG_PERMANENT : 0)));
	pack_u64(packer, report->bytes);
	pack_u64(packer, report->highest);
	pack_u64(packer, report->archived);
	pack_u64(packer, report->lag_us);
	pack_text(packer, report->error);
}

void backup_report_decode(struct unpacker *unpacker, struct backup_report *report)
{
	report->shard = unpack_u64(unpacker);
	report->stream = unpack_u64(unpacker);
	report->hash_first = unpack_u64(unpacker);
	report->hash_last = unpack_u64(unpacker);
	report->base = unpack_u64(unpacker);
	const uint8_t flags = unpack_u8(unpacker);

	unpacker->bad |= (flags & ~FLAGS_KNOWN) != 0;
	report->scanned = (flags & FLAG_SCANNED) != 0;
	report->gap = (flags & FLAG_GAP) != 0;
	report->permanent = (flags & FLAG_PERMANENT) != 0;
	report->bytes = unpack_u64(unpacker);
	report->highest = unpack_u64(unpacker);
	report->archived = unpack_u64(unpacker);
	report->lag_us = unpack_u64(unpacker);
	unpack_text(unpacker, report->error, sizeof(report->error));
}

void backup_progress_encode(uint64_t stream, const struct backup_progress *progress, struct packer *packer)
{
	pack_u64(packer, stream);
	pack_u32(packer, progress->shards);
	pack_u32(packer, progress->reporting);
	pack_u32(packer, progress->done);
	pack_u64(packer, progress->bytes);
	pack_u64(packer, progress->lag_us);
	pack_text(packer, progress->error);
}

uint64_t backup_progress_decode(struct unpacker *unpacker, struct backup_progress *progress)
{
	const uint64_t stream = unpack_u64(unpacker);

	progress->shards = unpack_u32(unpacker);
	progress->reporting = unpack_u32(unpacker);
	progress->done = unpack_u32(unpacker);
	progress->bytes = unpack_u64(unpacker);
	progress->lag_us = unpack_u64(unpacker);
	unpack_text(unpacker, progress->error, sizeof(progress->error));
	return stream;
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
