/* tools/tar.c: see tools/tar.h. */
#include "tools/admin/tar.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>

#include "base/durable.h"

enum { BLOCK_SIZE = 512 };

/* Numbers are octal digits, ended with a NUL. */
struct header {
	char name[100], mode[8], owner[8], group[8], size[12], time[12], sum[8], type, link[100], magic[6], version[2],
		names[64], device[16], prefix[155], unused[12];
};
static_assert(sizeof(struct header) == BLOCK_SIZE, "POSIX.1-1988, ustar");

static void octal(char *out, size_t size, uint64_t value)
{
	out[size - 1] = '\0';
	for (size_t i = size - 1; i > 0; i--, value >>= 3)
		out[i - 1] = (char)('0' + (value & 7));
	assert(value == 0);
}

static void put(struct tar *tar, const void *data, size_t size)
{
	tar->failed |= size > 0 && gzfwrite(data, size, 1, tar->out) != 1;
}

bool tar_open(struct tar *tar, const char *path, uint64_t at_s)
{
	*tar = (struct tar){ .file = fopen(path, "we"), .path = path, .at_s = at_s };
	if (tar->file == NULL)
		return false;
	const int copy = fcntl(fileno(tar->file), F_DUPFD_CLOEXEC, 0); /* zlib closes its descriptor. */

	tar->out = copy < 0 ? NULL : gzdopen(copy, "wb");
	if (tar->out != NULL)
		return true;
	const int error = errno;

	if (copy >= 0)
		(void)close(copy);
	(void)fclose(tar->file);
	errno = error;
	return false;
}

void tar_add(struct tar *tar, const char *name, struct bytes bytes)
{
	static const char zeros[BLOCK_SIZE];
	struct header header = { .type = '0', .magic = "ustar", .version = { '0', '0' } };
	const unsigned char *at = (const unsigned char *)&header;
	unsigned sum = 0;

	assert(strlen(name) < sizeof(header.name));
	memcpy(header.name, name, strlen(name));
	octal(header.mode, sizeof(header.mode), 0644);
	octal(header.owner, sizeof(header.owner), 0);
	octal(header.group, sizeof(header.group), 0);
	octal(header.size, sizeof(header.size), bytes.size);
	octal(header.time, sizeof(header.time), tar->at_s);
	memset(header.sum, ' ', sizeof(header.sum)); /* it counts as that */
	for (size_t i = 0; i < sizeof(header); i++)
		sum += at[i];
	octal(header.sum, sizeof(header.sum) - 1, sum);
	put(tar, &header, sizeof(header));
	put(tar, bytes.data, bytes.size);
	put(tar, zeros, (BLOCK_SIZE - bytes.size % BLOCK_SIZE) % BLOCK_SIZE);
}

bool tar_close(struct tar *tar)
{
	static const char end[2 * BLOCK_SIZE];

	put(tar, end, sizeof(end));
	tar->failed |= gzclose(tar->out) != Z_OK;
	return durable_close(tar->file, tar->path) == 0 && !tar->failed;
}
