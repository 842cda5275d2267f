/* The step of an erasure that removes the chunks of a deleted key. See docs/internals/requests.md. */
#ifndef DOMICILE_CLIENT_ERASE_UPLOADS_H
#define DOMICILE_CLIENT_ERASE_UPLOADS_H

#include "client/client_internal.h"

/* Ends with DOM_OK once the shard has deleted every earlier upload of the key, finished or not, except the one that the
 * key's value consists of. Needs write access. NULL: out of memory. */
dom_call *client_erase_uploads(dom_client *client, struct bytes key, const dom_options *options) MUST;

#endif
