/* See policy/access_log/verify.h. */
#include "policy/access_log/verify.h"

#include <string.h>

void log_verifier_init(struct log_verifier *verifier, const struct log_anchor *anchor, uint64_t since_us)
{
	*verifier = (struct log_verifier){ .anchor = *anchor, .since_us = since_us };
}

static void check_link(struct log_verifier *verifier, const struct log_header *header)
{
	const struct log_block *last = &verifier->last;

	if (header->before.sequence <= last->after.sequence) {
		verifier->rewritten |= header->before.sequence < last->after.sequence ||
				       header->previous_us != last->header.time_us ||
				       memcmp(header->before.hash, last->after.hash, SHA256_SIZE) != 0;
	} else if (last->after.sequence > 0 || header->previous_us >= verifier->since_us) {
		verifier->has_hole |= last->after.sequence > 0;
		verifier->absent_sequence = header->before.sequence;
		verifier->absent_until_us = header->previous_us;
	}
}

/* Blocks after the anchor are not signed, but they cannot claim that the anchored ones were older than they were. */
static void check_anchor(struct log_verifier *verifier, const struct log_block *block)
{
	const struct log_anchor *anchor = &verifier->anchor;

	if (block->after.sequence == anchor->at.sequence)
		verifier->rewritten |= memcmp(block->after.hash, anchor->at.hash, SHA256_SIZE) != 0;
	else if (block->after.sequence > anchor->at.sequence)
		verifier->rewritten |= block->header.previous_us < anchor->time_us;
	verifier->rewritten |= block->header.policy != anchor->policy;
}

void log_verifier_add(struct log_verifier *verifier, struct bytes segment, log_block_fn *fn, void *arg)
{
	struct log_block block;
	size_t offset = 0;

	while (log_block_next(segment, &offset, &block)) {
		check_link(verifier, &block.header);
		check_anchor(verifier, &block);
		verifier->last = block;
		fn(arg, &block);
	}
	verifier->has_tail = offset < segment.size; /* A crash leaves one, but then another segment follows. */
}

enum log_verdict log_verifier_verdict(const struct log_verifier *verifier)
{
	if (verifier->rewritten)
		return LOG_REWRITTEN;
	if (verifier->has_tail)
		return LOG_DAMAGED;
	if (verifier->last.after.sequence < verifier->anchor.at.sequence)
		return LOG_TRUNCATED;
	if (verifier->absent_sequence != 0 && verifier->absent_sequence >= verifier->last.header.base)
		return LOG_MISSING;
	return LOG_INTACT;
}
