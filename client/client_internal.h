/* The core of the client library, on which the features in its subfolders build. It reaches them only through hooks.h.
 * Everything here belongs to the loop's thread, unless a comment says otherwise.
 *
 *   call.c      dom_call: made on any thread, ended on the loop's
 *   single.c    the call that is one operation, such as a get or a put
 *   result.c    what a call hands out
 *   queue.c     from any thread to the loop: calls to start, callbacks to give
 *   client.c    the handle, its loop and its timers; connect.c opens and closes it
 *   endpoint.c  one connection per node: dialled on demand, checked, probed; requests and their answers
 *   embed.c     a client that lives in a node, which it reaches without a connection
 *   fetch.c     the cluster map: first contact, newer epochs
 *   run.c       drives one operation machine over endpoints
 *   parts.c     one part for each shard that may hold keys with a prefix, for scans and watches
 *   admin.c     what tools ask */
#ifndef DOMICILE_CLIENT_INTERNAL_H
#define DOMICILE_CLIENT_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/hash_table.h"
#include "base/list.h"
#include "base/monitor.h"
#include "base/timers.h"
#include "client/admin.h"
#include "client/domicile.h"
#include "client/embed.h"
#include "client/fork.h"
#include "client/hooks.h"
#include "client/observe.h"
#include "client/routing/progress.h"
#include "client/routing/send_window.h"
#include "wire/connection.h"

struct event;
struct event_base;

enum {
	CONNECT_TIMEOUT_MS = 3000, /* defaults */
	IN_FLIGHT_MAX = 4096,
	TIMEOUT_MS = 10000,
	LANES_MAX = 256,
	SUBJECTS_CACHED = 1 << 18, /* 17 MiB of address space, touched only by keys that have subjects. */
	BOOTSTRAPS_MAX = 64,
	NODES_PROBED_MAX = 16,
	MESSAGE_SIZE = DOM_MESSAGE_SIZE,
	OUTPUT_SIZE_MAX = 16 << 20, /* bytes queued per connection */
};

/* --- queue.c: shared with calls, which may outlive the client ------------------------------------------- */

struct queue {
	_Atomic pthread_t loop_thread; /* 0 while there is no loop. */
	_Atomic uint32_t fd_users; /* The loop, and each thread that is about to write. The last closes `wake_fd`. */
	int wake_fd;
	struct event *wake;
	pthread_mutex_t lock; /* of what follows */
	struct list calls;    /* to start, or whose callback is due */
	struct list cancels;  /* Calls to cancel, each with a reference. */
	bool woken, closed, stop;
};
void queue_init(struct queue *queue); /* It starts out closed. */
bool queue_open(struct queue *queue) MUST;
void queue_release(struct queue *queue); /* The loop is gone. */
bool queue_on_loop(const struct queue *queue);
bool queue_push(struct queue *queue, struct dom_call *call);			/* any thread; false: closed */
bool queue_push_cancel(struct queue *queue, struct dom_call *call);		/* Any thread. False: closed. */
bool queue_take(struct queue *queue, struct list *calls, struct list *cancels); /* all of them; true: stop the loop */
void queue_wake(struct queue *queue);						/* any thread */
void queue_stop(struct queue *queue);						/* any thread */
void queue_close(struct queue *queue);						/* nothing enters from now on */

/* --- requests on connections ------------------------------------------------------------------------------ */

enum slot_kind { SLOT_FREE, SLOT_RUN, SLOT_PING, SLOT_MAP, SLOT_ASK, SLOT_LOCK };
struct slot { /* an unanswered request */
	struct list of_endpoint;
	struct list of_owner; /* in the run's list, while that lives */
	struct endpoint *endpoint;
	struct run *run; /* RUN: NULL once its operation has ended; ASK, LOCK: likewise */
	uint64_t sent_ns;
	struct request_progress progress;
	uint32_t index, generation, attempt;
	uint32_t free_next; /* index + 1 */
	uint8_t kind;
	struct write_queue *queue; /* Whose window it is in, or NULL. */
	struct sent_write write;   /* Set only if there is a queue. */
};
enum { SLOT_BLOCK = 256, SLOT_BLOCKS_MAX = 4096 };
struct slots {
	struct slot **blocks;		  /* Room for SLOT_BLOCKS_MAX. */
	uint32_t block_count, free_first; /* index + 1; 0: none */
};

