/* domicile.h: the C client of Domicile, a geo-distributed replicated key-value store.
 *
 * A handle may be used from any thread. An operation starts a call and returns at once; wait for the call, or set a
 * callback on it. Keys and values are copied in; what a result hands out stays valid until its call is freed.
 *
 * The client resolves a key to its policy before any byte of the key leaves it, sends it only to nodes whose attested
 * place the policy allows, and routes strong reads to the nearest of them. A key that no binding covers is refused.
 *
 * Inputs are structs with `size` first (use the initialisers below): old callers and new libraries understand each
 * other both ways, and zero means the default. A `size` of 0 stands for the fields of the first release, which end
 * before `home` and `ca_pem`. Outputs are opaque with accessors.
 *
 * Objects may be freed in any order and on any thread: each keeps alive what it needs. In a forked child, the parent's
 * handles count as closed and its queues as empty, and freeing them does not affect the parent. But a handle on
 * the caller's event_base belongs to that loop: call event_reinit() before the child uses or closes it. */
#ifndef DOMICILE_H
#define DOMICILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define DOM_VERSION 0x000500 /* 0.5.0; dom_version() tells the library's */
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
	DOM_CANCELLED = 18,	/* Nothing happened. */
	DOM_ACCESS_DENIED = 19, /* Access control is on, and this client lacks the right; the message names it. */
	DOM_REPLACED = 20,	/* A newer consumer has opened the feed. */
	DOM_OUT_OF_BOUNDS = 21, /* An addition would have passed a bound, so nothing was changed. */
	DOM_HELD = 22 /* A hold or retention keeps the key; nothing was written. From an erasure: it is deferred. */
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
typedef struct dom_feed dom_feed;
typedef struct dom_upload dom_upload;
typedef struct dom_download dom_download;
typedef struct dom_queue dom_queue;
struct dom_actor;
struct event_base; /* libevent's, for callers that bring their own loop */

enum dom_log_level { DOM_LOG_DEBUG = 1, DOM_LOG_INFO = 2, DOM_LOG_WARNING = 3, DOM_LOG_ERROR = 4 };
/* Receives one line about connections, certificates or the cluster map, never with a key or value. It runs on the
 * loop's thread, and must neither block nor use the client. */
typedef void dom_log_fn(void *arg, enum dom_log_level level, const char *message);

/* Endpoints and credentials that are not given come from the variables that `domctl dev` and `domctl demo` set. */
#define DOM_CONNECT_ENVIRONMENT 1U
/* Keep trying until connect_timeout_ms, instead of failing once every endpoint has been tried. */
#define DOM_CONNECT_WAIT 2U
/* A call above in_flight_max waits its turn, and ends with DOM_BUSY only after half of its timeout. It ends so at once
 * if the open calls hold over 512 MiB (or 128 KiB times in_flight_max, if that is more) and the cluster has answered
 * none of the larger ones for a quarter of its timeout, or if they hold four times as much. */
#define DOM_CONNECT_BACKLOG 4U

