/* JavaScript values that own an object of the library. The garbage collector frees what was not freed explicitly, and
 * using a handle afterwards throws. Freeing an upload aborts it. */
#ifndef CLIENT_DRIVERS_NODE_ADDON_HANDLES_H
#define CLIENT_DRIVERS_NODE_ADDON_HANDLES_H

#include "client/drivers/node/addon/arguments.h"

enum handle_kind { HANDLE_SESSION, HANDLE_WATCH, HANDLE_FEED, HANDLE_UPLOAD, HANDLE_DOWNLOAD };

/* Takes over `object`, also on failure. A NULL object counts as a failed allocation. */
napi_value handle_new(struct arguments *args, enum handle_kind kind, void *object);
void *handle_object(struct arguments *args, napi_value value, enum handle_kind kind);
void *handle_take(struct arguments *args, napi_value value, enum handle_kind kind); /* The caller frees the object. */
napi_value handle_free(struct arguments *args);

#endif
