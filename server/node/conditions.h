/* Node conditions: abnormal states that an operator should know about. The code that detects a state raises and clears
 * it here; the log, the node status and the metrics report it. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_CONDITIONS_H
#define DOMICILE_SERVER_NODE_CONDITIONS_H

#include <stdbool.h>

struct metrics;
struct node;
struct json_writer;

enum node_condition {
	CONDITION_RECOVERING,	    /* Lost part of its disk state; does not vote until it has caught up. */
	CONDITION_DIVERGED,	    /* A replica holds committed entries that conflict with the leader's. */
	CONDITION_CLOCK_SKEW,	    /* The clock's offset or rate disagrees with the majority. */
	CONDITION_DISK_FULL,	    /* The journal has no room for writes. */
	CONDITION_DISK_SLOW,	    /* Journal syncs are too slow for a leader. */
	CONDITION_LOG_BLOCKED,	    /* Log lines are dropped because stderr does not accept them. */
	CONDITION_CONNECTION_LIMIT, /* The node has reached its connection limit. */
	CONDITION_TRACE_EXPORT,	    /* Spans do not reach the trace collector. */
	CONDITION_BACKUP_TARGET,    /* A shard led here cannot write to a backup target. */
	CONDITION_MAP_REJECTED,	    /* The newest map that it received failed verification. */
	CONDITION_KEY_LOCKED, /* An outer key is refused or long unreachable, so its policies are not served here. */
	CONDITION_KEY_UNREACHABLE, /* The key service does not answer; keys are served from memory. */
	CONDITION_KEY_UNUSED,	   /* `encryption.policies` names a policy that the cluster lacks. */
	CONDITION_REWRITE_OVERDUE, /* Files are plain or under an older key after `encryption.rewrite_within`. */
	CONDITION_BBR_UNAVAILABLE, /* A long link loses packets, and the kernel refuses BBR. */
	CONDITION_DISK_FAILING,	   /* The disk has been damaged repeatedly. */
	CONDITION_LINK_FULL,	   /* Messages wait because the link to a peer delivers no more. */
	CONDITION_OVERLOADED,	   /* A policy's writes arrive faster than they commit. */
	CONDITION_LINK_BROKEN, /* A leader here has recently stepped down, because its entries reached no follower. */
	CONDITION_COUNT,
};

enum { CONDITION_DETAIL_MAX = 256 }; /* Bytes, including the NUL. Longer details are truncated. */

struct node_conditions {
	bool active[CONDITION_COUNT];
	char detail[CONDITION_COUNT][CONDITION_DETAIL_MAX]; /* Printable ASCII; valid while the condition is active. */
};

/* Raises the condition, or clears it if `detail` is NULL. The detail is copied; it leaves the region, so it must not
 * contain keys or values. Raising and clearing are logged; a new detail for an active condition is not. */
void node_condition_set(struct node *node, enum node_condition condition, const char *detail);
bool node_condition_active(const struct node *node, enum node_condition condition);

/* Appends the "conditions" member of the node status. `truncation` is the detail of "status_truncated", which belongs
 * to this status alone; NULL if the status is whole. */
void node_conditions_json(const struct node *node, const char *truncation, struct json_writer *json);
void node_conditions_metrics(const struct node *node, struct metrics *metrics);

#endif
