/* server/server_internal.h: what the shell's files share: server.c (time, identities), listener.c (who
 * dials us), peers.c (whom we dial), own_client.c (what our own doors for other protocols ask), join.c (asking for
 * admission), certificates.c (our own), notify.c (what the service manager is told). One thread: the loop's.
 */
#ifndef DOMICILE_SERVER_SERVER_INTERNAL_H
#define DOMICILE_SERVER_SERVER_INTERNAL_H

#include <stdatomic.h>
#include <time.h>

#include "base/prng.h"
#include "config/server.h"
#include "server/metrics/histogram.h"
#include "server/node/node.h"
#include "server/daemon/reactors.h"
#include "server/daemon/server.h"
#include "server/daemon/traffic.h"
#include "wire/connection.h"

enum {
	CONNECT_TIMEOUT_MS = 3000,
	LOOKUP_TIMEOUT_MS = 1000, /* Then another address has its turn. The lookup goes on, and serves a later dial. */
	GREETING_TIMEOUT_MS = 5000, /* from accept to HELLO */
	IDLE_TIMEOUT_MS = 60000,    /* of clients */
	PEER_UNACKED_MS = 4000,	    /* then a peer's connection is dialled anew */
	CLIENT_UNACKED_MS = 30000,
	SERVER_SIGNALS = 3,
};

struct server_limits {		/* bytes; from the memory budget of the configuration */
	uint64_t inflight;	/* requests not yet answered, all connections together */
	uint64_t clients;	/* frames not yet whole and answers not yet read, all clients together */
	uint32_t client_output; /* queued for one client */
	uint32_t peer_output;	/* queued for one peer */
};

struct file_mark { /* tells a file from what stood there before; all 0: nothing there */
	struct timespec changed;
	uint64_t inode, size;
};

struct own_certificate { /* what server->tls shows; certificates.c */
	uint8_t issuer_spki_sha256[32];
	int64_t ends_s;			      /* its own end or its authority's, whichever is first; since 1970 */
	struct revocations *revocations;      /* Those of the file and the published ones; NULL if there are none. */
	struct revocations *file_revocations; /* NULL: `crl` is not set. */
	struct crl_exchange *crls;
	struct file_mark crl_mark; /* of the file that was last looked at, taken or not */
	bool due_told;		   /* that a newer list of revoked certificates was promised */
	bool reloading;		   /* The files are being read on the block pool. */
	bool full_reload_wanted;   /* A SIGHUP waits for the next read. */
	struct event *watch;
	uint64_t reminder_ns; /* when the log is told again what will end */
};

/* Makes the compiler reject a change to the node that skips server_node(). Code without reactors may define it empty.
 */
#ifndef SERVER_NODE_CONST
#define SERVER_NODE_CONST const
#endif

/* How the core reaches the folders above it. process/startup.c fills this in. */
struct web;
struct server_hooks {
	/* Answers an admin verb that the daemon serves. False if the message is for the node. */
	bool (*serve_verb)(struct server *server, uint64_t connection, const struct peer_identity *who,
		const struct message *message);
	void (*http_check_revoked)(struct web *web); /* Closes connections that may no longer stay. Accepts NULL. */
	void (*http_set_tls)(struct web *web, struct tls_context *tls); /* Takes ownership. */
	bool (*http_is_crowded)(const struct web *web);			/* Accepts NULL. */
};

struct server {
	const struct server_hooks *hooks;
	struct server_config config;
	struct server_limits limits;
	struct event_base *base;
	struct tls_context *tls;
	struct own_certificate own;
	union {
		SERVER_NODE_CONST struct node *node; /* To change it, use server_node(). */
		struct node *mutable_node;	     /* For server_node(), and to open and close it. */
	};
	struct reactors *reactors; /* NULL with `reactors: 1`. */
	struct listener *listener;
	struct peers *peers;
	struct own_client *own_client;	    /* NULL: there is no door that needs one */
	struct redis *redis;		    /* NULL: off */
	struct password_checker *passwords; /* NULL until a cluster user or token is checked. */
	struct restore_jobs *restores;
	struct key_services *key_services;
	atomic_bool keys_cancelled; /* The process is stopping, and waits for no key service. */
	struct join *join;
	struct resources *resources;
	struct loop_probe *loop_probe;
	struct notify *notify; /* NULL: no service manager listens */
	struct journal_thread *journal_thread;
	struct block_pool *block_pool;
	struct read_batcher *read_batcher;
	struct block_pool *background_pool; /* For the scans of backups; NULL until the first. */
	struct block_pool *key_pool;	    /* For the key service; NULL until it is used. */
	struct block_pool *transfer_pool;   /* For backup targets; NULL until one is used. */
	struct event *after, *timer, *retry, *signals[SERVER_SIGNALS], *resign;
	struct place region; /* our own */
	struct prng prng;    /* jitter only */
	int timer_fd;
	uint64_t timer_ns;  /* armed for; UINT64_MAX: not armed */
	uint64_t resign_ns; /* when the grace ends; 0: not stopping */
	bool after_wanted, flush_wanted, map_changed;
	int exit_code;
	uint64_t started_ns;
	struct traffic traffic;		   /* of connections that have ended */
	struct histogram fsyncs;	   /* the journal's */
	struct web *web;		   /* NULL: http.listen is off */
	struct trace_sender *trace_sender; /* NULL: trace.collector is off */
};

/* The node, which no reactor reads until the current callback has returned. Do not keep the pointer longer. */
static inline struct node *server_node(const struct server *server)
{
	if (server->reactors)
		reactors_exclude(server->reactors);
	return server->mutable_node;
}

struct node_time server_time(void);		 /* Both clocks. Any thread may call it. */
void server_after(struct server *server);	 /* after any node_* call: once, at the end of this turn of the loop */
void server_notify_state(struct server *server); /* Tells the service manager whether the node is ready. */
/* From a certificate. False: not a place. */
bool server_identity(
	const struct certificate_name *who, const uint8_t issuer_spki_sha256[32], struct peer_identity *identity) MUST;
/* For both directions, as soon as TLS is up: cluster, role for the protocol, meta's pins. */
enum status server_admits(struct server *server, const struct certificate_name *who,
	const struct peer_identity *identity, enum tls_alpn alpn, const char **why) MUST;
/* The other side's HELLO: version and cluster id. */
enum status server_check_hello(struct server *server, const struct message_hello *hello, const char **why) MUST;
/* Always false: three texts, one after the other, say what, why and what to do. */
bool server_fail(struct server_failure *failure, int exit_code, const char *code, const char *a, const char *b,
	const char *c) MUST;
extern const char server_revoked[]; /* why a certificate that was good is not any more */
bool server_same_region(const struct server *server, const char *place);

#endif