typedef struct {
	size_t size;
	const char *endpoints; /* "host:port,host:port"; any node of the cluster: the rest is learned */
	const char *region; /* unused when NULL: the certificate's place is this client's place, always; when given it
			       must agree */
	const char *ca_file, *cert_file, *key_file; /* PEM; the CAs of all regions this client may meet */
	struct event_base *base;		    /* NULL: the library runs a thread of its own */
	uint32_t connect_timeout_ms;		    /* 0: 3000, besides waiting for DNS; at most timeout_ms in all */
	uint32_t in_flight_max;			    /* calls; 0: 4096; above it: DOM_BUSY */
	uint32_t timeout_ms;			    /* default of an operation; 0: 10000 */
	/* PEM text, each instead of its file. Files are read again when they change; for text, see dom_client_renew. */
	const char *ca_pem, *cert_pem, *key_pem;
	dom_log_fn *log; /* May be NULL. Not called after dom_shutdown or dom_close has returned. */
	void *log_arg;
	uint64_t flags; /* DOM_CONNECT_* */
	/* In a forked child, an inherited handle, or NULL. If the endpoints or credentials above cannot be loaded, as
	 * after setuid(), those that this handle had at the fork are used. */
	const dom_client *parent;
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
	/* W3C Trace Context: if it is sampled, nodes record what the call waited for. A malformed one is ignored. */
	const char *traceparent;
	/* put, cas, delete, txn, of a program that writes for others: their place. Refuse unless write_from allows it
	 * too, by the very rules under which the write is sent. It only narrows what the certificate may. */
	const char *written_for;
	/* put, cas, txn: the policy that becomes the home of the key's subject if it has none yet. */
	const char *home;
	const char *read_for;	       /* Reads of a key, prefix or subject: like written_for, with read_from. */
	const struct dom_actor *actor; /* Reserved for the Redis and HTTP front ends; leave it NULL. */
	/* Instead of `home`: the write also fails with DOM_POLICY_MISMATCH if one of its subjects has another home. */
	const char *require_home;
} dom_options;
#define DOM_TTL_NONE UINT64_MAX /* as ttl_ms: for ever, whatever the policy says */

/* Initialisers that set `size` and leave every other field at its default. C++17 has no designated initialisers, and
 * -Wextra warns about omitted fields. */
/* clang-format off */
#if defined(__cplusplus) && __cplusplus >= 201103L
#define DOM_CONNECT_OPTIONS { sizeof(dom_connect_options), {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {} }
#define DOM_OPTIONS { sizeof(dom_options), {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {}, {} }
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
/* Connects without waiting for the network; the call ends as dom_connect returns, with the reason in its message.
 * Unless the call is NULL (no memory), *client is set at once and must be closed whatever the result. Operations that
 * start before the call has ended with DOM_OK end with DOM_CANNOT_CONNECT. */
DOM_MUST dom_call *dom_connect_start(const dom_connect_options *options, dom_client **client);
/* Replaces the credentials with PEM text for the same cluster and place. A NULL `ca_pem` keeps the CAs. If the call
 * fails, the previous credentials stay. */
DOM_MUST dom_call *dom_client_renew(dom_client *client, const char *ca_pem, const char *cert_pem, const char *key_pem);
/* Waits for the open writes, and logs a warning if it gives up because none has ended for 2 s. Then it ends open calls
 * with DOM_CLOSED, and releases the thread, the connections and nearly all memory. It waits up to 2 s for transactions
 * to release their locks. The handle stays valid until dom_close, and its operations end with DOM_CLOSED. It may be
 * repeated, also by several threads at once. With a base of the caller's: only on its thread. There, and in a callback,
 * it waits for nothing. */
DOM_API void dom_shutdown(dom_client *client);
/* Releases the handle. If it is not shut down yet, that happens first, and threads that are still submitting get
 * DOM_CLOSED and must then stop. To share a handle for longer, call dom_shutdown, and this once nothing uses it. */
DOM_API void dom_close(dom_client *client);
DOM_API bool dom_client_forked(const dom_client *client); /* The handle was inherited through fork(). */

typedef struct {
	const char *name; /* Static, such as "calls_started". Later versions may add names. */
	uint64_t value;
} dom_stat;
/* Copies up to `capacity` of the handle's statistics, and returns how many it has. */
DOM_API size_t dom_client_stats(const dom_client *client, dom_stat *stats, size_t capacity);

/* A session may move to another process by its token. */
DOM_MUST dom_session *dom_session_new(dom_bytes token); /* empty: a fresh session; NULL: bad token or no memory */
DOM_API const char *dom_session_message(void); /* why not, for this thread, until its next dom_session_new or _merge */
/* Also what that token has seen: of each shard the newer. DOM_INVALID (a bad token, or one of another cluster): nothing
 * changed. */
