/* See engine_tables.h. CompactFiles() runs on its caller's thread, so the cuts are passed in a thread-local variable
 * and RocksDB's own compactions see none. The C API's handles are private, and each begins with the object that it
 * wraps. */
#include <cstring>
#include <memory>
#include <rocksdb/c.h>
#include <rocksdb/db.h>
#include <rocksdb/sst_partitioner.h>
#include <string>
#include <vector>

extern "C" {
#include "storage/engine/engine_tables.h"
}

namespace
{

using rocksdb::Slice;

thread_local const table_job *running_job;

class cutter final : public rocksdb::SstPartitioner
{
      public:
	explicit cutter(const table_job &job) : next_(job.cuts), end_(job.cuts + job.cut_count)
	{
	}

	const char *Name() const override
	{
		return "DomicileCutter";
	}

	rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest &request) override
	{
		while (next_ != end_ && Slice(next_->key, next_->size).compare(*request.prev_user_key) <= 0)
			next_++;
		return next_ != end_ && Slice(next_->key, next_->size).compare(*request.current_user_key) <= 0
			       ? rocksdb::kRequired
			       : rocksdb::kNotRequired;
	}

	bool CanDoTrivialMove(const Slice &, const Slice &) override
	{
		return false;
	}

      private:
	const table_cut *next_; /* The first cut above the keys that have been written. */
	const table_cut *const end_;
};

class cutter_factory final : public rocksdb::SstPartitionerFactory
{
      public:
	const char *Name() const override
	{
		return "DomicileCutterFactory";
	}

	std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
		const rocksdb::SstPartitioner::Context &) const override
	{
		return running_job ? std::make_unique<cutter>(*running_job) : nullptr;
	}
};

} // namespace

bool engine_tables_attach(rocksdb_options_t *options, rocksdb_env_t *env)
{
	auto *wrapped = reinterpret_cast<rocksdb::Options *>(options);

	if (wrapped->env != *reinterpret_cast<rocksdb::Env **>(env))
		return false;
	wrapped->sst_partitioner_factory = std::make_shared<cutter_factory>();
	return true;
}

bool engine_tables_compact(rocksdb_t *db, const table_job *job, char **message)
{
	const std::vector<std::string> names(job->names, job->names + job->name_count);
	rocksdb::CompactionOptions options;

	options.compression = rocksdb::kDisableCompressionOption; /* Selects the instance's compression. */
	options.output_file_size_limit = job->table_size;
	running_job = job;
	const rocksdb::Status status =
		(*reinterpret_cast<rocksdb::DB **>(db))->CompactFiles(options, names, job->level);
	running_job = nullptr;
	if (status.IsIOError() || status.IsCorruption())
		*message = strdup(status.ToString().c_str());
	return status.ok();
}
