/* calloc for unit tests under ThreadSanitizer, linked with --wrap=calloc.
 *
 * The sanitizer's calloc writes every byte. A node allocates several cluster maps of the maximum size and touches
 * little of them, so most of a test's time would go to page faults. This version has the kernel zero whole pages. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { SPARSE_SIZE_MIN = 256 << 10 };

void *real_calloc(size_t count, size_t size) __asm__("__real_calloc");
void *sparse_calloc(size_t count, size_t size) __asm__("__wrap_calloc");

void *sparse_calloc(size_t count, size_t size)
{
	size_t total;
	if (__builtin_mul_overflow(count, size, &total) || total < SPARSE_SIZE_MIN)
		return real_calloc(count, size);

	char *block = malloc(total);
	if (block == NULL)
		return NULL;
	const size_t page = (size_t)sysconf(_SC_PAGESIZE);
	const size_t head = -(uintptr_t)block % page;
	const size_t tail = (total - head) % page;
	memset(block, 0, head);
	if (madvise(block + head, total - head - tail, MADV_DONTNEED) != 0)
		abort();
	memset(block + total - tail, 0, tail);
	return block;
}
