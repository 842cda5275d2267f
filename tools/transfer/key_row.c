/* See tools/transfer/key_row.h. */
#include "tools/transfer/key_row.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/clock.h"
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

bool key_row_has_expired(const struct key_row *row)
{
	return row->expires_at_ms != 0 && row->expires_at_ms <= (int64_t)(clock_wall_us() / 1000);
}

bool key_row_has_expiry(const struct key_row *row, int64_t stored_ms)
{
	if (row->expires_at_ms != 0 || row->ttl_ms == DOM_TTL_NONE)
		return stored_ms == row->expires_at_ms;
	return row->ttl_ms == 0 || stored_ms != 0;
}

const char *key_row_show(struct bytes bytes, char out[KEY_ROW_SHOWN_MAX])
{
	text_escape(out, KEY_ROW_SHOWN_MAX, bytes);
	return out;
}
