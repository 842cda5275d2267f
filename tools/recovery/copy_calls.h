/* Sends the verbs of wire/copy_check.h to the leaders of several groups at a time, and repeats them until each group
 * has a result. A group is a shard or meta. */
#ifndef DOMICILE_TOOLS_RECOVERY_COPY_CALLS_H
#define DOMICILE_TOOLS_RECOVERY_COPY_CALLS_H

#include "tools/cli/session.h"
#include "wire/copy_check.h"

enum copy_goal {
	COPY_GOAL_CHECK,  /* The result of a check that begins now. */
	COPY_GOAL_LATEST, /* The latest result. A check begins only if there is none. */
	COPY_GOAL_KEEP,	  /* The result after `keep_node` was chosen; the latest one, if the leader refuses that. */
};

struct copy_task {
	uint64_t group;
	enum copy_goal goal;
	uint64_t keep_node;		 /* COPY_GOAL_KEEP only. */
	struct copy_check_result result; /* For COPY_GOAL_KEEP, it starts as the result that the choice is about. */
	bool done;			 /* `result` is what the goal asks for. */
	bool all_damaged;		 /* It is not done, because every copy of the group is damaged. */
	enum status refusal;		 /* DENIED or INVALID if a node has refused the request; otherwise OK. */
	char why[160];			 /* Why it is not done. */
};

/* Gives up on a group that has no leader, and on all once none has made progress for --timeout. The size of a shard
 * therefore never causes a timeout. Shows progress on stderr. */
void copy_tasks_run(const struct session *session, struct copy_task tasks[], size_t count);

#endif
