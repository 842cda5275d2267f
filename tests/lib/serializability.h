/* Checks histories of multi-key transactions, as their clients saw them. Shared by the simulator and the cluster tests.
 *
 * List-append histories follow Elle (Kingsbury and Alvaro, VLDB 2020). Each key holds a list and each appended element
 * is unique, so the longest read of a key gives the order of its writes. That yields Adya's dependency graph; with
 * real-time edges added, the history is strictly serializable if the graph has no cycle. The check takes O(n log n).
 *
 * Times are from any one clock, and equal times overlap. */
#ifndef DOMICILE_TESTS_SERIALIZABILITY_H
#define DOMICILE_TESTS_SERIALIZABILITY_H

#include <stddef.h>
#include <stdint.h>

enum list_op_kind {
	LIST_READ = 1, /* Saw `list` before any of the transaction's own appends. */
	LIST_APPEND,
	LIST_CONFLICT, /* Was told that the key no longer holds the first `length` elements alone. */
};
struct list_op {
	uint8_t kind;
	uint32_t key;	  /* Keys and elements index arrays, so keep them small. */
	uint32_t element; /* APPEND: unique in the history. */
	uint32_t length;
	const uint32_t *list;
	uint64_t version; /* READ: the key's version; 0 if absent or not known. */
};

enum list_outcome {
	LIST_COMMITTED = 1,
	LIST_ABORTED, /* Its appends must never be read. Its reads are ignored. */
	LIST_UNKNOWN, /* Counts as committed, at any time after `invoked`, if one of its appends is read. */
};
struct list_txn {
	uint8_t outcome;
	uint32_t client; /* For reports only. */
	uint64_t invoked, returned;
	uint64_t version; /* The commit version; 0 if not known. */
	uint32_t op_count;
	const struct list_op *ops;
};

enum anomaly {
	ANOMALY_NONE,
	ANOMALY_GARBAGE,	/* A read has an element that nobody appended to that key. */
	ANOMALY_DUPLICATE,	/* An append took effect twice. */
	ANOMALY_G1A,		/* A read has an aborted append. */
	ANOMALY_G1B,		/* A read has only some of one transaction's appends to the key. */
	ANOMALY_LOST_UPDATE,	/* Two transactions read the same list, and both appended to it. */
	ANOMALY_DIVERGED,	/* Of two reads of a key, neither is a prefix of the other. */
	ANOMALY_FALSE_CONFLICT, /* A conflict was reported for a key that did not change. */
	ANOMALY_G0,		/* A cycle of ww edges. */
	ANOMALY_G1C,		/* A cycle of ww and wr edges. */
	ANOMALY_G_SINGLE,	/* A cycle with one rw edge, such as read skew. */
	ANOMALY_G2,		/* A cycle with several rw edges, such as write skew. */
	ANOMALY_REAL_TIME,	/* Serializable, but not in real-time order, such as a stale read. */
	ANOMALY_VERSION,	/* A transaction's writes differ in version, or a key's version did not increase. */
	ANOMALY_WRONG_TOTAL,	/* Bank: the balances of one read do not sum to the total. */
	ANOMALY_OVERDRAFT,	/* Bank: a balance is negative. */
};

enum { ANOMALY_WITNESSES_MAX = 16 };
struct anomaly_report {
	enum anomaly anomaly;
	size_t witnesses[ANOMALY_WITNESSES_MAX]; /* Positions in the history; for a cycle, in its order. */
	unsigned witness_count;
	char text[320];
};

enum anomaly list_history_check(const struct list_txn *txns, size_t count, struct anomaly_report *report);

/* `balances` has one row of `accounts` numbers for each of the `reads` consistent reads. */
enum anomaly bank_history_check(
	const int64_t *balances, size_t reads, size_t accounts, int64_t total, struct anomaly_report *report);

#endif
