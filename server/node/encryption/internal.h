/* The state of the encryption service, and what its files share.
 *
 * Pool jobs only store their result and wake the service. Each run of the service then compares the settings, the map
 * and the keys, and starts the next step. No progress is stored, so a restart continues from what is on disk. */
#ifndef DOMICILE_SERVER_NODE_ENCRYPTION_INTERNAL_H
#define DOMICILE_SERVER_NODE_ENCRYPTION_INTERNAL_H

#include "base/time_units.h"
#include "server/node/core.h"
#include "server/node/encryption/encryption.h"
#include "server/node/encryption/key_call.h"
#include "wire/encryption.h"

enum root_state {
	ROOT_AVAILABLE,
	ROOT_UNREACHABLE, /* Its policies are served from memory until `lock_ns`. */
	ROOT_CLOSING,	  /* Its policies' replicas are being closed. The keys are forgotten by `lock_ns`. */
	ROOT_LOCKED,
};

struct root {
	struct root_key key;
	enum root_state state;
	const char *unwrapped_by; /* The outer key that unwraps it, from the settings; NULL until one has. */
	struct key_call *call;	  /* The running check, or NULL. */
	uint64_t check_ns;	  /* When the next check starts. */
	uint64_t lock_ns;
	uint64_t checked_us;	/* When the last check ended, since 1970; 0 if none has. */
	enum status status;	/* Of that check. */
	struct key_error error; /* Valid unless the status is OK. */
	bool rotating;		/* `encryption.rotate` waits for its replacement. */
	bool refused;		/* A check was refused, and none has succeeded since. */
};

/* A configured outer key, and the attempts to make a new root under it. */
struct outer_key {
	const char *name;
	struct key_call *call; /* The attempt that is running, or whose root is to be stored; or NULL. */
	uint32_t replaces;     /* The root whose data keys move to the new one; 0 if none. */
	uint64_t retry_ns;
	uint64_t failed_us; /* When the last attempt failed, since 1970; 0 if it did not. */
	enum status status;
	struct key_error error;
};

enum key_change_kind { KEYS_ADD_ROOT, KEYS_REMOVE_ROOT, KEYS_GENERATE, KEYS_RETIRE };

/* A write of DATA_KEYS on the block pool. There is one at a time. */
struct key_change {
	struct pool_job job;
	enum key_change_kind kind;
	struct data_keys *keys;
	struct key_call *new_root;    /* ADD_ROOT; owned. */
	uint32_t root;		      /* REMOVE_ROOT, or the root that ADD_ROOT replaces. */
	struct key_request *requests; /* GENERATE; owned. */
	uint32_t *ids;		      /* RETIRE; owned. */
	size_t count;
	uint64_t now_us;
};

/* A request that has not been answered. */
struct waiting_request {
	uint64_t connection, request;
};

struct rotation {
	struct rotation_request request; /* Its kind is 0 if there is none. */
	struct waiting_request waiter;
	bool started;
};

enum store { STORE_ENGINE, STORE_JOURNAL, STORE_OTHER_FILES };

/* The bytes of one store that are under one key. */
struct key_use {
	enum store store;
	size_t replica; /* Of STORE_ENGINE: its index in `replicas`. */
	bool label;	/* Of STORE_ENGINE: they are its label, which belongs under the node's key. */
	uint32_t key;
	uint64_t bytes;
	bool due; /* They are to be rewritten. */
};

struct byte_counts {
	uint64_t all, older, plain; /* `all` includes the other two. */
};

struct replica_usage {
	uint64_t group, replica, policy;
	struct byte_counts bytes;
	bool was_due; /* It had bytes to rewrite, and the ledger does not say yet that they are gone. */
};

/* The last measurement that succeeded. The counts are derived from `uses` again whenever the keys change. */
struct usage {
	struct key_use *uses;
	struct replica_usage *replicas; /* Open and closed ones, by group. */
	size_t use_count, replica_count;
	struct byte_counts total;
	bool was_due;	      /* As for a replica. */
	uint64_t deadline_us; /* For rewriting what is due, since 1970; 0 if nothing is. */
	uint64_t measured_us; /* When it began, since 1970; 0 if there is none yet. */
	uint64_t began_ns;    /* The same on the monotonic clock. */

	struct measurement *running; /* Or NULL. */
	enum status status;	     /* Of the last one that ended. */
	uint64_t rested_ns;	     /* No measurement starts earlier. */
	uint64_t wanted_ns;	     /* The next one starts then, or once rested. UINT64_MAX: none is wanted. */
	bool superseded;	     /* A replica has opened or the keys have changed since the latest one started. */
};

struct rewriting {
	bool erasing; /* The journal is being rewritten, up to `mark`. */
	uint64_t mark;
	uint64_t erase_ns; /* The journal is not rewritten again earlier. */
	unsigned passes;   /* Rewrites of the journal since it last had nothing due. */
};

