/* Verifies the segments of one access log against its anchor, and tells trimming from tampering: blocks may be absent
 * only below the base that the log's own last block declares. Pure. */
#ifndef DOMICILE_POLICY_ACCESS_LOG_VERIFY_H
#define DOMICILE_POLICY_ACCESS_LOG_VERIFY_H

#include "policy/access_log/block.h"

enum log_verdict {
	LOG_INTACT,
	LOG_DAMAGED,   /* The last segment ends in bytes that are not a block. */
	LOG_MISSING,   /* Blocks that were not trimmed are absent or corrupt. */
	LOG_TRUNCATED, /* The log ends before its anchor. */
	LOG_REWRITTEN, /* Blocks contradict each other or the anchor. */
};

struct log_verifier {
	struct log_anchor anchor;
	uint64_t since_us;	  /* Segments with only earlier blocks may be left out. */
	struct log_block last;	  /* after.sequence is 0 before the first block. The body is not valid. */
	uint64_t absent_sequence; /* The last block that was not seen; 0 if none. */
	uint64_t absent_until_us; /* Its time. If the log is intact, the records up to here were trimmed. */
	bool has_hole;		  /* Blocks were seen before it, and the anchor does not vouch for them. */
	bool rewritten, has_tail;
};

typedef void log_block_fn(void *arg, const struct log_block *block);

void log_verifier_init(struct log_verifier *verifier, const struct log_anchor *anchor, uint64_t since_us);
/* Takes the segments oldest first, and calls `fn` for each block whose own hash is right. */
void log_verifier_add(struct log_verifier *verifier, struct bytes segment, log_block_fn *fn, void *arg);
enum log_verdict log_verifier_verdict(const struct log_verifier *verifier);

#endif
