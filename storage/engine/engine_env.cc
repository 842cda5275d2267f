/* The file system through which RocksDB reads and writes encrypted files; its C API has no way to supply one. Keys and
 * ciphers are behind engine_env.h. RocksDB sees offsets and sizes without the header.
 *
 * RocksDB's EncryptedFileSystem is not used, because it expects a header on every file. The file classes derive from
 * the abstract ones and not from their wrappers, so a method that a later RocksDB adds cannot bypass the cipher:
 * MultiRead() and ReadAsync(), for example, default to Read(). */
#include <algorithm>
#include <exception>
#include <memory>
#include <new>
#include <rocksdb/c.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <string>
#include <system_error>

#include "storage/engine/engine_page_cache.h"

extern "C" {
#include "storage/engine/engine_env.h"
#include "storage/engine/engine_exceptions.h"
}

namespace
{

using rocksdb::FileOptions;
using rocksdb::FSRandomAccessFile;
using rocksdb::FSSequentialFile;
using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;
using std::string;
using std::unique_ptr;

constexpr size_t HEADER_SIZE = ENGINE_HEADER_SIZE;
constexpr size_t WRITE_STEP = size_t{ 256 } << 10; /* Bytes that are encrypted and written at a time. */

struct cipher_deleter {
	void operator()(file_cipher *cipher) const
	{
		file_cipher_free(cipher);
	}
};
using cipher_ptr = unique_ptr<file_cipher, cipher_deleter>;

/* engine_failed() turns these back into statuses. RocksDB asserts in places that a failed read is an I/O error. */
IOStatus io_status(enum status status, const string &path)
{
	switch (status) {
	case STATUS_OK:
		return IOStatus::OK();
	case STATUS_KEY_UNAVAILABLE:
		return IOStatus::IOError(ENGINE_KEY_MESSAGE, path);
	case STATUS_CORRUPT:
		return IOStatus::IOError(ENGINE_HEADER_MESSAGE, path);
	case STATUS_NO_MEMORY:
		return IOStatus::IOError("Cannot allocate memory", path);
	default:
		return IOStatus::IOError("Input/output error", path);
	}
}

/* Without a cipher the file ends inside its header, and reads as empty. */
class decrypting_file final : public FSRandomAccessFile
{
      public:
	decrypting_file(unique_ptr<FSRandomAccessFile> file, cipher_ptr cipher)
	    : file_(std::move(file)), cipher_(std::move(cipher))
	{
	}

	IOStatus Read(uint64_t offset, size_t size, const IOOptions &options, Slice *result, char *scratch,
		IODebugContext *debug) const override
	{
		Slice stored;

		*result = Slice();
		if (!cipher_)
			return IOStatus::OK();
		IOStatus status = file_->Read(HEADER_SIZE + offset, size, options, &stored, scratch, debug);
		if (!status.ok())
			return status;
		*result = Slice(scratch, stored.size());
		return io_status(file_cipher_apply(cipher_.get(), offset, stored.data(), scratch, stored.size()), {});
	}

	IOStatus Prefetch(uint64_t offset, size_t size, const IOOptions &options, IODebugContext *debug) override
	{
		return file_->Prefetch(HEADER_SIZE + offset, size, options, debug);
	}

	void Hint(AccessPattern pattern) override
	{
		file_->Hint(pattern);
	}

      private:
	const unique_ptr<FSRandomAccessFile> file_;
	const cipher_ptr cipher_;
};

class sequential_file final : public FSSequentialFile
{
      public:
	explicit sequential_file(unique_ptr<FSRandomAccessFile> file) : file_(std::move(file))
	{
	}

	IOStatus Read(
		size_t size, const IOOptions &options, Slice *result, char *scratch, IODebugContext *debug) override
	{
		IOStatus status = file_->Read(offset_, size, options, result, scratch, debug);

		if (status.ok())
			offset_ += result->size();
		return status;
	}

