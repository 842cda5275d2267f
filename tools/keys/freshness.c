/* tools/freshness.c: see tools/freshness.h. */
#include "tools/keys/freshness.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/units.h"
#include "tools/cli/errors.h"

enum { TOKEN_SIZE_MAX = 2 << 20, LOCK_TRIES = 16 };

static int unusable(const struct invocation *invocation, const char *path, const char *why)
{
	return fail(invocation, "DOM-D003", "cannot use the token file",
		"use another file, or delete this one to start again", "%s: %s", path, why);
}

/* The file's bytes, for the caller to free. NULL: errno says why. */
static uint8_t *read_whole(int fd, size_t *size)
{
	uint8_t *bytes = malloc(TOKEN_SIZE_MAX + 1);
	ssize_t got = 1;

	if (bytes == NULL)
		return NULL;
	*size = 0;
	while (got != 0) {
		got = read(fd, bytes + *size, TOKEN_SIZE_MAX + 1 - *size);
		if (got > 0)
			*size += (size_t)got;
		if (*size > TOKEN_SIZE_MAX)
			errno = EFBIG;
		if (*size > TOKEN_SIZE_MAX || (got < 0 && errno != EINTR)) {
			free(bytes);
			return NULL;
		}
	}
	return bytes;
}

int token_unusable(const struct invocation *invocation, const char *path)
{
	return unusable(invocation, path, dom_session_message());
}

int token_load(const struct invocation *invocation, const char *path, struct owned_bytes *token)
{
	/* Opened for writing too: what cannot be written back is better not begun. */
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600), code = EXIT_OK;

	if (fd < 0)
		return unusable(invocation, path, strerror(errno));
	token->data = read_whole(fd, &token->size);
	if (token->data == NULL)
		code = unusable(invocation, path, strerror(errno));
	close(fd);
	return code;
}

static int load(struct freshness *freshness, const struct invocation *invocation)
{
	struct owned_bytes token = { 0 };
	int code = token_load(invocation, freshness->path, &token);

	if (code == EXIT_OK) {
		freshness->session = dom_session_new((dom_bytes){ token.data, token.size });
		if (freshness->session == NULL)
			code = token_unusable(invocation, freshness->path);
	}
	free(token.data);
	return code;
}

int freshness_begin(struct freshness *freshness, const struct invocation *invocation, dom_options *options)
{
	const char *read = flag_text(invocation, "read");
	uint64_t bound_ms = 0;

	*freshness = (struct freshness){ .path = flag_text(invocation, "session") };
	if (read == NULL)
		options->read = freshness->path != NULL ? DOM_SESSION : DOM_STRONG;
	else if (strcmp(read, "session") == 0)
		options->read = DOM_SESSION;
	else if (strcmp(read, "nearest") == 0)
		options->read = DOM_NEAREST;
	else if (strncmp(read, "bounded=", 8) == 0)
		options->read = DOM_BOUNDED;
	else
		options->read = DOM_STRONG;
	if (options->read == DOM_BOUNDED && (!parse_u64(read + 8, &bound_ms) || bound_ms == 0 || bound_ms > UINT32_MAX))
		return fail(invocation, "DOM-U003", "--read bounded=MS takes milliseconds",
			"give a whole number of at least 1, or use `--read strong` to allow no staleness", NULL);
	options->staleness_max_ms = (uint32_t)bound_ms;
	if (freshness->path != NULL) {
		int code = load(freshness, invocation);

		if (code != EXIT_OK)
			return code;
	} else if (options->read == DOM_SESSION) {
		freshness->session = dom_session_new((dom_bytes){ 0 });
		if (freshness->session == NULL)
			return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	}
	options->session = freshness->session;
	return EXIT_OK;
}

/* --- back into the file ------------------------------------------------------------------------------ */

/* The file that the path names now, locked: a rename may have put another one there while we waited. -1: errno. */
static int open_locked(const char *path)
{
	for (unsigned i = 0; i < LOCK_TRIES; i++) {
		struct stat mine, named;
		int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

		if (fd < 0)
			return -1;
		if (flock(fd, LOCK_EX) == 0 && fstat(fd, &mine) == 0 && stat(path, &named) == 0 &&
			mine.st_ino == named.st_ino && mine.st_dev == named.st_dev)
			return fd;
		close(fd);
	}
	errno = EBUSY;
	return -1;
}

/* Returns 0 or an errno value. */
static int write_whole(const char *path, dom_bytes bytes)
{
	const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

	if (fd < 0)
		return errno;
	FILE *file = fdopen(fd, "w");

	if (file == NULL)
		abort();
	const int unwritten = fwrite(bytes.data, 1, bytes.size, file) == bytes.size ? 0 : errno;
	const int error = durable_close(file, NULL);

	return unwritten != 0 ? unwritten : error;
}

/* In the place of the file. NULL: it is there; else why not. */
static const char *replace(const char *path, dom_bytes token)
{
	char fresh[PATH_MAX];

	if (snprintf(fresh, sizeof(fresh), "%s.new", path) >= (int)sizeof(fresh))
		return "the file name is too long";
	if (token.size == 0)
		return "out of memory";
	int error = write_whole(fresh, token);

	if (error == 0)
		error = durable_rename(fresh, path);
	return error == 0 ? NULL : strerror(error);
}

int token_store(const struct invocation *invocation, const char *path, dom_bytes token)
{
	const char *why = replace(path, token);

	return why == NULL ? EXIT_OK : unusable(invocation, path, why);
}

static int store(struct freshness *freshness, const struct invocation *invocation)
{
	const char *why = NULL;
	size_t size = 0;
	int fd = open_locked(freshness->path);
	uint8_t *seen = fd < 0 ? NULL : read_whole(fd, &size);

	if (seen == NULL)
		why = strerror(errno);
	else if (dom_session_merge(freshness->session, (dom_bytes){ seen, size }) != DOM_OK)
		why = dom_session_message();
	/* Beside it, under a name that is safe to share: whoever writes it holds the lock. */
	if (why == NULL)
		why = replace(freshness->path, dom_session_token(freshness->session));
	free(seen);
	if (fd >= 0)
		close(fd);
	return why == NULL ? EXIT_OK : unusable(invocation, freshness->path, why);
}

int freshness_end(struct freshness *freshness, const struct invocation *invocation)
{
	int code = EXIT_OK;

	if (freshness->session != NULL && freshness->path != NULL)
		code = store(freshness, invocation);
	if (freshness->session != NULL)
		dom_session_free(freshness->session);
	freshness->session = NULL;
	return code;
}
