/* The stages of a client's request, and what each feature does in them. The gateway reaches features only through these
 * lists and through an operation's handler (request.h). Each list becomes direct calls, in the order of its rows.
 *
 *     REQUEST_CHECKS --+-- a write: WRITE_CHECKS, SLOT_HOOKS, WRITE_STEPS, the proposal, OUTCOME_HOOKS
 *                      +-- a read that needs no waiting: SERVED_READ_HOOKS
 *                      +-- another read: SLOT_HOOKS, a lease or ReadIndex, READ_ROUTE_CHECKS, READ_WAITS, the rows,
 *                          READ_PERMISSION_CHECKS
 *
 * A row is declared here, and defined in the folder that its comment names, or else in gateway/. A row that returns a
 * bool returns true to go on. Clients see the order, because the first refusal is their answer. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_STAGES_H
#define DOMICILE_SERVER_NODE_GATEWAY_STAGES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/status.h"

struct client_request;
struct client_write;
struct hosted;
struct key_read;
struct node;
struct pending;
struct served_read;

/* clang-format off */

/* Admit every request, on the event loop and on reactors. See `loop` in struct client_request. False: it has been
 * answered, or a reactor must leave it to the loop. */
#define REQUEST_CHECKS(CHECK) \
	CHECK(gateway_check_progress)    /* Sends clients away from a lagging follower. */ \
	CHECK(access_log_begin)          /* access_log/ */ \
	CHECK(gateway_check_operation)   /* Answers requests that are not about keys. */ \
	CHECK(gateway_check_limits) \
	CHECK(alias_check_rows)          /* subject/ */ \
	CHECK(gateway_check_options) \
	CHECK(txn_classify_step)         /* txn/ */ \
	CHECK(gateway_route_keys) \
	CHECK(subject_route_request)     /* subject/ */ \
	CHECK(gateway_check_route) \
	CHECK(restore_check_request)     /* restore/ */ \
	CHECK(feed_exempt_status)        /* feed/ */ \
	CHECK(subject_exempt_probes)     /* subject/ */ \
	CHECK(gateway_check_place)       /* read_from, write_from and transit */ \
	CHECK(subject_check_job)         /* subject/ */ \
	CHECK(access_check_request)      /* access/ */ \
	CHECK(subject_check_awaited)     /* subject/ */ \
	CHECK(gateway_check_replica) \
	CHECK(restore_check_filled)      /* restore/ */ \
	CHECK(subject_choose_path)       /* subject/ */

/* On the loop: a request has been refused or answered, or waits in a slot. */
#define REQUEST_END_HOOKS(HOOK) \
	HOOK(access_log_end)             /* access_log/ */

/* On the loop: an admitted request has got a slot, which holds its copy. */
#define SLOT_HOOKS(HOOK) \
	HOOK(access_log_defer)           /* access_log/ */ \
	HOOK(restore_track_request)      /* restore/ */ \
	HOOK(sharing_track_read)         /* large/ */ \
	HOOK(subject_track_read)         /* subject/ */

/* Admit a write, and may complete its command. False: it has been answered, or queued to pass REQUEST_CHECKS again. */
#define WRITE_CHECKS(CHECK) \
	CHECK(admission_check_write)     /* admission/ */ \
	CHECK(leading_count_write)       /* placement/ */ \
	CHECK(gateway_check_origin) \
	CHECK(feeds_check_write)         /* feed/ */ \
	CHECK(gateway_check_evacuation) \
	CHECK(disk_check_write)          /* health/ */ \
	CHECK(sharing_check_write)       /* large/ */ \
	CHECK(turns_mark_write)          /* txn/ */ \
	CHECK(gateway_check_fence) \
	CHECK(turns_check_write)         /* txn/ */ \
	CHECK(txn_check_memory)          /* txn/ */