DOM_MUST enum dom_status dom_session_merge(dom_session *session, dom_bytes token);
DOM_API dom_bytes dom_session_token(const dom_session *session); /* valid until the session is next used */
DOM_API void dom_session_free(dom_session *session);
/* Like dom_session_merge, with the reason in `message`. It also explains a token that dom_watch_new refuses. */
#define DOM_MESSAGE_SIZE 320
DOM_MUST enum dom_status dom_session_import(dom_session *session, dom_bytes token, char message[DOM_MESSAGE_SIZE]);
/* Like dom_session_token, but safe while other threads use the session. Returns the token's size, and writes it only if
 * that is at most `capacity`. 0: the session ran out of memory, and has no token. */
DOM_MUST size_t dom_session_export(const dom_session *session, void *token, size_t capacity);

/* Operations. Options may be NULL. A NULL call means no memory; every other failure is in the call. */
DOM_MUST dom_call *dom_get(dom_client *client, dom_bytes key, const dom_options *options);
DOM_MUST dom_call *dom_put(dom_client *client, dom_bytes key, dom_bytes value, const dom_options *options);
DOM_MUST dom_call *dom_delete(dom_client *client, dom_bytes key, const dom_options *options);
/* version 0: only if absent. */
DOM_MUST dom_call *dom_cas(
	dom_client *client, dom_bytes key, uint64_t version, dom_bytes value, const dom_options *options);
/* Adds to a counter atomically, in one write. A counter is a value in the form of Redis's INCRBY: a signed 64-bit
 * integer in decimal. An absent key counts as 0, and gets its TTL as in dom_put; a key that exists keeps its own. Needs
 * read and write access, and feature level 4. For no bounds, pass INT64_MIN and INT64_MAX.
 *
 * DOM_OK: row 0 has the sum. DOM_OUT_OF_BOUNDS: the sum would be below `min`, above `max` or overflow, so nothing was
 * changed, and row 0 has the current value. DOM_INVALID with the key in row 0: its value is no such integer. */
DOM_MUST dom_call *dom_add(
	dom_client *client, dom_bytes key, int64_t amount, int64_t min, int64_t max, const dom_options *options);
DOM_API int64_t dom_call_counter(const dom_call *call); /* The value of row 0 as a number; 0 if it is not a counter. */
/* Keys with this prefix, in order of their bytes, behind `after` (empty: from the first), at most `limit` (0: 1000).
 * Linearizable per shard. All of them or a refusal that names the policy; see dom_call_more. */
DOM_MUST dom_call *dom_scan(
	dom_client *client, dom_bytes prefix, dom_bytes after, uint32_t limit, const dom_options *options);

/* A scan with more choices. Zero the struct and set `size`; a field that is empty or 0 restricts nothing. */
#define DOM_RANGE_REVERSE   1U /* From the greatest key down. Needs feature level 3. */
#define DOM_RANGE_KEYS_ONLY 2U /* Rows have a key, version and expiry time; their value is empty and their size 0. */
/* With `home`, under a `tag` binding: the prefix and bounds name no subject before their first {, so that part of them
 * may be sent to the home. The scan then fetches only its own rows, instead of all earlier keys of the binding. */
#define DOM_RANGE_INDEX 4U
typedef struct {
	size_t size;
	dom_bytes prefix;
	dom_bytes start, end; /* Whole keys: start <= key < end, in either direction. */
	dom_bytes cursor;     /* dom_call_cursor of the previous page, with the same prefix, home and direction. */
	const char *home;     /* Only the keys that this policy stores. No other policy is asked or must be readable. */
	uint32_t limit;	      /* Rows; 0: 1000. A page may have fewer although more follow. */
	uint32_t flags;	      /* DOM_RANGE_* */
} dom_range;
DOM_MUST dom_call *dom_scan_range(dom_client *client, const dom_range *range, const dom_options *options);
/* Where the next page of dom_scan_range, dom_subject_list or dom_subject_export begins; empty after the last page. It
 * is URL-safe ASCII and works on any handle. It contains keys, so protect it like the page itself. */
DOM_API dom_bytes dom_call_cursor(const dom_call *call);

