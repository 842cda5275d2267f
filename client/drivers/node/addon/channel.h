/* The native half of lib/channel.js: a client, and its completion queue on the event loop. A channel keeps the loop and
 * its JavaScript object alive only while it has open calls. It is released by close(), by the garbage collector, or
 * when its worker ends. Everything but dom_shutdown runs on the JavaScript thread. */
#ifndef CLIENT_DRIVERS_NODE_ADDON_CHANNEL_H
#define CLIENT_DRIVERS_NODE_ADDON_CHANNEL_H

#include "client/drivers/node/addon/arguments.h"
#include "client/drivers/node/addon/results.h"

struct channel;

struct channel *channel_next(struct arguments *args); /* Reads the next argument; fails if it is released. */
dom_client *channel_client(const struct channel *channel);
dom_call *channel_connect(struct channel *channel, dom_connect_options *options);
/* Makes room before a call starts, so that tracking it cannot fail. JavaScript chooses the ids, and keeps them small.
 */
bool channel_reserve(struct channel *channel, uint32_t id);
void channel_track(struct channel *channel, uint32_t id, dom_call *call, enum result_form form);

/* lib/addon.d.ts has the signatures of these. */
napi_value channel_open(struct arguments *args);
napi_value channel_take(struct arguments *args);
napi_value channel_cancel(struct arguments *args);
napi_value channel_shutdown(struct arguments *args);
napi_value channel_release(struct arguments *args);

#endif
