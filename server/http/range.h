/* The Range and If-Range fields (RFC 9110, section 14), for one range of bytes. Does no I/O and allocates nothing. */
#ifndef DOMICILE_SERVER_HTTP_RANGE_H
#define DOMICILE_SERVER_HTTP_RANGE_H

#include "server/http/request.h"

struct byte_range {
	uint64_t offset, length;
};

/* What to send of a value with this size and strong entity tag. Returns 200 for all of it, 206 for a part, or 416. A
 * field that is malformed or has several ranges is ignored, as the standard allows. */
unsigned range_select(const struct http_request *request, const char *etag, uint64_t size, struct byte_range *range);

#endif
