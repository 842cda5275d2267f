/* Runs a recovery from a lost quorum: survey, plan, fence, survey again, rebuild (docs/internals/recovery.md).
 * Every step may be interrupted, and the whole is then run again. All I/O goes through blocking callbacks, which domctl
 * and the simulator provide. */
#ifndef DOMICILE_TOOLS_RECOVER_PROCEDURE_H
#define DOMICILE_TOOLS_RECOVER_PROCEDURE_H

#include "policy/map/change.h"
#include "tools/recovery/plan.h"

enum { RECOVERY_TEXT_MAX = 1024 };
#define RECOVER_ALL_SHARDS UINT64_MAX

/* With a status other than OK, `answer` is the reason as text. It is borrowed for the call.
 * TIMED_OUT means that the node did not answer. */
typedef void recovery_answer_fn(void *arg, uint64_t node, enum status status, struct bytes answer);

struct recovery_io {
	void *arg;
	/* Sends the verb to all of `nodes`, and reports each answer or failure before it returns. */
	void (*ask)(void *arg, const struct node_set *nodes, const char *verb, struct bytes body,
		recovery_answer_fn *answered, void *answered_arg);
	/* The newest map available, if possible of this epoch or later. Valid until the next call; NULL on failure. */
	const struct cluster_map *(*map)(void *arg, uint64_t epoch);
	enum status (*change)(void *arg, struct change *change, char why[RECOVERY_TEXT_MAX]);
	bool (*pause)(void *arg); /* Waits briefly before a request is repeated. False if time is up. */
};

struct recovery_target {
	uint64_t group;
	bool empty;		     /* It has no usable copy, and starts without keys. */
	uint64_t node;		     /* The survivor that it is rebuilt from; 0 until an empty one has a replica. */
	struct log_position last;    /* Of that survivor's log. */
	struct rebuild_order *order; /* NULL unless the rebuild is under way. */
};

struct recovery {
	struct recovery_io io;
	bool starts_empty; /* Shards without a usable copy are targets too. */
	/* With `starts_empty`: only those whose emptiness no client can see, and that have a running node to start on.
	 */
	bool spares_served_keys;
	const struct cluster_map *map;
	struct survey survey;
	struct node_set unresolved; /* Not surveyed, because the lookup of their names failed. */
	struct node_set lost;	    /* The nodes to fence. */
	size_t target_count;
	struct recovery_target *targets;
	size_t hopeless_count; /* Requested groups without a quorum that have no usable copy either. */
	/* After a failure: */
	bool has_quorum; /* The plan found nothing to recover. */
	enum status status;
	char why[RECOVERY_TEXT_MAX];
	const char *fix;
};

/* Surveys the cluster and plans the recovery of `scope`: META_GROUP, a shard, or RECOVER_ALL_SHARDS. Changes nothing.
 * `recovery` must be zeroed except for the fields above `map`. On success there is at least one target. */
bool recovery_plan(struct recovery *recovery, uint64_t scope);
/* Carries the plan out, and returns true once every target has a leader. */
bool recovery_run(struct recovery *recovery);
/* Only surveys the cluster. */
bool recovery_survey(struct recovery *recovery);
/* After a survey: marks the nodes in `lost` in meta and fences them, without rebuilding any group. Needs level 5. */
bool recovery_fence(struct recovery *recovery);
void recovery_free(struct recovery *recovery);

#endif
