/* Finds the name of the machine, and the memory and cores that this process may use. Called once, at startup. */
#ifndef DOMICILE_SERVER_DAEMON_MACHINE_H
#define DOMICILE_SERVER_DAEMON_MACHINE_H

#include "config/sizing.h"

/* `root` is put before the paths in /proc, /sys and /etc; it is "" except in tests. A file that is missing or
 * malformed sets no limit. */
struct machine machine_probe(const char *root);

#endif
