/* domicile.h: the C client of Domicile, a geo-distributed replicated key-value store.
 *
 * A handle may be used from any thread. An operation starts a call and returns at once; wait for the call, or set a
 * callback on it. Keys and values are copied in; what a result hands out stays valid until its call is freed.
 *
 * The client resolves a key to its policy before any byte of the key leaves it, sends it only to nodes whose attested
 * place the policy allows, and routes strong reads to the nearest of them. A key that no binding covers is refused.
 *
 * Inputs are structs with `size` first (use the initialisers below): old callers and new libraries understand each
 * other both ways, and zero means the default. Outputs are opaque with accessors. */
#ifndef DOMICILE_H
#define DOMICILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define DOM_VERSION 0x000100 /* 0.1.0; dom_version() tells the library's */
#define DOM_API	    __attribute__((visibility("default")))
#define DOM_MUST    __attribute__((warn_unused_result)) DOM_API

/* Append only: a released value keeps its number and meaning. Where domctl has an exit code for it, it is the same. */
enum dom_status {
	DOM_OK = 0,
	DOM_NOT_FOUND = 1, /* get: no such key; delete: it was absent */
	DOM_RESIDENCY_REFUSED =
		3, /* a rule forbids this key to be touched from this client's place, or no binding covers it */
	DOM_POLICY_MISMATCH = 4,    /* options.policy names another policy than the key's */
	DOM_QUORUM_UNAVAILABLE = 5, /* nothing was proposed: no quorum is known */
	DOM_UNKNOWN_OUTCOME = 6,    /* a write may have been applied, or may yet be */
	DOM_TIMED_OUT = 7,	    /* a read, or a write that was certainly not proposed */
	DOM_BUSY = 8,		    /* certainly nothing happened; the cluster or this client has too much in flight */
	DOM_TOO_LARGE = 9,	    /* key above 4 KiB, value above 1 MiB (5 GiB if streamed), or a large transaction */
	DOM_INVALID = 10,
	DOM_CANNOT_CONNECT = 11, /* no endpoint answers, or TLS, or the certificate is refused */
	DOM_CLOSED = 13,	 /* the client was closed under the call */
	DOM_CONFLICT = 16,	 /* a version is not the expected one; dom_call_version gives the current one, and
				    after a transaction dom_call_key whose it is */
	DOM_NO_MEMORY = 17,
	DOM_CANCELLED = 18,
	DOM_ACCESS_DENIED = 19 /* Access control is on, and this client lacks the right; the message names it. */
};

/* How fresh a read must be. All are answered by the nearest replica that the policy allows, if it can. */
enum dom_read {
	DOM_STRONG = 1,	 /* linearizable */
	DOM_SESSION = 2, /* includes what this session has written and read; needs options.session */
	DOM_BOUNDED = 3, /* no older than options.staleness_max_ms; a replica that is behind catches up first */
	DOM_NEAREST = 4	 /* what is there; dom_call_staleness_ms says how old it may be */
};

typedef struct {
	const void *data;
	size_t size;
} dom_bytes;
typedef struct dom_client dom_client;
typedef struct dom_session dom_session;
typedef struct dom_call dom_call;
typedef struct dom_txn dom_txn;
typedef struct dom_watch dom_watch;
typedef struct dom_upload dom_upload;
typedef struct dom_download dom_download;
struct dom_actor;
struct event_base; /* libevent's, for callers that bring their own loop */

typedef struct {
	size_t size;
	const char *endpoints; /* "host:port,host:port"; any node of the cluster: the rest is learned */
	const char *region; /* unused when NULL: the certificate's place is this client's place, always; when given it
			       must agree */
	const char *ca_file, *cert_file, *key_file; /* PEM; the CAs of all regions this client may meet */
	struct event_base *base;		    /* NULL: the library runs a thread of its own */
	uint32_t connect_timeout_ms;		    /* 0: 3000 */
	uint32_t in_flight_max;			    /* calls; 0: 4096; above it: DOM_BUSY */
	uint32_t timeout_ms;			    /* default of an operation; 0: 10000 */
} dom_connect_options;

