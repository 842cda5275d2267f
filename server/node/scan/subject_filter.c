/* See server/node/scan/subject_filter.h. */
#include "server/node/scan/subject_filter.h"

#include "policy/map/subject.h"

/* SR8: a scan across subjects returns only the rows of subjects that are at home here. Its page also reports the
 * shard's latest arrival. */
enum status subject_scan_judge(
	struct subject_scan *scan, const struct cluster_map *map, size_t prefix_size, struct bytes key)
{
	uint8_t marker[SUBJECT_ROW_KEY_MAX];
	struct subject subject;
	const enum subject_match match = subject_of_key(map, key, &subject);

	if (match == SUBJECT_KEY_OUTSIDE)
		return STATUS_OK;
	if (match != SUBJECT_KEY_USER)
		return match == SUBJECT_KEY_RESERVED && prefix_size >= subject.binding->prefix_size ? STATUS_END
												    : STATUS_NOT_FOUND;
	if (!scan->has_last || !hash128_equal(scan->last_subject, subject.hash)) {
		const enum status status = marker_read(scan->engine,
			subject_row_key(&subject, SUBJECT_ROW_MARKER, marker), scan->may_block, &scan->last);

		if (status != STATUS_OK)
			return status;
		scan->has_last = true;
		scan->last_subject = subject.hash;
	}
	/* The marker is not read from the snapshot, so a newer one says nothing about its rows. A subject that has left
	 * may not be open at its destination yet, and then no shard would return it. */
	const uint8_t state = scan->last.marker.state;
	if (scan->last.version > scan->version_max || state == SUBJECT_LEFT)
		return STATUS_BUSY;
	return state == SUBJECT_OPEN || state == SUBJECT_FROZEN ? STATUS_OK : STATUS_NOT_FOUND;
}