	IOStatus Skip(uint64_t size) override
	{
		offset_ += size;
		return IOStatus::OK();
	}

      private:
	const unique_ptr<FSRandomAccessFile> file_;
	uint64_t offset_ = 0;
};

/* The header is written with the first byte. So the write-ahead logs, which RocksDB creates though they are off, stay
 * empty and need no key. No offset is ever encrypted twice. */
class encrypting_file final : public FSWritableFile
{
      public:
	encrypting_file(engine_shared *shared, string path, unique_ptr<FSWritableFile> file)
	    : shared_(shared), path_(std::move(path)), file_(std::move(file))
	{
	}

	using FSWritableFile::Append;
	IOStatus Append(const Slice &data, const IOOptions &options, IODebugContext *debug) override
	{
		const unique_ptr<char[]> buffer(new char[std::min(data.size(), WRITE_STEP)]);

		if (status_.ok() && !cipher_ && !data.empty())
			write_header();
		for (size_t done = 0; status_.ok() && done < data.size(); done += WRITE_STEP) {
			const size_t step = std::min(data.size() - done, WRITE_STEP);

			status_ = io_status(
				file_cipher_apply(cipher_.get(), size_, data.data() + done, buffer.get(), step), path_);
			if (status_.ok())
				status_ = file_->Append(Slice(buffer.get(), step), options, debug);
			if (status_.ok())
				size_ += step;
		}
		return status_;
	}

	IOStatus Truncate(uint64_t size, const IOOptions &, IODebugContext *) override
	{
		if (size != size_)
			return IOStatus::NotSupported("truncating an encrypted file", path_);
		return IOStatus::OK();
	}

	IOStatus Close(const IOOptions &options, IODebugContext *debug) override
	{
		return file_->Close(options, debug);
	}

	IOStatus Flush(const IOOptions &options, IODebugContext *debug) override
	{
		return file_->Flush(options, debug);
	}

	IOStatus Sync(const IOOptions &options, IODebugContext *debug) override
	{
		return file_->Sync(options, debug);
	}

	IOStatus Fsync(const IOOptions &options, IODebugContext *debug) override
	{
		return file_->Fsync(options, debug);
	}

	IOStatus RangeSync(uint64_t offset, uint64_t size, const IOOptions &options, IODebugContext *debug) override
	{
		return file_->RangeSync(HEADER_SIZE + offset, size, options, debug);
	}

	bool IsSyncThreadSafe() const override
	{
		return file_->IsSyncThreadSafe();
	}

	uint64_t GetFileSize(const IOOptions &, IODebugContext *) override
	{
		return size_;
	}

	void SetPreallocationBlockSize(size_t size) override
	{
		file_->SetPreallocationBlockSize(size);
	}

	void PrepareWrite(size_t offset, size_t size, const IOOptions &options, IODebugContext *debug) override
	{
		file_->PrepareWrite(HEADER_SIZE + offset, size, options, debug);
	}

	void SetWriteLifeTimeHint(rocksdb::Env::WriteLifeTimeHint hint) override
	{
		file_->SetWriteLifeTimeHint(hint);
	}

      private:
	static bool store_header(void *arg, const uint8_t *header)
	{
		auto *self = static_cast<encrypting_file *>(arg);

		self->status_ =
			self->file_->Append(Slice(reinterpret_cast<const char *>(header), HEADER_SIZE), {}, nullptr);
		return self->status_.ok();
	}

	void write_header()
	{
		file_cipher *cipher = nullptr;
		const enum status created = file_cipher_create(shared_, path_.c_str(), store_header, this, &cipher);

		cipher_.reset(cipher);
		if (status_.ok())
			status_ = io_status(created, path_);
	}

