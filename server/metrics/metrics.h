/* server/metrics.h: the node's numbers as text that Prometheus reads, in its own format 0.0.4 and as OpenMetrics 1.0.
 *
 * One table has all families: it makes the text and docs/metrics.md. Labels are regions, policies and words of ours:
 * never a key, a client or a shard, so the number of series is bounded by the configuration (at most 3,000 with 20
 * policies and 10 regions; a test counts them). Where there are more than METRICS_POLICIES_MAX policies the rest are
 * one, "others". */
#ifndef DOMICILE_SERVER_METRICS_H
#define DOMICILE_SERVER_METRICS_H

#include <stdbool.h>
#include <stddef.h>

#include "base/text.h"
#include "server/metrics/histogram.h"

enum { METRICS_POLICIES_MAX = 32 };

enum metric_kind { METRIC_GAUGE, METRIC_COUNTER, METRIC_HISTOGRAM, METRIC_INFO };
/* id, name (without prefix and _total), kind, unit, labels, what it is */
#define METRICS_LIST(X)                                                                                                \
	X(BUILD, "build", INFO, "", "version, commit", "Version and source commit of the program; always 1")           \
	X(UPTIME, "uptime_seconds", GAUGE, "seconds", "", "Time since the process started")                            \
	X(LOOP_DELAY, "loop_delay_seconds", HISTOGRAM, "seconds", "",                                                  \
		"How late the event loop ran a 10 ms timer. Requests and lease renewals wait as long")                 \
	X(LOOP_DELAY_MAX, "loop_delay_max_seconds", GAUGE, "seconds", "",                                              \
		"Longest event-loop delay since the process started")                                                  \
	X(REACTOR_REQUESTS, "reactor_requests", COUNTER, "", "reactor result",                                         \
		"Requests that each reactor thread answered or forwarded to the main loop; none with `reactors: 1`")   \
	X(MAP_EPOCH, "map_epoch", GAUGE, "", "",                                                                       \
		"Epoch of this node's cluster map; 0 until the node belongs to a cluster")                             \
	X(RULES_SEQUENCE, "rules_sequence", GAUGE, "", "",                                                             \
		"Sequence of the signed rules that this node has verified; 0 if signatures are off")                   \
	X(MAPS_REJECTED, "maps_rejected", COUNTER, "", "reason",                                                       \
		"Verifications of a cluster map that failed. reason: unsigned, forged, signer, rollback, placement, "  \
		"consent")                                                                                             \
	X(PROPOSALS, "proposals_waiting", GAUGE, "", "", "Changes of the rules that wait for an owner's approval")     \
	X(PROPOSAL_AGE, "proposal_oldest_seconds", GAUGE, "seconds", "",                                               \
		"Age of the oldest of those proposals; 0 if there is none")                                            \
	X(MAP_SENT, "map_sent_bytes", COUNTER, "bytes", "form",                                                        \
		"Bytes of cluster map sent to clients and peers, before compression. form: full, delta")               \
	X(CONDITION, "node_condition", GAUGE, "", "condition",                                                         \
		"1 while the condition is active. condition: recovering, diverged, clock_skew, disk_full, "            \
		"disk_slow, log_blocked, connection_limit, trace_export, backup_target, map_rejected, "                \
		"key_locked, key_unreachable, key_unused, rewrite_overdue, bbr_unavailable, disk_failing, link_full, " \
		"overloaded, link_broken")                                                                             \
	X(DAMAGE_FOUND, "damage_found", COUNTER, "", "part, cause",                                                    \
		"Damage that this node has found in its data directory. part: replica, journal, ledger, access_log, "  \
		"file. cause: corrupt, unreadable, write_failed, mismatch (the rows differ from the other copies)")    \
	X(DAMAGE_UNACKNOWLEDGED, "damage_unacknowledged", GAUGE, "", "",                                               \
		"Records of damage, repaired or not, that await `domctl node acknowledge`")                            \
	X(OP, "op_duration_seconds", HISTOGRAM, "seconds", "op, read, path, result",                                   \
		"Request latency at this node. path: local (leader or lease holder), held (local, after waiting for "  \
		"a write to the key), origin (forwarded to the leader), readindex (confirmed with the leader)")        \
	X(OP_RATIO, "op_floor_ratio", HISTOGRAM, "", "op",                                                             \
		"Request latency as a multiple of the minimum that the distances between replicas allow. Covers "      \
		"clients in this region when that minimum is at least 1 ms")                                           \
	X(STALENESS, "read_staleness_seconds", HISTOGRAM, "seconds", "policy",                                         \
		"Upper bound on the age of the data returned by reads that allow staleness")                           \
	X(HOLD, "read_hold_seconds", HISTOGRAM, "seconds", "",                                                         \
		"Time that strong reads waited for an in-flight write to the same key")                                \
	X(RTT, "peer_rtt_seconds", GAUGE, "seconds", "peer_region",                                                    \
		"Lowest round-trip time to any node in the region")                                                    \
	X(RTT_EXPECTED, "peer_rtt_expected_seconds", GAUGE, "seconds", "peer_region",                                  \
		"Round-trip time of light in fibre between the two regions' coordinates")                              \
	X(PEER_NODES, "peer_nodes", GAUGE, "", "peer_region",                                                          \
		"Nodes in the region according to the cluster map, excluding this one")                                \
	X(PEER_CONNECTED, "peer_connected", GAUGE, "", "peer_region",                                                  \
		"Nodes in the region to which this node is connected")                                                 \
	X(PEER_BYTES, "peer_bytes", COUNTER, "", "peer_region, direction",                                             \
		"Bytes exchanged with other nodes, after compression. direction: out, in")                             \
	X(LINK_QUEUED_BYTES, "link_queued_bytes", GAUGE, "bytes", "",                                                  \
		"Bytes of messages that wait for room on a link to another node")                                      \
	X(LINK_FULL_SECONDS, "link_full_seconds", COUNTER, "seconds", "",                                              \
		"Time for which messages have waited for room on a link, summed over the other nodes")                 \
	X(PEER_REDIALS, "peer_redials", COUNTER, "", "",                                                               \
		"Connections to other nodes that were replaced because nothing sent on them was answered")             \
	X(REPLICAS, "replicas", GAUGE, "", "role", "Replicas on this node, including meta")                            \
	X(LEADER_CHANGES, "group_leader_changes", COUNTER, "", "",                                                     \
		"Leader changes seen by replicas on this node, including the first election")                          \
	X(LEADERLESS, "group_leaderless", GAUGE, "", "", "Replicas on this node without a reachable leader")           \
	X(UNDER_COPIED, "group_under_copied", GAUGE, "", "policy",                                                     \
		"Shards led by this node with fewer reachable, caught-up copies than their policy requires")           \
	X(BEHIND, "group_replicas_behind", GAUGE, "", "",                                                              \
		"Voters in groups led by this node that lack entries committed more than 5 s ago")                     \
	X(LEASE_HELD, "lease_held", GAUGE, "", "kind",                                                                 \
		"Raft groups for which this node holds a lease. kind: lead, read")                                     \
	X(LEASE_EXPIRED, "lease_expired", COUNTER, "", "",                                                             \
		"Expirations of the node-to-node liveness support on which leases depend")                             \
	X(DRIFT, "clock_drift_ratio", GAUGE, "", "peer_region",                                                        \
		"Largest difference in clock rate from a node in the region observed for at least 20 s; positive if "  \
		"that node is faster. Leases are safe from -0.01 to 0.01")                                             \
	X(FSYNC, "journal_fsync_seconds", HISTOGRAM, "seconds", "", "Time to write and sync one journal batch")        \
	X(JOURNAL_BYTES, "journal_bytes", GAUGE, "bytes", "", "Size of the journal on disk")                           \
	X(JOURNAL_RECORDS, "journal_records", COUNTER, "", "", "Records written to the journal")                       \
	X(JOURNAL_FULL, "journal_full", GAUGE, "", "", "1 while the journal's disk is full and writes are refused")    \
	X(ENGINE_CACHE, "engine_cache_bytes", GAUGE, "bytes", "", "Memory used by the block cache of all shards")      \
	X(ENGINE_MEMTABLES, "engine_memtable_bytes", GAUGE, "bytes", "",                                               \
		"Memory used by writes not yet flushed to the storage engine's files")                                 \
	X(ENGINE_SIZE, "engine_size_bytes", GAUGE, "bytes", "policy", "Size of the policy's shards on this node")      \
	X(SNAPSHOTS_STARTED, "snapshots_started", COUNTER, "", "direction",                                            \
		"Snapshot transfers started. direction: out, in")                                                      \
	X(SNAPSHOTS_FINISHED, "snapshots_finished", COUNTER, "", "direction", "Snapshot transfers that succeeded")     \
	X(SNAPSHOTS_FAILED, "snapshots_failed", COUNTER, "", "direction",                                              \
		"Snapshot transfers that failed or were aborted")                                                      \
	X(SNAPSHOTS_IN_FLIGHT, "snapshots_in_flight", GAUGE, "", "direction", "Snapshot transfers in progress")        \
	X(SNAPSHOT_BYTES, "snapshot_bytes", COUNTER, "", "direction", "Snapshot data transferred, before compression") \
	X(LOG_RETAINED, "snapshot_log_retained_bytes", GAUGE, "bytes", "",                                             \
		"Log kept for replicas that are receiving a snapshot or catching up after one")                        \
	X(QUEUE, "queue_bytes", GAUGE, "bytes", "class",                                                               \
		"Queued bytes. class: requests (in progress), clients (unsent responses and partial frames), peers")   \
	X(CONNECTIONS, "connections", GAUGE, "", "class",                                                              \
		"Open inbound connections. class: clients (the native port, including other nodes), http, redis")      \
	X(CONNECTIONS_LIMIT, "connections_limit", GAUGE, "", "class",                                                  \
		"Client connections allowed, derived from the file descriptor limit; 0 if the port is disabled")       \
	X(CONNECTIONS_REJECTED, "connections_rejected", COUNTER, "", "class",                                          \
		"Connections refused or closed because of a connection limit")                                         \
	X(LOG_DROPPED, "log_lines_dropped", COUNTER, "", "", "Log lines lost because stderr did not accept them")      \
	X(BUSY, "busy", COUNTER, "", "reason",                                                                         \
		"Requests rejected as busy, to be retried. reason: requests, memory, bytes (in flight), behind (this " \
		"node lacks a newer map or a session's writes), moving (keys are being moved), group (shard "          \
		"backpressure), contention (another node's turn on a hot key), overload (the write could not "         \
		"leave the admission queue in time, or the queue was full)")                                           \
	X(QUEUED_WRITES, "queued_writes", GAUGE, "", "", "Writes that wait in the admission queue, not yet proposed")  \
	X(WRITE_QUEUE_WAIT, "write_queue_wait_seconds", HISTOGRAM, "seconds", "",                                      \
		"Time in the admission queue, of the writes that waited there and were then admitted")                 \
	X(REFUSED, "residency_refused", COUNTER, "", "layer", "Actions refused by a residency rule")                   \
	X(VIOLATION, "residency_violation", COUNTER, "", "layer", "Residency violations detected. Must stay 0")        \
	X(COPY_CHECKS, "copy_checks", COUNTER, "", "result",                                                           \
		"Checks of a shard's copies that this node has led. result: clean, incomplete, replaced, undecided")   \
	X(COPY_CHECK_OVERDUE, "copy_check_overdue_shards", GAUGE, "", "",                                              \
		"Shards led by this node whose copies have not all been checked within `check.interval`")              \
	X(COPY_CHECK_UNDECIDED, "copy_check_undecided_shards", GAUGE, "", "",                                          \
		"Shards led by this node whose copies differ and have no majority")                                    \
	X(ERASE_PENDING, "erase_pending", GAUGE, "", "policy",                                                         \
		"Removed replicas whose data may still be on this node's disk")                                        \
	X(ERASE_DELETIONS, "erase_deletions_pending", GAUGE, "", "",                                                   \
		"Replicas whose files may still hold deleted or expired keys")                                         \
	X(ERASE_REQUESTS, "erase_requests_pending", GAUGE, "", "", "Replicas with an unfinished erasure on demand")    \
	X(ERASE_BYTES, "erase_pending_bytes", GAUGE, "bytes", "policy",                                                \
		"Size at removal of the replicas awaiting erasure; covers removals since this process started")        \
	X(ERASE_OLDEST, "erase_oldest_seconds", GAUGE, "seconds", "", "Age of the oldest pending erasure")             \
	X(ERASE_LATE, "erase_late", GAUGE, "", "",                                                                     \
		"Replicas whose deleted data has stayed on disk for longer than their policy's erase_within")          \
	X(ERASED, "erase_finished", COUNTER, "", "", "Removed replicas whose erasure from disk has been verified")     \
	X(LEDGER_RECORDS, "ledger_records", GAUGE, "", "", "Durable records in this node's ledger")                    \
	X(LEDGER_HEAD, "ledger_head_age_seconds", GAUGE, "seconds", "",                                                \
		"Age of the signed ledger head stored in meta if newer records exist, otherwise 0")                    \
	X(ACCESS_LOG_RECORDS, "access_log_records", COUNTER, "", "", "Accesses that this node has recorded")           \
	X(ACCESS_LOG_BUSY, "access_log_busy", COUNTER, "", "",                                                         \
		"Requests answered BUSY because an access log could not take records")                                 \
	X(ACCESS_LOG_DROPPED, "access_log_dropped", COUNTER, "", "",                                                   \
		"Access records that were dropped; the log shows each such period as a gap")                           \
	X(ACCESS_LOG_SIZE, "access_log_bytes", GAUGE, "bytes", "", "Size of the access logs on this node")             \
	X(AUTOPILOT_PAUSED, "autopilot_paused", GAUGE, "", "", "1 while an operator has paused the autopilot")         \
	X(AUTOPILOT_HOLDING, "autopilot_holding", GAUGE, "", "",                                                       \
		"1 while the autopilot holds back because many nodes are unreachable")                                 \
	X(AUTOPILOT_DEAD, "autopilot_dead_nodes", GAUGE, "", "", "Nodes that the cluster map marks dead")              \
	X(AUTOPILOT_WAITING, "autopilot_waiting_shards", GAUGE, "", "",                                                \
		"Shards with a replica on a dead node and no replacement under way")                                   \
	X(AUTOPILOT_DECISIONS, "autopilot_decisions", COUNTER, "", "kind",                                             \
		"Decisions that this node proposed as meta's leader")                                                  \
	X(BACKUP_AGE, "backup_age_seconds", GAUGE, "seconds", "policy",                                                \
		"Age of the latest backup in a compliant target, or else of the policy's rules; 0 if it needs none")   \
	X(BACKUP_INTERVAL, "backup_interval_seconds", GAUGE, "seconds", "policy",                                      \
		"Interval of the shortest backup schedule that covers the policy; 0 if none does")                     \
	X(BACKUP_FAILURES, "backup_failures", GAUGE, "", "policy",                                                     \
		"Failed backups since the last successful one in the same target")                                     \
	X(BACKUP_GAP, "backup_archive_gap", GAUGE, "", "policy",                                                       \
		"1 from a gap in the archived changes until the next full backup")                                     \
	X(BACKUP_LAG, "backup_archive_lag_seconds", GAUGE, "seconds", "policy",                                        \
		"Age of the oldest change that is not archived yet, over the shards that this node leads")             \
	X(SUBJECT_JOBS_QUEUED, "subject_jobs_queued", COUNTER, "", "",                                                 \
		"Requests to move or erase a subject that shards led here have logged")                                \
	X(SUBJECT_JOBS_FINISHED, "subject_jobs_finished", COUNTER, "", "", "Subject jobs that this node finished")     \
	X(SUBJECT_JOBS_RETRIED, "subject_jobs_retried", COUNTER, "", "",                                               \
		"Times that a subject job failed or was restarted on this node")                                       \
	X(SUBJECT_JOBS_RUNNING, "subject_jobs_running", GAUGE, "", "", "Subject jobs that this node is working on")    \
	X(HELD_SUBJECTS, "held_subjects", GAUGE, "", "policy",                                                         \
		"Subjects under a legal hold in the shards that this node leads")                                      \
	X(DEFERRED_ERASURES, "deferred_erasures", GAUGE, "", "policy",                                                 \
		"Erasures that holds have deferred in the shards that this node leads")                                \
	X(UPLOADS_COLLECTED, "uploads_collected", COUNTER, "", "reason",                                               \
		"Uploads of large values whose chunks this node began to delete. reason: abandoned (never "            \
		"committed), replaced (overwritten, deleted or expired), erased")                                      \
	X(ACCESS_ENABLED, "access_enabled", GAUGE, "", "", "1 while this node enforces access control")                \
	X(ACCESS_EPOCH, "access_epoch", GAUGE, "", "",                                                                 \
		"Map epoch of the latest change of rights that this node has; 0 if there was none")                    \
	X(ACCESS_GRANTS, "access_grants", GAUGE, "", "", "Grants in the access table")                                 \
	X(ACCESS_WOULD_DENY, "access_would_deny", COUNTER, "", "missing",                                              \
		"Requests that were served only because access control is off. Counted from the first grant")          \
	X(ACCESS_DENIED, "access_denied", COUNTER, "", "missing",                                                      \
		"Requests refused by access control. missing: read, write, home, erase, hold, list, role")             \
	X(TXN_PIECES, "txn_pieces", COUNTER, "", "result",                                                             \
		"Pieces of cross-shard transactions answered by this node. result: prepared, conflict, aborted, "      \
		"read_lock")                                                                                           \
	X(TXN_RECOVERIES, "txn_recoveries", COUNTER, "", "outcome",                                                    \
		"Transactions that a shard led here finished for a stalled client. outcome: committed, aborted")       \
	X(TXN_LOCK_TIMEOUTS, "txn_lock_timeouts", COUNTER, "", "",                                                     \
		"Requests answered busy after waiting 1 s for a transaction's lock")                                   \
	X(TXN_HELD, "txn_held", GAUGE, "", "kind",                                                                     \
		"Unresolved pieces, and records of outcomes, in this node's replicas. kind: piece, commit, abort")     \
	X(TXN_MEMORY, "txn_memory_bytes", GAUGE, "bytes", "kind",                                                      \
		"Memory for cross-shard transactions. kind: used, limit. Above half the limit, large ones take turns") \
	X(TXN_OLDEST_LOCK, "txn_oldest_lock_seconds", GAUGE, "seconds", "",                                            \
		"Age of the oldest transaction lock in this node's replicas; 0 if there is none")                      \
	X(FEED_BACKLOG, "feed_backlog_bytes", GAUGE, "bytes", "feed",                                                  \
		"Unacknowledged changes in the shards that this node leads")                                           \
	X(FEED_LAG, "feed_lag_seconds", GAUGE, "seconds", "feed",                                                      \
		"Age of the oldest of those changes; 0 if there is none")                                              \
	X(FEED_RETENTION, "feed_retention_ratio", GAUGE, "ratio", "feed",                                              \
		"Highest share of its size or age limit that one of those shards uses. Above 1 the feed is lost")      \
	X(FEED_LOST, "feed_lost_shards", GAUGE, "", "feed",                                                            \
		"Shards led by this node that have dropped unacknowledged changes")                                    \
	X(FEED_EVENTS, "feed_events", COUNTER, "", "", "Events sent to the consumers of feeds, including repeats")     \
	X(ENCRYPTION_STATE, "encryption_state", GAUGE, "", "state",                                                    \
		"Always 1. state: off, waiting (for an upgrade or a policy's key), on")                                \
	X(ENCRYPTION_BYTES, "encryption_bytes", GAUGE, "bytes", "key",                                                 \
		"Stored data by the key that protects it; none without `encryption.key`. key: active, older, plain")   \
	X(ENCRYPTION_KEY_AGE, "encryption_key_age_seconds", GAUGE, "seconds", "",                                      \
		"Age of the oldest active data key; 0 if there is none")                                               \
	X(KEY_SERVICE_FAILURES, "key_service_failures", COUNTER, "", "reason",                                         \
		"Failed calls to the key service. reason: refused, unreachable")                                       \
	X(RATE_LIMITED, "rate_limited", COUNTER, "", "port",                                                           \
		"Requests refused because their principal exceeded its rate limit. port: native, redis, http")         \
	X(CERTIFICATE, "cert_not_after_timestamp_seconds", GAUGE, "seconds", "role",                                   \
		"Expiry time of a certificate. role: node (or its CA, if earlier), http, redis")                       \
	X(HTTP, "http_answers", COUNTER, "", "class", "HTTP responses. class: 2xx (includes 3xx), 4xx, 5xx")           \
	X(REDIS, "redis_commands", COUNTER, "", "",                                                                    \
		"Redis commands received; several may be combined into one store operation")                           \
	X(REDIS_ERRORS, "redis_errors", COUNTER, "", "code",                                                           \
		"Redis error replies. code: the first word, such as ERR, BUSY or RESIDENCY, or other")                 \
	X(SCRIPT_RUNS, "redis_script_runs", COUNTER, "", "result",                                                     \
		"Runs of Lua scripts. result: ok, error, invalid, restarted, time_limit, memory_limit, size_limit, "   \
		"killed, crashed, no_worker")                                                                          \
	X(SCRIPT_REPEATS, "redis_script_repeats", COUNTER, "", "",                                                     \
		"Runs that repeated a script, after a conflict or to read an undeclared key")                          \
	X(SCRIPT_TIME, "redis_script_run_seconds", COUNTER, "seconds", "", "Time spent running Lua scripts")           \
	X(SCRIPT_WORKERS, "redis_script_workers", GAUGE, "", "", "Lua worker processes")                               \
	X(SCRIPT_WORKER_STARTS, "redis_script_worker_starts", COUNTER, "", "", "Lua worker processes started")         \
	X(SCRIPT_CACHE, "redis_script_cache_bytes", GAUGE, "bytes", "", "Source text in the script cache")             \
	X(REDIS_UNKNOWN, "redis_unknown_commands", COUNTER, "", "family",                                              \
		"Unsupported Redis commands. family: hash, list, set, sorted_set, stream, pubsub, geo, "               \
		"hyperloglog, bitmap, other")                                                                          \
	X(SPANS, "trace_spans", COUNTER, "", "state",                                                                  \
		"Trace spans. state: kept, lost (rate limit exceeded or export failed)")

enum metric {
#define X(id, name, kind, unit, labels, what) METRIC_##id,
	METRICS_LIST(X)
#undef X
		METRICS
};

struct metrics { /* what is being written */
	struct text text;
	bool open; /* OpenMetrics */
	enum metric metric;
	uint32_t series;
};
void metrics_init(struct metrics *metrics, char *data, size_t capacity, bool open);
/* Its samples follow, all of them before another family's. */
void metrics_family(struct metrics *metrics, enum metric metric);
/* Labels are pairs of name and value, ended with a NULL. */
void metrics_add(struct metrics *metrics, double value, ...) __attribute__((sentinel));
void metrics_histogram(struct metrics *metrics, const struct histogram *histogram,
	const struct histogram_bounds *bounds, ...) __attribute__((sentinel));
void metrics_end(struct metrics *metrics);

void metrics_document(struct text *text); /* docs/metrics.md */

#endif
