/* server/daemon/telemetry/shell_metrics.h: the page of metrics (server/metrics.h), whole. */
#ifndef DOMICILE_SERVER_SHELL_METRICS_H
#define DOMICILE_SERVER_SHELL_METRICS_H

#include "base/buffer.h"
#include "server/daemon/server_internal.h"

struct buffer *shell_metrics(struct server *server, bool open_metrics) MUST; /* NULL: no memory */

#endif
