/* Turns the trace.collector, trace.ca and trace.headers settings into a request URL and headers. */
#ifndef DOMICILE_SERVER_DAEMON_OTLP_SETTINGS_H
#define DOMICILE_SERVER_DAEMON_OTLP_SETTINGS_H

#include "server/daemon/server.h"

struct curl_slist;

struct otlp_settings {
	char *url;
	struct curl_slist *headers; /* May hold secrets; never log them. */
};

/* Requires trace.collector to be set. On failure there is nothing to free. */
bool otlp_settings_load(
	const struct server_config *config, struct otlp_settings *settings, struct server_failure *failure) MUST;
void otlp_settings_free(struct otlp_settings *settings);

#endif
