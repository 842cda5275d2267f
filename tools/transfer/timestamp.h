/* RFC 3339 times, in milliseconds since 1970. */
#ifndef DOMICILE_TOOLS_TRANSFER_TIMESTAMP_H
#define DOMICILE_TOOLS_TRANSFER_TIMESTAMP_H

#include <stdbool.h>
#include <stdint.h>

enum { TIMESTAMP_TEXT_MAX = 48 };

/* Needs a time zone: Z, UTC or an offset. A space may replace the T, and the seconds are optional. */
bool timestamp_parse(const char *text, int64_t *ms);
const char *timestamp_format(int64_t ms, char out[TIMESTAMP_TEXT_MAX]); /* ms >= 0. Returns `out`. */

#endif
