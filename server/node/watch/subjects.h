/* What watches see of subjects. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_WATCH_SUBJECTS_H
#define DOMICILE_SERVER_NODE_WATCH_SUBJECTS_H

#include "policy/map/subject.h"
#include "server/node/core.h"
#include "server/replica/watch/changes.h"

enum watch_verdict {
	WATCH_REPORT,
	WATCH_SKIP,
	WATCH_GAP,
	WATCH_WAIT,	 /* A marker is not in memory. */
	WATCH_UNCLAIMED, /* The subject has no marker, so an empty answer must be NOT_HOME. */
	WATCH_REFUSED,	 /* Answered. */
};

struct cold_marker {
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	size_t size; /* 0 if there is none. */
};

/* For a whole request: REPORT, WAIT (unless `due`), UNCLAIMED or REFUSED. */
enum watch_verdict subject_watch_admit(struct node *node, struct hosted *hosted, struct pending *pending, bool due);
/* Whether a watched subject leaves or arrives with this entry. */
bool subject_watch_interrupted(
	const struct node *node, const struct pending *pending, const struct driver_changes *changes);
/* For one changed key: REPORT, SKIP, GAP, or WAIT, which sets `cold`. */
enum watch_verdict subject_watch_judge(const struct node *node, const struct hosted *hosted,
	const struct driver_changes *changes, struct bytes key, struct cold_marker *cold);
/* Loads that marker: WAIT or REFUSED. REPORT if the request has just had a load, so that its client asks again. */
enum watch_verdict subject_watch_await(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct cold_marker *cold);

#endif
