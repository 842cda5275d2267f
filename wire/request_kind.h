/* The operations that a client's request can ask for, one row each. The list makes both the enum and the table, so no
 * operation lacks a row. The client's routing and retries follow the row, and so do the node's size checks, access
 * control, access log and metrics. Pure.
 *
 * To add an operation, append a row here and define its handler (server/node/gateway/request.h); the node does not link
 * without one. A released number keeps its meaning. An older node cannot decode an operation that it does not know, so
 * a new one names its feature level, and the code that sends it asks map_feature() first. */
#ifndef DOMICILE_WIRE_REQUEST_KIND_H
#define DOMICILE_WIRE_REQUEST_KIND_H

#include <stdbool.h>
#include <stdint.h>

/* What a request is about, which decides how it is routed. */
enum request_scope {
	REQUEST_ON_NODE,    /* Any node answers it at once. */
	REQUEST_ON_KEY,	    /* `key` */
	REQUEST_ON_PARTS,   /* The keys of one shard, as the parts of a transaction in `value` (wire/txn.h). */
	REQUEST_ON_PREFIX,  /* The keys of `shard` that start with `key`. */
	REQUEST_ON_SUBJECT, /* The subject that `key` belongs to. */
};

/* What access control demands of the caller. server/node/access/request_rules.c has the exact rules. */
enum request_rights {
	RIGHTS_UNSTATED, /* The request is denied. */
	RIGHTS_NONE,
	RIGHTS_READ_KEY,
	RIGHTS_WRITE_KEY,
	RIGHTS_OF_EACH_PART,
	RIGHTS_READ_PREFIX,
	RIGHTS_READ_SUBJECT,
	RIGHTS_HOME_OF_SUBJECT,
	RIGHTS_UPDATE_KEY,   /* Both read and write. The caller's place must be in read_from too. */
	RIGHTS_OF_HOLD_EDIT, /* The hold right on the subject; to defer an erasure, the right to erase the name. */
};

enum request_trait {
	/* Statuses besides OK that are final answers. The client does not retry them. */
	REQUEST_MAY_MISS = 1 << 0,     /* NOT_FOUND */
	REQUEST_MAY_CONFLICT = 1 << 1, /* CONFLICT */
	REQUEST_MAY_END = 1 << 2,      /* END */
	/* The node answers when it has something to tell. It has no read level, and is not hedged or timed. */
	REQUEST_LONG_POLL = 1 << 3,
	REQUEST_BULK = 1 << 4,	      /* The size of its reply varies too much to predict its latency. */
	REQUEST_LEADER_ONLY = 1 << 5, /* Other replicas neither serve nor forward it. */
	REQUEST_OF_FEED = 1 << 10,    /* It needs the right on the whole prefix, and has no read level. */
};

struct request_info {
	uint8_t scope;	    /* enum request_scope */
	uint8_t rights;	    /* enum request_rights */
	uint8_t command;    /* The enum command_kind that a write proposes; 0 for a read. */
	uint8_t feature;    /* The enum feature that the cluster must have reached, or 0. */
	uint16_t traits;    /* enum request_trait */
	const char *metric; /* Its `op` label in metrics, traces and the slow log; NULL if it has none. */
};