	engine_shared *const shared_;
	const string path_;
	const unique_ptr<FSWritableFile> file_;
	cipher_ptr cipher_;
	uint64_t size_ = 0;
	IOStatus status_; /* A failure is final, because an unknown part of that write is in the file. */
};

/* RocksDB's LOG may quote keys, and stays open too long to follow a rotation. A node that encrypts writes none. */
class plain_text_log final : public rocksdb::Logger
{
      public:
	plain_text_log(engine_shared *shared, std::shared_ptr<Logger> log) : shared_(shared), log_(std::move(log))
	{
	}

	using Logger::Logv;
	void Logv(const char *format, va_list arguments) override
	{
		if (log_ && !engine_encrypts(shared_))
			log_->Logv(format, arguments);
	}

	void Flush() override
	{
		if (log_)
			log_->Flush();
	}

	size_t GetLogFileSize() const override
	{
		return log_ ? log_->GetLogFileSize() : 0;
	}

      private:
	rocksdb::Status CloseImpl() override
	{
		return log_ ? log_->Close() : rocksdb::Status::OK();
	}

	engine_shared *const shared_;
	const std::shared_ptr<Logger> log_; /* Null if the node encrypted when the engine was opened. */
};

/* Renames and links need no change, since a file's key is in its header. Plain files are not wrapped. */
class file_system final : public rocksdb::FileSystemWrapper
{
      public:
	explicit file_system(engine_shared *shared) : FileSystemWrapper(page_cache_file_system()), shared_(shared)
	{
	}

	const char *Name() const override
	{
		return "DomicileFileSystem";
	}

	IOStatus NewRandomAccessFile(const string &path, const FileOptions &options,
		unique_ptr<FSRandomAccessFile> *file, IODebugContext *debug) override
	{
		char buffer[HEADER_SIZE];
		Slice header;
		file_cipher *cipher = nullptr;
		IOStatus status = target()->NewRandomAccessFile(path, options, file, debug);

		if (!status.ok() || !engine_encrypts(shared_))
			return status;
		status = (*file)->Read(0, HEADER_SIZE, options.io_options, &header, buffer, debug);
		if (status.ok() && !file_is_encrypted(header.data(), header.size()))
			return status;
		if (status.ok() && header.size() == HEADER_SIZE)
			status = io_status(file_cipher_open(shared_, header.data(), header.size(), &cipher), path);
		if (status.ok())
			*file = std::make_unique<decrypting_file>(std::move(*file), cipher_ptr(cipher));
		else
			file->reset();
		return status;
	}

	IOStatus NewSequentialFile(const string &path, const FileOptions &options, unique_ptr<FSSequentialFile> *file,
		IODebugContext *debug) override
	{
		unique_ptr<FSRandomAccessFile> random;
		IOStatus status = NewRandomAccessFile(path, options, &random, debug);

		if (status.ok())
			*file = std::make_unique<sequential_file>(std::move(random));
		return status;
	}

	IOStatus NewWritableFile(const string &path, const FileOptions &options, unique_ptr<FSWritableFile> *file,
		IODebugContext *debug) override
	{
		IOStatus status = io_status(engine_may_write(shared_, path.c_str()), path);

		if (status.ok())
			status = target()->NewWritableFile(path, options, file, debug);
		if (status.ok() && engine_encrypts(shared_))
			*file = std::make_unique<encrypting_file>(shared_, path, std::move(*file));
		return status;
	}

	IOStatus GetFileSize(
		const string &path, const IOOptions &options, uint64_t *size, IODebugContext *debug) override
	{
		char buffer[HEADER_SIZE];
		Slice header;
		unique_ptr<FSRandomAccessFile> file;

		if (!engine_encrypts(shared_))
			return target()->GetFileSize(path, options, size, debug);
		IOStatus status = target()->NewRandomAccessFile(path, {}, &file, debug);
		if (status.ok())
			status = file->Read(0, HEADER_SIZE, options, &header, buffer, debug);
		if (status.ok())
			status = target()->GetFileSize(path, options, size, debug);
		if (status.ok() && file_is_encrypted(header.data(), header.size()))
			*size -= std::min<uint64_t>(*size, HEADER_SIZE);
		return status;
	}

