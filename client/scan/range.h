/* Which keys a scan wants, and what a request may say about that. A node can be told less than the whole range, because
 * bounds are keys too and older nodes know none, so the client checks every row. */
#ifndef DOMICILE_CLIENT_SCAN_RANGE_H
#define DOMICILE_CLIENT_SCAN_RANGE_H

#include "client/client_internal.h"

enum scan_place { SCAN_EARLY, SCAN_WANTED, SCAN_PAST }; /* In the scan's direction. */

int scan_compare(const struct dom_call *call, struct bytes a, struct bytes b); /* Negative: `a` comes first. */
enum scan_place scan_place_of(const struct dom_call *call, struct bytes key);
/* Sets the bounds and flags of a request that continues at the part's cursor. */
void scan_set_bounds(const struct dom_call *call, const struct part *part, struct operation_spec *spec);
/* How many rows to ask of a shard that is expected to supply `some` out of `all` of a page with so many rows. Hashing
 * makes the true number roughly Poisson, so this adds two standard deviations. */
uint32_t scan_share_of(uint64_t rows, uint64_t some, uint64_t all);

#endif
