/* server/own_client.h: the node's own client (client/embed.h): what its doors for other protocols ask with, and who
 * brings their questions to the node and its answers back. The node is never called from within its own callbacks, nor
 * the client from within its questions: answers are kept, packed, until the loop's next turn. */
#ifndef DOMICILE_SERVER_OWN_CLIENT_H
#define DOMICILE_SERVER_OWN_CLIENT_H

#include "base/status.h"
#include "client/domicile.h"
#include "wire/message.h"

struct server;
struct own_client;
struct tls_context;

#define OWN_CONNECTION	   UINT64_MAX /* by which the node knows it */
#define RESTORE_CONNECTION (UINT64_MAX - 1)

enum status own_client_new(struct server *server, struct own_client **own) MUST;
/* Open calls end as DOM_CLOSED: doors go first. NULL is fine, as below. */
void own_client_free(struct own_client *own);
dom_client *own_client_handle(const struct own_client *own);
uint32_t own_client_inflight(const struct own_client *own); /* calls that are open */
void own_client_reply(struct own_client *own, const struct message *message);
/* A second client (client/restore/restore.h), so that restores share no connection or limit with the front ends. It is
 * created on demand and freed with the first. NULL: out of memory. */
dom_client *own_client_restorer(struct server *server, uint64_t version);
void own_client_restorer_reply(struct own_client *own, const struct message *message);
void own_client_map_changed(struct own_client *own);
void own_client_set_tls(struct own_client *own, struct tls_context *tls); /* before the former one is freed */
void own_client_judge_anew(struct own_client *own);			  /* another list of revoked certificates */

#endif
