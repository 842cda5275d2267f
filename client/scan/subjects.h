/* What a scan needs beyond scan.c when its prefix spans several subjects.
 *
 * Moves. A subject can be read at its destination before it arrives and at its source after it has left. Each page
 * carries the log index of its shard's latest arrival, so the scan asks every home's shard once more when all pages
 * are in, and reads again those with an arrival since their first page.
 *
 * Cursors. The caller's `after` names a subject, so it may go only to that subject's home. A cursor (cursor.h)
 * therefore has the key at which each policy resumes. For dom_scan(), the handle remembers those of recent scans.
 * Without one, a policy is read from the binding's prefix and the rows before `after` are dropped. */
#ifndef DOMICILE_CLIENT_SCAN_SUBJECTS_H
#define DOMICILE_CLIENT_SCAN_SUBJECTS_H

#include "client/client_internal.h"

/* Marks the parts that are in a home of a subject binding under the call's prefix, and gives them their cursors. */
void scan_subjects_plan(struct dom_call *call);
/* A page of that part is about to be read. */
void scan_subjects_reading(struct parts *parts, const struct part *part);
/* Whether the part must be checked for arrivals before the pages that were read make an answer. */
bool scan_subjects_must_check(const struct parts *parts, const struct part *part);
/* Drops what the part has read. False: no memory. */
bool scan_subjects_rewind(struct part *part) MUST;
/* Keeps the newer of two rows with one key. The rows are sorted; returns how many are left. */
size_t scan_subjects_deduplicate(struct call_row *rows, size_t count);
/* Remembers where a scan that continues after the call's last row resumes. False: no memory. */
bool scan_subjects_save_cursors(struct dom_call *call) MUST;

#endif