enum endpoint_state { ENDPOINT_DOWN, ENDPOINT_DIALLING, ENDPOINT_READY };
/* Only an active endpoint gets new requests, and a node has at most one. For the others, see handover.h. */
enum endpoint_role { ENDPOINT_ACTIVE, ENDPOINT_STANDBY, ENDPOINT_RETIRED };
struct endpoint_logged {
	uint64_t pause_until_ns;
	enum dom_log_level level; /* Of the last line about a failure. */
	bool up;		  /* The last line said that it is connected. */
};
struct endpoint {
	struct list link; /* of the client; the last used first */
	struct dom_client *client;
	uint64_t node;	/* as the map has it, checked against the certificate; 0: not known yet */
	uint64_t claim; /* what HELLO said */
	char address[ADDRESS_SIZE_MAX];
	uint8_t issuer_spki_sha256[32];
	char refusal[160];	       /* what the node said as it refused us at the door; "": nothing */
	char bad_certificate[128];     /* Why the last connection's certificate was refused; "" if it was not. */
	char dns_fault[192];	       /* Why the last connection failed, if that blames DNS; otherwise "". */
	struct connection *connection; /* NULL when DOWN, and of our own node */
	uint8_t state;
	bool own; /* the node that this client lives in: READY always */
	bool ping_open, established;
	bool unmapped;		       /* The node last reported that it has no cluster map: it is new or was wiped. */
	struct feature_range features; /* The levels that the node supports, from its last HELLO. */
	uint32_t failures;	       /* dials in a row */
	uint64_t heard_ns, dialled_ns, ready_ns, redial_ns;
	struct list slots;

	enum endpoint_role role;
	bool outdated;	     /* The credentials were renewed after it was dialled. */
	int64_t cutoff_s;    /* The client's `cutoff_s` when it was dialled. */
	char rejection[224]; /* Why the node refused this client's certificate at the last attempt; otherwise "". */
	uint64_t rejected_ns;
	uint64_t unanswered_ns; /* When the last dial ended, if it got no answer for seconds; otherwise 0. */
	struct endpoint_logged logged;
	struct link_progress progress; /* Of the present connection. Read it through endpoint_progress(). */
	uint64_t ping_moved_ns;	       /* When a ping was last seen waiting in an output that drains. */
};

/* The endpoint of a node, dialled when it is down. NULL: not in the map, no address for us, or it failed just now. */
struct endpoint *endpoint_of_node(struct dom_client *client, uint64_t node);
const char *endpoint_bad_certificate(struct dom_client *client, uint64_t node); /* The reason, or NULL. */
/* Why this client's certificate is of no use at the node (0: at a seed) just now, or NULL. */
const char *endpoint_rejection(struct dom_client *client, uint64_t node);
struct endpoint *endpoint_find(struct dom_client *client, uint64_t node, enum endpoint_role role);
void endpoint_dial_standby(const struct endpoint *active);
struct endpoint *endpoint_of_address(struct dom_client *client, const char *address);
struct endpoint *endpoint_any(struct dom_client *client, const struct endpoint *but); /* READY; NULL: none */
/* The nearest connected endpoint that has no open request of `run`, or NULL. */
struct endpoint *endpoint_unasked(struct dom_client *client, struct run *run);
/* Queues the message under a new request id. NULL: not queued; *status BUSY or CLOSED. */
struct slot *endpoint_send(
	struct endpoint *endpoint, enum slot_kind kind, struct message *message, uint64_t now_ns, enum status *status);
