/* The messages of erasure on demand: what a client asks of every node, and what a node answers and signs. Except
 * for a query's `known` they hold only hashes of keys and prefixes, so they may go to any place. Pure; decoded values
 * borrow from the encoded bytes. */
#ifndef DOMICILE_POLICY_ERASE_REQUEST_H
#define DOMICILE_POLICY_ERASE_REQUEST_H

#include "base/sha256.h"
#include "policy/map/map.h"

#define ERASE_VERB "erase.purge"
/* Has a node store its pending exclusions in a backup target. The body is the target's ID and a struct erase_start, at
 * first zero. The answer is the start to repeat, or empty when they are stored. */
#define ERASE_VERB_FLUSH "backup.exclusions"
#define ERASE_NEEDS_LEVEL                                                                                              \
	"erasure on demand needs feature level 2; upgrade all nodes, then run `domctl cluster upgrade finalize`"

enum {
	ERASE_POLICIES_MAX = 64,
	ERASE_SALT_SIZE = 16,
	ERASE_SIGNATURE_MAX = 1024,
	ERASE_CERTIFICATE_MAX = 16 << 10,
	ERASE_REASON_MAX = 200,
	ERASE_STATEMENT_MAX = 160,
	ERASE_ROUNDS_MAX = 3, /* How often a client deletes a name that the nodes keep finding. */
};
/* The end of a node's reason if it lacks a key or space. Clients look for it in the replies of nodes of any version. */
#define ERASE_REASON_LOCKED " is locked, because the policy's encryption key is unavailable"
#define ERASE_REASON_FULL   ", because its disk is full"

/* What the hashed name stands for. Append only. */
enum erase_kind { ERASE_KEY = 1, ERASE_PREFIX = 2, ERASE_SUBJECT = 3, ERASE_OLD_HOME = 4 };
const char *erase_kind_name(uint8_t kind); /* NULL if the kind is unknown. */
void erase_name_digest(const uint8_t salt[ERASE_SALT_SIZE], struct bytes name, uint8_t digest[SHA256_SIZE]);

struct erase_policy {
	uint64_t id;
	uint64_t shard; /* Only this shard and those it exchanged ranges with; 0 means every shard. */
	struct bytes name;
};

struct erase_node {
	uint64_t id;
	struct bytes place;
};

/* Every node signs the digest of the same request, so no part of it can be changed afterwards. */
struct erase_request {
	uint8_t cluster[16];
	struct bytes cluster_name;
	uint8_t kind;
	uint8_t name_digest[SHA256_SIZE];
	struct hash128 name_hash; /* Of a key or prefix, with the cluster's secret, for backup targets. Otherwise 0. */
	uint32_t prefix_size;	  /* 0 unless the kind is ERASE_PREFIX. */
	struct bytes requester_place; /* From the client's certificate; empty for an administrator. */
	struct bytes requester_name;
	uint64_t map_epoch; /* A node waits until it has this map. */
	uint64_t last_move; /* A node waits for moves up to this operation ID that involve the shards. */
	uint32_t policy_count, node_count;
	struct erase_policy policies[ERASE_POLICIES_MAX];
	struct erase_node nodes[MAP_NODES_MAX]; /* All that must confirm, by rising ID. */
};
void erase_request_encode(const struct erase_request *request, struct packer *packer);
enum status erase_request_decode(struct bytes bytes, struct erase_request *request) MUST;

/* When a node started on a request. The client repeats it in every poll. */
struct erase_start {
	uint64_t boot; /* Identifies the node's process. */
	uint64_t ns;   /* On that process's monotonic clock; 0 if it has not started. */
};

/* What a poll tells one node about the name. Without `evidence`, only `known` is sent: it is the whole key or prefix
 * for a node that may store it while access control is on, and otherwise empty. */
struct erase_query {
	bool evidence;		/* The form of FEATURE_ERASE_EVIDENCE. */
	struct bytes known;	/* The name, or as much of its beginning as the node may learn. */
	struct hash128 subject; /* The hash of the name's subject, if `known` is under a subject binding. */
	uint64_t home;		/* The policy whose nodes can check the client's right to the name; 0 if none can. For
				   ERASE_OLD_HOME, the new home. */
	uint64_t waived;	/* Bit per policy of the request: a gateway's own client may not write it. */
	bool level5;  /* The form of FEATURE_ERASE_FOUND, whose answer may have `on_record`. It needs `evidence`. */
	bool deleted; /* With `level5`: the client has deleted keys of the name, which the record is to say. */
};

/* The body of ERASE_VERB. */
void erase_poll_encode(
	struct bytes request, struct erase_start start, const struct erase_query *query, struct packer *packer);
enum status erase_poll_decode(
	struct bytes body, struct bytes *request, struct erase_start *start, struct erase_query *query) MUST;

/* States that nothing deleted in the request's shards before `started_us` was in the node's files at `erased_us`. */
struct erase_confirmation {
	uint64_t started_us, erased_us;
	uint32_t replicas;	  /* Replicas of those shards that the node has. */
	struct bytes backups;	  /* See policy/erasure/backups.h. Empty if `replicas` is 0. */
	struct bytes certificate; /* The node's, in DER. */
	struct bytes signature;	  /* Of erase_statement(). */
	struct bytes feeds; /* See policy/erasure/feeds.h. A name that they keep is the exception to the statement. */
};
struct bytes erase_statement(struct bytes request, uint64_t node, const struct erase_confirmation *confirmation,
	uint8_t out[ERASE_STATEMENT_MAX]);

/* A node's confirmation, or the reason why there is none. */
struct erase_outcome {
	bool confirmed;
	struct erase_confirmation confirmation;
	struct bytes reason;
};
void erase_outcome_codec(struct codec codec, struct erase_outcome *outcome);

struct erase_answer {
	uint64_t map_epoch; /* The node's. */
	struct erase_start start;
	bool awaits_targets; /* A backup target lacks the exclusion of the key or prefix. */
	struct erase_outcome outcome;
	bool evidence;	    /* As in the query. Only then are the next fields sent. */
	uint64_t found_in;  /* A policy in which the name exists, and the client must delete it again; or 0. */
	uint64_t erased_in; /* A policy that has the tombstone of the erased subject; or 0. */
	bool needs_index;   /* The cluster has aliases, so the request must cover the subject's directory. */
	bool on_record; /* A replica has the record of an erasure that found the name: this one, or an earlier one. */
};
void erase_answer_encode(const struct erase_answer *answer, struct packer *packer);
enum status erase_answer_decode(struct bytes bytes, struct erase_answer *answer) MUST;

#endif
