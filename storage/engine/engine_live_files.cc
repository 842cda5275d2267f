/* See engine_live_files.h. The C API's handles are unwrapped as in engine_tables.cc. A file that is opened with
 * use_direct_reads is a direct_file. */
#include <algorithm>
#include <cstring>
#include <memory>
#include <rocksdb/c.h>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/file_checksum.h>
#include <rocksdb/file_system.h>
#include <rocksdb/table.h>
#include <string>
#include <vector>

extern "C" {
#include "storage/engine/engine_live_files.h"
}

namespace
{

constexpr size_t TABLE_READAHEAD = size_t{ 256 } << 10; /* Bytes. */

const rocksdb::Options &unwrap(const rocksdb_options_t *options)
{
	return *reinterpret_cast<const rocksdb::Options *>(options);
}

rocksdb::FileOptions direct_reads()
{
	rocksdb::FileOptions options;

	options.use_direct_reads = true;
	return options;
}

void report(const rocksdb::Status &status, char **message)
{
	if (!status.ok() && *message == nullptr)
		*message = strdup(status.ToString().c_str());
}

/* No checksum covers the format version in a table's footer, and RocksDB would misread the blocks under another. */
rocksdb::Status verify_format_version(const rocksdb::Options &options, const char *path, uint64_t size)
{
	constexpr size_t FROM_END = 12; /* Bytes of the version and the magic number. */
	constexpr char expected[4] = { ENGINE_TABLE_FORMAT };
	std::unique_ptr<rocksdb::FSRandomAccessFile> file;
	char buffer[sizeof(expected)];
	rocksdb::Slice version;
	rocksdb::Status status =
		options.env->GetFileSystem()->NewRandomAccessFile(path, direct_reads(), &file, nullptr);

	if (status.ok())
		status = file->Read(size - FROM_END, sizeof(buffer), {}, &version, buffer, nullptr);
	if (status.ok() && version != rocksdb::Slice(expected, sizeof(expected)))
		return rocksdb::Status::Corruption("wrong format version", path);
	return status;
}

void note_file(live_files *live, uint64_t after, uint64_t number, uint64_t size, bool is_blob)
{
	live->newest = std::max(live->newest, number);
	if (number <= after || (live->next != 0 && number > live->next))
		return;
	live->next = number;
	live->next_size = size;
	live->next_is_blob = is_blob;
}

} // namespace

bool live_files_list(rocksdb_t *db, uint64_t after, live_files *live)
{
	static const std::string manifest_prefix = "/MANIFEST-";
	rocksdb::DB *instance = *reinterpret_cast<rocksdb::DB **>(db);
	rocksdb::ColumnFamilyMetaData files;
	std::vector<std::string> names;
	std::string session;

	*live = {};
	if (!instance->GetDbSessionId(session).ok() || !instance->GetLiveFiles(names, &live->manifest_size, false).ok())
		return false;
	live->instance = std::hash<std::string>{}(session);
	for (const std::string &name : names)
		if (name.compare(0, manifest_prefix.size(), manifest_prefix) == 0)
			live->manifest = strtoull(name.c_str() + manifest_prefix.size(), nullptr, 10);
	instance->GetColumnFamilyMetaData(&files);
	for (const rocksdb::LevelMetaData &level : files.levels)
		for (const rocksdb::SstFileMetaData &table : level.files)
			note_file(live, after, table.file_number, table.size, false);
	for (const rocksdb::BlobMetaData &blob : files.blob_files)
		note_file(live, after, blob.blob_file_number, blob.blob_file_size, true);
	return live->manifest != 0;
}

/* No data block is decompressed. */
void uncached_verify_table(const rocksdb_options_t *options, const char *path, uint64_t size, char **message)
{
	rocksdb::Options uncached = unwrap(options);
	rocksdb::BlockBasedTableOptions table;
	rocksdb::ReadOptions read;
	uint64_t found = 0;

	table.no_block_cache = true;
	uncached.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
	read.readahead_size = TABLE_READAHEAD;
	rocksdb::Status status = uncached.env->GetFileSize(path, &found);
	if (status.ok() && found != size)
		status = rocksdb::Status::Corruption("wrong file size", path);
	if (status.ok())
		status = rocksdb::VerifySstFileChecksum(uncached, direct_reads(), read, path);
	if (status.ok())
		status = verify_format_version(uncached, path, size);
	report(status, message);
}

struct uncached_reader {
	std::unique_ptr<rocksdb::FSRandomAccessFile> file; /* Null after an error. */
	uint64_t offset;
	char **message;
};

uncached_reader *uncached_open(const rocksdb_options_t *options, const char *path, char **message)
{
	auto *reader = new uncached_reader{ nullptr, 0, message };

	report(unwrap(options).env->GetFileSystem()->NewRandomAccessFile(path, direct_reads(), &reader->file, nullptr),
		message);
	return reader;
}

size_t uncached_read(uncached_reader *reader, void *to, size_t size)
{
	rocksdb::Slice got;

	if (!reader->file)
		return 0;
	const rocksdb::IOStatus status =
		reader->file->Read(reader->offset, size, {}, &got, static_cast<char *>(to), nullptr);
	report(status, reader->message);
	if (!status.ok()) {
		reader->file.reset();
		return 0;
	}
	reader->offset += got.size();
	return got.size();
}

void uncached_close(uncached_reader *reader)
{
	delete reader;
}

/* RocksDB exports its accelerated CRC only as a file checksum, which is big-endian. */
uint32_t engine_crc32c(const void *data, size_t size)
{
	const auto generator = rocksdb::GetFileChecksumGenCrc32cFactory()->CreateFileChecksumGenerator({});
	uint32_t crc = 0;

	generator->Update(static_cast<const char *>(data), size);
	generator->Finalize();
	for (const char byte : generator->GetChecksum())
		crc = crc << 8 | static_cast<uint8_t>(byte);
	return crc;
}