/* Name, number, and the fields of struct request_info. Only wire/request_kind.c evaluates the fields. */
/* clang-format off */
#define OPERATION_LIST(X) \
	X(OPERATION_GET, 1, .scope = REQUEST_ON_KEY, .rights = RIGHTS_READ_KEY, .metric = "get", \
		.traits = REQUEST_MAY_MISS) \
	X(OPERATION_PUT, 2, .scope = REQUEST_ON_KEY, .rights = RIGHTS_WRITE_KEY, .metric = "put", \
		.command = COMMAND_PUT) \
	X(OPERATION_DELETE, 3, .scope = REQUEST_ON_KEY, .rights = RIGHTS_WRITE_KEY, .metric = "delete", \
		.command = COMMAND_DELETE, .traits = REQUEST_MAY_MISS) \
	X(OPERATION_CAS, 4, .scope = REQUEST_ON_KEY, .rights = RIGHTS_WRITE_KEY, .metric = "cas", \
		.command = COMMAND_CAS, .traits = REQUEST_MAY_CONFLICT) \
	X(OPERATION_TXN, 5, .scope = REQUEST_ON_PARTS, .rights = RIGHTS_OF_EACH_PART, .metric = "txn", \
		.command = COMMAND_TXN, .traits = REQUEST_MAY_CONFLICT) \
	X(OPERATION_SCAN, 6, .scope = REQUEST_ON_PREFIX, .rights = RIGHTS_READ_PREFIX, .metric = "scan", \
		.traits = REQUEST_BULK) \
	/* Measures the round trip. */ \
	X(OPERATION_PING, 7, .scope = REQUEST_ON_NODE, .rights = RIGHTS_NONE) \
	/* Asks any replica for the changes after `session_index` in its log. With 0 it answers at once, with the \
	 * present index. OK: rows, and in `index` where to continue. END: the same, but changes are missing. */ \
	X(OPERATION_CHANGES, 8, .scope = REQUEST_ON_PREFIX, .rights = RIGHTS_READ_PREFIX, \
		.traits = REQUEST_LONG_POLL | REQUEST_MAY_END) \
	/* Queues a job for the subject: a move to the policy with ID `version`, or an erasure if that is 0. It is a \
	 * write without a session. CONFLICT: the subject has a different job. A subject binding implies level 2. */ \
	X(OPERATION_SUBJECT_JOB, 9, .scope = REQUEST_ON_SUBJECT, .rights = RIGHTS_HOME_OF_SUBJECT, \
		.command = COMMAND_TXN, .traits = REQUEST_MAY_CONFLICT | REQUEST_LEADER_ONLY) \
	/* A strong read of up to 256 keys of one shard or subject, given as TXN_EXPECT parts. With `limit` 1 the \
	 * values are left out. The reply has one row per key, in order and without the key, all as of `index`; \
	 * with `more`, only the first keys fit. An absent key has version 0, and in `expires_us` a log index after \
	 * which it was not deleted. The reply's version is 1 if the rows are a consistent snapshot, and 0 if a \
	 * transaction overtook the read, so that each row is only as good as a GET. It is counted as one GET. */ \
	X(OPERATION_GET_MANY, 10, .scope = REQUEST_ON_PARTS, .rights = RIGHTS_OF_EACH_PART, \
		.feature = FEATURE_TRANSACTIONS, .traits = REQUEST_BULK) \
	/* wire/feed_page.h describes these three. */ \
	X(OPERATION_FEED_READ, 11, .scope = REQUEST_ON_PREFIX, .rights = RIGHTS_READ_PREFIX, .feature = FEATURE_FEEDS, \
		.traits = REQUEST_OF_FEED | REQUEST_LEADER_ONLY | REQUEST_MAY_MISS | REQUEST_MAY_CONFLICT | \
			  REQUEST_LONG_POLL | REQUEST_MAY_END) \
	X(OPERATION_FEED_ACK, 12, .scope = REQUEST_ON_PREFIX, .rights = RIGHTS_READ_PREFIX, .feature = FEATURE_FEEDS, \
		.traits = REQUEST_OF_FEED | REQUEST_LEADER_ONLY | REQUEST_MAY_MISS | REQUEST_MAY_CONFLICT | REQUEST_BULK) \
	X(OPERATION_FEED_STATUS, 13, .scope = REQUEST_ON_PREFIX, .rights = RIGHTS_READ_PREFIX, .feature = FEATURE_FEEDS, \
		.traits = REQUEST_OF_FEED | REQUEST_LEADER_ONLY | REQUEST_MAY_MISS | REQUEST_BULK) \
	/* Reads the index row whose token is in `key` (policy/subject/alias.h). It is answered and counted like a GET. */ \
	X(OPERATION_ALIAS_GET, 14, .scope = REQUEST_ON_KEY, .rights = RIGHTS_READ_KEY, \
		.feature = FEATURE_ALIASES, .traits = REQUEST_MAY_MISS) \
	/* A page of the text rows of the subject `key` that follow `after`. It is answered and counted like a SCAN. */ \
	X(OPERATION_ALIAS_LIST, 15, .scope = REQUEST_ON_KEY, .rights = RIGHTS_READ_SUBJECT, \
		.feature = FEATURE_ALIASES, .traits = REQUEST_BULK) \
	/* `value` is a struct addition (wire/command_add.h). The reply's row has the masked sum as a u64. CONFLICT: \
	 * the row has the masked current value, or there is none because the value is not an integer. */ \
	X(OPERATION_ADD, 16, .scope = REQUEST_ON_KEY, .rights = RIGHTS_UPDATE_KEY, .metric = "add", \
		.command = COMMAND_ADD, .feature = FEATURE_ADD, .traits = REQUEST_MAY_CONFLICT) \
	/* `value` is a struct hold_edit (wire/hold.h). It may be repeated, so the node keeps no session record. The \
	 * reply's version is the ID of a placed hold. CONFLICT: the subject is being erased. */ \
	X(OPERATION_HOLD, 17, .scope = REQUEST_ON_SUBJECT, .rights = RIGHTS_OF_HOLD_EDIT, .command = COMMAND_TXN, \
		.feature = FEATURE_HOLDS, .traits = REQUEST_MAY_MISS | REQUEST_MAY_CONFLICT | REQUEST_LEADER_ONLY)
/* clang-format on */

enum operation {
#define X(name, number, ...) name = (number),
	OPERATION_LIST(X)
#undef X
};

/* The number of rows. If the list skips a number, the table does not compile. */
#define X(...) 0,
enum { OPERATION_LAST = sizeof((char[]){ OPERATION_LIST(X) }) };
#undef X

extern const struct request_info request_kinds[OPERATION_LAST + 1];

static inline bool operation_is_known(unsigned operation)
{
	return operation >= 1 && operation <= OPERATION_LAST;
}

/* An unknown operation gets a row of zeros. */
static inline const struct request_info *request_info(unsigned operation)
{
	return &request_kinds[operation <= OPERATION_LAST ? operation : 0];
}

static inline enum request_scope operation_scope(unsigned operation)
{
	return (enum request_scope)request_info(operation)->scope;
}

/* Whether it has any of these enum request_trait. */
static inline bool operation_has_trait(unsigned operation, unsigned traits)
{
	return (request_info(operation)->traits & traits) != 0;
}

static inline bool operation_is_write(unsigned operation)
{
	return request_info(operation)->command != 0;
}

/* Whether it is a write whose reply shows the key's value. */
static inline bool operation_reads_and_writes(unsigned operation)
{
	return request_info(operation)->rights == RIGHTS_UPDATE_KEY;
}

static inline bool operation_has_parts(unsigned operation)
{
	return operation_scope(operation) == REQUEST_ON_PARTS;
}

static inline bool operation_has_prefix(unsigned operation)
{
	return operation_scope(operation) == REQUEST_ON_PREFIX;
}

#endif