void endpoint_ping(struct endpoint *endpoint);
struct link_progress *endpoint_progress(struct endpoint *endpoint); /* Up to date, except for `acknowledged`. */
uint64_t slot_silent_since_ns(const struct slot *slot); /* When it was sent, plus the time it has spent on the wire. */
void endpoints_sample(struct dom_client *client);
void endpoints_note_arrivals(struct dom_client *client); /* Tells the router's downlink of incomplete replies. */
/* Like downlink_page_bytes(). On a full link, the pages also share the window with the scans in flight. */
uint32_t endpoints_page_bytes(struct dom_client *client, uint64_t timeout_ns, uint32_t pages);
struct endpoint *endpoint_own(struct dom_client *client); /* of the node that the client lives in; NULL: no memory */
enum status endpoint_heard(struct endpoint *endpoint, const struct message *message) MUST;
void endpoint_close(struct endpoint *endpoint, const char *why);
/* Dialled for so long without TLS that whoever is there does not answer. */
bool endpoint_is_stuck(const struct endpoint *endpoint);
/* The last dial failed or is stuck, or the node has stopped answering pings. */
bool endpoint_is_unreachable(const struct endpoint *endpoint);
/* It is being dialled, and the dial before this one has just timed out. */
bool endpoint_is_silent(const struct endpoint *endpoint);
void endpoints_map_changed(struct dom_client *client); /* who is not what the map says is closed */
void endpoints_revoked(struct dom_client *client, const struct revocations *revocations); /* so is who is named there */
void endpoints_tend(struct dom_client *client); /* once a second: probes, silence */
/* in_callback: on the stack of one of their callbacks, where a connection may be closed but not freed. */
void endpoints_free(struct dom_client *client, bool in_callback);
void slot_release(struct dom_client *client, struct slot *slot);
void slots_free(struct slots *slots);

/* --- run.c ------------------------------------------------------------------------------------------------- */

struct part;
enum { LOCKED_NODES_MAX = 7 };
struct locked_nodes { /* Those that refused an operation because they lack the shard's encryption key. */
	uint8_t count;
	uint64_t shard, nodes[LOCKED_NODES_MAX]; /* Set only if count > 0. */
	uint64_t asked_ns; /* When the nodes of a move's destination were last asked whether they are locked. */
};
struct run { /* one operation machine, or one question of admin.c */
	struct operation_machine operation;
	struct timer timer;
	struct list slots;	   /* unanswered sends */
	struct list awaiting_map;  /* of the client */
	struct write_queue *queue; /* In which it waits unsent, or NULL. */
	struct list of_queue;
	uint64_t deferred_ns; /* While in a queue: when it last found no room. */
	struct dom_call *call;
	struct part *part; /* NULL: the call's only one */
	bool overdue;	   /* Its deadline has passed, and the loop looks for an answer one last time. */
	struct locked_nodes locked;
};
void run_init(struct run *run, struct dom_call *call);
void run_start(struct run *run, const struct operation_spec *spec, uint64_t now_ns);
void run_answered(struct run *run, struct slot *slot, const struct message *message, uint64_t now_ns);
void run_lost(struct run *run, uint32_t attempt, uint64_t node, bool delivered);
void run_map_arrived(struct run *run);
void run_expired(struct run *run);
uint64_t run_silent_since_ns(struct run *run); /* The latest slot_silent_since_ns() of its requests; 0: it has none. */
void run_timer(struct run *run, uint64_t until_ns);
void run_abandon(struct run *run); /* its answers no longer matter */

/* --- call.c ------------------------------------------------------------------------------------------------ */

