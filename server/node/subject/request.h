/* Requests for subjects at the gateway: each is checked against the subject's marker. Runs on the event loop; cold
 * markers are loaded by the block pool. See docs/internals/subjects.md. */
#ifndef DOMICILE_SERVER_NODE_SUBJECT_REQUEST_H
#define DOMICILE_SERVER_NODE_SUBJECT_REQUEST_H

#include "server/node/subject/route.h"
#include "server/replica/subject/markers.h"
#include "server/replica/watch/changes.h"

struct node;
struct hosted;
struct pending;

/* subject/request_marker.c */
bool marker_is_open(const struct marker_row *row, const struct request_subject *expected);
/* The marker can never again be what the request expects, so even a replica that lags may refuse. */
bool marker_is_past(const struct marker_row *row, const struct request_subject *expected);
/* Answers NOT_HOME. The caller releases the pending request. */
void marker_refuse(struct node *node, const struct hosted *hosted, struct pending *pending,
	const struct marker_row *row, uint64_t index);
/* Like driver_marker(), but a subject that may have left before a recovery counts as frozen (J13). */
enum status marker_in_effect(
	const struct hosted *hosted, struct bytes key, bool may_block, struct marker_row *row) MUST;
typedef void marker_loaded_fn(struct node *node, struct hosted *hosted, uint64_t token);
/* Brings a marker or entry into memory, then calls `loaded`. False: it cannot be loaded now. */
bool marker_load(struct node *node, struct hosted *hosted, struct bytes key, marker_loaded_fn *loaded, uint64_t token);

/* subject/request_write.c */
/* Guards and proposes the command of a request that is not ROUTE_PLAIN. */
void subject_write(struct node *node, struct hosted *hosted, uint64_t token, const struct message_request *ask,
	const struct subject_route *route, const struct command *command);
/* True if the outcome was dealt with here. */
bool subject_write_decided(
	struct node *node, struct hosted *hosted, uint64_t token, const struct driver_outcome *outcome);
void subject_write_confirmed(struct node *node, struct hosted *hosted, uint64_t token);

/* subject_read.c */
void subject_read_begin(struct pending *pending, const struct message_request *ask, const struct subject_route *route);
/* For struct driver_read_of. */
uint64_t subject_read_marker_hash(const struct pending *pending);
/* The cached marker is as expected and no write to it is pending. The lease is the caller's to check, afterwards. */
bool subject_open_at_once(struct hosted *hosted, const struct subject *subject, const struct request_subject *expected);
/* The replica on this node at which the key's subject is open, by the same test, or NULL. */
struct hosted *subject_local_home(struct node *node, const struct map_binding *binding, struct bytes key);
/* False: the read has been answered and released, or comes back through gateway_readable(). */
bool subject_read_admit(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
/* Checks an admitted read again, after its rows were read. True: it was refused. */
bool subject_read_refused(struct node *node, const struct hosted *hosted, struct pending *pending);
/* Whether a scan of the prefix can meet rows of a subject binding in this shard. */
bool subject_rows_under(const struct node *node, struct hosted *hosted, struct bytes prefix);
struct bytes subject_read_marker_key(const struct pending *pending, uint8_t out[SUBJECT_ROW_KEY_MAX]);

/* watch/subjects.c */
enum watch_verdict {
	WATCH_REPORT,
	WATCH_SKIP,
	WATCH_GAP,
	WATCH_WAIT,	 /* A marker is being loaded; gateway_changes_look() follows. */
	WATCH_UNCLAIMED, /* The subject has no marker, so an empty answer must be NOT_HOME. */
	WATCH_REFUSED,	 /* Answered. */
};
/* For a whole request: REPORT, WAIT (unless `due`), UNCLAIMED or REFUSED. */
enum watch_verdict subject_watch_admit(struct node *node, struct hosted *hosted, struct pending *pending, bool due);
/* Whether a watched subject leaves or arrives with this entry. */
bool subject_watch_interrupted(
	const struct node *node, const struct pending *pending, const struct driver_changes *changes);
/* For one changed key: REPORT, SKIP, GAP or WAIT. */
enum watch_verdict subject_watch_judge(
	struct node *node, struct hosted *hosted, const struct driver_changes *changes, struct bytes key);

#endif
