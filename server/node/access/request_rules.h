/* The rights that each operation on keys needs. An operation without a rule is denied. Pure. */
#ifndef DOMICILE_SERVER_NODE_ACCESS_REQUEST_RULES_H
#define DOMICILE_SERVER_NODE_ACCESS_REQUEST_RULES_H

#include "policy/access/evaluate.h"
#include "policy/map/map.h"
#include "wire/message.h"

struct request_verdict {
	uint8_t missing;   /* enum access_right; 0 if the request is allowed. */
	const char *scope; /* What those rights are missing on, for a message: "this key". */
};

/* Ignores whether access control is enabled. The request's sizes and its transaction must have been validated. */
struct request_verdict request_judge(
	const struct cluster_map *map, const struct access_caller *caller, const struct message_request *ask);

#endif
