/* If-Match and If-None-Match (RFC 9110, section 13). Does no I/O and allocates nothing.
 *
 * As an extension, a positive number without quotes is a strong entity tag, so that Dom-Version can be sent back as it
 * is. No resource has a Last-Modified date, so the preconditions on dates do not apply. */
#ifndef DOMICILE_SERVER_HTTP_PRECONDITIONS_H
#define DOMICILE_SERVER_HTTP_PRECONDITIONS_H

#include "server/http/request.h"

bool preconditions_present(const struct http_request *request);
/* A static explanation if either field is malformed, otherwise NULL. */
const char *preconditions_syntax_error(const struct http_request *request);
/* Returns 0 if the request may proceed, otherwise 304 or 412. `etag` is the resource's strong tag with its quotes, or
 * NULL if the resource does not exist. */
unsigned preconditions_evaluate(const struct http_request *request, const char *etag);
/* The first tag of If-Match as a key version; 0 if there is none or it is not a number. */
uint64_t preconditions_first_version(const struct http_request *request);

#endif