typedef struct {
	size_t size;
	uint32_t timeout_ms;	   /* 0: the client's default; there is no "for ever" */
	enum dom_read read;	   /* 0: DOM_STRONG */
	uint32_t staleness_max_ms; /* with DOM_BOUNDED only, at least 1 */
	dom_session *session;	   /* needed by DOM_SESSION; every call that names it advances it */
	const char *policy;	   /* if set: refuse unless the key is bound to this policy */
	uint64_t ttl_ms; /* put, cas, txn: how long the value lives, from its version's time; 0: as the policy says */
	int64_t expires_at_ms; /* put, cas, txn, instead of ttl_ms: when the value ends, ms since 1970; 0: not given */
	const char *traceparent; /* W3C Trace Context: if it is sampled, nodes record what the call waited for */
	/* put, cas, delete, txn, of a program that writes for others: their place. Refuse unless write_from allows it
	 * too, by the very rules under which the write is sent. It only narrows what the certificate may. */
	const char *written_for;
	/* put, cas, txn: the policy that becomes the home of the key's subject if it has none yet. */
	const char *home;
	const char *read_for;	       /* get, dom_subject_get, dom_subject_wait: like written_for, with read_from. */
	const struct dom_actor *actor; /* Reserved for the Redis and HTTP front ends; leave it NULL. */
} dom_options;
#define DOM_TTL_NONE UINT64_MAX /* as ttl_ms: for ever, whatever the policy says */

/* Initialisers that set `size` and leave every other field at its default. C++17 has no designated initialisers, and
 * -Wextra warns about omitted fields. */
/* clang-format off */
#if defined(__cplusplus) && __cplusplus >= 201103L
#define DOM_CONNECT_OPTIONS { sizeof(dom_connect_options), {}, {}, {}, {}, {}, {}, {}, {}, {} }
#define DOM_OPTIONS { sizeof(dom_options), {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {} }
#else
#define DOM_CONNECT_OPTIONS { .size = sizeof(dom_connect_options) }
#define DOM_OPTIONS { .size = sizeof(dom_options) }
#endif
/* clang-format on */

DOM_API unsigned dom_version(void);
DOM_API const char *dom_status_name(enum dom_status status);
DOM_API bool dom_status_retryable(enum dom_status status);     /* nothing happened: try again */
DOM_API bool dom_status_maybe_applied(enum dom_status status); /* it may have happened */

/* Reads the files, connects to one endpoint and fetches the cluster map, within connect_timeout_ms. With a base of the
 * caller's it runs that loop until done: call it from the loop's thread, before the loop runs. On failure *client is
 * NULL; dom_connect_message says why, for this thread, until the next dom_connect. */
DOM_MUST enum dom_status dom_connect(const dom_connect_options *options, dom_client **client);
DOM_API const char *dom_connect_message(void);
DOM_API void dom_close(dom_client *client); /* open calls end as DOM_CLOSED */

/* A session may move to another process by its token. */
DOM_MUST dom_session *dom_session_new(dom_bytes token); /* empty: a fresh session; NULL: bad token or no memory */
DOM_API const char *dom_session_message(void); /* why not, for this thread, until its next dom_session_new or _merge */
/* Also what that token has seen: of each shard the newer. DOM_INVALID (a bad token, or one of another cluster): nothing
 * changed. */
DOM_MUST enum dom_status dom_session_merge(dom_session *session, dom_bytes token);
DOM_API dom_bytes dom_session_token(const dom_session *session); /* valid until the session is next used */
DOM_API void dom_session_free(dom_session *session);		 /* not while a call that names it is open */

/* Operations. Options may be NULL. A NULL call means no memory; every other failure is in the call. */
DOM_MUST dom_call *dom_get(dom_client *client, dom_bytes key, const dom_options *options);
DOM_MUST dom_call *dom_put(dom_client *client, dom_bytes key, dom_bytes value, const dom_options *options);
DOM_MUST dom_call *dom_delete(dom_client *client, dom_bytes key, const dom_options *options);
/* version 0: only if absent. */
DOM_MUST dom_call *dom_cas(
	dom_client *client, dom_bytes key, uint64_t version, dom_bytes value, const dom_options *options);
/* Keys with this prefix, in order of their bytes, behind `after` (empty: from the first), at most `limit` (0: 1000).
 * Linearizable per shard. All of them or a refusal that names the policy; see dom_call_more. */
DOM_MUST dom_call *dom_scan(
	dom_client *client, dom_bytes prefix, dom_bytes after, uint32_t limit, const dom_options *options);

