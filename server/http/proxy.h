/* Reads the person that a single sign-on proxy names in a request. The caller must have checked the proxy's role.
 * Groups only add rights, so a field that is lost on the way can never widen them. Pure. */
#ifndef DOMICILE_SERVER_HTTP_PROXY_H
#define DOMICILE_SERVER_HTTP_PROXY_H

#include "base/actor.h"
#include "server/http/request.h"

#define PROXY_USER_FIELD   "Dom-Proxy-User"
#define PROXY_GROUPS_FIELD "Dom-Proxy-Groups"

struct access_table;

bool proxy_has_fields(const struct http_request *request);
/* Returns 0, or the HTTP status of the refusal with a static *why; `person` is then unchanged. Its principal lists the
 * groups that have a record for the proxy's region, sorted by name. Its origin is the proxy's principal, followed by a
 * space and the proxy's address if they fit. */
unsigned proxy_read_person(const struct access_table *table, const struct http_request *request,
	const struct dom_actor *proxy, struct dom_actor *person, const char **why) MUST;

#endif