struct retiring {
	struct key_search *search; /* The running search, or NULL. */
	uint32_t *ids;		   /* The keys of which no use has been found. */
	size_t count;
	unsigned searches;	    /* Searches in a row that found none of them. */
	uint64_t step_ns;	    /* The next step needs a measurement that began at this time or later. */
	uint64_t rest_ns;	    /* Least wait before the steps start again; follows the last search's duration. */
	uint64_t openings;	    /* Replicas opened since the start. */
	uint64_t openings_at_first; /* That count when the keys were chosen. */
};

struct encryption {
	struct root *roots;    /* In order of creation. */
	struct data_key *keys; /* By policy, and then in order of creation. */
	struct outer_key *outer_keys;
	size_t root_count, key_count, outer_key_count;
	bool outdated;	/* `roots` and `keys` are older than DATA_KEYS. */
	bool unsettled; /* The map, the keys or a root's state has changed since policies were last compared with them.
			 */
	struct key_call *first_root; /* Proven at startup, for a node that is about to be admitted; or NULL. */
	struct key_change change;
	uint64_t change_ns;	   /* After a failed change, the next starts no earlier. */
	enum status change_status; /* Of the last change. */
	struct rotation rotation;
	struct usage usage;
	struct rewriting rewriting;
	struct retiring retiring;
	struct waiting_request *waiters; /* Status requests that wait for a measurement. */
	struct data_key *recorded;	 /* The keys as the ledger has them, by ID. */
	size_t waiter_count, recorded_count;
	uint64_t refusals, outages; /* Failed calls to the key service. */
};

static inline const struct encryption_settings *encryption_settings(const struct node *node)
{
	return &node_options(node)->encryption;
}

static inline void encryption_wake(struct node *node, uint64_t at_ns)
{
	node_wake(node, SERVICE_ID(encryption), at_ns);
}

/* Whether the time has come. If not, the service is woken then. */
static inline bool encryption_due(struct node *node, uint64_t at_ns)
{
	if (node_now_ns(node) < at_ns)
		encryption_wake(node, at_ns);
	return node_now_ns(node) >= at_ns;
}

static inline bool root_usable(const struct root *root)
{
	return root != NULL && (root->state == ROOT_AVAILABLE || root->state == ROOT_UNREACHABLE);
}

/* known_keys.c: the service's copy of DATA_KEYS, without secrets. The lookups return NULL if there is none. */
enum status known_keys_load(struct node *node) MUST;
struct root *known_root(const struct node *node, uint32_t id);
struct root *known_root_named(const struct node *node, const char *outer_key); /* The newest. */
const struct data_key *oldest_data_key(const struct node *node, uint64_t policy);
const struct data_key *active_data_key(const struct node *node, uint64_t policy);
const struct data_key *known_key(const struct node *node, uint32_t id);
bool root_has_keys(const struct node *node, const struct root *root);
/* False while a change is under way, or after a recent failure. */
bool known_keys_may_change(struct node *node);
void known_keys_change(struct node *node, const struct key_change *change); /* Takes what the change owns. */
void known_keys_settle(struct node *node);				    /* Takes the result of a change. */
void known_keys_close(struct node *node);

/* startup.c */
enum status startup_unlock(struct node *node, const char **why) MUST;
enum status startup_check_keys(struct node *node, const char **why) MUST;

/* checks.c */
void checks_take(struct node *node, struct root *root); /* Takes the result of root->call, and releases it. */
void checks_run(struct node *node);
void checks_count_failure(struct node *node, enum status status);
bool policy_locked(const struct node *node, uint64_t policy); /* Its replicas must be closed. */
void locks_apply(struct node *node);

/* assign.c */
bool assign_may_start(const struct node *node); /* The map is current, and its feature level allows encryption. */
struct outer_key *assign_outer_key(const struct node *node, uint64_t policy); /* NULL if the map lacks the policy. */
void assign_take_calls(struct node *node);
bool assign_run(struct node *node); /* False: it must be called again, though nothing else may change. */

/* usage.c */
void usage_want(struct node *node, uint64_t at_ns); /* Asks for a measurement that begins at that time or later. */
void usage_supersede(struct node *node); /* Asks for one that covers a new replica or a change of the keys. */
bool usage_run(struct node *node);	 /* True if a measurement has just ended. */
void usage_count(struct node *node);	 /* Must follow a change of the keys. */
void usage_close(struct node *node);

/* rewrite.c, retire.c. The first two follow each measurement that succeeded. */
void rewrite_run(struct node *node);
void retire_measured(struct node *node);
void rewrite_unlocked(struct node *node); /* A policy's key is back. */
void retire_settle(struct node *node);	  /* Takes the result of a search. */
void retire_close(struct node *node);

/* record.c */
bool record_keys(struct node *node); /* False: it must be called again. */
void record_rewritten(struct node *node);

/* rotate.c, status.c, alarms.c */
void rotate_run(struct node *node);
const char *status_state_name(const struct node *node);
void status_answer_waiters(struct node *node);
void alarms_update(struct node *node);
void alarms_metrics(const struct node *node, struct metrics *metrics);

#endif