/* Large values: up to 5 GiB, streamed. Those above 1 MiB need feature level 2. dom_get answers DOM_TOO_LARGE for one,
 * with its version, expiry time and size in row 0. Scans and watches give its row without the value.
 *
 * An upload or download has one call at a time, and is finished or freed before its client is closed. The options are
 * copied, and their timeout applies to each request. NULL: no memory. */
#define DOM_VALUE_SIZE_MAX ((uint64_t)5 << 30)
DOM_MUST dom_upload *dom_upload_new(dom_client *client, dom_bytes key, const dom_options *options);
/* Before the first write: the upload fails with DOM_CONFLICT unless the key has this version (0: absent) at the commit.
 */
DOM_API void dom_upload_expect(dom_upload *upload, uint64_t version);
/* Before the first write: the cluster discards an upload that sends no chunk (64 KiB) for this long, and its next call
 * ends with DOM_CANCELLED. 0: 10 minutes; at most 24 hours. */
DOM_API void dom_upload_set_idle_timeout(dom_upload *upload, uint32_t timeout_ms);
/* Appends a copy of `data`. The call ends when more may be written. After a failure the upload can only be aborted. */
DOM_MUST dom_call *dom_upload_write(dom_upload *upload, dom_bytes data);
/* Replaces the key's value atomically, and ends like dom_put. Frees the upload. */
DOM_MUST dom_call *dom_upload_commit(dom_upload *upload);
/* Discards what was written, and frees the upload. A write that is still open ends with DOM_CANCELLED. */
DOM_MUST dom_call *dom_upload_abort(dom_upload *upload);

#define DOM_TO_END UINT64_MAX /* As a length. */
DOM_MUST dom_download *dom_download_new(dom_client *client, dom_bytes key, const dom_options *options);
/* Row 0 has the first piece of the range, verified by its checksum; dom_call_more: the range goes on after it. The rest
 * is read ahead. A range is cut off at the end of the value, and length 0 gives only version, expiry time and size.
 * A failed read may be repeated. All reads of a download return one version. DOM_CONFLICT: that has been replaced, and
 * its chunks are gone. */
DOM_MUST dom_call *dom_download_read(dom_download *download, uint64_t offset, uint64_t length);
DOM_API void dom_download_free(dom_download *download);		  /* An open call goes on to its end. */
DOM_API uint64_t dom_call_size(const dom_call *call, size_t row); /* Bytes of the row's whole value. */
DOM_API bool dom_call_is_large(const dom_call *call, size_t row); /* Only a download can read it. */

/* Deletes a key, or every key with a prefix, and has each node that may hold its bytes remove them from its files now.
 * Needs write access (for a prefix, read access too) and feature level 2. The timeout covers the whole erasure, which
 * rewrites files; it is safe to repeat.
 *
 * DOM_OK: every node has confirmed, whether or not a key existed. DOM_UNKNOWN_OUTCOME with a receipt: the keys are
 * deleted, and the receipt names the nodes that have not confirmed. Without a receipt, some keys may remain. */
#define DOM_ERASE_PREFIX  1U /* `key` is a prefix; it must not be empty. */
#define DOM_ERASE_NO_WAIT 2U /* DOM_OK means only that every node has started. */
DOM_MUST dom_call *dom_erase(dom_client *client, dom_bytes key, unsigned flags, const dom_options *options);
DOM_API dom_bytes dom_call_receipt(const dom_call *call); /* JSON for `domctl audit check`; empty if there is none. */

/* Limits of a transaction, and of dom_get_many. A transaction may expect this many keys and write as many. */
#define DOM_TXN_KEYS_MAX  10000
#define DOM_TXN_BYTES_MAX (16 << 20) /* Keys and values together. */

/* Reads the keys as of one instant, whatever their shards and policies. Needs only read access, and feature level 2.
 * DOM_OK: row i is keys[i], and its version is 0 if it is absent. The read is always strong. */
DOM_MUST dom_call *dom_get_many(dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options);

