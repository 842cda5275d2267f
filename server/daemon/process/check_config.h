/* The part of `domiciled --check-config` that looks beyond the file: certificates, secrets, ports and the data
 * directory. It uses the loaders of a real start, writes nothing, and is safe to run next to a running node. */
#ifndef DOMICILE_SERVER_DAEMON_CHECK_CONFIG_H
#define DOMICILE_SERVER_DAEMON_CHECK_CONFIG_H

#include "config/server.h"

/* Prints each problem to stderr. Returns false if one of them would stop the node from starting. */
bool check_config_can_start(const struct server_config *config) MUST;

#endif
