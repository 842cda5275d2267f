/* Runs one page of dom_subject_export(), as a scan with a single part. The node keeps the snapshot, and the cursor all
 * else. Runs on the loop. */
#ifndef DOMICILE_CLIENT_EXPORT_H
#define DOMICILE_CLIENT_EXPORT_H

#include "client/client_internal.h"

void export_page_start(struct dom_call *call);
void export_page_done(
	struct dom_call *call, const struct operation_action *action, const struct message_reply *reply, uint64_t node);

#endif
