/* Scans one copy of one shard, so that domctl can compare the copies. The request is an ordinary scan at READ_NEAREST,
 * to which residency, rights and the access log apply. Not exported from the shared library. Any thread. */
#ifndef DOMICILE_CLIENT_SCAN_COPY_PAGE_H
#define DOMICILE_CLIENT_SCAN_COPY_PAGE_H

#include "client/domicile.h"
#include "wire/message.h"

struct copy_page_request {
	uint64_t shard, node;
	struct bytes start; /* Empty, or a key that a copy of this shard has returned. Copied. */
	bool inclusive;	    /* The page may begin with `start` itself. */
	uint32_t limit;	    /* Rows; 1 to SCAN_ROWS_MAX. */
};

/* The call fails unless the given node answers. NULL: no memory. */
DOM_MUST dom_call *copy_page_read(dom_client *client, const struct copy_page_request *request);
/* The rows, `more`, `index` and `map_epoch` of a call that has succeeded. They live as long as the call. */
const struct message_reply *copy_page_of(const dom_call *call);

#endif
