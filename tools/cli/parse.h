/* tools/parse.h: from argv and the environment to an invocation, by the table. */
#ifndef DOMICILE_TOOLS_PARSE_H
#define DOMICILE_TOOLS_PARSE_H

#include "tools/cli/command.h"

struct complaint {
	const char *code;
	char what[256], why[256], cure[256];
};
/* False: complaint says why. environment: like environ, NULL for none. */
bool parse_invocation(int argc, char *const argv[], char *const environment[], struct invocation *invocation,
	struct complaint *complaint);
/* A line as argv, cut in place as a shell cuts words: at blanks, but not in quotes or behind a backslash. Begins with
 * "domctl", whether the line does or not, and ends with a NULL; the caller frees it, not the words. open: the quote
 * that nothing closes, or a backslash at the end; 0: none. */
char **parse_words(char *line, int *argc, char *open);
/* "DOMCTL_AS_REGION" of --as-region. */
void flag_variable(const struct flag *flag, char *name, size_t size);
/* A flag by its name, of whichever command; NULL: no command has it. */
const struct flag *flag_anywhere(const char *name, size_t name_size);
/* The word is one of those between the '|' of list. */
bool word_in(const char *list, const char *word);

#endif
