/* Summarizes a replica's transaction state, so that checkers.c can compare replicas at the same applied index. */
#ifndef DOMICILE_TESTS_SIM_TXN_STATE_H
#define DOMICILE_TESTS_SIM_TXN_STATE_H

#include <stdint.h>

struct driver;

/* Covers the replicated fields of records, pieces, locks and admission, in any order. 0 if there is no such state. */
uint64_t txn_state_digest(const struct driver *driver);

#endif