/* Transactions: any keys, written together or not at all, strictly serializable. Nothing leaves the client before the
 * commit, and each node receives only the keys that it stores.
 *
 * Keys of one policy with the same {tag} share a shard: only the text between the first { and the next } places them.
 * Up to 256 expected keys, 256 written keys and 1 MiB in one shard take a single log entry. Anything more needs feature
 * level 2, and locks the keys briefly. DOM_BUSY: other transactions held those locks until the timeout.
 *
 * Expectations are checked against the state before the transaction, also for keys that it writes. Of two writes of one
 * key the later one counts. DOM_OK: all keys that were put have the version that dom_call_version gives. DOM_CONFLICT:
 * nothing happened; row 0 names a key that differs, and its version. One thread at a time. */
DOM_MUST dom_txn *dom_txn_new(dom_client *client);			    /* NULL: no memory */
DOM_API void dom_txn_expect(dom_txn *txn, dom_bytes key, uint64_t version); /* 0: absent */
DOM_API void dom_txn_put(dom_txn *txn, dom_bytes key, dom_bytes value); /* its life: as the options of the commit say */
/* It ends then, ms since 1970; 0: it lives for ever. */
DOM_API void dom_txn_put_expiring(dom_txn *txn, dom_bytes key, dom_bytes value, int64_t expires_at_ms);
DOM_API void dom_txn_delete(dom_txn *txn, dom_bytes key); /* absent or not */
/* What went wrong while it was put together is told by the call. Frees the transaction. */
DOM_MUST dom_call *dom_txn_commit(dom_txn *txn, const dom_options *options);
DOM_API void dom_txn_free(dom_txn *txn); /* instead of dom_txn_commit: nothing happens */
/* Both keys are in one shard, or of one subject, by the newest map that the client has. Any thread. */
DOM_API bool dom_keys_together(dom_client *client, dom_bytes a, dom_bytes b);

/* Subjects. Under a subject binding, each subject (such as "cust/42") has one home policy that stores all its keys.
 * `subject` is its name or any of its keys; DOM_INVALID if no subject binding covers it. DOM_NOT_FOUND: it has no home.
 *
 * After each of these calls, dom_call_home and dom_call_subject_state describe the subject. */
enum dom_subject_state {
	DOM_SUBJECT_NONE = 0,
	DOM_SUBJECT_SETTLED = 1,
	DOM_SUBJECT_MOVING = 2,
	DOM_SUBJECT_ERASING = 3,
	DOM_SUBJECT_UNKNOWN = 4 /* It has a home, which did not say whether a move or erasure is in progress. */
};
typedef struct {
	dom_bytes subject;
	const char *policy;
} dom_subject_home;

/* Gives a subject its first home. DOM_OK also if it has that home already; DOM_CONFLICT if it has another. */
DOM_MUST dom_call *dom_subject_set(
	dom_client *client, dom_bytes subject, const char *policy, const dom_options *options);
/* The same for up to 10,000 subjects, in batches. If the call is DOM_OK, dom_call_row_status has each row's result. */
DOM_MUST dom_call *dom_subject_set_many(
	dom_client *client, const dom_subject_home *rows, size_t count, const dom_options *options);
DOM_MUST dom_call *dom_subject_get(dom_client *client, dom_bytes subject, const dom_options *options);
/* These two end once the job is durably queued, and the cluster finishes it without the caller. Repeating a call is
 * harmless. DOM_CONFLICT: a move finds another job in progress. An erasure replaces a move or follows it. So does a
 * move to the present home, which thereby cancels it. */
DOM_MUST dom_call *dom_subject_move(
	dom_client *client, dom_bytes subject, const char *policy, const dom_options *options);
DOM_MUST dom_call *dom_subject_erase(dom_client *client, dom_bytes subject, const dom_options *options);
/* Ends when no move or erasure is in progress and the former home has deleted its keys, or with DOM_TIMED_OUT. After an
 * erasure the result is DOM_OK with DOM_SUBJECT_NONE. */
DOM_MUST dom_call *dom_subject_wait(dom_client *client, dom_bytes subject, const dom_options *options);
/* Waits likewise, then has the former homes remove the subject's bytes from their files now, and ends like dom_erase.
 * `home` is the policy that the subject was moved to, or NULL after an erasure; DOM_CONFLICT if it ended up elsewhere.
 */
DOM_MUST dom_call *dom_subject_receipt(
	dom_client *client, dom_bytes subject, const char *home, const dom_options *options);
