/* The library's own calls about holds. */
#ifndef DOMICILE_CLIENT_SUBJECT_HOLD_H
#define DOMICILE_CLIENT_SUBJECT_HOLD_H

#include "client/domicile.h"

/* For an erasure that has met a hold. DOM_HELD: the subject's home has noted it, and runs it after the release. DOM_OK:
 * the subject has no hold any more, so the caller erases now. */
dom_call *client_defer_erasure(dom_client *client, dom_bytes name, bool is_prefix, const dom_options *options);
/* The same for a retained key that the erasure of its first `prefix_size` bytes has met. */
dom_call *client_defer_key_of_prefix(dom_client *client, dom_bytes key, size_t prefix_size, const dom_options *options);

#endif
