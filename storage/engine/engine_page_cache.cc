/* See engine_page_cache.h. RocksDB's file class hides its descriptor, so this one replaces it. A failed read in Get()
 * is returned to the caller; RocksDB neither caches it nor stops the instance. */
#include "storage/engine/engine_page_cache.h"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <rocksdb/c.h>
#include <string>
#include <sys/stat.h>
#include <sys/uio.h>
#include <system_error>
#include <unistd.h>

#include "storage/engine/descriptor_cache.h"

extern "C" {
#include "storage/engine/engine_env.h"
}

namespace
{

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

constexpr size_t SMALL_READ_MAX = size_t{ 24 } << 10; /* Bytes. Tables of earlier releases have 16 KiB blocks. */

thread_local bool must_not_block;
thread_local page_cache_use use;

/* RocksDB opens a table under a mutex, and any other reader of that table waits for it. Only the system calls of an
 * open are visible here, so a lookup that starts between two of them can still wait. */
constexpr unsigned READS_TO_OPEN = 6; /* Encryption header, footer, list of blocks, properties, index and filter. */
std::atomic<unsigned> opening_calls;  /* Those that are in progress, on any thread. */

class opening_call
{
      public:
	explicit opening_call(bool counts) : counts_(counts)
	{
		if (counts_)
			opening_calls++;
	}

	~opening_call()
	{
		if (counts_)
			opening_calls--;
	}

      private:
	const bool counts_;
};

IOStatus refuse()
{
	use = PAGE_CACHE_REFUSED;
	return IOStatus::IOError("the read would block");
}

bool holds_rows(const std::string &path)
{
	const std::string suffix = path.substr(path.rfind('.') + 1);

	return suffix == "sst" || suffix == "blob";
}

/* Only for calls that read. */
IOStatus system_error(const std::string &path)
{
	const int error = errno;
	const std::string text = std::generic_category().message(error);

	if (error == ENOENT)
		return IOStatus::PathNotFound(path, holds_rows(path) ? ENGINE_MISSING_MESSAGE : text);
	if (engine_errno_is_damage(error))
		return IOStatus::IOError(path, ENGINE_UNREADABLE_MESSAGE ": " + text);
	return IOStatus::IOError(path, text);
}

/* Keeps a file open during one call. */
class descriptor
{
      public:
	explicit descriptor(cached_file *file) : fd(cached_file_acquire(file, !must_not_block)), file_(file)
	{
	}

	~descriptor()
	{
		if (fd >= 0)
			cached_file_release(file_);
	}

	const int fd; /* -1 if the file is closed. */

      private:
	cached_file *const file_;
};

class readable_file final : public rocksdb::FSRandomAccessFile
{
      public:
	readable_file(cached_file *file, std::string path) : file_(file), path_(std::move(path))
	{
	}

	~readable_file() override
	{
		cached_file_close(file_);
	}

	IOStatus Read(uint64_t offset, size_t size, const IOOptions &, rocksdb::Slice *result, char *scratch,
		IODebugContext *) const override
	{
		const opening_call call(!must_not_block && reads_ < READS_TO_OPEN && reads_++ < READS_TO_OPEN);
		IOStatus status =
			must_not_block ? read_cached(offset, { scratch, size }) : read_blocking(offset, scratch, &size);

		*result = rocksdb::Slice(scratch, status.ok() ? size : 0);
		return status;
	} // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the returned status owns its message.

	IOStatus Prefetch(uint64_t offset, size_t size, const IOOptions &, IODebugContext *) override
	{
		const opening_call call(reads_ < READS_TO_OPEN);
		const descriptor open(file_);

		if (open.fd >= 0)
			(void)readahead(open.fd, static_cast<off_t>(offset), size);
		return IOStatus::OK(); /* The read itself reports any error. */
	}

	void Hint(AccessPattern pattern) override
	{
		const descriptor open(file_);

		if (open.fd >= 0)
			(void)posix_fadvise(open.fd, 0, 0, pattern == kRandom ? POSIX_FADV_RANDOM : POSIX_FADV_NORMAL);
	}

      private:
	/* Any failure is a refusal, also from a file system without RWF_NOWAIT. The blocking read finds real ones. */
	IOStatus read_cached(uint64_t offset, const iovec &to) const
	{
		const descriptor open(file_);

		if (open.fd < 0 || use == PAGE_CACHE_REFUSED || to.iov_len > SMALL_READ_MAX ||
			preadv2(open.fd, &to, 1, static_cast<off_t>(offset), RWF_NOWAIT) !=
				static_cast<ssize_t>(to.iov_len))
			return refuse();
		use = PAGE_CACHE_READ;
		return IOStatus::OK();
	}

	/* Lowers *size at the end of the file. */
	IOStatus read_blocking(uint64_t offset, char *to, size_t *size) const
	{
		const descriptor open(file_);

		if (open.fd < 0)
			return system_error(path_);
		for (size_t done = 0; done < *size;) {
			const ssize_t got = pread(open.fd, to + done, *size - done, static_cast<off_t>(offset + done));

			if (got > 0)
				done += static_cast<size_t>(got);
			else if (got == 0)
				*size = done;
			else if (errno != EINTR)
				return system_error(path_);
		}
		return IOStatus::OK();
	}