DOM_API const char *dom_subject_state_name(enum dom_subject_state state); /* "settled", "moving" and so on. */
DOM_API const char *dom_call_home(const dom_call *call, size_t row);	  /* A policy's name; "" if there is none. */
DOM_API const char *dom_call_destination(const dom_call *call);		  /* Of a move in progress; otherwise "". */
DOM_API enum dom_subject_state dom_call_subject_state(const dom_call *call);
DOM_API enum dom_status dom_call_row_status(const dom_call *call, size_t row);
DOM_API const char *dom_call_row_message(const dom_call *call, size_t row); /* "" if the row is DOM_OK. */

/* Watches: what happens to the keys with a prefix, told by any replica that may be read from here.
 *
 *	dom_watch *watch = dom_watch_new(client, prefix, token);
 *	for (;;) {
 *		dom_call *call = dom_watch_next(watch, NULL);
 *		if (dom_call_wait(call) == DOM_OK && dom_call_gap(call))
 *			... read the keys with the prefix, strongly; what is told later with an older version is old
 *		... for each row: its key was put, or dom_call_gone; then keep dom_watch_token
 *	}
 *
 * Every change is told once, those of a key in their order, soon after it was acknowledged; what happened together in
 * one log entry is in one call. When that cannot be kept the call says dom_call_gap: at the beginning without a token,
 * when the token is older than what the logs hold (some thousand writes), when keys were moved to other shards. A
 * watcher that is slow costs the cluster nothing. After a failure dom_watch_next may be called again, and misses
 * nothing. */
DOM_MUST dom_watch *dom_watch_new(dom_client *client, dom_bytes prefix, dom_bytes token); /* NULL: as a session's */
/* Ends with changes, or a gap, or after the timeout with neither. One at a time; of the options timeout and policy
 * count. */
DOM_MUST dom_call *dom_watch_next(dom_watch *watch, const dom_options *options);
/* Behind what the last ended call of dom_watch_next told: where a watch goes on, in any process. While none is open;
 * valid until the next one. */
DOM_API dom_bytes dom_watch_token(const dom_watch *watch);
DOM_API void dom_watch_free(dom_watch *watch); /* an open call goes on to its end */

/* Calls: wait or set a callback, read, free. Freeing early forgets the answer, not the effect. */
typedef void dom_done_fn(dom_call *call, void *arg);
DOM_API void dom_call_on_done(dom_call *call, dom_done_fn *fn, void *arg); /* once, on the loop's thread */
DOM_MUST enum dom_status dom_call_wait(dom_call *call); /* not on the client's own loop: DOM_INVALID */
DOM_API enum dom_status dom_call_status(const dom_call *call);
DOM_API const char *dom_call_message(const dom_call *call); /* for people; "" when DOM_OK */
DOM_API size_t dom_call_rows(const dom_call *call);
DOM_API dom_bytes dom_call_key(const dom_call *call, size_t row);
DOM_API dom_bytes dom_call_value(const dom_call *call, size_t row);
DOM_API uint64_t dom_call_version(const dom_call *call, size_t row);   /* writes, conflicts: row 0 */
DOM_API int64_t dom_call_written_us(const dom_call *call, size_t row); /* the version's wall time, us since 1970 */
/* When the value of a row ends, ms since 1970; 0: never. Of get and scan; a put's own is what it asked for. The key is
 * there until the cluster has removed it, a moment later. */
DOM_API int64_t dom_call_expires_ms(const dom_call *call, size_t row);
DOM_API bool dom_call_more(const dom_call *call);	      /* scan: rows are left behind the last one */
DOM_API bool dom_call_gone(const dom_call *call, size_t row); /* watch: the key was deleted, or its value ended */
DOM_API bool dom_call_gap(const dom_call *call); /* watch: there may have been changes that it cannot tell */
/* A write: acknowledged by one copy and the witness, while the other copy is lost. It is lost if that copy is destroyed
 * before the other has caught up. */
DOM_API bool dom_call_degraded(const dom_call *call);
DOM_API uint32_t dom_call_staleness_ms(const dom_call *call); /* at most so old; 0 for a strong read */
DOM_API const char *dom_call_served_by(const dom_call *call); /* "eu/ie/eu-west-1/a/n1"; "" unknown */
DOM_API void dom_call_free(dom_call *call);

#ifdef __cplusplus
}
#endif
#endif
