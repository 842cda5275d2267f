/* server/daemon/front/web.h: the node's door for HTTP: opens server/http/ by the configuration and brings it what it
 * shows. */
#ifndef DOMICILE_SERVER_WEB_H
#define DOMICILE_SERVER_WEB_H

#include "base/bytes.h"
#include "server/http/http.h"
#include "server/daemon/server.h"

struct server;
struct tls_context;
struct web;

typedef struct buffer *metrics_page_fn(struct server *server, bool open_metrics); /* NULL: out of memory. */

/* Validates the http.token file without opening the port. */
bool web_check_token(const char *path, struct server_failure *failure) MUST;
/* With the node open. True: http.listen is off, or it listens. */
bool web_open(struct server *server, metrics_page_fn *metrics, struct server_failure *failure) MUST;
struct port_usage web_limit_connections(struct web *web, uint32_t limit);
void web_set_tls(struct web *web, struct tls_context *tls); /* For new connections. Takes ownership. */
void web_free(struct web *web);				    /* NULL is fine, for these all */
void web_told(struct web *web, uint64_t node, struct bytes status);
void web_judge_anew(struct web *web);	    /* the map, or who is revoked, has changed */
bool web_is_crowded(const struct web *web); /* See http_is_crowded(). Accepts NULL. */
uint32_t web_connections(const struct web *web);
uint32_t web_connections_by(const struct web *web, const uint8_t issuer_spki_sha256[32]);
struct http_answers web_answers(const struct web *web);
void web_resume_logins(struct web *web); /* After a password hash has finished. Accepts NULL. */

#endif