	cached_file *const file_;
	const std::string path_;
	mutable std::atomic<unsigned> reads_{ 0 }; /* Counted up to READS_TO_OPEN. */
};

/* Reads from the disk, whatever the page cache holds. RocksDB's own direct reads would need aligned offsets, which the
 * encryption header rules out. One thread at a time may use it. */
class direct_file final : public rocksdb::FSRandomAccessFile
{
      public:
	static IOStatus create(const std::string &path, std::unique_ptr<FSRandomAccessFile> *file)
	{
		int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_DIRECT);

		/* Without direct I/O, the best substitute is to evict the file. */
		if (fd < 0 && errno == EINVAL && (fd = open(path.c_str(), O_RDONLY | O_CLOEXEC)) >= 0)
			(void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
		if (fd < 0)
			return system_error(path);
		*file = std::make_unique<direct_file>(fd, path);
		return IOStatus::OK();
	}

	direct_file(int fd, std::string path) : fd_(fd), path_(std::move(path))
	{
	}

	~direct_file() override
	{
		close(fd_);
	}

	IOStatus Read(uint64_t offset, size_t size, const IOOptions &, rocksdb::Slice *result, char *scratch,
		IODebugContext *) const override
	{
		size_t done = 0;

		*result = rocksdb::Slice();
		while (done < size) {
			const size_t skipped = (offset + done) % WINDOW_SIZE;
			IOStatus status = load(offset + done - skipped);

			if (!status.ok())
				return status;
			if (skipped >= filled_)
				break;
			const size_t part = std::min(size - done, filled_ - skipped);
			memcpy(scratch + done, window_->bytes + skipped, part);
			done += part;
		}
		*result = rocksdb::Slice(scratch, done);
		return IOStatus::OK();
	}

      private:
	static constexpr size_t WINDOW_SIZE = size_t{ 512 } << 10, ALIGNMENT = size_t{ 64 } << 10; /* Bytes. */
	static constexpr uint64_t NOTHING = UINT64_MAX;
	struct alignas(ALIGNMENT) window {
		char bytes[WINDOW_SIZE];
	};

	/* A file that has been deleted is not read on, since its descriptor would keep erased bytes on the disk. */
	IOStatus load(uint64_t start) const
	{
		struct stat file;
		ssize_t got;

		if (start == start_)
			return IOStatus::OK();
		if (fstat(fd_, &file) != 0)
			return system_error(path_);
		if (start_ != NOTHING && file.st_nlink == 0)
			return IOStatus::PathNotFound(path_, "deleted");
		start_ = NOTHING;
		filled_ = 0;
		do { /* A read that stops before a bad sector is followed by one that fails. */
			got = pread(fd_, window_->bytes + filled_, WINDOW_SIZE - filled_,
				static_cast<off_t>(start + filled_));
			if (got < 0 && errno != EINTR)
				return system_error(path_);
			filled_ += static_cast<size_t>(std::max<ssize_t>(got, 0));
		} while (got != 0 && filled_ < WINDOW_SIZE && start + filled_ < static_cast<uint64_t>(file.st_size));
		start_ = start;
		return IOStatus::OK();
	}

	const int fd_;
	const std::string path_;
	const std::unique_ptr<window> window_{ new window };
	mutable uint64_t start_ = NOTHING; /* The offset of the window in the file. */
	mutable size_t filled_ = 0;	   /* Bytes of the window that were read. */
};

class file_system final : public rocksdb::FileSystemWrapper
{
      public:
	file_system() : FileSystemWrapper(FileSystem::Default())
	{
	}

	const char *Name() const override
	{
		return "DomicilePageCacheFileSystem";
	}

	IOStatus NewRandomAccessFile(const std::string &path, const rocksdb::FileOptions &options,
		std::unique_ptr<rocksdb::FSRandomAccessFile> *file, IODebugContext *) override
	{
		file->reset();
		if (must_not_block)
			return refuse();
		if (options.use_direct_reads)
			return direct_file::create(path, file);
		const opening_call call(true);
		cached_file *opened = cached_file_open(path.c_str());

		if (opened == nullptr)
			return system_error(path);
		*file = std::make_unique<readable_file>(opened, path);
		return IOStatus::OK();
	}

	/* The first step in opening a blob file. */
	IOStatus GetFileSize(
		const std::string &path, const IOOptions &options, uint64_t *size, IODebugContext *debug) override
	{
		if (must_not_block)
			return refuse();
		errno = 0;
		IOStatus status = target()->GetFileSize(path, options, size, debug);
		return status.ok() || errno == 0 ? status : system_error(path);
	} // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the returned status owns its message.
};

} // namespace

std::shared_ptr<rocksdb::FileSystem> page_cache_file_system()
{
	return std::make_shared<file_system>();
}

bool page_cache_only_begin()
{
	must_not_block = opening_calls == 0;
	use = PAGE_CACHE_UNUSED;
	return must_not_block;
}

page_cache_use page_cache_only_end()
{
	must_not_block = false;
	return use;
}
