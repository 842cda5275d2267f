/* The transaction workload of the simulator and the cluster tests. It chooses calls, records their results and checks
 * the history; the caller only executes the calls. Not thread-safe.
 *
 *   Lists      are appended to under expectations, and checked for strict serializability.
 *   Accounts   hold a constant total. An empty account is deleted, so keys come and go.
 *   Registers  are written blindly, inside and outside transactions, and checked for linearizability.
 *   Counters   get additions that each set a bit of their own, so a value shows which ones it includes. Level 5.
 *   Tables     are lists with a key for each element. They are read and expected as ranges, so a phantom shows as an
 *              anomaly of the lists. Level 5.
 *
 * All clients share what any of them has last seen, so a commit often expects a version that was acknowledged only a
 * moment ago. Every key, and every value but a counter's, contains WORKLOAD_CANARY and the key's slot in two digits. */
#ifndef DOMICILE_TESTS_TXN_WORKLOAD_H
#define DOMICILE_TESTS_TXN_WORKLOAD_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/bytes.h"

#define WORKLOAD_CANARY "TXN-CANARY-"

enum {
	WORKLOAD_LISTS = 6, /* Slots are numbered in this order. */
	WORKLOAD_ACCOUNTS = 5,
	WORKLOAD_REGISTERS = 3,
	WORKLOAD_COUNTERS = 3,
	WORKLOAD_TABLES = 2,
	WORKLOAD_SLOTS = WORKLOAD_LISTS + WORKLOAD_ACCOUNTS + WORKLOAD_REGISTERS + WORKLOAD_COUNTERS + WORKLOAD_TABLES,
	WORKLOAD_TOTAL = 12,
	WORKLOAD_KEYS_MAX = WORKLOAD_LISTS + WORKLOAD_TABLES, /* Per call. */
	WORKLOAD_LIST_MAX = 24, /* When a list is full, all lists start again under new keys. */
	WORKLOAD_KEY_SIZE = 96,
	WORKLOAD_VALUE_SIZE = 16 + 11 * WORKLOAD_LIST_MAX,
};

enum workload_action {
	WORKLOAD_ANY,
	WORKLOAD_APPEND,
	WORKLOAD_APPEND_ONE,
	WORKLOAD_READ_LISTS,
	WORKLOAD_READ_ONE,
	WORKLOAD_TRANSFER,
	WORKLOAD_DEAL, /* Overwrites all accounts without expectations. One must succeed before any other call. */
	WORKLOAD_AUDIT,
	WORKLOAD_TOUCH, /* Rewrites one balance unchanged. */
	WORKLOAD_WRITE_REGISTER,
	WORKLOAD_ADD,
	WORKLOAD_READ_COUNTERS,
	WORKLOAD_INSERT, /* Expects tables, and may write nothing. */
	WORKLOAD_READ_TABLE,
};

enum workload_operation {
	WORKLOAD_GET,
	WORKLOAD_SCAN, /* With the key as the prefix, which matches no other key but a table's rows. */
	WORKLOAD_GET_MANY,
	WORKLOAD_PUT,
	WORKLOAD_CAS,
	WORKLOAD_DELETE,
	WORKLOAD_COMMIT,
};

enum workload_outcome {
	WORKLOAD_OK,	   /* Includes a read of an absent key. */
	WORKLOAD_CONFLICT, /* Includes an addition that is out of bounds. */
	WORKLOAD_ABSENT,   /* A DELETE found no key. */
	WORKLOAD_FAILED,   /* It certainly had no effect. */
	WORKLOAD_UNKNOWN,
	WORKLOAD_OUTCOMES,
};

/* A list's elements; or the one number of an account or register. Empty if the key is absent. */
struct workload_state {
	uint64_t version;
	uint32_t length, numbers[WORKLOAD_LIST_MAX];
	uint64_t row_versions[WORKLOAD_LIST_MAX]; /* Of a table, whose `version` is that of its last row. */
	uint64_t counter;
};

struct workload_key {
	unsigned slot;
	char name[WORKLOAD_KEY_SIZE];
	bool expects, puts, deletes;
	bool is_table;		      /* `name` is a prefix. A put adds the last row of `after`. */
	int64_t amount, min, max;     /* An addition, unless `amount` is 0. */
	struct workload_state before; /* What is expected, or what was read. */
	struct workload_state after;
	char value[WORKLOAD_VALUE_SIZE];
	char overwritten[WORKLOAD_VALUE_SIZE]; /* Unless empty, a COMMIT puts this before it puts `value`. */
};

struct workload_call {
	enum workload_operation operation;
	unsigned key_count;
	struct workload_key keys[WORKLOAD_KEYS_MAX];
	uint32_t client, generation;
	uint64_t invoked;
};

struct workload_result {
	enum workload_outcome outcome;
	uint64_t version;	   /* Of a successful write. */
	struct bytes conflict_key; /* Of a COMMIT. */
};

struct workload_row {
	char key[WORKLOAD_KEY_SIZE], value[WORKLOAD_VALUE_SIZE];
	uint64_t version;
};

struct workload;
/* Keys start with their slot's prefix, which is borrowed. */
struct workload *workload_new(uint64_t seed, const char *const prefixes[WORKLOAD_SLOTS]);
void workload_free(struct workload *workload);
void workload_use_level_5(struct workload *workload); /* From now on it also chooses calls on counters and tables. */
/* The key of a table's row. */
void workload_row_key(const struct workload_key *table, const struct workload_state *state, uint32_t row,
	char key[WORKLOAD_KEY_SIZE]);

void workload_begin(struct workload *workload, enum workload_action action, uint32_t client, uint64_t now,
	struct workload_call *call);
/* Steps 0, 1, ... together read every key that was ever written. Returns false after the last. */
bool workload_begin_sweep(struct workload *workload, unsigned step, uint64_t now, struct workload_call *call);
/* Reports a key that a read found. Keys that are not reported count as absent. */
void workload_found(
	struct workload *workload, struct workload_call *call, struct bytes key, struct bytes value, uint64_t version);
void workload_end(
	struct workload *workload, const struct workload_call *call, struct workload_result result, uint64_t now);
/* Adds a copy of all keys, such as a restored backup. It must be a consistent state, but may be from any time. */
void workload_add_snapshot(struct workload *workload, const struct workload_row *rows, size_t count);

/* Returns NULL if the history is right, and otherwise why not. Prints the calls involved to `details`, unless NULL. */
const char *workload_check(struct workload *workload, FILE *details);

#endif