struct call_row {
	struct bytes key, value;
	uint64_t version, expires_us;
	bool large; /* `value` is a manifest, which callers never see. */
};
/* Accompanies each row of dom_feed_next. */
struct row_event {
	enum dom_event kind;
	uint64_t size;	  /* Bytes of the whole value. */
	const char *home; /* In the call's pages, like `subject`. */
	uint64_t position;
	struct bytes subject;
};
struct subject_outcome {
	enum dom_status status;
	const char *message; /* Static, or owned by the call. NULL: the status says it all. */
	char home[POLICY_NAME_MAX];
};
/* The result of a call on subjects or aliases. */
struct subject_call {
	enum dom_subject_state state;
	char destination[POLICY_NAME_MAX];
	size_t count;
	struct subject_outcome rows[];
};
struct parts;
enum call_stage { CALL_NEW, CALL_WAITING /* In the backlog. */, CALL_STARTED };
/* Whether a failed call may have changed data. */
enum call_effect { EFFECT_BY_STATUS, EFFECT_NONE, EFFECT_POSSIBLE };
/* Any thread, under the lock of completion.c. */
struct completion {
	dom_done_fn *fn; /* NULL once it has started. */
	void *arg;
	dom_queue *queue; /* The call was added to it. A reference until the call has ended. */
	uint64_t tag;
	struct list link; /* Among that queue's ended calls, under its lock. */
	pthread_t callback_thread;
	uint32_t generation; /* See fork.h. */
	uint16_t callbacks_running;
	bool waited;	/* A thread may be waiting for a change. */
	bool notifying; /* The ended call is on its way to the loop, for its callback. */
};
struct dom_call {
	_Atomic uint32_t refs;
	_Atomic bool done;
	_Atomic bool cancelled;
	struct completion completion;
	struct dom_client *client; /* valid on the loop's thread until done */
	struct dom_client *handle; /* The same, as a reference for any thread. NULL in a log line. */
	struct list link;	   /* in the queue; then among the client's open calls */
	struct list cancel_link;   /* In the queue's `cancels`. */
	dom_session *session;	   /* A reference, or NULL. */
	struct run run;
	const struct call_kind *kind;
	void *state;		      /* Belongs to the kind, whose `release` frees it. */
	struct parts *parts;	      /* Owned. Of a scan or a watch; otherwise NULL. */
	struct page *pages;	      /* Owned. What its rows point into, or NULL. */
	struct row_event *events;     /* Owned. Of dom_feed_next; otherwise NULL. */
	struct shard_answer *answer;  /* Owned. Of client/shard_request.h; otherwise NULL. */
	struct composite *composite;  /* Owned. Of client/composite.h; otherwise NULL. */
	uint64_t refused_policy;      /* If its kind is `coordinated`: as in struct coordinator_outcome. */
	uint32_t part_count;	      /* In `value`, if a coordinator may run the call; otherwise 0. */
	struct key_absence *absences; /* Owned. As in struct coordinator_spec. */
	uint32_t absence_count;
	struct place *written_for;    /* its own; NULL: nobody else */
	struct subject_call *subject; /* Owned. Of a call on subjects or aliases; otherwise NULL. */
	uint64_t directory;	      /* If not 0, the keys are directory entries in the policy with this ID. */
	uint64_t restore_ticket;      /* As in a request. */
	uint64_t timeout_ns;
	uint64_t waiting_since_ns; /* When it entered the backlog. */
	uint8_t stage;		   /* enum call_stage */
	uint8_t effect;		   /* enum call_effect */
	uint8_t log_level;	   /* If not 0, this only carries a log line in `message`. */
	bool has_permit;	   /* See backlog.c. */
	bool delays_shutdown;	   /* A write that was open when the shutdown began. */
	bool connects;		   /* The call of dom_connect_start(). */
	uint8_t operation, level;
	uint8_t task; /* enum subject_task */
	bool counted, has_ticket, more, degraded, gap, separable;
	bool shares_admission; /* Another child of its parent counts against in_flight_max for it, except in a backlog.
				*/
	bool erases;	       /* A scan or write that is a step of dom_erase(). */
	bool skips_unreadable; /* See client_embed_scan_readable(). */
	bool releases_alias;   /* As in struct coordinator_spec. */
	bool reads_once;       /* Likewise. */
	bool under_lock;       /* Likewise. */
	bool only_locks;       /* As in struct operation_spec. */
	bool is_snapshot;      /* See dom_call_is_snapshot(). */
	bool home_required;    /* `home` is options.require_home. */
	bool refused_by_node;  /* A node answered RESIDENCY_REFUSED. */
	enum client_refusal refusal; /* See client_embed_refusal(). */
	uint32_t limit, staleness_max_ms, staleness_ms, copies;
	uint64_t version;
	uint64_t life_us, expires_us; /* as a request has them */
	uint64_t download_size;	      /* Bytes of the whole value, if the row is a piece of a download. */
	struct trace_context trace;
	struct lane_ticket ticket;
	struct bytes key, value, after; /* in `area` */
	char policy[POLICY_NAME_MAX];	/* guard; "": none */
	enum dom_status status;
	char message[MESSAGE_SIZE];
	char served_by[PLACE_TEXT_MAX];
	char home[POLICY_NAME_MAX];	 /* For a subject without a home, or a move's destination; "": none. */
	char only_home[POLICY_NAME_MAX]; /* The one policy that parts_plan() asks; "": all. */
	struct dom_actor actor;
	struct call_row *rows, row;
	size_t row_count;
	void *owned; /* bytes of rows, when area is too small */
	size_t area_size, area_used;
	uint8_t area[];
};
/* References: one for the caller, one until it is done. NULL: no memory. */
struct dom_call *call_new(struct dom_client *client, const struct call_kind *kind, struct bytes key, struct bytes value,
	struct bytes after, uint32_t timeout_ms);
