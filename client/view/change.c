/* view/change.c: see view/change.h. */
#include "client/view/change.h"

#include "client/view/json.h"

/* NULL unless it is UTF-8 with no control characters but tabs and line breaks. */
static json_t *text_of(struct bytes bytes)
{
	const uint8_t *at = bytes.data;

	for (size_t i = 0; i < bytes.size; i++) {
		if ((at[i] < 0x20 && at[i] != '\t' && at[i] != '\n' && at[i] != '\r') || at[i] == 0x7f)
			return NULL;
	}
	return json_stringn(bytes.size == 0 ? "" : bytes.data, bytes.size);
}

/* In FORM_UTF8, text may look like the escaped form of other bytes. `flag` tells the two apart. */
static void set_data(json_t *item, const char *name, const char *flag, enum form form, struct bytes bytes)
{
	set_bytes(item, name, form, bytes);
	if (form != FORM_UTF8 && form != FORM_RAW)
		return;
	json_t *text = text_of(bytes);
	set(item, text != NULL ? name : flag, text != NULL ? text : json_true());
}

json_t *view_change(const struct view_change *change, enum form key, enum form value)
{
	json_t *item = json_object();

	set(item, "event", json_string(change->gone ? "gone" : "put"));
	set_data(item, "key", "key_escaped", key, change->key);
	if (change->large_size != 0)
		set(item, "size", json_integer((json_int_t)change->large_size));
	else if (!change->gone)
		set_data(item, "value", "value_escaped", value, change->value);
	set(item, "version", json_id(change->version));
	set(item, "written_at", json_time_us(change->version >> 12));
	set(item, "expires_at", json_time_us((uint64_t)change->expires_ms * 1000));
	return item;
}