/* The write has a slot. False: the row has taken it over, and proposes or answers it. */
#define WRITE_STEPS(STEP) \
	STEP(admission_start_write)      /* admission/ */ \
	STEP(txn_start_write)            /* txn/ */ \
	STEP(subject_start_write)        /* subject/ */

/* A proposal has an outcome. Its slot may have been released already. */
#define OUTCOME_HOOKS(HOOK) \
	HOOK(restore_fence_decided)      /* restore/ */

/* Whether a waiting read may still be answered from this shard. They run before its rows are read, and again after a
 * pool job. False: it has been answered, and the caller releases it. */
#define READ_ROUTE_CHECKS(CHECK) \
	CHECK(gateway_recheck_map) \
	CHECK(gateway_recheck_fences) \
	CHECK(subject_recheck_marker)    /* subject/ */

/* Whether its reader may still see the answer. They run if the map has changed since it was admitted. False: as above. */
#define READ_PERMISSION_CHECKS(CHECK) \
	CHECK(access_recheck_read)       /* access/ */ \
	CHECK(gateway_recheck_place)

/* The state is fresh enough for a read. False: it has been released, or returns through pending_readable(). */
#define READ_WAITS(WAIT) \
	WAIT(slices_await_turn)          /* slices/ */ \
	WAIT(subject_await_marker)       /* subject/ */ \
	WAIT(txn_await_intents)          /* txn/ */

/* Serve a front end's read, which has a key but no request, on the loop and on reactors. False: it has to be repeated as
 * a request. */
#define KEY_READ_STEPS(STEP) \
	STEP(access_check_key_read)      /* access/ */ \
	STEP(gateway_route_key_read) \
	STEP(subject_route_key_read)     /* subject/ */ \
	STEP(gateway_check_key_place) \
	STEP(restore_check_key_read)     /* restore/ */ \
	STEP(access_log_check_key_read)  /* access_log/ */ \
	STEP(gateway_read_key_row) \
	STEP(access_log_record_key_read) /* access_log/ */

/* On the loop: a read has been answered without a slot, perhaps some milliseconds ago by a reactor. */
#define SERVED_READ_HOOKS(HOOK) \
	HOOK(latency_count_read)         /* telemetry/ */ \
	HOOK(access_count_read)          /* access/ */

/* clang-format on */

#define REQUEST_CHECK_DECLARE(name) bool name(const struct node *node, struct client_request *request);
#define REQUEST_END_DECLARE(name)   void name(struct node *node);
#define SLOT_HOOK_DECLARE(name)                                                                                        \
	void name(struct node *node, const struct client_request *request, struct pending *pending);
#define WRITE_STEP_DECLARE(name)   bool name(struct node *node, struct client_write *write);
#define OUTCOME_HOOK_DECLARE(name) void name(struct node *node, uint64_t token, enum status status);
#define READ_CHECK_DECLARE(name)   bool name(struct node *node, const struct hosted *hosted, struct pending *pending);
#define READ_WAIT_DECLARE(name)                                                                                        \
	bool name(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
#define KEY_READ_STEP_DECLARE(name) bool name(const struct node *node, struct key_read *read);
#define SERVED_READ_DECLARE(name)   void name(struct node *node, const struct served_read *read);

REQUEST_CHECKS(REQUEST_CHECK_DECLARE)
REQUEST_END_HOOKS(REQUEST_END_DECLARE)
SLOT_HOOKS(SLOT_HOOK_DECLARE)
WRITE_CHECKS(WRITE_STEP_DECLARE)
WRITE_STEPS(WRITE_STEP_DECLARE)
OUTCOME_HOOKS(OUTCOME_HOOK_DECLARE)
READ_ROUTE_CHECKS(READ_CHECK_DECLARE)
READ_PERMISSION_CHECKS(READ_CHECK_DECLARE)
READ_WAITS(READ_WAIT_DECLARE)
KEY_READ_STEPS(KEY_READ_STEP_DECLARE)
SERVED_READ_HOOKS(SERVED_READ_DECLARE)

#endif