/* Before it is submitted: it will end with that. Returns the call. */
dom_call *call_refuse(struct dom_call *call, enum dom_status status, const char *message);
void call_guard(struct dom_call *call, const char *policy); /* as options have it; NULL: none */
void call_home(struct dom_call *call, const char *policy);
dom_call *call_refuse_required_home(struct dom_call *call);	/* If it has one: for a call that would ignore it. */
void call_only_home(struct dom_call *call, const char *policy); /* NULL or "": every policy. */
/* To the loop, or at once when on it; or ended, when the client is closed or has too many. */
dom_call *call_submit(struct dom_call *call);
void call_start(struct dom_call *call); /* on the loop */
void call_end(struct dom_call *call, enum status status, const char *message);
uint64_t call_map_epoch_min(const struct dom_call *call);    /* a session read: of what its session has seen */
uint64_t call_resend_margin_ns(const struct dom_call *call); /* See struct operation_spec. */
void call_ref(struct dom_call *call);
void call_unref(struct dom_call *call);

/* single.c. The hooks of call_kind_single and their steps, for kinds that extend it. */
void single_start(struct dom_call *call);
/* Fills in the operation. False: the call has ended. */
bool single_prepare(struct dom_call *call, uint64_t now_ns, struct operation_spec *spec) MUST;
void single_finished(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node);
/* Copies all but the rows from the reply into the call. */
void single_note_reply(
	struct dom_call *call, const struct operation_action *action, const struct message_reply *reply, uint64_t node);
/* Copies the value that was read, or the key that conflicts. False: the call has ended. */
bool single_keep_row(
	struct dom_call *call, const struct operation_action *action, const struct message_reply *reply) MUST;
bool single_in_doubt(const struct dom_call *call);

/* result.c */
/* Puts a single row with this value into the result; false: no memory. */
bool call_set_value(struct dom_call *call, struct bytes value, uint64_t version);
/* Likewise a row that names a key and its version, and no value. */
bool call_set_key(struct dom_call *call, struct bytes key, uint64_t version);
bool call_copy_row(struct dom_call *call, const struct call_row *row); /* Likewise a key, value and version. */
void call_set_served_by(struct dom_call *call, uint64_t node);
/* That node's answer for the shard holds what its log has up to `index`, by the map of that epoch. */
void call_saw(struct dom_call *call, uint64_t node, uint64_t shard, uint64_t index, uint64_t map_epoch);

/* embed.c: our own node told the value there and then. True: the call is done. */
bool embed_read(struct dom_call *call);
void embed_classify_refusal(struct dom_call *call); /* For a call that ends with RESIDENCY_REFUSED. */

/* completion.c and completion_queue.c, any thread. */
void completion_init_locks(void);
void call_finish(struct dom_call *call); /* Publishes the result, and drops the loop's reference. */
void call_notify(struct dom_call *call); /* Runs a callback that was set after the end, and drops a reference. */
bool completion_queue_ref(dom_queue *queue) MUST; /* False: it is the parent process's. */
void completion_queue_unref(dom_queue *queue);
void completion_queue_push(dom_queue *queue, struct dom_call *call); /* Takes over a reference to each. */

/* cancel.c. Both end an open call. */
void call_cancel(struct dom_call *call);
void call_close(struct dom_call *call);
/* Runs the client's own loop until its open writes have ended or stalled. Other threads can start no call afterwards.
 */
void client_finish_writes(struct dom_client *client);

/* backlog.c */
bool backlog_admit(struct dom_call *call) MUST;	       /* False: the call waits, or has ended. */
void backlog_note_answer(const struct dom_call *call); /* The cluster has answered it, and it is still counted. */
/* These three run on any thread. `size` counts the bytes of a new call's keys and values, and `timeout_ms` is its own.
 */