/* Large values: up to 5 GiB, streamed. Those above 1 MiB need feature level 2. dom_get answers DOM_TOO_LARGE for one,
 * with its version, expiry time and size in row 0. Scans and watches give its row without the value.
 *
 * An upload or download has one call at a time. The options are copied, and their timeout applies to each request.
 * NULL: no memory. */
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
#define DOM_TXN_KEYS_MAX   10000
#define DOM_TXN_BYTES_MAX  (16 << 20) /* Keys and values together. */
#define DOM_TXN_RANGES_MAX 100	      /* A scan counts once for each 1,000 keys or 1 MiB. */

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
/* It ends then, ms since 1970; 0: it lives for ever. With DOM_KEEP_TTL, a key that exists keeps its expiry time, and a
 * new one is as in dom_txn_put. The commit then reads the key first, which needs read access. */
#define DOM_KEEP_TTL INT64_MAX
DOM_API void dom_txn_put_expiring(dom_txn *txn, dom_bytes key, dom_bytes value, int64_t expires_at_ms);
DOM_API void dom_txn_delete(dom_txn *txn, dom_bytes key); /* absent or not */
/* Like dom_add, at the commit, which fails as that does; row 0 then names the key. Additions to one key are combined,
 * and the transaction may not also put or delete it. Those without bounds do not wait for each other. Needs level 5. */
DOM_API void dom_txn_add(dom_txn *txn, dom_bytes key, int64_t amount, int64_t min, int64_t max);
/* What went wrong while it was put together is told by the call. Frees the transaction. */
DOM_MUST dom_call *dom_txn_commit(dom_txn *txn, const dom_options *options);
DOM_API void dom_txn_free(dom_txn *txn); /* instead of dom_txn_commit: nothing happens */
/* Like dom_get_many, but in one round trip. The rows may be of different instants, so expect their versions. */
DOM_MUST dom_call *dom_txn_read(dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options);
/* Instead of dom_txn_commit, for a transaction that writes nothing: DOM_OK if all its conditions held at one instant,
 * and otherwise DOM_CONFLICT as above. Read access is enough, and so is write access. It takes a read's options. */
DOM_MUST dom_call *dom_txn_check(dom_txn *txn, const dom_options *options);
/* The keys of a range, as the transaction's writes so far leave them; a key that it writes has version 0. The prefix
 * must lie within one subject or {tag}, and the range has no cursor or home. With limit 0 the call has all rows, or is
 * DOM_TOO_LARGE above DOM_TXN_KEYS_MAX or DOM_TXN_BYTES_MAX. Needs the read right on the whole prefix, and level 5.
 *
 * Each call reads anew, and changes nothing. Pass dom_call_condition, which contains keys, to dom_txn_expect_range. The
 * commit then fails if a key has entered, left or changed in what was read; row 0 then has the prefix. */
DOM_MUST dom_call *dom_txn_scan(const dom_txn *txn, const dom_range *range, const dom_options *options);
DOM_API dom_bytes dom_call_condition(const dom_call *call);	      /* `data` is NULL unless a scan has succeeded. */
DOM_API void dom_txn_expect_range(dom_txn *txn, dom_bytes condition); /* NULL `data`: the commit is DOM_INVALID. */
/* Deletes a prefix or range: expects what a finished dom_txn_scan has read, and deletes each of its rows. */
DOM_API void dom_txn_delete_scanned(dom_txn *txn, const dom_call *scan);
/* After dom_txn_check has failed for a transaction with ranges: reads all that it expects again, as of one instant,
 * while writers wait. There is one row for each expected key, in order. Then, for each condition that was not empty,
 * come the rows of its scan, and a row with an empty key whose value is the new condition. Frees the transaction. */
DOM_MUST dom_call *dom_txn_snapshot(dom_txn *txn, const dom_options *options);
/* Of dom_get_many, dom_txn_read and dom_txn_scan: all rows are of one instant. A transaction that consists of that one
 * read needs no check. */
DOM_API bool dom_call_is_snapshot(const dom_call *call);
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
 * erasure the result is DOM_OK with DOM_SUBJECT_NONE. While a possible home is not restored yet, it is
 * DOM_QUORUM_UNAVAILABLE instead, even if the erasure has finished. */
