/* See storage/backup/error.h. */
#include "storage/backup/error.h"

#include <stdarg.h>
#include <stdio.h>

enum status backup_fail(struct backup_error *error, enum status status, const char *format, ...)
{
	struct backup_error next;
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(next.text, sizeof(next.text), format, arguments);
	va_end(arguments);
	*error = next;
	return status;
}
