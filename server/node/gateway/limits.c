/* Checks a request's sizes, expiry and feature level, before anything looks at its keys. Changes nothing, so it runs on
 * the event loop and on reactors. */
#include "server/node/gateway/request.h"
#include "wire/large.h"

static enum status check_expiry(const struct message_request *ask, const char **why)
{
	if (ask->life_us != LIFE_FOR_EVER && ask->life_us > LIFE_US_MAX)
		*why = "the TTL is too large";
	else if (ask->expires_us > LIFE_US_MAX)
		*why = "the expiry time is too far in the future";
	else if (ask->life_us != 0 && ask->expires_us != 0)
		*why = "both a TTL and an expiry time are set; set only one";
	else
		return STATUS_OK;
	return STATUS_INVALID;
}

/* A restore writes rows of large values in any order; restore_check_request() admits it only from a node. */
static enum status check_upload_step(const struct node *node, const struct message_request *ask, const char **why)
{
	if (!map_feature(node_map_in_force(node), FEATURE_LARGE_VALUES)) {
		*why = "this node has not reached feature level 2, which large values need; retry shortly";
		return STATUS_BUSY;
	}
	*why = ask->restore_version != 0 ? NULL : large_txn_refusal(ask->value, ask->life_us);
	return *why == NULL ? STATUS_OK : STATUS_INVALID;
}

/* RT4: a restored key keeps its write date, which is its version. */
static bool restores_versions(const struct node *node, const struct message_request *ask)
{
	return ask->restore_version != 0 && map_feature(node_map_in_force(node), FEATURE_RETAIN) &&
	       txn_check_copy(ask->value) == STATUS_OK;
}

static enum status check_transaction(const struct node *node, const struct message_request *ask, const char **why)
{
	if (check_expiry(ask, why) != STATUS_OK)
		return STATUS_INVALID;
	enum status status = ask->key.size > 0 ? STATUS_INVALID : txn_check(ask->value);
	if (status == STATUS_INVALID && operation_is_write(ask->operation) && ask->txn_step.size == 0 &&
		ask->key.size == 0 && (txn_check_large(ask->value) == STATUS_OK || restores_versions(node, ask)))
		return check_upload_step(node, ask, why);
	*why = status == STATUS_TOO_LARGE
		       ? "the transaction exceeds its limits: 256 expected keys, 256 written keys and 1 MiB in total"
		       : "the transaction is malformed";
	return status;
}

static enum status check_sizes(const struct node *node, const struct message_request *ask, const char **why)
{
	if (operation_has_parts(ask->operation))
		return check_transaction(node, ask, why);
	*why = ask->value.size > VALUE_SIZE_MAX ? "the value exceeds 1 MiB" : "the key exceeds 4 KiB";
	const enum large_row row = ask->operation == OPERATION_GET ? large_row_of(ask->key) : LARGE_ROW_NONE;
	const bool reads_row = row == LARGE_ROW_CHUNK || row == LARGE_ROW_HOLD ||
			       (row == LARGE_ROW_ALIAS && ask->restore_version != 0);
	if ((ask->key.size > KEY_SIZE_MAX && !reads_row) || ask->value.size > VALUE_SIZE_MAX ||
		key_owner(ask->after).size > KEY_SIZE_MAX)
		return STATUS_TOO_LARGE;
	if (operation_has_prefix(ask->operation))
		return STATUS_OK;
	*why = "the key begins with ten bytes that are reserved for feeds";
	if (key_is_feed_row(ask->key))
		return STATUS_INVALID;
	*why = "the key is empty";
	return ask->key.size > 0 ? check_expiry(ask, why) : STATUS_INVALID;
}

static enum status check_feature(const struct node *node, const struct message_request *ask, const char **why)
{
	const struct cluster_map *map = node_map_in_force(node);
	const uint8_t feature = ask->txn_step.size > 0 ? FEATURE_TRANSACTIONS : request_info(ask->operation)->feature;

	if (map_feature(map, (enum feature)feature) && (ask->start_us == 0 || map_feature(map, FEATURE_SESSION_FLOOR)))
		return STATUS_OK;
	*why = feature == FEATURE_TRANSACTIONS && !map_feature(map, FEATURE_TRANSACTIONS)
		       ? "transactions across shards need feature level 2; run `domctl cluster upgrade finalize`"
		       : "the operation needs a higher feature level; run `domctl cluster upgrade finalize`";
	return map->epoch < ask->map_epoch ? STATUS_BUSY : STATUS_INVALID;
}

bool gateway_check_limits(const struct node *node, struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	const char *why;

	if (node_map_in_force(node)->epoch == 0)
		return request_refuse(request, STATUS_QUORUM_UNAVAILABLE, "this node belongs to no cluster yet");
	enum status status = check_sizes(node, ask, &why);

	if (status == STATUS_OK)
		status = check_feature(node, ask, &why);
	return status == STATUS_OK || request_refuse(request, status, why);
}

static enum status check_read_level(const struct message_request *ask, const char **why)
{
	if (operation_is_write(ask->operation) ||
		operation_has_trait(ask->operation, REQUEST_LONG_POLL | REQUEST_OF_FEED))
		return STATUS_OK;
	*why = "unknown read level; use strong, session, bounded or nearest";
	return ask->level >= READ_STRONG && ask->level <= READ_NEAREST ? STATUS_OK : STATUS_INVALID;
}

bool gateway_check_options(const struct node *node, struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	const char *why;
	enum status status = request->handler->check != NULL ? request->handler->check(node, ask, &why) : STATUS_OK;

	if (status == STATUS_OK)
		status = check_read_level(ask, &why);
	return status == STATUS_OK || request_refuse(request, status, why);
}
