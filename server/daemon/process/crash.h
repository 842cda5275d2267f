/* Writes out queued log lines when the process crashes, without hanging on a blocked stderr. */
#ifndef DOMICILE_SERVER_DAEMON_CRASH_H
#define DOMICILE_SERVER_DAEMON_CRASH_H

void crash_handlers_install(void);

#endif
