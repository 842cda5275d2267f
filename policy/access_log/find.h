/* The verb accesslog.find, by which a node searches one segment of another node's access log for a subject. Pure.
 *
 * The answer is a u64, the first sequence of the next segment or 0; a u8, which is 0 if a part of the segment could
 * not be read; and a block body (record.h). */
#ifndef DOMICILE_POLICY_ACCESS_LOG_FIND_H
#define DOMICILE_POLICY_ACCESS_LOG_FIND_H

#include "policy/access_log/record.h"

#define LOG_FIND_VERB "accesslog.find"
/* The same search in a node's archive. The request is the u64 hash of the subject, and a struct log_archive_request.
 * The answer is a u8 status, and then an error as text, or with OK the archived_log.through_us and an answer as above.
 */
#define LOG_FIND_ARCHIVED_VERB "backup.logs.find"

struct log_find {
	uint64_t policy;
	uint64_t sequence; /* Of a block in the segment; 1 for the first segment. */
	uint64_t since_us; /* Earlier records are left out. */
	uint64_t subject;  /* Keyed hash of its name; not 0. */
};
enum { LOG_FIND_SIZE = 4 * sizeof(uint64_t) };

struct bytes log_find_encode(const struct log_find *find, uint8_t out[LOG_FIND_SIZE]);
bool log_find_decode(struct bytes bytes, struct log_find *find) MUST;
/* Adds the subject's records and all gaps to `found`, which needs room for the segment and LOG_RECORD_MAX more bytes.
 * False if a block has malformed records, or if the segment does not end with a whole, unaltered block. */
bool log_find_in_segment(const struct log_find *find, struct bytes segment, struct log_encoder *found) MUST;

#endif