bool backlog_has_room(struct dom_client *client, size_t size, uint32_t timeout_ms);
void backlog_add_bytes(const struct dom_call *call);
void backlog_remove_bytes(const struct dom_call *call);
void backlog_pass_permit(struct dom_client *client);
void backlog_timer_fired(struct dom_call *call);
/* The queue for the run's next send to the node. NULL if it needs none, or without memory. */
struct write_queue *backlog_queue_of(struct run *run, uint64_t node);
/* True: the attempt in *action is taken back, and *action is replaced. The run then waits, or has finished. */
bool backlog_defers(struct write_queue *queue, struct run *run, struct operation_action *action, uint64_t now_ns) MUST;
void backlog_leave_queue(struct run *run); /* It must be in one. */
void backlog_note_sent(struct write_queue *queue, struct slot *slot);
/* These two are for a slot that has a queue. */
void backlog_note_reply(struct slot *slot, const struct message_reply *reply, uint64_t now_ns);
void backlog_release_slot(struct slot *slot);
/* Call it before operation_expired(). Postpones the resend of a write that is only queued at its node, or large. */
void backlog_excuse(struct run *run);
void backlog_fail_over(struct dom_client *client); /* A node is silent, so the writes that wait for it may leave. */
void backlog_free_idle_queues(struct dom_client *client, uint64_t now_ns);
void backlog_free_queues(struct dom_client *client); /* No call or slot may be left. */

dom_session *session_ref(dom_session *session); /* Accepts NULL. dom_session_free() drops the reference. */
/* session.c, any thread. False: the session is of another cluster than the client. */
bool session_join(dom_session *session, const uint8_t cluster[16]);
uint64_t session_index(dom_session *session, uint64_t shard);
void session_advance(dom_session *session, uint64_t shard, uint64_t index);
uint64_t session_map_epoch(dom_session *session); /* no session read is sent by an older map */
/* It was answered by the map of that epoch. Shards that this map does not have are gone for ever; `newest` tells which,
 * if it is that one. */
void session_saw_map(dom_session *session, uint64_t epoch, const struct cluster_map *newest);

/* It knows shards that are none of these parts; forgets those. */
bool session_has_others(dom_session *session, const struct parts *parts);
void session_keep(dom_session *session, const struct parts *parts);

/* parts.c */
struct page {
	struct page *next;
	size_t size, used;
	uint8_t data[];
};
struct part { /* one shard */
	struct run run;
	uint64_t policy, shard;
	struct page *pages; /* what rows and cursor point into */
	struct call_row *rows;
	size_t row_count, row_capacity, size; /* size: bytes of keys and values */
	bool running;
	bool of_subject; /* The only part of a prefix within one subject. Its answers set `policy` and `shard`. */
	/* of a scan */
	bool more;
	bool at_size_limit;  /* Its last reply had fewer rows than `limit`, although more follow. */
	bool at_page_bytes;  /* It was `page_bytes` that ended that reply. */
	uint32_t limit;	     /* Rows that it last asked for. */
	uint32_t page_bytes; /* As in its requests. */
	struct bytes cursor; /* last key that came, kept or dropped; in a page */
	/* Of a scan across subjects (client/scan/subjects.h). */
	bool in_home;		     /* Its policy is a home of subjects under the prefix. */
	bool arrived;		     /* A subject has arrived since its first page. */
	uint64_t first_index;	     /* Log index of its first page; 0 before that. */
	struct bytes start, skipped; /* Its first cursor, and the last key before the wanted ones; in a page. */
	/* of a watch */
	uint64_t look_up_ns; /* If not 0, the watched subject had no home, and is looked up again then. */
	bool unplaced;	     /* where its log is, is not known yet */
	bool behind_gap;     /* it goes on at `index` once the gap is told */
	uint64_t index;	     /* where the watch is when the rows are handed out */
};
struct parts {
	struct part *at;
	uint32_t count, running;
	uint32_t plans;
	uint32_t refills; /* Rounds in which a scan has asked for more rows. */
	uint64_t map_epoch, deadline_ns;
	bool starting;	      /* parts may end while others are begun: judge afterwards */
	bool spans_subjects;  /* A scan has parts that are `in_home`. */
	bool reread;	      /* A shard was read again because a subject had arrived. */
	bool checking;	      /* The running parts ask only for arrivals. */
	uint64_t policy_read; /* The home that was read since the last check; 0: none; UINT64_MAX: several. */
	/* Of a scan; see client/scan/pace.h. */
	uint64_t round_ns;	  /* When the running or last round of requests began. */
	bool surveying, surveyed; /* The running parts ask only for keys; this call has done so. */
	uint32_t survey_rows;	  /* Rows that the page should have, */
	uint32_t row_size;	  /* and the bytes that each is expected to have. */
	struct bytes bound;	  /* Replaces the range's end or, in reverse, its start. Empty: there is none. */
	uint64_t bound_policy;	  /* The policy that returned that key. No other is sent it. */
	enum status failed;
	char why[MESSAGE_SIZE];
};
/* With the newest map, for the call's key as prefix. False: it failed, and says why. */
bool parts_plan(struct dom_call *call);
bool parts_plan_subject(struct dom_call *call); /* One part, for the subject of the call's key. */
void parts_fail(struct dom_call *call, const struct part *part, enum status status, const char *text); /* the first */
void parts_stop(struct parts *parts); /* abandons what runs */
void parts_drop(struct parts *parts); /* the plan, stopped */
void parts_free(struct parts *parts);
/* Asks the part's shard; the spec's key, policy, shard and map are set here. */
void part_start(struct dom_call *call, struct part *part, const struct operation_spec *spec);
void part_ended(struct dom_call *call, struct part *part);
bool part_keep(struct part *part, const struct reply_row *row); /* false: no memory */
bool part_copy(struct part *part, struct bytes bytes, struct bytes *copy);
void rows_free(struct page *pages);
/* Whether the policy is a home of a subject binding that has keys with the prefix. */
bool parts_is_home(const struct cluster_map *map, struct bytes prefix, uint64_t policy);

