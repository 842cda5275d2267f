/* See range.h. */
#include "server/http/range.h"

#include <string.h>

/* Reads digits up to `end` and advances *at. A number that overflows is UINT64_MAX. False: there are none. */
static bool read_number(const char **at, const char *end, uint64_t *number)
{
	const char *begin = *at;

	for (*number = 0; *at < end && **at >= '0' && **at <= '9'; ++*at)
		*number = *number >= UINT64_MAX / 10 ? UINT64_MAX : *number * 10 + (uint64_t)(**at - '0');
	return *at > begin;
}

unsigned range_select(const struct http_request *request, const char *etag, uint64_t size, struct byte_range *range)
{
	static const char unit[] = "bytes=";
	const struct bytes field = http_field(request, "Range"), condition = http_field(request, "If-Range");
	uint64_t first, last;

	*range = (struct byte_range){ 0, size };
	if (request->method != HTTP_GET || field.data == NULL || !http_has_prefix(field, unit) ||
		(condition.data != NULL && !bytes_equal(condition, bytes_text(etag))))
		return 200;
	const char *at = (const char *)field.data + strlen(unit), *end = (const char *)field.data + field.size;
	const bool has_first = read_number(&at, end, &first);
	if (at == end || *at++ != '-')
		return 200;
	const bool has_last = read_number(&at, end, &last);
	if (at != end || (!has_first && !has_last) || (has_last && last < first))
		return 200;
	if (!has_first && last > 0 && size == 0) /* Content-Range cannot describe an empty part. */
		return 200;
	if (!has_first)
		first = last < size ? size - last : 0;
	if (first >= size)
		return 416;
	*range = (struct byte_range){ first, (has_first && has_last && last < size ? last + 1 : size) - first };
	return 206;
}
