/* dom_get_many: reads every key until two consecutive passes find the same versions. */
#include <stdlib.h>

#include "client/composite.h"

struct get_many {
	struct composite composite;
	struct part found;
	size_t count, next;
	bool changed;
};

static void release(struct composite *composite)
{
	rows_free(((struct get_many *)composite)->found.pages);
}

static void step(struct dom_call *call)
{
	struct get_many *get = (struct get_many *)call->composite;
	const dom_call *child = get->composite.children[0];

	if (child && child->status != DOM_OK && child->status != DOM_NOT_FOUND) {
		call_end(call, (enum status)child->status, child->message);
		return;
	}
	if (child) {
		struct call_row *row = &call->rows[get->next++];
		const struct call_row now = child->status == DOM_OK ? child->row : (struct call_row){ 0 };
		get->changed |= row->version != now.version;
		row->version = now.version;
		row->expires_us = now.expires_us;
		if (!part_copy(&get->found, now.value, &row->value)) {
			call_end(call, STATUS_NO_MEMORY, NULL);
			return;
		}
		composite_drop(call, 0);
	}
	if (get->next == get->count && !get->changed) {
		call->row_count = get->count;
		call_end(call, STATUS_OK, NULL);
		return;
	}
	if (get->next == get->count)
		get->next = get->changed = 0;
	const struct bytes key = call->rows[get->next].key;
	const dom_options options = { .size = sizeof(options),
		.timeout_ms = composite_left_ms(call),
		.session = call->session,
		.actor = &call->actor,
		.read_for = call->written_for ? call->written_for->text : NULL };
	if (!composite_adopt(call, 0, dom_get(call->client, (dom_bytes){ key.data, key.size }, &options)))
		return;
}

dom_call *dom_get_many(dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options)
{
	static const struct bytes none;
	struct dom_call *call = client_call(client, OPERATION_GET, none, none, none, options);

	if (!call)
		return NULL;
	if (count > DOM_TXN_KEYS_MAX)
		return call_submit(call_refuse(call, DOM_TOO_LARGE, "the read has more than 10,000 keys"));
	struct get_many *get = calloc(1, sizeof(*get));
	call->rows = calloc(count + 1, sizeof(*call->rows));
	if (!get || !call->rows) {
		free(get);
		return call_submit(call_refuse(call, DOM_NO_MEMORY, NULL));
	}
	get->composite.step = step;
	get->composite.release = release;
	get->count = count;
	for (size_t i = 0; i < count; i++)
		if (!part_copy(&get->found, bytes_of(keys[i].data, keys[i].size), &call->rows[i].key))
			call_refuse(call, DOM_NO_MEMORY, NULL);
	return composite_submit(call, &get->composite);
}