DOM_MUST dom_call *dom_subject_wait(dom_client *client, dom_bytes subject, const dom_options *options);
/* Waits likewise, then has the former homes remove the subject's bytes from their files now, and ends like dom_erase.
 * `home` is the policy that the subject was moved to, or NULL after an erasure; DOM_CONFLICT if it ended up elsewhere.
 */
DOM_MUST dom_call *dom_subject_receipt(
	dom_client *client, dom_bytes subject, const char *home, const dom_options *options);
/* The subjects that have keys or aliases, by name. range->prefix is that of a subject binding, and range->flags is 0.
 * A row's key is a subject's name, and its value the name of its home. Needs feature level 3. */
DOM_MUST dom_call *dom_subject_list(dom_client *client, const dom_range *range, const dom_options *options);
/* All keys of a subject, in order and as of one instant. Start with an empty cursor, and pass dom_call_cursor on until
 * that is empty. A row with dom_call_is_large has no value: the next rows repeat its key, and their values are its
 * dom_call_size bytes in order. DOM_CONFLICT: start again, because the node no longer has that instant, as after a
 * pause of 30 s or a move. DOM_ACCESS_DENIED unless every key may be read. Needs feature level 3. */
DOM_MUST dom_call *dom_subject_export(
	dom_client *client, dom_bytes subject, dom_bytes cursor, const dom_options *options);
/* Legal holds need feature level 5. While a subject has one, erasing it, or a key or prefix of it, ends with DOM_HELD
 * and no receipt; the cluster runs that erasure when the last hold has ended. With DOM_HOLD_PRESERVE, the subject's
 * keys also cannot be overwritten, deleted or expired. `reason` is one line of at most 512 bytes of UTF-8. `until_ms`
 * is the Unix time at which the hold ends, or 0. dom_call_version is the hold's ID, and repeating the call gives the
 * same. DOM_CONFLICT: the subject is already being erased. */
#define DOM_HOLD_PRESERVE 1U
DOM_MUST dom_call *dom_subject_hold(dom_client *client, dom_bytes subject, const char *reason, unsigned flags,
	int64_t until_ms, const dom_options *options);
/* DOM_NOT_FOUND: the subject has no hold with this ID. */
DOM_MUST dom_call *dom_subject_release(dom_client *client, dom_bytes subject, uint64_t id, const dom_options *options);
/* Row 0's value is a JSON object with the arrays `holds` and `deferred_erasures`, also for a subject without a home. */
DOM_MUST dom_call *dom_subject_holds(dom_client *client, dom_bytes subject, const dom_options *options);
DOM_API const char *dom_subject_state_name(enum dom_subject_state state); /* "settled", "moving" and so on. */
DOM_API const char *dom_call_home(const dom_call *call, size_t row);	  /* A policy's name; "" if there is none. */
DOM_API const char *dom_call_destination(const dom_call *call);		  /* Of a move in progress; otherwise "". */
DOM_API enum dom_subject_state dom_call_subject_state(const dom_call *call);
DOM_API enum dom_status dom_call_row_status(const dom_call *call, size_t row);
DOM_API const char *dom_call_row_message(const dom_call *call, size_t row); /* "" if the row is DOM_OK. */

/* Aliases: second names of subjects, such as email addresses, that are unique in the cluster. They are compared byte
 * for byte, follow their subject's moves and are erased with it. The text is sent only to the subject's
 * home. They need feature level 3. Under access control, a lookup needs the read right on the whole subject binding,
 * and a change needs the write right too. */
#define DOM_ALIAS_SIZE_MAX  512
#define DOM_TXN_ALIASES_MAX 100
/* A write of the subject, so options.home or the binding's default gives a new one its home. DOM_OK also if it has the
 * alias already. DOM_CONFLICT: another subject has it, nothing was written, and the key of row 0 is the alias. */
