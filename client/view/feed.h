/* Feeds and their events as JSON, for domctl and HTTP. */
#ifndef DOMICILE_VIEW_FEED_H
#define DOMICILE_VIEW_FEED_H

#include "client/view/change.h"
#include "client/view/statuses.h"
#include "policy/map/feed.h"

struct view_feed {
	struct bytes name, prefix;
	const char *home, *consumer; /* "" if there is none. */
	const char *state;
	bool with_existing;
	uint64_t max_bytes, lag_bytes, lag_ms;
	uint32_t retention_percent;
};
json_t *view_feed(const struct view_feed *feed, enum form form); /* An item of FeedList. */

/* Items of FeedStatus, one for each of the map's feeds and in their order, with null for the prefix. */
json_t *feed_status_items(const struct cluster_map *map, const struct statuses *statuses);

/* Whether the feed's prefix can cover a key of the subject with this name. */
bool feed_may_have_subject(const struct feed_definition *feed, const struct map_binding *binding, struct bytes name);
json_t *feed_brief_item(const struct cluster_map *map, const struct feed_definition *feed); /* As in SubjectReport. */

/* Appends an item of AdviceList for each feed that is lost, or that nobody can read. They do not change the verdict,
 * which is about serving data. */
void feed_findings_advise(const struct cluster_map *map, const struct statuses *statuses, json_t *items);

struct view_feed_event {
	struct view_change change; /* The key of a subject's event is the subject's name. */
	const char *event, *home;  /* Names. */
	struct bytes subject;	   /* Empty if it has none. */
	uint64_t position, generation;
};
json_t *view_feed_event(const struct view_feed_event *event, enum form key, enum form value);

#endif
