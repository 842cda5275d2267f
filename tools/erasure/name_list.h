/* Reads the list of subjects to erase: one name on each line, or a column of a CSV or JSON Lines file. An erasure
 * succeeds even for a name that nobody has, so a name that an editor or a spreadsheet may have altered is refused. */
#ifndef DOMICILE_TOOLS_ERASURE_NAME_LIST_H
#define DOMICILE_TOOLS_ERASURE_NAME_LIST_H

#include <stdint.h>
#include <stdio.h>

enum {
	NAME_LIST_MAX = 1000000, /* Distinct names. */
	NAME_LIST_PROBLEMS_MAX = 20,
	NAME_PROBLEM_SIZE = 400,
};

struct listed_name {
	char *text;    /* Visible UTF-8, not empty. */
	uint64_t line; /* Where it first appears. */
};

struct name_list {
	struct listed_name *names; /* Distinct, in the file's order. */
	uint32_t count, capacity;
	uint64_t duplicates;
	uint32_t problem_count; /* Unless it is 0, the list must not be used. Reading stops when `problems` is full. */
	struct name_problem {
		uint64_t line;
		char text[NAME_PROBLEM_SIZE];
	} problems[NAME_LIST_PROBLEMS_MAX];
};

/* `column` is the title of the names' column, or NULL for "subject". The caller checks ferror(). */
void name_list_read(FILE *file, const char *column, struct name_list *list);
/* Notes that the name is refused. `why` continues a sentence that begins with the name. */
void name_list_refuse(struct name_list *list, const struct listed_name *name, const char *why);
void name_list_free(struct name_list *list);

#endif
