/* See copy_page.h. The hooks run on the loop. */
#include "client/scan/copy_page.h"

#include <stdlib.h>

#include "client/client_internal.h"

struct copy_page {
	struct copy_page_request request;
	uint64_t deadline_ns;
	uint64_t map_epoch; /* Of the map by which the request was routed. */
	struct message_reply reply;
	struct reply_row *rows; /* One allocation, in which the keys and values follow the array. */
};

static void send_request(struct dom_call *call)
{
	struct copy_page *page = call->state;
	const struct cluster_map *map = router_map(call->client->router);
	const struct map_shard *shard = map_shard_find(map, page->request.shard);

	if (shard == NULL) {
		call_end(call, STATUS_CONFLICT, "the shard is not in the cluster map");
		return;
	}
	page->map_epoch = map->epoch;
	run_start(&call->run,
		&(struct operation_spec){ .operation = OPERATION_SCAN,
			.level = READ_NEAREST,
			.after = call->after,
			.after_is_own = true,
			.listing.flags = page->request.inclusive ? LISTING_INCLUSIVE : 0,
			.only_node = page->request.node,
			.limit = page->request.limit,
			.deadline_ns = page->deadline_ns,
			.policy = shard->policy,
			.shard = shard->id,
			.map_epoch = map->epoch },
		client_now());
}

static void page_start(struct dom_call *call)
{
	struct copy_page *page = call->state;

	page->deadline_ns = client_now() + call->timeout_ns;
	send_request(call);
}

/* A reader that continues after the last row then always makes progress. */
static bool rows_ascend(const struct dom_call *call, const struct message_reply *reply)
{
	const struct copy_page *page = call->state;

	for (uint32_t i = 0; i < reply->row_count; i++) {
		const int order = bytes_compare(reply->rows[i].key, i == 0 ? call->after : reply->rows[i - 1].key);

		if (order < 0 || (order == 0 && (i > 0 || !page->request.inclusive)))
			return false;
	}
	return reply->row_count > 0 || !reply->more;
}

static struct bytes append(uint8_t **end, struct bytes bytes)
{
	if (bytes.size > 0)
		memcpy(*end, bytes.data, bytes.size);
	*end += bytes.size;
	return bytes_of(*end - bytes.size, bytes.size);
}

static bool keep_reply(struct copy_page *page, const struct message_reply *reply)
{
	size_t size = reply->row_count * sizeof(*page->rows);

	for (uint32_t i = 0; i < reply->row_count; i++)
		size += reply->rows[i].key.size + reply->rows[i].value.size;
	page->rows = malloc(size + 1);
	if (page->rows == NULL)
		return false;
	uint8_t *end = (uint8_t *)(page->rows + reply->row_count);

	for (uint32_t i = 0; i < reply->row_count; i++) {
		page->rows[i] = reply->rows[i];
		page->rows[i].key = append(&end, reply->rows[i].key);
		page->rows[i].value = append(&end, reply->rows[i].value);
	}
	page->reply = (struct message_reply){ .index = reply->index,
		.map_epoch = reply->map_epoch,
		.more = reply->more,
		.row_count = reply->row_count,
		.rows = page->rows };
	return true;
}

static void page_finished(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	struct dom_call *call = run->call;
	struct copy_page *page = call->state;

	if (action->status == STATUS_STALE_MAP && router_epoch(call->client->router) > page->map_epoch) {
		run_abandon(run);
		send_request(call);
	} else if (action->status != STATUS_OK) {
		call_end(call, action->status, run->operation.text);
	} else if (!action->answered || node != page->request.node) { /* The router ignores a node without a replica. */
		call_end(call, STATUS_CONFLICT, "another node answered; the copy has moved, or may not be read");
	} else if (!rows_ascend(call, reply)) {
		call_end(call, STATUS_INVALID, "the node's reply is malformed");
	} else {
		call_end(call, keep_reply(page, reply) ? STATUS_OK : STATUS_NO_MEMORY, NULL);
	}
}

static void page_release(struct dom_call *call)
{
	struct copy_page *page = call->state;

	if (page != NULL)
		free(page->rows);
	free(page);
}

static const struct call_kind page_kind = { .start = page_start, .finished = page_finished, .release = page_release };

dom_call *copy_page_read(dom_client *client, const struct copy_page_request *request)
{
	struct copy_page *page = calloc(1, sizeof(*page));
	dom_call *call = page == NULL ? NULL
				      : client_call_checked(client, OPERATION_SCAN, bytes_of(NULL, 0),
						bytes_of(NULL, 0), request->start, NULL);

	if (call == NULL) {
		free(page);
		return NULL;
	}
	page->request = *request;
	page->request.start = call->after;
	call->kind = &page_kind;
	call->state = page;
	return call_submit(call);
}

const struct message_reply *copy_page_of(const dom_call *call)
{
	const struct copy_page *page = call->state;

	assert(call->kind == &page_kind && call->status == DOM_OK);
	return &page->reply;
}
