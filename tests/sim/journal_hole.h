/* Forges what a hole leaves in a journal. The journal's internal names clash with the node's, hence a file apart. */
#ifndef DOMICILE_TESTS_SIM_JOURNAL_HOLE_H
#define DOMICILE_TESTS_SIM_JOURNAL_HOLE_H

#include "storage/journal/journal.h"

/* Appends a record that declares the entry and its term lost. */
enum status journal_hole_forge(struct journal *journal, uint64_t group, uint64_t index) MUST;

#endif
