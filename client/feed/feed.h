/* What the calls on feeds share: feed.c reads a feed, and feed/manage.c creates, lists and deletes feeds. */
#ifndef DOMICILE_CLIENT_FEED_H
#define DOMICILE_CLIENT_FEED_H

#include "client/composite.h"
#include "policy/map/feed.h"

/* A call with the timeout and actor of the options, not submitted yet. NULL: no memory. */
dom_call *feed_call_new(dom_client *client, const dom_options *options);
/* Fetches the map in slot 0, since feeds come and go, and checks its feature level. False: the step must return. */
bool feed_map_fetched(struct dom_call *call) MUST;

#endif
