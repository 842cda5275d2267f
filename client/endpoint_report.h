/* Log lines and statistics about connections. An address that stays down or keeps flapping logs once a minute. */
#ifndef DOMICILE_CLIENT_ENDPOINT_REPORT_H
#define DOMICILE_CLIENT_ENDPOINT_REPORT_H

#include "client/client_internal.h"

void endpoint_report_up(struct endpoint *endpoint);
void endpoint_report_down(struct endpoint *endpoint, const char *why); /* Before its state changes. */

#endif
