/* A client's seed addresses and TLS identity. */
#ifndef DOMICILE_CLIENT_CREDENTIALS_H
#define DOMICILE_CLIENT_CREDENTIALS_H

#include "client/client_internal.h"

/* Runs on the connecting thread, before the loop starts. On failure, `client->why` has the reason. */
enum status credentials_open(struct dom_client *client, const dom_connect_options *options) MUST;

#endif