DOM_MUST dom_call *dom_alias_set(dom_client *client, dom_bytes alias, dom_bytes subject, const dom_options *options);
/* Row 0 has the alias as its key and the subject's name as its value, and dom_call_home its home. Until a move or
 * erasure has finished, the answer may be the one from before it. DOM_NOT_FOUND: no subject has it in the bindings
 * whose aliases this client may read. */
DOM_MUST dom_call *dom_alias_get(dom_client *client, dom_bytes alias, const dom_options *options);
/* Needs write access to the subject's home. DOM_NOT_FOUND as above: of several callers at once, one gets DOM_OK. */
DOM_MUST dom_call *dom_alias_delete(dom_client *client, dom_bytes alias, const dom_options *options);
/* The rows' keys are all of the subject's aliases, sorted; an unknown subject has none. A read of the subject's name.
 */
DOM_MUST dom_call *dom_alias_list(dom_client *client, dom_bytes subject, const dom_options *options);
/* The same within a transaction. One that loses an alias ends as dom_alias_set does, and creates no subject, unless an
 * earlier attempt locked the alias and was aborted: a new subject may then keep its home. A delete does nothing unless
 * the alias is this subject's. A delete for one subject and a set for another hand the alias over. The TTL of a
 * transaction or policy does not apply to aliases. */
DOM_API void dom_txn_alias_set(dom_txn *txn, dom_bytes alias, dom_bytes subject);
/* The alias is released at that time, in ms since 1970, unless it is set again; 0: never. Needs feature level 4. */
DOM_API void dom_txn_alias_set_expiring(dom_txn *txn, dom_bytes alias, dom_bytes subject, int64_t expires_at_ms);
DOM_API void dom_txn_alias_delete(dom_txn *txn, dom_bytes alias, dom_bytes subject);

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
/* The same for the keys that the policy `home` stores, as in dom_range. NULL: every policy. */
DOM_MUST dom_watch *dom_watch_new_in(dom_client *client, dom_bytes prefix, const char *home, dom_bytes token);
/* Ends with changes, or a gap, or after the timeout with neither. One at a time; of the options timeout and policy
 * count. */
DOM_MUST dom_call *dom_watch_next(dom_watch *watch, const dom_options *options);
/* Behind what the last ended call of dom_watch_next told: where a watch goes on, in any process. While none is open;
 * valid until the next one. */
DOM_API dom_bytes dom_watch_token(const dom_watch *watch);
DOM_API void dom_watch_free(dom_watch *watch); /* an open call goes on to its end */

/* Feeds: named, durable positions in the changes under a prefix. They need feature level 3.
 *
 *	dom_feed *feed = dom_feed_new(client, "search");
 *	for (;;) {
 *		... wait for dom_feed_next, apply its rows in order and make that durable, then wait for dom_feed_ack
 *	}
 *
 * Every change is delivered at least once, in order per key and per subject. Events that were not acknowledged are
 * delivered again to the next dom_feed of that name. Each dom_feed is a consumer. From feature level 4 it replaces all
 * earlier ones, whose calls then fail with DOM_REPLACED. */
enum dom_event {
	DOM_EVENT_NONE = 0, /* The row is not from dom_feed_next. */
	DOM_EVENT_PUT = 1,
	DOM_EVENT_DELETE = 2,
	DOM_EVENT_EXPIRE = 3,
	/* The row's key is the name of a subject. */
	DOM_EVENT_LEFT = 4,    /* It has moved away: drop its keys. */
	DOM_EVENT_ARRIVED = 5, /* Its current keys follow as puts. */
	DOM_EVENT_ERASED = 6,  /* Drop its keys. */
	DOM_EVENT_MARK = 7     /* No key. Every change up to the row's version has been delivered. */
};
#define DOM_FEED_EXISTING 1U /* The feed begins with a put for each existing key. */
/* Ends once every later write is captured. `max_bytes` bounds the unacknowledged events in each shard; 0: the default.
 * options.home limits the feed to one policy. Repeating the call is harmless. DOM_CONFLICT: the name is in use for a
 * different feed. */