	IOStatus GetChildrenFileAttributes(const string &dir, const IOOptions &options,
		std::vector<rocksdb::FileAttributes> *files, IODebugContext *debug) override
	{
		/* NOLINTNEXTLINE(bugprone-parent-virtual-call): the wrapper's version would skip GetFileSize(). */
		return FileSystem::GetChildrenFileAttributes(dir, options, files, debug);
	}

	IOStatus NewLogger(const string &path, const IOOptions &options, std::shared_ptr<rocksdb::Logger> *log,
		IODebugContext *debug) override
	{
		std::shared_ptr<rocksdb::Logger> file;
		IOStatus status =
			engine_encrypts(shared_) ? IOStatus::OK() : target()->NewLogger(path, options, &file, debug);

		if (status.ok())
			*log = std::make_shared<plain_text_log>(shared_, std::move(file));
		return status;
	}

	/* The rest would change an existing file, which could reuse its key stream. RocksDB needs none of them with
	 * our options, except to trim an old write-ahead log, where it accepts the refusal. */

	IOStatus ReopenWritableFile(const string &path, const FileOptions &options, unique_ptr<FSWritableFile> *file,
		IODebugContext *debug) override
	{
		if (engine_encrypts(shared_))
			return refuse(path);
		return target()->ReopenWritableFile(path, options, file, debug);
	}

	IOStatus ReuseWritableFile(const string &path, const string &, const FileOptions &,
		unique_ptr<FSWritableFile> *, IODebugContext *) override
	{
		return refuse(path);
	}

	IOStatus NewRandomRWFile(const string &path, const FileOptions &, unique_ptr<rocksdb::FSRandomRWFile> *,
		IODebugContext *) override
	{
		return refuse(path);
	}

	IOStatus NewMemoryMappedFileBuffer(const string &path, unique_ptr<rocksdb::MemoryMappedFileBuffer> *) override
	{
		return refuse(path);
	}

	IOStatus Truncate(const string &path, size_t, const IOOptions &, IODebugContext *) override
	{
		return refuse(path);
	}

      private:
	static IOStatus refuse(const string &path)
	{
		return IOStatus::NotSupported("files are written only once", path);
	}

	engine_shared *const shared_;
};

} // namespace

struct engine_env {
	unique_ptr<rocksdb::Env> env;
};

/* The C API's handle is private. It begins with a pointer to its Env, which is checked here, and it never frees the
 * Env of a default handle. */
engine_env *engine_env_attach(rocksdb_env_t *handle, engine_shared *shared)
{
	auto **slot = reinterpret_cast<rocksdb::Env **>(handle);

	if (*slot != rocksdb::Env::Default())
		return nullptr;
	auto *attached = new engine_env{ rocksdb::NewCompositeEnv(std::make_shared<file_system>(shared)) };
	*slot = attached->env.get();
	return attached;
}

void engine_env_free(engine_env *env)
{
	delete env;
}

/* --- engine_exceptions.h --- */

namespace
{

void (*stop_process)(const char *problem);
std::terminate_handler default_handler;

void on_terminate()
{
	try {
		if (std::current_exception())
			throw;
	} catch (const std::bad_alloc &) {
		stop_process("out of memory; check the memory limits (LimitAS=, ulimit -v)");
	} catch (const std::system_error &error) {
		if (error.code() == std::errc::resource_unavailable_try_again)
			stop_process("cannot start a storage engine thread; check the memory and thread limits "
				     "(TasksMax=, ulimit -u)");
	} catch (...) { /* The default handler reports it. */
		default_handler();
	}
	default_handler();
}

} // namespace

void engine_exceptions_handle(void (*stop)(const char *problem))
{
	stop_process = stop;
	default_handler = std::set_terminate(on_terminate);
}
