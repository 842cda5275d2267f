/* The state and the steps of `cluster up`. Each section of the file has a step that compares it with the session's map,
 * and one that applies it and leaves the map current. Functions that return int have printed their failure, and return
 * its exit code. */
#ifndef DOMICILE_TOOLS_TOPOLOGY_UP_H
#define DOMICILE_TOOLS_TOPOLOGY_UP_H

#include "tools/cli/session.h"
#include "tools/topology/deployment.h"

enum { REASON_SIZE = 768 };

struct up {
	const struct deployment *deployment;
	const struct cluster_file *file;
	struct invocation admin; /* The user's flags, with the endpoint and certificates of the deployment. */
	struct session session;
	uint64_t deadline_ns;
	char waiting_for[REASON_SIZE]; /* The last reason printed. */
	bool changed;		       /* This run has changed the cluster. */
	struct up_secret *secrets;     /* One for each of the file's credentials. */

	/* Of the latest comparison: */
	bool shows_differences, access_differs;
	uint32_t difference_count;
	uint32_t harmless_count; /* Differences that need no --yes: the end of an interrupted first run. */
	char first_difference[REASON_SIZE];
};

/* Sleeps before the next poll, or fails at the deadline. */
int up_keep_waiting(struct up *up, const char *reason);
int up_wait_until_settled(struct up *up);
void up_difference(struct up *up, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Fails, with the line of the reference, unless the file is readable and private. */
int up_find_secret(const struct up *up, const struct secret_file *secret);

/* For session.on_proposal. Succeeds only if the proposal has been applied. */
int up_collect_approvals(void *arg, const char *id_text, const char *what, struct change_answer *answer);

int up_access_read_secrets(struct up *up);
void up_access_forget_secrets(struct up *up);
int up_access_compare(struct up *up);
int up_access_apply(struct up *up);

bool up_policies_compare(struct up *up); /* True if they differ. */
int up_policies_apply(struct up *up);

int up_backup_find_secrets(const struct up *up);
/* Refuses what no change can achieve: another URL, place or key for an existing target. */
int up_backup_check(struct up *up);
void up_backup_compare(struct up *up);
/* With `policies_changed`, also sends the keys of new policies that no node can derive. */
int up_targets_apply(struct up *up, bool policies_changed);
/* Takes the first backup of each policy that a schedule covers, and sets the schedules. */
int up_schedules_apply(struct up *up);

#endif