DOM_MUST dom_call *dom_feed_create(dom_client *client, const char *name, dom_bytes prefix, unsigned flags,
	uint64_t max_bytes, const dom_options *options);
/* Also discards its unacknowledged events. DOM_NOT_FOUND: there is no such feed. */
DOM_MUST dom_call *dom_feed_delete(dom_client *client, const char *name, const dom_options *options);
/* One row for each feed that this client may read: the key is its name, and the value its prefix. */
DOM_MUST dom_call *dom_feed_list(dom_client *client, const dom_options *options);
typedef struct {
	const char *home;  /* The policy that it is limited to, or "". */
	const char *state; /* "active", "lost", or "unknown" if a shard did not answer. */
	uint64_t max_bytes;
	uint64_t lag_bytes;	    /* Of unacknowledged events, in all shards together. */
	uint64_t lag_ms;	    /* The age of the oldest of them. */
	uint32_t retention_percent; /* Used in the shard that is closest to losing events. */
	uint32_t flags;		    /* DOM_FEED_* */
	const char *consumer;	    /* The only principal that may acknowledge, or "". */
} dom_feed_info;
DOM_API const dom_feed_info *dom_call_feed(const dom_call *call, size_t row); /* Of dom_feed_list; otherwise NULL. */

DOM_MUST dom_feed *dom_feed_new(dom_client *client, const char *name); /* NULL: no memory. */
/* Ends with events as rows, or after the timeout with none. dom_call_more: some changes from before this dom_feed's
 * first call may still be to come. One at a time; of the options only the timeout counts. After a failure or
 * cancellation it may be called again, and misses nothing. dom_call_home gives a row's policy.
 *
 * DOM_NOT_FOUND: there is no such feed. DOM_CONFLICT: the feed has lost events, and must be deleted and created again.
 */
DOM_MUST dom_call *dom_feed_next(dom_feed *feed, const dom_options *options);
/* Acknowledges the events of all calls of dom_feed_next that have ended. Start it only while none of those is open; the
 * next one need not wait for it. A subject arrives only after its departure was acknowledged. */
DOM_MUST dom_call *dom_feed_ack(dom_feed *feed, const dom_options *options);
/* Makes the calls that are started from now on go back to the first unacknowledged event, as the same consumer. Use it
 * when a batch could not be applied, since the next acknowledgement would otherwise cover that batch. */
DOM_API void dom_feed_rewind(dom_feed *feed);
/* Above those of earlier consumers, and below 2^63. A sink that refuses batches of a lower generation than it has seen
 * is safe from a replaced consumer's last batch. It is set before the first event and then stays; 0 below level 4. */
DOM_API uint64_t dom_feed_generation(const dom_feed *feed);
DOM_API void dom_feed_free(dom_feed *feed); /* Acknowledges nothing. Open calls go on to their end. */
DOM_API enum dom_event dom_call_event(const dom_call *call, size_t row);
/* In one feed, an event is out of date if its key, or a departure of its subject, has had a higher position. Versions
 * cannot tell that, because a key keeps its version when it moves. 0 below feature level 4. */
DOM_API uint64_t dom_call_position(const dom_call *call, size_t row);
DOM_API dom_bytes dom_call_subject(const dom_call *call, size_t row); /* Of an event; empty if it has none. */
DOM_API const char *dom_event_name(enum dom_event event);	      /* "put", "left" and so on. */

/* Calls: wait, set a callback or use a queue; then read, and free. */
typedef void dom_done_fn(dom_call *call, void *arg);
/* `fn` runs once, on the loop's thread, or on this one if the client is closed. A later callback replaces one that has
 * not started, and NULL removes it. */
DOM_API void dom_call_on_done(dom_call *call, dom_done_fn *fn, void *arg);
/* Whether the call has ended within `timeout_ms`. With 0, or on the client's own loop, it does not wait. */
DOM_MUST bool dom_call_wait_for(dom_call *call, uint32_t timeout_ms);
/* Ends the call without waiting for the network: with DOM_CANCELLED if it certainly has no effect, with
 * DOM_UNKNOWN_OUTCOME if a write may have been applied or may yet be, or with its own result if that came first. It
 * returns before that, so wait for the call as usual. Any thread, any number of times. A watch or download can go on
 * after DOM_CANCELLED and misses nothing; an upload can only be aborted. */
