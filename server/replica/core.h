/* What a feature may ask of its replica, beyond what group_driver.h offers to the node. With these it has no need to
 * see struct driver, and so cannot change the core's state. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_CORE_H
#define DOMICILE_SERVER_REPLICA_CORE_H

#include "server/replica/group_driver.h"
#include "server/replica/node_time.h"
#include "server/replica/pool_job.h"
#include "server/replica/queues/waiting.h"

enum {
	KEEP_ENTRIES = 10000,		 /* The most that is kept below the flushed index for slow followers. */
	KEEP_ENTRIES_ALWAYS = 1024,	 /* Kept there even if no follower needs them. */
	JOURNAL_INDEX_BYTES = 240 << 20, /* With a larger index, the journal takes no proposals. */
};

/* Settings, time and failure. */
const struct driver_options *driver_options(const struct driver *driver);
const struct driver_owner *driver_owner(const struct driver *driver);
bool driver_is_meta(const struct driver *driver);
uint64_t driver_now_ns(const struct driver *driver);		    /* The time of its current or last event. */
void driver_set_time(struct driver *driver, struct node_time time); /* For a call from outside its events. */
/* After a failure every call does nothing, so callers need not unwind. The owner is told once. */
void driver_fail(struct driver *driver, enum status status, const char *what);
bool driver_failed(const struct driver *driver);
bool driver_has_started(const struct driver *driver); /* Its log has been recovered. */
/* For an error of the engine: a damaged one is replaced, and anything else fails the replica. */
void driver_engine_failed(struct driver *driver, enum status status, const char *what);

/* The group. */
bool driver_is_raft_leader(const struct driver *driver); /* Unlike driver_leads(), also with a damaged engine. */
uint64_t driver_node_of(const struct driver *driver, uint64_t replica);			 /* 0: unknown. */
bool driver_is_delivering(const struct driver *driver, uint64_t node, uint64_t sent_ns); /* See struct driver_owner. */
void driver_send(struct driver *driver, uint64_t replica, const struct message *message);
void driver_step(struct driver *driver, struct group_event *event, struct node_time time); /* Not within a step. */
/* A follower is receiving a snapshot, applying the log written meanwhile, or not a member by its own log. Reads and
 * writes would wait for long, so they are redirected. */
bool driver_is_catching_up(const struct driver *driver);

/* Proposals and reads. */
enum status driver_room_for_proposal(const struct driver *driver) MUST;		 /* OK, or the refusal. */
struct bytes driver_queued_body(const struct driver *driver, uint32_t position); /* Of a proposal not yet logged. */
/* Queues an encoded command that has been admitted before. Takes over its body, unless it fails. */
enum status driver_requeue(struct driver *driver, const struct entry *entry, const struct proposal *proposal) MUST;
uint64_t driver_version_floor(const struct driver *driver); /* Whatever is proposed now gets a higher version. */
void driver_tell(struct driver *driver, uint64_t token, const struct driver_outcome *outcome);
void driver_proposal_refused(
	struct driver *driver, const struct proposal *proposal, enum status status, uint64_t leader);
void driver_rounds_refuse(struct driver *driver); /* Sends the reads that wait for ReadIndex elsewhere. */

/* The applied state. */
struct applied_totals {
	uint64_t size, count; /* Bytes of bodies, and entries, applied since the replica was opened. */
};
struct applied_totals driver_applied_totals(const struct driver *driver);
uint64_t driver_committed(const struct driver *driver); /* The index up to which entries may be applied. */
uint64_t driver_applied_term(const struct driver *driver);
const struct membership *driver_applied_membership(const struct driver *driver);
struct session_table *driver_sessions(const struct driver *driver); /* NULL for meta and for a witness. */
bool state_key_fenced(const struct driver *driver, struct bytes key);

/* The log. */
struct buffer *driver_encode_command(const struct command *command); /* NULL: no memory. */
/* The entry and a reference to its body, which is NULL if empty. NOT_FOUND: a peer is repairing it. */
enum status driver_log_entry(struct driver *driver, uint64_t index, struct entry *entry, struct buffer **body) MUST;
/* The same, but after a restart it also finds older entries that the journal still holds. BUSY: it is being repaired.
 */
enum status driver_read_applied(struct driver *driver, uint64_t index, struct entry *entry, struct buffer **body) MUST;
/* The highest index, at most `index`, that no feature keeps in the log. */
uint64_t driver_log_limit(const struct driver *driver, uint64_t index);
/* The last flushed entry that nobody waits for, and that is not among the last `kept` flushed ones. */
uint64_t driver_log_unwanted(const struct driver *driver, uint64_t kept);
void driver_log_trim(struct driver *driver, struct node_time time); /* Flushes and trims, if either is due. */
/* Trims up to `flushed`, except for at most `keep` entries that a follower lacks. */
void driver_log_trim_to(struct driver *driver, uint64_t flushed, uint64_t keep, struct node_time time);
void driver_log_drop(struct driver *driver, uint64_t index, struct node_time time); /* Whoever lacks the entries. */

/* Flushes. */
void driver_flush_soon(struct driver *driver); /* Makes one due. */
void driver_flush_when_due(struct driver *driver, struct node_time time);
void driver_flush_settle(struct driver *driver, struct node_time time); /* Takes the result of one that has ended. */
bool driver_flushing(const struct driver *driver);			/* Until that result is taken. */
bool driver_disk_full(const struct driver *driver);			/* The last one found no space. */
void driver_reopen_engine(struct driver *driver); /* Later, because a write has found it stopped by a full disk. */

#endif
