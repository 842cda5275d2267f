/* See load_report.h. */
#include "policy/autopilot/load_report.h"

enum { FORMAT_PLAIN = 1, FORMAT_DISK = 2 };
enum { HEADER_SIZE = 4, DISK_SIZE = 24, HEARD_SIZE = 8, SHARD_SIZE = 17 };
enum { FLAG_LEADER = 1, FLAG_BLOATED = 2, FLAG_INDIVISIBLE = 4 };
enum { NODE_FLAG_DISK_FULL = 1, NODE_FLAG_DISK_FAILING = 2 };
#define DISK_BYTES_MAX (UINT64_C(1) << 60) /* Larger sizes are read as this, so that their sums cannot overflow. */

size_t load_report_size(bool disk_measured, size_t heard_count, size_t shard_count)
{
	return HEADER_SIZE + (size_t)(disk_measured ? DISK_SIZE : 0) + heard_count * HEARD_SIZE +
	       shard_count * SHARD_SIZE;
}

void load_report_begin(
	struct packer *packer, const struct disk_report *disk, const uint64_t heard[], uint16_t heard_count)
{
	pack_u8(packer, disk->measured ? FORMAT_DISK : FORMAT_PLAIN);
	pack_u8(packer,
		(uint8_t)((disk->full ? NODE_FLAG_DISK_FULL : 0) | (disk->failing ? NODE_FLAG_DISK_FAILING : 0)));
	if (disk->measured) {
		pack_u64(packer, disk->free_bytes);
		pack_u64(packer, disk->data_bytes);
		pack_u64(packer, disk->learner_bytes);
	}
	pack_u16(packer, heard_count);
	for (unsigned i = 0; i < heard_count; i++)
		pack_u64(packer, heard[i]);
}

void load_report_add(struct packer *packer, const struct shard_load *load)
{
	pack_u64(packer, load->shard);
	pack_u8(packer, (uint8_t)((load->leader ? FLAG_LEADER : 0) | (load->bloated ? FLAG_BLOATED : 0) |
				  (load->indivisible ? FLAG_INDIVISIBLE : 0)));
	pack_u32(packer, load->size_kib);
	pack_u32(packer, load->rate);
}

static uint64_t unpack_disk_bytes(struct unpacker *unpacker)
{
	const uint64_t bytes = unpack_u64(unpacker);
	return bytes < DISK_BYTES_MAX ? bytes : DISK_BYTES_MAX;
}

bool load_report_open(struct bytes bytes, struct load_report *report)
{
	struct unpacker *rest = &report->shards;
	unpack_init(rest, bytes);
	const uint8_t format = unpack_u8(rest);
	const uint8_t flags = unpack_u8(rest);
	report->disk = (struct disk_report){ .full = (flags & NODE_FLAG_DISK_FULL) != 0,
		.failing = (flags & NODE_FLAG_DISK_FAILING) != 0,
		.measured = format == FORMAT_DISK };
	if (report->disk.measured) {
		report->disk.free_bytes = unpack_disk_bytes(rest);
		report->disk.data_bytes = unpack_disk_bytes(rest);
		report->disk.learner_bytes = unpack_disk_bytes(rest);
	}
	const size_t heard_count = unpack_u16(rest);
	unpack_init(&report->heard, unpack_raw(rest, heard_count * HEARD_SIZE));
	return (format == FORMAT_PLAIN || format == FORMAT_DISK) && !rest->bad &&
	       (rest->size - rest->at) % SHARD_SIZE == 0;
}

bool load_report_next_heard(struct load_report *report, uint64_t *node)
{
	*node = unpack_u64(&report->heard);
	return !report->heard.bad;
}

bool load_report_next_shard(struct load_report *report, struct shard_load *load)
{
	load->shard = unpack_u64(&report->shards);
	const uint8_t flags = unpack_u8(&report->shards);
	load->leader = (flags & FLAG_LEADER) != 0;
	load->bloated = (flags & FLAG_BLOATED) != 0;
	load->indivisible = (flags & FLAG_INDIVISIBLE) != 0;
	load->size_kib = unpack_u32(&report->shards);
	load->rate = unpack_u32(&report->shards);
	return !report->shards.bad;
}
