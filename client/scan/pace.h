/* Fits the pages of a scan to a narrow link. See docs/internals/requests.md. Runs on the loop.
 *
 * Each shard's reply is limited to its share of what the link delivers well within the timeout. Rows beyond the page's
 * end are thrown away, which is expensive if they are large. A slow page therefore begins with a survey: it fetches
 * only keys, chooses where the page ends, and then asks each shard for exactly its rows. The survey is only a hint,
 * and none of its rows is returned. */
#ifndef DOMICILE_CLIENT_SCAN_PACE_H
#define DOMICILE_CLIENT_SCAN_PACE_H

#include "client/client_internal.h"

/* Begins the first round of a plan, and sets each part's `page_bytes`. If the round is a survey, it also sets
 * `surveying` and each part's `limit`. */
void scan_pace_plan(struct dom_call *call);
/* A part has brought only rows to skip. On a slow link, this turns the remaining rounds of skipping into a survey. */
void scan_pace_skip(struct dom_call *call);
/* The survey's first `complete` merged rows have no gaps. Sets the page's bound, and prepares the parts to read it. */
void scan_pace_end_survey(struct dom_call *call, size_t complete, bool more);
/* Whether a page that is shorter than the caller's limit should be returned, since the link makes a refill too dear. */
bool scan_pace_is_slow(const struct dom_call *call);
/* Whether the part's reply was cut by `page_bytes`, although the link has proved fast. */
bool scan_pace_was_too_careful(const struct dom_call *call, const struct part *part);
void scan_pace_widen(const struct dom_call *call, struct part *part);
/* The call's rows are a page, and more follow. */
void scan_pace_note_page(const struct dom_call *call);

#endif
