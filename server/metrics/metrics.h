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
	X(BUILD, "build", INFO, "", "version", "Which build this is; always 1")                                        \
	X(UPTIME, "uptime_seconds", GAUGE, "seconds", "", "Since the process started")                                 \
	X(MAP_EPOCH, "map_epoch", GAUGE, "", "", "Of the cluster map in force here; 0: no cluster yet")                \
	X(CONDITION, "node_condition", GAUGE, "", "condition",                                                         \
		"1 while the condition is active. condition: recovering, diverged, clock_skew, disk_full, "            \
		"disk_slow, log_blocked, connection_limit, trace_export")                                              \
	X(OP, "op_duration_seconds", HISTOGRAM, "seconds", "op, read, path, result",                                   \
		"From a client's request to this node's answer. path: local (it leads, or holds a "                    \
		"lease), held (likewise, behind a write of the key), origin (another one leads), "                     \
		"readindex (the leader was asked)")                                                                    \
	X(OP_RATIO, "op_floor_ratio", HISTOGRAM, "", "op",                                                             \
		"The same as a multiple of what the distances between the copies allow; of clients in "                \
		"this region, where that is a millisecond or more")                                                    \
	X(STALENESS, "read_staleness_seconds", HISTOGRAM, "seconds", "policy",                                         \
		"How old the state was, at most, that reads were answered from which may be old")                      \
	X(HOLD, "read_hold_seconds", HISTOGRAM, "seconds", "",                                                         \
		"How long strong reads waited for a write of their key that was not settled")                          \
	X(RTT, "peer_rtt_seconds", GAUGE, "seconds", "peer_region", "The least round trip to a node of the region")    \
	X(RTT_EXPECTED, "peer_rtt_expected_seconds", GAUGE, "seconds", "peer_region",                                  \
		"What light in fibre takes between the two regions' coordinates, there and back")                      \
	X(PEER_NODES, "peer_nodes", GAUGE, "", "peer_region", "Other nodes of the region in the map")                  \
	X(PEER_CONNECTED, "peer_connected", GAUGE, "", "peer_region", "Of them, to how many there is a connection")    \
	X(PEER_BYTES, "peer_bytes", COUNTER, "", "peer_region, direction",                                             \
		"Of messages between nodes, compressed where they are. direction: out, in")                            \
	X(REPLICAS, "replicas", GAUGE, "", "role", "That are here, meta's included")                                   \
	X(LEADER_CHANGES, "group_leader_changes", COUNTER, "", "",                                                     \
		"How often a replica here got another leader, the first one included")                                 \
	X(LEADERLESS, "group_leaderless", GAUGE, "", "", "Replicas here that know of no leader that is heard")         \
	X(UNDER_COPIED, "group_under_copied", GAUGE, "", "policy",                                                     \
		"Shards led here with fewer copies on nodes that are heard than the policy wants")                     \
	X(LEASE_HELD, "lease_held", GAUGE, "", "kind", "Groups for which a lease runs here. kind: lead, read")         \
	X(LEASE_EXPIRED, "lease_expired", COUNTER, "", "",                                                             \
		"How often the support between this node and another lapsed, on which leases hang")                    \
	X(DRIFT, "clock_drift_ratio", GAUGE, "", "peer_region",                                                        \
		"How much faster than ours a clock there runs: the one that differs most, of those heard "             \
		"for 20 s. Leases hold from -0.01 to 0.01")                                                            \
	X(FSYNC, "journal_fsync_seconds", HISTOGRAM, "seconds", "", "One write of the journal, made durable")          \
	X(JOURNAL_BYTES, "journal_bytes", GAUGE, "bytes", "", "On disk")                                               \
	X(JOURNAL_RECORDS, "journal_records", COUNTER, "", "", "Written to the journal")                               \
	X(JOURNAL_FULL, "journal_full", GAUGE, "", "", "1: the disk is full, and writes are refused")                  \
	X(ENGINE_CACHE, "engine_cache_bytes", GAUGE, "bytes", "", "Blocks of all shards in memory")                    \
	X(ENGINE_MEMTABLES, "engine_memtable_bytes", GAUGE, "bytes", "",                                               \
		"Written to shards and not yet to their files")                                                        \
	X(ENGINE_SIZE, "engine_size_bytes", GAUGE, "bytes", "policy", "Data of the policy's shards here")              \
	X(QUEUE, "queue_bytes", GAUGE, "bytes", "class",                                                               \
		"That wait. class: requests (not answered), clients (answers not taken, frames not "                   \
		"whole), peers")                                                                                       \
	X(CONNECTIONS, "connections", GAUGE, "", "class", "class: clients (and nodes that dial this one), http")       \
	X(BUSY, "busy", COUNTER, "", "reason",                                                                         \
		"Requests that were to come again. reason: requests, memory, bytes (in flight), "                      \
		"behind (this node has not heard of a map or a session's writes), moving (the keys), "                 \
		"group (the shard took no more)")                                                                      \
	X(REFUSED, "residency_refused", COUNTER, "", "layer",                                                          \
		"What a rule about places kept from happening, as it is meant to")                                     \
	X(VIOLATION, "residency_violation", COUNTER, "", "layer",                                                      \
		"What was found where no rule allows it. Must stay 0")                                                 \
	X(ERASE_PENDING, "erase_pending", GAUGE, "", "policy",                                                         \
		"Replicas that left, and may still have bytes on this disk")                                           \
	X(ERASE_BYTES, "erase_pending_bytes", GAUGE, "bytes", "policy",                                                \
		"What replicas that are to be erased held when they left, if that was since this node's start")        \
	X(ERASE_OLDEST, "erase_oldest_seconds", GAUGE, "seconds", "", "Since the first of them left")                  \
	X(ERASE_LATE, "erase_late", GAUGE, "", "",                                                                     \
		"Replicas with bytes on this disk for longer than their policy's erase_within")                        \
	X(ERASED, "erase_finished", COUNTER, "", "", "Replicas that left and are known to be gone from the disk")      \
	X(LEDGER_RECORDS, "ledger_records", GAUGE, "", "", "Durable in this node's ledger")                            \
	X(LEDGER_HEAD, "ledger_head_age_seconds", GAUGE, "seconds", "",                                                \
		"Since the head that meta keeps, if records came after it; else 0")                                    \
	X(CERTIFICATE, "cert_not_after_timestamp_seconds", GAUGE, "seconds", "role",                                   \
		"When this node's certificate ends, or its authority's if that is sooner")                             \
	X(HTTP, "http_answers", COUNTER, "", "class", "By HTTP. class: 2xx (and 3xx), 4xx, 5xx")                       \
	X(REDIS, "redis_commands", COUNTER, "", "",                                                                    \
		"By the Redis protocol; several may be one operation of the store")                                    \
	X(SPANS, "trace_spans", COUNTER, "", "state",                                                                  \
		"Requests that were traced. state: kept, lost (too many in a second, or the "                          \
		"collector took none)")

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
