/* Shared by txn_workload.c, which chooses calls, and txn_history.c, which records and checks them. */
#ifndef DOMICILE_TESTS_TXN_WORKLOAD_INTERNAL_H
#define DOMICILE_TESTS_TXN_WORKLOAD_INTERNAL_H

#include "base/prng.h"
#include "tests/lib/linearizability.h"
#include "tests/lib/serializability.h"
#include "tests/lib/txn_workload.h"

enum { FIRST_ACCOUNT = WORKLOAD_LISTS, FIRST_REGISTER = FIRST_ACCOUNT + WORKLOAD_ACCOUNTS };

struct txn_history {
	struct list_txn *txns; /* Each owns its `ops`. */
	size_t txn_count, txn_capacity;
	int64_t *balances; /* WORKLOAD_ACCOUNTS per audit. */
	size_t audit_count, audit_capacity;
	struct history_operation *registers;
	size_t register_count, register_capacity;
};

struct workload {
	struct prng prng;
	const char *const *prefixes;
	uint32_t generation;			     /* Of the lists' keys. */
	uint32_t numbers_used;			     /* List elements and register values are 1 to this. */
	struct workload_state known[WORKLOAD_SLOTS]; /* As last read or written by any client. */
	bool lists_stale, accounts_stale;	     /* A conflict has shown that `known` is out of date. */
	struct txn_history history;
	char failure[400];
};

void txn_history_record(
	struct txn_history *history, const struct workload_call *call, struct workload_result result, uint64_t now);
void txn_history_clear(struct txn_history *history);

#endif