/* admin.c */
void ask_answered(struct run *run, struct slot *slot, const struct message *message, uint64_t now_ns);
void ask_lost(struct run *run, bool delivered);

/* --- client.c, fetch.c -------------------------------------------------------------------------------------- */

#define CLIENT_FORKED	    "this client belongs to the parent process; connect again after a fork"
#define CREDENTIALS_EXPIRED "this client's certificate has expired; renew it"

struct dom_client {
	_Atomic uint32_t refs; /* See connect.c. */
	uint32_t generation;   /* See fork.h. */
	struct queue queue;
	struct event_base *base;
	bool own_thread, release_when_left;
	_Atomic bool closing;
	struct client_embed_options embed; /* ask: NULL when it lives in no node */
	struct endpoint *own;		   /* then: that node */
	pthread_t thread;
	_Atomic bool joinable;	      /* Nobody has taken on joining or detaching `thread`. */
	struct fork_guard fork_guard; /* Of `thread`. */
	struct monitor release;	      /* Protects `released`. */
	bool released;
	unsigned depth; /* of loop callbacks under way: what they stand on is not freed */
	struct event *tick, *timer;
	struct event *sampler; /* Calls endpoints_sample(). */
	bool sampling;	       /* It is armed. */
	uint64_t timer_armed_ns, tick_ns;
	uint64_t seed;
	struct timers timers; /* of run.timer */
	struct list calls;    /* open */
	struct list backlog;  /* Calls that wait for a permit; empty unless all are taken. */
	uint32_t permits_taken;
	uint32_t writes_finishing; /* Open calls that have `delays_shutdown`. */
	_Atomic uint32_t in_flight;
	_Atomic uint64_t bytes_in_flight; /* Of the counted calls; 0 without DOM_CONNECT_BACKLOG. */
	_Atomic uint64_t full_since_ns;	  /* Since when that has been over its limit without progress; else 0. */
	_Atomic bool has_overflowed;	  /* A call has failed because of in_flight_max. */
	uint32_t in_flight_max, timeout_ms, connect_timeout_ms;
	uint64_t connect_flags; /* DOM_CONNECT_* */
	struct observer observer;
	dom_queue *log_queue; /* A reference, if the log hook is dom_queue_log(). */

