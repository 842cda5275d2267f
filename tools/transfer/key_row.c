/* See tools/transfer/key_row.h. */
#include "tools/transfer/key_row.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"

void key_row_reject(struct key_row *row, const char *format, ...)
{
	va_list arguments;

	if (row->error[0] != '\0')
		return;
	va_start(arguments, format);
	vsnprintf(row->error, sizeof(row->error), format, arguments);
	va_end(arguments);
}

const char *key_row_show(struct bytes bytes, char out[KEY_ROW_SHOWN_MAX])
{
	text_escape(out, KEY_ROW_SHOWN_MAX, bytes);
	return out;
}
