/* Answers consumers' requests; see wire/feed_page.h. Runs on the event loop. */
#include "server/node/gateway/request.h"
#include "server/node/service.h"
#include "server/node/reply.h"

static void serve(struct node *node, const struct client_request *request)
{
	gateway_busy(node, request->connection, request->message->request, BUSY_BEHIND,
		"the shard does not capture the feed yet; retry shortly");
}

const struct request_handler HANDLER_OF(OPERATION_FEED_READ) = { .serve = serve };
const struct request_handler HANDLER_OF(OPERATION_FEED_ACK) = { .serve = serve };
const struct request_handler HANDLER_OF(OPERATION_FEED_STATUS) = { .serve = serve };

const struct service feeds_service = { 0 };
