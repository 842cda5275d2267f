/* Makes the calls of scans, for dom_scan() and for the features that scan. Any thread. */
#ifndef DOMICILE_CLIENT_SCAN_SCAN_H
#define DOMICILE_CLIENT_SCAN_SCAN_H

#include "client/client_internal.h"

extern const struct call_kind call_kind_scan; /* Its `state` is a struct listing, or NULL. */

/* Like client_call_checked(). The call is not submitted yet. NULL: no memory. */
dom_call *scan_call_new(dom_client *client, struct bytes prefix, struct bytes after, const dom_options *options);

#endif
