/* What watches see of subjects. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_WATCH_SUBJECTS_H
#define DOMICILE_SERVER_NODE_WATCH_SUBJECTS_H

#include "server/node/core.h"
#include "server/replica/watch/changes.h"

enum watch_verdict {
	WATCH_REPORT,
	WATCH_SKIP,
	WATCH_GAP,
	WATCH_WAIT,	 /* A marker is being loaded; watches_look() follows. */
	WATCH_UNCLAIMED, /* The subject has no marker, so an empty answer must be NOT_HOME. */
	WATCH_REFUSED,	 /* Answered. */
};
/* For a whole request: REPORT, WAIT (unless `due`), UNCLAIMED or REFUSED. */
enum watch_verdict subject_watch_admit(struct node *node, struct hosted *hosted, struct pending *pending, bool due);
/* Whether a watched subject leaves or arrives with this entry. */
bool subject_watch_interrupted(
	const struct node *node, const struct pending *pending, const struct driver_changes *changes);
/* For one changed key: REPORT, SKIP, GAP or WAIT. */
enum watch_verdict subject_watch_judge(
	struct node *node, struct hosted *hosted, const struct driver_changes *changes, struct bytes key);

#endif
