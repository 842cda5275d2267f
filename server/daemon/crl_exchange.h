/* The CRLs that were published to the cluster: at most one per CA, signed by a pinned CA, never replaced by an older
 * one, and kept in the file CRLS. A CRL proves its own origin and order, so nodes pass them on directly. Revocation
 * therefore needs no quorum, and meta's leader cannot withhold or undo it. Runs on the event loop. */
#ifndef DOMICILE_SERVER_DAEMON_CRL_EXCHANGE_H
#define DOMICILE_SERVER_DAEMON_CRL_EXCHANGE_H

#include "server/node/node.h"

struct crl_exchange;
struct revocations;
struct server;

/* Reads the file. On failure *exchange must still be freed. */
enum status crl_exchange_open(struct server *server, struct crl_exchange **exchange) MUST;
bool crl_exchange_begin(struct crl_exchange *exchange) MUST; /* Once the node is open. */
void crl_exchange_free(struct crl_exchange *exchange);	     /* After the block pool. NULL is allowed. */

/* The union of `file`, which may be NULL, and the published CRLs. *all is NULL if both are empty. */
enum status crl_exchange_join(
	const struct crl_exchange *exchange, struct revocations *file, struct revocations **all) MUST;

void crl_exchange_peer_connected(struct crl_exchange *exchange, uint64_t peer);
/* Both return false if the message is not about CRLs. */
bool crl_exchange_from_peer(struct crl_exchange *exchange, uint64_t peer, const struct message *message);
bool crl_exchange_requested(struct crl_exchange *exchange, uint64_t connection, const struct peer_identity *who,
	const struct message *message);

#endif
