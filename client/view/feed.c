/* See client/view/feed.h. */
#include "client/view/feed.h"

#include <string.h>

#include "client/view/json.h"

json_t *view_feed(const struct view_feed *feed, enum form form)
{
	json_t *item = json_object();

	set(item, "name", json_stringn(feed->name.data, feed->name.size));
	set_bytes(item, "prefix", form, feed->prefix);
	set(item, "home", feed->home[0] != '\0' ? json_string(feed->home) : NULL);
	set(item, "consumer", feed->consumer[0] != '\0' ? json_string(feed->consumer) : NULL);
	set(item, "with_existing", json_boolean(feed->with_existing));
	set(item, "max_bytes", json_integer(feed->max_bytes > INT64_MAX ? INT64_MAX : (json_int_t)feed->max_bytes));
	set(item, "state", json_string(feed->state));
	set(item, "lag_bytes", json_integer((json_int_t)feed->lag_bytes));
	set(item, "lag_ms", json_integer((json_int_t)feed->lag_ms));
	set(item, "retention_percent", json_integer(feed->retention_percent));
	return item;
}

json_t *view_feed_event(
	const struct view_change *change, const char *event, const char *home, enum form key, enum form value)
{
	const bool of_key = change->gone || strcmp(event, "put") == 0, is_mark = change->key.size == 0;
	json_t *item = of_key ? view_change(change, key, value) : json_object();

	set(item, "event", json_string(event));
	if (!of_key) {
		if (!is_mark)
			set_bytes(item, "subject", key, change->key);
		set(item, "version", json_id(change->version));
		set(item, "written_at", json_time_us(change->version >> 12));
	}
	if (!is_mark)
		set(item, "home", json_string(home));
	return item;
}
