/* Shared by txn_workload.c, which chooses calls, and txn_history.c, which records and checks them. */
#ifndef DOMICILE_TESTS_TXN_WORKLOAD_INTERNAL_H
#define DOMICILE_TESTS_TXN_WORKLOAD_INTERNAL_H

#include "base/prng.h"
#include "tests/lib/linearizability.h"
#include "tests/lib/serializability.h"
#include "tests/lib/txn_workload.h"

enum {
	FIRST_ACCOUNT = WORKLOAD_LISTS,
	FIRST_REGISTER = FIRST_ACCOUNT + WORKLOAD_ACCOUNTS,
	FIRST_COUNTER = FIRST_REGISTER + WORKLOAD_REGISTERS,
	FIRST_TABLE = FIRST_COUNTER + WORKLOAD_COUNTERS,
};
/* Each generation of counters takes this many additions. They use every other bit, so one that is applied twice shows.
 */
enum { ADDITIONS_MAX = 31 };

static inline bool slot_is_list(unsigned slot)
{
	return slot < FIRST_ACCOUNT || slot >= FIRST_TABLE;
}

static inline bool slot_is_counter(unsigned slot)
{
	return slot >= FIRST_COUNTER && slot < FIRST_TABLE;
}

/* An addition to several counters, or a read of several. */
struct counter_call {
	uint32_t generation;
	bool uses[WORKLOAD_COUNTERS];
	uint64_t invoked, returned; /* A backup has UINT64_MAX as `returned`. */
	uint64_t amount;	    /* 0 for a read. */
	struct workload_result result;
	uint64_t values[WORKLOAD_COUNTERS], versions[WORKLOAD_COUNTERS];
};

struct txn_history {
	struct list_txn *txns; /* Each owns its `ops`. */
	size_t txn_count, txn_capacity;
	int64_t *balances; /* WORKLOAD_ACCOUNTS per audit. */
	size_t audit_count, audit_capacity;
	struct history_operation *registers;
	size_t register_count, register_capacity;
	struct counter_call *counter_calls;
	size_t counter_count, counter_capacity;
};

struct workload {
	struct prng prng;
	const char *const *prefixes;
	uint32_t generation;			     /* Of the lists' keys. */
	uint32_t numbers_used;			     /* List elements and register values are 1 to this. */
	struct workload_state known[WORKLOAD_SLOTS]; /* As last read or written by any client. */
	bool lists_stale, accounts_stale;	     /* A conflict has shown that `known` is out of date. */
	bool tables_stale[WORKLOAD_TABLES];
	unsigned counter_percent, table_percent; /* Of the calls. */
	uint32_t additions;			 /* Begun so far. */
	struct txn_history history;
	char failure[400];
};

void txn_history_record(
	struct txn_history *history, const struct workload_call *call, struct workload_result result, uint64_t now);
void txn_history_clear(struct txn_history *history);

#endif