DOM_API void dom_call_cancel(dom_call *call);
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
/* Freeing an open call forgets its answer, not its effect. Once this returns, the call's callback will not start. If
 * that is running on another thread, this waits for it: for at most 1 s, in case it needs a lock that the caller holds.
 */
DOM_API void dom_call_free(dom_call *call);

/* A whole result in two calls, for languages in which each call into C is slow. The fields are those of the accessors
 * above, and no string is NULL. These layouts are final. */
#define DOM_RESULT_MORE		 1U
#define DOM_RESULT_GAP		 2U
#define DOM_RESULT_DEGRADED	 4U
#define DOM_RESULT_MAYBE_APPLIED 8U /* The call failed, but it may have changed data or may yet do so. */
#define DOM_RESULT_SNAPSHOT	 16U
typedef struct {
	enum dom_status status;
	uint32_t flags; /* DOM_RESULT_* */
	size_t rows;
	uint64_t version; /* dom_call_version of row 0. */
	uint32_t staleness_ms;
	enum dom_subject_state subject_state;
	const char *message, *served_by, *home, *destination;
	dom_bytes receipt;
} dom_result;
#define DOM_ROW_GONE  1U
#define DOM_ROW_LARGE 2U
/* (flags >> DOM_ROW_EVENT_SHIFT) & 0xff is the row's enum dom_event. */
#define DOM_ROW_EVENT_SHIFT 8
typedef struct {
	dom_bytes key, value;
	uint64_t version, size;
	int64_t written_us, expires_ms;
	uint32_t flags; /* DOM_ROW_* */
} dom_row;
DOM_API void dom_call_result(const dom_call *call, dom_result *result);
/* Fills in up to `capacity` rows from row `first` on, and returns how many. Keys and values still belong to the call.
 */
DOM_API size_t dom_call_read_rows(const dom_call *call, size_t first, dom_row *rows, size_t capacity);

/* Completion queues hand ended calls to the caller's event loop or thread, so that none of its code runs on the
 * library's. A queue may serve several clients and threads. */
typedef struct {
	dom_call *call; /* Has ended. Whoever takes it frees it. */
	uint64_t tag;
	enum dom_log_level log_level; /* 0, or this is a line from dom_queue_log: see dom_call_message. `tag` is 0. */
} dom_completion;
DOM_MUST dom_queue *dom_queue_new(void); /* NULL: no memory or no file descriptor. */
/* Readable while completions wait, and rarely also when none does. Only poll it: do not read or close it. With an
 * edge-triggered poll, take until fewer completions come than were asked for. */
DOM_API int dom_queue_fd(const dom_queue *queue);
/* The call appears in the queue exactly once: when it ends for any reason, or now if it has ended. Until it is taken,
 * it belongs to the queue, and may be cancelled but not freed. False, with no effect: it was added to a queue before.
 */
DOM_API bool dom_queue_add(dom_queue *queue, dom_call *call, uint64_t tag);
/* Takes up to `capacity` completions, oldest first, and returns how many. It waits up to `timeout_ms` for the first,
 * and may return 0 sooner. */
DOM_MUST size_t dom_queue_take(dom_queue *queue, dom_completion *completions, size_t capacity, uint32_t timeout_ms);
/* Makes the descriptor readable, and one dom_queue_take return. Several wakes before that count as one. */
DOM_API void dom_queue_wake(dom_queue *queue);
/* A dom_log_fn whose argument is a queue, which the client keeps alive. It drops lines while 256 are waiting. */
DOM_API void dom_queue_log(void *queue, enum dom_log_level level, const char *message);
/* Also frees the calls that were added and not taken. Not while another thread uses the queue. */
DOM_API void dom_queue_free(dom_queue *queue);

#ifdef __cplusplus
}
#endif
#endif
