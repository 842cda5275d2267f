/* The node's service for encryption at rest (docs/internals/encryption.md). It unwraps the keys at startup, gives each
 * policy a data key, locks policies whose outer key is withdrawn, and rotates keys. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_ENCRYPTION_ENCRYPTION_H
#define DOMICILE_SERVER_NODE_ENCRYPTION_ENCRYPTION_H

#include "server/node/node.h"

struct json_writer;

bool encryption_active(const struct node *node); /* New bytes are encrypted. */
/* False: do not create a replica of the policy yet, because its data key is missing or locked. */
bool encryption_ready(struct node *node, uint64_t policy);

/* Call before a node that is being admitted writes anything of a cluster at this feature level. Blocks for the disk. */
enum status encryption_admitted(struct node *node, uint8_t feature_level, const char **why) MUST;
/* Call before the first engine is opened. It does nothing unless encryption is active. */
enum status encryption_test_engines(struct node *node, const char **why) MUST;
/* For a start that has met a key that DATA_KEYS lacks. Returns CONFLICT, since waiting does not help. */
enum status encryption_refuse_unknown_key(const char **why) MUST;

/* Appends the "encryption" member of the node status. Without `details` it has only the state. */
void encryption_json(const struct node *node, bool details, struct json_writer *json);

#endif
