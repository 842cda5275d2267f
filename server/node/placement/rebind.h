/* The offline copy of keys whose binding changes, and what it shares with the online copy. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_REBIND_H
#define DOMICILE_SERVER_NODE_PLACEMENT_REBIND_H

#include "policy/map/map.h"
#include "server/node/shard_call.h"
#include "wire/command.h"
#include "wire/message.h"

struct command;
struct driver_outcome;
struct hosted;
struct node;
struct pending;

struct rebinds {
	uint64_t last_batch;		      /* The number of the last batch of keys that this node sent. */
	uint8_t rows[COMMAND_ROWS_BYTES_MAX]; /* Scratch space for the rows of a batch. */
};

/* A leader's progress in one phase of an offline copy. Its successor needs none of it. */
struct rebind {
	uint64_t operation, term; /* 0 if there is no operation. */
	uint8_t phase;
	struct buffer *after; /* Rows up to this key are done; NULL if none are. */
	bool ended;	      /* All rows are done. */
	uint64_t counted;     /* FENCE: how many of those rows are behind the fence. */
	uint64_t sent_ns;     /* When the outstanding batch or proposal was sent; 0 if there is none. */
	uint64_t reported_ns;
	/* COPY: the outstanding batch. */
	uint64_t number;     /* 0 if there is none. */
	struct buffer *next; /* The next `after`, once the batch is acknowledged. */
	bool last, refused;  /* `refused`: the destination will never accept it. */
	bool records;	     /* The batch holds session records. */
	bool inherited;	     /* The destination has all session records. */
	struct shard_call call;
	struct leader_hint hint;
};

bool rebind_run(struct node *node, struct hosted *hosted, const struct map_shard *shard); /* True if it is idle. */

/* Where the operation takes a key of `source`. MOVE_NOWHERE also if that would loosen the key's rules. */
enum map_move rebind_route(const struct cluster_map *map, const struct map_operation *operation,
	const struct map_shard *source, struct bytes key, const struct map_shard **to);

#endif
