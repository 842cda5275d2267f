/* What a node encrypts besides its engines and its journal: access logs, and the small files that hold key prefixes,
 * grants or secrets. All of them use the node's own data key. */
#ifndef DOMICILE_SERVER_NODE_ENCRYPTION_OTHER_FILES_H
#define DOMICILE_SERVER_NODE_ENCRYPTION_OTHER_FILES_H

#include "storage/encryption/data_keys.h"

struct node;

/* Reads the start of each file. Blocks; any thread. */
enum status other_files_usage(const char *data, key_usage_fn *fn, void *arg) MUST;
/* Rewrites the small files that lack the active key, on the event loop, as their owners do. Access logs rewrite their
 * own segments. */
void other_files_reencrypt(struct node *node);

#endif
