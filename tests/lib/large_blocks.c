/* calloc and free for tests under a sanitizer, linked with --wrap.
 *
 * A node allocates several cluster maps of the maximum size and touches little of them. The sanitizers visit all of a
 * block to allocate or free it, which would take most of a test's time. So the kernel zeroes large blocks here, and
 * freed ones are kept for reuse. Overruns and leaks are still reported, because the blocks come from the sanitizer's
 * malloc. A kept block is inaccessible, so using it is reported too. */
#include <assert.h>
#include <pthread.h>
#include <sanitizer/asan_interface.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { SPARSE_SIZE_MIN = 256 << 10, KEPT_SIZE_MIN = 8 << 20, KEPT_MAX = 128 };
enum { QUARANTINED = 4 }; /* The newest kept blocks are not reused, since that would hide a use after free. */

void *real_calloc(size_t count, size_t size) __asm__("__real_calloc");
void *large_calloc(size_t count, size_t size) __asm__("__wrap_calloc");
void real_free(void *data) __asm__("__real_free");
void large_free(void *data) __asm__("__wrap_free");
size_t allocated_size(const void *data) __asm__("__sanitizer_get_allocated_size");

struct block {
	char *data;
	size_t size;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct block kept[KEPT_MAX]; /* Oldest first. */
static unsigned kept_count;
static bool exiting;

/* Zeroes the block, and makes it accessible or not. */
static void reset(struct block block, bool accessible)
{
	const size_t page = (size_t)sysconf(_SC_PAGESIZE);
	const size_t head = -(uintptr_t)block.data % page;
	const size_t tail = (block.size - head) % page;
	const size_t middle = block.size - head - tail;

	if (madvise(block.data + head, middle, MADV_DONTNEED) != 0 ||
		mprotect(block.data + head, middle, accessible ? PROT_READ | PROT_WRITE : PROT_NONE) != 0)
		abort();
	const struct block ends[] = { { block.data, head }, { block.data + head + middle, tail } };
	for (unsigned i = 0; i < 2; i++) {
		ASAN_UNPOISON_MEMORY_REGION(ends[i].data, ends[i].size);
		memset(ends[i].data, 0, ends[i].size);
		if (!accessible)
			ASAN_POISON_MEMORY_REGION(ends[i].data, ends[i].size);
	}
}

/* The caller holds the lock. */
static void *take(unsigned at)
{
	const struct block block = kept[at];

	kept_count--;
	memmove(&kept[at], &kept[at + 1], (kept_count - at) * sizeof(kept[0]));
	kept[kept_count] = (struct block){ 0 }; /* A stale pointer would hide a leak. */
	reset(block, true);
	return block.data;
}

void *large_calloc(size_t count, size_t size)
{
	struct block block = { 0 };

	if (__builtin_mul_overflow(count, size, &block.size) || block.size < SPARSE_SIZE_MIN)
		return real_calloc(count, size);
	if (block.size >= KEPT_SIZE_MIN) {
		pthread_mutex_lock(&lock);
		for (unsigned i = 0; i + QUARANTINED < kept_count && block.data == NULL; i++)
			if (kept[i].size == block.size)
				block.data = take(i);
		pthread_mutex_unlock(&lock);
	}
	if (block.data == NULL && (block.data = malloc(block.size)) != NULL)
		reset(block, true);
	return block.data;
}

void large_free(void *data)
{
	const struct block block = { data, allocated_size(data) };

	if (block.size < KEPT_SIZE_MIN || exiting) {
		real_free(data);
		return;
	}
	pthread_mutex_lock(&lock);
	for (unsigned i = 0; i < kept_count; i++)
		assert(kept[i].data != data); /* A double free. */
	if (kept_count == KEPT_MAX)
		real_free(take(0));
	reset(block, false);
	kept[kept_count++] = block;
	pthread_mutex_unlock(&lock);
}

/* The leak check, which comes later, reads every allocated block. */
__attribute__((destructor)) static void release_kept(void)
{
	pthread_mutex_lock(&lock);
	exiting = true;
	while (kept_count > 0)
		real_free(take(0));
	pthread_mutex_unlock(&lock);
}
