/* server/listener.h: those who dial us: clients, administrators, joining nodes (ALPN domicile/1) and peers (ALPN
 * domicile-peer/1), on one socket.
 *
 * A connection's life: accepted (TLS) -> greeting (HELLO within 5 s, frames of at most 16 KiB) -> open. Its number is a
 * slot and a generation, so that an answer to a connection that is gone goes nowhere.
 * Bounds: those of server/daemon/connection_limits.h, 1,024 connections of one identity, 256 requests in
 * flight on one connection (then it is not read), bytes in flight of all together (then BUSY), bytes queued per
 * connection. */
#ifndef DOMICILE_SERVER_LISTENER_H
#define DOMICILE_SERVER_LISTENER_H

#include "base/status.h"
#include "server/daemon/connection_limits.h"
#include "wire/listening.h"
#include "wire/message.h"

struct listener;
struct server;
struct traffic;

/* Binds and listens, accepts nothing yet. *why: static or per-thread text. */
enum status listener_new(struct server *server, const char *address, struct listener **listener, const char **why) MUST;
/* Sets the limits and closes the idlest connections above them. Returns the usage by clients. */
struct port_usage listener_limit_connections(struct listener *listener, const struct connection_limits *limits);
uint16_t listener_port(const struct listener *listener);
enum status listener_begin(struct listener *listener) MUST;  /* accepts from now on */
void listener_stop(struct listener *listener);		     /* accepts no more; open connections stay */
uint32_t listener_inflight(const struct listener *listener); /* requests not answered yet */
/* Of clients and administrators, open, whose certificate this key signed. Not of other nodes' own clients: like peers
 * they keep a connection over a reload, and dial again with the new certificate when it is ended. */
uint32_t listener_connections_by(const struct listener *listener, const uint8_t issuer_spki_sha256[32]);
/* Likewise, of programs that do not speak the newest feature level that we do. */
uint32_t listener_old_clients(const struct listener *listener);
void listener_free(struct listener *listener); /* closes all; NULL is fine */
struct listener_load {
	uint32_t connections;
	uint64_t inflight, clients; /* bytes of requests without an answer; that clients let wait */
	uint64_t busy;		    /* requests that found no room */
};
struct listener_load listener_load(const struct listener *listener);
void listener_traffic(const struct listener *listener, struct traffic *traffic); /* adds what nodes have sent here */
void listener_reply(struct listener *listener, uint64_t connection, const struct message *message);
/* Every connection, by the map and the lists of revoked certificates that are in force now. */
void listener_judge_anew(struct listener *listener);

#endif
