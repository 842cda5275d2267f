/* See journal_hole.h. */
#include "tests/sim/journal_hole.h"

#include "storage/journal/journal_internal.h"

enum status journal_hole_forge(struct journal *journal, uint64_t group, uint64_t index)
{
	const struct record lost = { .type = RECORD_LOST, .group = group, .index = index };

	return journal_push(journal, index_find(&journal->index, group), &lost, NULL);
}
