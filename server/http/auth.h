/* Authentication and authorization of HTTP requests. */
#ifndef DOMICILE_SERVER_HTTP_AUTH_H
#define DOMICILE_SERVER_HTTP_AUTH_H

#include "server/http/visit.h"

struct http;

enum route_rule {
	ROUTE_NO_RULE, /* Always refused. */
	ROUTE_PUBLIC,
	ROUTE_EXPLAIN, /* For viewers, and for principals with any right on the key. */
	ROUTE_VIEWER,  /* For the admin and auditor roles. */
	ROUTE_AUDIT,   /* For those roles with a token or proxy. The handler also checks the rights on the key. */
	ROUTE_DATA,    /* The handler checks the rights on the key, with auth_allows_key() or auth_allows_prefix(). */
};

/* Identifies the caller, records it in the visitor, and applies the route's rule and the caller's rate limit. False:
 * the request was refused, or deferred until its token is hashed. */
bool auth_admit(struct http *http, struct visit *visit, const struct http_request *request, enum route_rule rule) MUST;
/* These four return false if they have refused the request. The first needs all of `rights`. */
bool auth_allows_key(struct http *http, struct visit *visit, uint8_t rights, struct bytes key) MUST;
bool auth_allows_describing(struct http *http, struct visit *visit, struct bytes key) MUST; /* Any right. */
bool auth_allows_prefix(struct http *http, struct visit *visit, struct bytes prefix) MUST;  /* Read, on some key. */
bool auth_allows_reading_subject(struct http *http, struct visit *visit, struct bytes name) MUST;
/* For a viewer route: whether the caller is a token or a person with the read right on every key with the prefix. */
bool auth_viewer_may_read(const struct http *http, const struct visitor *visitor, struct bytes prefix);
bool auth_is_viewer(const struct http *http, const struct visitor *visitor);

#endif
