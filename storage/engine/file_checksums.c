/* See file_checksums.h. The layouts are those of RocksDB's db/blob/blob_log_format.h and db/log_format.h. */
#include "storage/engine/file_checksums.h"

#include <stdlib.h>
#include <string.h>

#include "base/pack.h"
#include "storage/engine/engine.h"
#include "storage/engine/engine_live_files.h"

enum {
	CRC_SIZE = 4,
	BLOB_HEADER_SIZE = 30,
	BLOB_RECORD_SIZE = 32, /* u64 key size, u64 value size, u64 expiry, CRC of these, CRC of key and value. */
	BLOB_FOOTER_SIZE = 32, /* Ends with its CRC. */
	BLOB_SIZE_MAX = 2 * ENGINE_VALUE_MAX, /* Compression may add to a value. */
	LOG_BLOCK_SIZE = 32 << 10,
	LOG_RECORD_SIZE = 7, /* CRC of type and payload, u16 payload size, u8 type. */
};

/* It has no checksum, but never varies: magic number, version 1, column family 0, no TTL, LZ4. */
static const uint8_t BLOB_HEADER[BLOB_HEADER_SIZE] = { 0x37, 0x8f, 0x24, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 4 };

static bool crc_matches(const uint8_t *stored, const uint8_t *data, size_t size)
{
	const uint32_t crc = engine_crc32c(data, size);
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes_of(stored, CRC_SIZE));
	return unpack_u32(&unpacker) == (crc >> 15 | crc << 17) + 0xa282ead8; /* RocksDB stores it masked. */
}

/* Subtracts the record from *left. */
static enum status verify_blob(file_read_fn *read, void *arg, uint64_t *left)
{
	enum { FIELDS_SIZE = BLOB_RECORD_SIZE - 2 * CRC_SIZE };
	uint8_t record[BLOB_RECORD_SIZE];
	struct unpacker unpacker;

	if (*left < sizeof(record) || !read(arg, record, sizeof(record)) ||
		!crc_matches(record + FIELDS_SIZE, record, FIELDS_SIZE))
		return STATUS_CORRUPT;
	*left -= sizeof(record);
	unpack_init(&unpacker, bytes_of(record, FIELDS_SIZE));
	const uint64_t key_size = unpack_u64(&unpacker);
	const uint64_t value_size = unpack_u64(&unpacker);
	if (key_size > BLOB_SIZE_MAX || value_size > BLOB_SIZE_MAX || key_size + value_size > *left)
		return STATUS_CORRUPT;

	const size_t size = (size_t)(key_size + value_size);
	uint8_t *blob = malloc(size + 1);
	if (blob == NULL)
		return STATUS_NO_MEMORY;
	const bool intact = read(arg, blob, size) && crc_matches(record + FIELDS_SIZE + CRC_SIZE, blob, size);
	free(blob);
	*left -= size;
	return intact ? STATUS_OK : STATUS_CORRUPT;
}

enum status blob_file_verify(file_read_fn *read, void *arg, uint64_t size)
{
	uint8_t header[BLOB_HEADER_SIZE], footer[BLOB_FOOTER_SIZE], excess;

	if (size < sizeof(header) + sizeof(footer) || !read(arg, header, sizeof(header)) ||
		memcmp(header, BLOB_HEADER, sizeof(header)) != 0)
		return STATUS_CORRUPT;
	for (uint64_t left = size - sizeof(header) - sizeof(footer); left > 0;) {
		const enum status status = verify_blob(read, arg, &left);

		if (status != STATUS_OK)
			return status;
	}
	if (!read(arg, footer, sizeof(footer)) || read(arg, &excess, 1))
		return STATUS_CORRUPT;
	return crc_matches(footer + sizeof(footer) - CRC_SIZE, footer, sizeof(footer) - CRC_SIZE) ? STATUS_OK
												  : STATUS_CORRUPT;
}

/* No record crosses a block. Less than a record's header is padding. */
static bool log_block_intact(const uint8_t *block, size_t size)
{
	size_t at = 0;

	while (size - at >= LOG_RECORD_SIZE) {
		const size_t payload = block[at + CRC_SIZE] | (size_t)block[at + CRC_SIZE + 1] << 8;

		if (payload > size - at - LOG_RECORD_SIZE ||
			!crc_matches(block + at, block + at + LOG_RECORD_SIZE - 1, 1 + payload))
			return false;
		at += LOG_RECORD_SIZE + payload;
	}
	return at == size || size == LOG_BLOCK_SIZE;
}

/* Bytes after `size` may be an edit that is being appended. */
enum status manifest_file_verify(file_read_fn *read, void *arg, uint64_t size)
{
	uint8_t block[LOG_BLOCK_SIZE];

	for (uint64_t at = 0; at < size; at += sizeof(block)) {
		const size_t part = size - at < sizeof(block) ? (size_t)(size - at) : sizeof(block);

		if (!read(arg, block, part) || !log_block_intact(block, part))
			return STATUS_CORRUPT;
	}
	return STATUS_OK;
}
