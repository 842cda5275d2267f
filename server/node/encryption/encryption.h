/* The node's service for encryption at rest (docs/internals/encryption.md). It unwraps the keys at startup, gives each
 * policy a data key, locks policies whose outer key is withdrawn, and rotates keys. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_ENCRYPTION_ENCRYPTION_H
#define DOMICILE_SERVER_NODE_ENCRYPTION_ENCRYPTION_H

#include "server/node/service.h"

struct json_writer;

/* False: do not create a replica of the policy yet, because its data key is missing or locked. */
bool encryption_ready(struct node *node, uint64_t policy);

/* Creates the new node's keys. Blocks for the disk. */
enum status encryption_admitted(struct node *node, struct start *start) MUST;
/* Tests RocksDB's encryption. It does nothing unless encryption is active. */
enum status encryption_test_engines(struct node *node, struct start *start) MUST;

/* Appends the "encryption" member of the node status. Without `details` it has only the state. */
void encryption_json(const struct node *node, bool details, struct json_writer *json);

#endif
