/* The cause is process-wide: storage fails on worker threads, and the event loop reports the failure. */
#include "base/io_error.h"

#include <errno.h>

static _Atomic int last_error;

enum status io_error_record(int error)
{
	last_error = error;
	return STATUS_IO;
}

bool io_error_is_descriptor_limit(void)
{
	const int error = last_error;

	return error == EMFILE || error == ENFILE;
}

bool io_error_spares_file(void)
{
	const int error = last_error;

	return io_error_is_descriptor_limit() || error == ESTALE || error == ETIMEDOUT || error == EINTR ||
	       error == ENOTCONN;
}

const char *io_error_text(enum status status)
{
	if (status == STATUS_IO && last_error == EMFILE)
		return "out of file descriptors; raise the limit with LimitNOFILE= or ulimit -n";
	if (status == STATUS_IO && last_error == ENFILE)
		return "the system is out of file descriptors; raise the fs.file-max sysctl";
	return status_text(status);
}