	struct client_service_states services;
	struct tls_context *tls;
	/* No request may be sent with the current certificate from then on, in seconds since 1970. 0: no limit. */
	int64_t cutoff_s;
	struct certificate_name who; /* ours */
	struct router *router;
	struct subject_slot *subject_slots; /* Of the router's cache. */
	pthread_mutex_t map_lock; /* of its map, which only the loop's thread changes: held for that, and to read it
				     elsewhere */
	struct lanes lanes;
	struct lane *lane_memory; /* Room for LANES_MAX. */
	struct list endpoints;
	struct slots slots;
	struct hash_table write_queues; /* See backlog.c. */

	char (*bootstraps)[ADDRESS_SIZE_MAX]; /* Room for BOOTSTRAPS_MAX. */
	uint32_t bootstrap_count, bootstrap_next;
	struct list awaiting_map; /* runs */
	struct slot *fetch;	  /* the map request under way */
	uint64_t fetch_ns;	  /* when the last one went out */
	bool needs_full_map;	  /* A delta did not apply, so the next request is for the full map. */
	uint64_t epoch_heard;	  /* newest that any answer told of */
	uint64_t own_epoch;	  /* embedded: of our own node's map, until we have asked for it */
	uint32_t fetch_node;	  /* rotates over nodes */
	bool node_unreachable;	  /* Dialling an address of the map has failed since the last tick. */
	bool limits_outage_wait;  /* See client_limit_outage_wait(). */
	bool waits_for_transfers; /* See client_wait_for_transfers(). */
	uint64_t seeds_due_ns;	  /* The seeds are not tried again before this. */

	struct dom_call *connecting; /* The open call that waits for `resolved`, or NULL. */
	bool resolved, connected;
	uint64_t connect_deadline_ns;
	uint32_t connect_lookup_ms; /* How much further waiting for DNS may still put off that deadline. */
	char why[MESSAGE_SIZE];
};

/* What a client needs beside its identity; on failure close it. */
struct dom_client *client_new(const dom_connect_options *options); /* NULL: no memory */
enum status client_open_router(struct dom_client *client) MUST;
enum status client_open_loop(struct dom_client *client, struct event_base *base) MUST;
/* These three call a hook of every service. */
enum status client_configure_services(struct dom_client *client, const dom_connect_options *options) MUST;
void client_tend_services(struct dom_client *client);
void client_flush_services(struct dom_client *client);
bool client_drain_queue(struct dom_client *client); /* Starts the queued calls. True: the loop is to stop. */
void client_end_calls(struct dom_client *client);   /* No call can start afterwards. */
/* Frees all but the handle itself, and drops the loop's reference to that. */
void client_release(struct dom_client *client, bool in_callback);
struct dom_client *client_ref(struct dom_client *client); /* Any thread. */
void client_unref(struct dom_client *client);		  /* Any thread. Accepts NULL. */
dom_options client_options(const dom_options *given);	  /* From NULL, or from the struct of any release. */
/* A call with its options, not submitted yet. NULL: no memory. */
dom_call *client_call(dom_client *client, enum operation operation, struct bytes key, struct bytes value,
	struct bytes after, const dom_options *options);
/* The same for arguments as the caller gave them. If their sizes are wrong, the call is refused. */
dom_call *client_call_checked(dom_client *client, enum operation operation, struct bytes key, struct bytes value,
	struct bytes after, const dom_options *options);
void client_enter(struct dom_client *client);
void client_leave(struct dom_client *client); /* may free the client */
uint64_t client_now(void);
bool client_timer_add(struct dom_client *client, struct timer *timer, uint64_t at_ns);
void client_resolved(struct dom_client *client, bool connected, const char *why);

void fetch_map(struct dom_client *client, struct endpoint *prefer);
void fetch_answered(struct dom_client *client, struct endpoint *from, const struct message_map_reply *reply);
void fetch_trust_regions(const struct dom_client *client, struct tls_context *tls);
void fetch_lost(struct dom_client *client);
void fetch_heard(struct dom_client *client, struct endpoint *from, uint64_t epoch);
void fetch_doubted(struct dom_client *client); /* our map forbids something: is there a newer one? */
void fetch_next_bootstrap(struct dom_client *client);
void fetch_end_bootstrap(struct dom_client *client); /* No endpoint supplied a map, and none is left to wait for. */
/* Explains why there is no map. True: every endpoint answered that it belongs to no cluster. */
bool fetch_explain_no_map(struct dom_client *client, char why[MESSAGE_SIZE]);

#endif
