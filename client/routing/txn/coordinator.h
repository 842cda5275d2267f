/* Coordinates one transaction, or one consistent read of several keys, across shards. A state machine without sockets,
 * clock or allocation: it asks its driver to run operations (client/routing/operation.h), and is told how they ended.
 * See docs/internals/transactions.md.
 *
 *   coordinator.c         the driver's interface, attempts and back-off
 *   coordinator_plan.c    splits the keys into pieces, and builds each request
 *   coordinator_commit.c  locates subjects, prepares, and resolves
 *   coordinator_read.c    reads twice, under shared locks if that keeps failing
 *   coordinator_absence.c reads and checks the evidence that keys have stayed absent
 *   coordinator_alias.c   adds the index rows of aliases, and the entry of a subject that signs up
 *
 * The driver calls coordinator_next() until it returns WAIT or DONE: at the start, after each coordinator_ended(), and
 * at `until_ns`. The outcome comes before DONE, because the pieces are resolved after the caller has its answer.
 * One thread, the router's. */
#ifndef DOMICILE_CLIENT_ROUTING_COORDINATOR_H
#define DOMICILE_CLIENT_ROUTING_COORDINATOR_H

#include "client/routing/txn/absence.h"
#include "client/routing/operation.h"

enum {
	COORDINATOR_KEYS_MAX = 10000, /* Expected, and as many written. */
	COORDINATOR_BYTES_MAX = 16 << 20,
	COORDINATOR_OPEN_MAX = 512, /* Operations at a time. */
	COORDINATOR_LOSSES = 64,
};

/* A transaction that the caller repeats after a conflict keeps its age, which is its place in line on a hot key. */
struct coordinator_loss {
	uint64_t key_hash; /* Of its first key. */
	uint64_t first_ns, last_ns;
};

/* Shared by all coordinators of one client. Set the first three fields and zero the rest. */
struct coordinator_client {
	struct router *router;
	struct lanes *lanes;
	uint8_t secret[16]; /* Random. Transaction IDs are derived from it. */
	uint64_t attempts;  /* IDs derived so far. */
	int64_t skew_us;    /* The shards' clocks minus ours, if that is large enough to abort transactions. */
	struct coordinator_loss losses[COORDINATOR_LOSSES];
};

/* A row of the alias index that a transaction expects or writes. Only the coordinator uses the fields. */
struct index_row {
	uint32_t text_piece, text_member; /* Where the alias's text row is. */
	uint64_t version;		  /* Expected; 0: absent. */
	bool own;			  /* It is in the binding of a subject that gets or releases the alias. */
	bool claims;			  /* That subject gets it. */
	bool written;			  /* It is put if it `claims`, and otherwise deleted. */
	uint16_t key_size;
	uint8_t key[SUBJECT_ROW_KEY_MAX];
};

struct coordinator_spec {
	/* `operation` is TXN or GET_MANY, and `value` has the parts (wire/txn.h), without the limits of one log entry.
	 * With `only_locks`, a TXN writes nothing and needs only read access. With `limit` 1, a GET_MANY has no values.
	 * With `only_locks`, a GET_MANY reads nothing and may have ranges. It tries once to lock its parts, and keeps
	 * the locks after its outcome, until it is cancelled.
	 * Also used: life_us, expires_us, guard, written_for, home, home_required, deadline_ns, resend_margin_ns and
	 * trace. Borrowed until DONE. */
	struct operation_spec request;
	uint32_t part_count;
	/* GET_MANY: stores the row of the part at `position`, whose version is 0 if the key is absent. The row is
	 * borrowed, has no key, and replaces the one from an earlier attempt. False: out of memory. */
	bool (*keep)(void *arg, uint32_t position, const struct reply_row *row);
	void *arg;
	/* One for each of the first `absence_count` parts, which expect version 0. Borrowed until the outcome.
	 * GET_MANY: these are all the parts, and they are filled in instead of calling `keep`.
	 * TXN: some part follows them, and it is a CONFLICT unless each absence continues until the commit. Keyless
	 * ones may be replaced by newer evidence. */
	struct key_absence *absences;
	uint32_t absence_count;
	/* TXN: memory for coordinator_index_rows() rows, borrowed until DONE. `part_count` includes that many. */
	struct index_row *index_rows;
	uint32_t index_capacity;
	bool reads_once;     /* GET_MANY: there is no second round, so the rows may be of different instants. */
	bool under_lock;     /* TXN: as in struct txn_step. */
	bool releases_alias; /* TXN: it ends with NOT_FOUND if the alias that it deletes is not that subject's. */
};

