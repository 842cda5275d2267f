/* view/change.c: see view/change.h. */
#include "client/view/change.h"

#include "client/view/json.h"

json_t *view_change(const struct view_change *change, enum form key, enum form value)
{
	json_t *item = json_object();

	set(item, "event", json_string(change->gone ? "gone" : "put"));
	set_bytes(item, "key", key, change->key);
	if (change->large_size != 0)
		set(item, "size", json_integer((json_int_t)change->large_size));
	else if (!change->gone)
		set_bytes(item, "value", value, change->value);
	set(item, "version", json_id(change->version));
	set(item, "written_at", json_time_us(change->version >> 12));
	set(item, "expires_at", json_time_us((uint64_t)change->expires_ms * 1000));
	return item;
}
