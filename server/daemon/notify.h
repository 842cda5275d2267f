/* server/notify.h: what the service manager is told (systemd's Type=notify): datagrams to the socket that NOTIFY_SOCKET
 * names, as sd_notify(3) describes them. The protocol is a page long and stable, so no library is linked for it.
 *
 * The loop never waits for the manager: what finds its socket full is said again a little later. The watchdog is fed by
 * an event of the loop, so that a loop which stands still is what it finds. The loop's thread. */
#ifndef DOMICILE_SERVER_NOTIFY_H
#define DOMICILE_SERVER_NOTIFY_H

#include "base/status.h"

struct event_base;
struct notify;

enum notify_phase { NOTIFY_STARTING = 1, NOTIFY_READY, NOTIFY_RELOADING, NOTIFY_STOPPING };

/* *notify is NULL when nobody listens: NOTIFY_SOCKET is not set. All functions take that. */
enum status notify_new(struct event_base *base, struct notify **notify) MUST;
void notify_say(struct notify *notify, enum notify_phase phase, const char *what); /* what: one line for people */
void notify_free(struct notify *notify);

#endif