struct coordinator_outcome {
	enum status status; /* As of an operation. BUSY: every attempt met other transactions or moving keys. */
	uint64_t version;   /* OK: the commit version. CONFLICT: the current version of `key`. */
	struct bytes key;   /* The key that conflicted or was refused, within the spec's parts; may be empty. */
	uint64_t policy;    /* RESIDENCY_REFUSED: the policy that refused; 0 if unknown. */
	uint32_t copies;    /* A commit is durable on at least this many copies of each shard; 0 if unknown. */
	bool degraded;
	bool is_snapshot; /* A read's rows are of one instant. */
	int64_t counter;  /* OUT_OF_BOUNDS: the current value of `key`. */
	char text[ROUTER_WHY_MAX];
};

enum coordinator_action_kind {
	/* Allocate `size` bytes, call coordinator_request(), and run the operation. Each piece has one at a time. */
	COORDINATOR_START = 1,
	COORDINATOR_WAIT,    /* For an operation to end, or until `until_ns`, which may be UINT64_MAX. */
	COORDINATOR_OUTCOME, /* Exactly once: coordinator_outcome() is final. */
	COORDINATOR_DONE,    /* No operation is running, and the memory may be freed. */
};
struct coordinator_action {
	uint8_t kind; /* enum coordinator_action_kind */
	uint32_t piece;
	size_t size;
	uint64_t until_ns;
};

struct alias_claim;
struct coordinator;

/* How many index rows a transaction with these parts may need; 0 unless it writes aliases. */
uint32_t coordinator_index_rows(const struct cluster_map *map, struct bytes value);
size_t coordinator_size(uint32_t part_count);
/* `memory` has coordinator_size() bytes, aligned to 8. `wall_us` is the Unix time at `now_ns`. */
struct coordinator *coordinator_init(void *memory, const struct coordinator_spec *spec,
	struct coordinator_client *client, uint64_t now_ns, uint64_t wall_us);
struct coordinator_action coordinator_next(struct coordinator *coordinator, uint64_t now_ns);
/* Fills in the operation for a START. The spec points into `buffer`, and has its own ticket. */
void coordinator_request(struct coordinator *coordinator, const struct coordinator_action *start, void *buffer,
	struct operation_spec *spec);
/* The piece's operation has FINISHED. `reply` is used only if the action is `answered`. */
void coordinator_ended(struct coordinator *coordinator, uint32_t piece, const struct operation_machine *operation,
	const struct operation_action *finished, const struct message_reply *reply, uint64_t now_ns);
/* Instead of coordinator_request(): the driver has no memory for the operation. */
void coordinator_not_started(struct coordinator *coordinator, uint32_t piece, uint64_t now_ns);
/* The caller has given up: no further attempt begins, and the running one is finished or aborted. */
void coordinator_cancel(struct coordinator *coordinator);
/* Returns the tickets of the running operations, which the driver has abandoned. Only freeing may follow. */
void coordinator_abandon(struct coordinator *coordinator);

const struct coordinator_outcome *coordinator_outcome(const struct coordinator *coordinator);
/* Iterates over the aliases that the transaction has claimed, if its outcome is OK. *at begins as 0. False: there are
 * no more. The claim borrows from the spec's parts. */
bool coordinator_next_claim(const struct coordinator *coordinator, uint32_t *at, struct alias_claim *claim);
uint32_t coordinator_attempts(const struct coordinator *coordinator); /* Begun so far. */

#endif
