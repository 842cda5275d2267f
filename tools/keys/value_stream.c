/* See tools/keys/value_stream.h. */
#include "tools/keys/value_stream.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tools/cli/errors.h"
#include "tools/cli/whole_file.h"

enum { PIECE_SIZE = 256 << 10 };

static int cannot_read(const struct invocation *invocation, const struct value_source *source, int error)
{
	return fail(invocation, "DOM-D003", "an argument cannot be read",
		"check the path after @, or use - for standard input", "%s: %s", source->name, strerror(error));
}

int value_source_open(const struct invocation *invocation, const char *argument, struct value_source *source)
{
	struct stat status;

	*source = (struct value_source){ 0 };
	if (strcmp(argument, "-") == 0)
		*source = (struct value_source){ stdin, "standard input" };
	else if (argument[0] == '@')
		*source = (struct value_source){ fopen(argument + 1, "rbe"), argument + 1 };
	else
		return EXIT_OK;
	if (source->file == NULL || fstat(fileno(source->file), &status) != 0)
		return cannot_read(invocation, source, errno);
	if (S_ISDIR(status.st_mode))
		return cannot_read(invocation, source, EISDIR);
	const off_t size = S_ISREG(status.st_mode) ? status.st_size - ftello(source->file) : 0;
	if (size > (off_t)DOM_VALUE_SIZE_MAX)
		return fail(invocation, "DOM-K002", "the key was not written", "split the value across several keys",
			"%s has %lld bytes; the limit is 5 GiB", source->name, (long long)size);
	return EXIT_OK;
}

void value_source_close(struct value_source *source)
{
	if (source->file != NULL && source->file != stdin)
		(void)fclose(source->file);
}

/* Without an answer the cluster discards the upload later. */
static void abort_upload(dom_upload *upload)
{
	dom_call *call = dom_upload_abort(upload);

	if (call != NULL)
		(void)!dom_call_wait(call);
	dom_call_free(call);
}

int value_stream_put(
	const struct invocation *invocation, const struct value_source *source, dom_upload *upload, dom_call **call)
{
	static uint8_t piece[PIECE_SIZE];
	size_t size;

	*call = NULL;
	if (upload == NULL)
		return EXIT_OK;
	while ((size = fread(piece, 1, sizeof(piece), source->file)) > 0 && !ferror(source->file)) {
		*call = dom_upload_write(upload, (dom_bytes){ piece, size });
		if (*call == NULL || dom_call_wait(*call) != DOM_OK) {
			abort_upload(upload);
			return EXIT_OK;
		}
		dom_call_free(*call);
		*call = NULL;
	}
	if (ferror(source->file)) {
		const int error = errno;

		abort_upload(upload);
		return cannot_read(invocation, source, error);
	}
	*call = dom_upload_commit(upload);
	return EXIT_OK;
}

static int cannot_write(const struct invocation *invocation, const char *path, int error)
{
	if (error == EPIPE && path == NULL)
		return EXIT_CLOSED;
	return fail(invocation, "DOM-D003", "cannot write the value", "choose a writable file with enough free space",
		"%s: %s", path != NULL ? path : "standard output", strerror(error));
}

/* Returns an errno value, or 0 also if a read has failed. */
static int copy_range(dom_download *download, uint64_t offset, uint64_t length, FILE *file, dom_call **call)
{
	do {
		dom_call_free(*call);
		*call = dom_download_read(download, offset, length);
		if (*call == NULL)
			return ENOMEM;
		if (dom_call_wait(*call) != DOM_OK)
			return 0;
		const dom_bytes piece = dom_call_value(*call, 0);
		if (piece.size > 0 && fwrite(piece.data, 1, piece.size, file) != piece.size)
			return errno;
		offset += piece.size;
		length -= piece.size;
	} while (dom_call_more(*call));
	return fflush(file) == 0 ? 0 : errno;
}

int value_stream_get(const struct invocation *invocation, dom_download *download, const char *path, dom_call **call)
{
	FILE *file = path != NULL ? whole_file_open(path) : stdout;

	if (file == NULL)
		return cannot_write(invocation, path, errno);
	int error = copy_range(download, flag_number(invocation, "offset", 0),
		flag_number(invocation, "length", DOM_TO_END), file, call);
	if (path != NULL && error == 0 && dom_call_status(*call) == DOM_OK)
		error = whole_file_commit(file);
	else if (path != NULL)
		whole_file_discard(file);
	return error == 0 ? EXIT_OK : cannot_write(invocation, path, error);
}
