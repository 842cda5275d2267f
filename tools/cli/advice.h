/* Keeps domctl from recommending the command or flag that has just failed. Hints are also written by nodes and shared
 * code, which do not know which command will print them. Also quotes the arguments of suggested commands. */
#ifndef DOMICILE_TOOLS_ADVICE_H
#define DOMICILE_TOOLS_ADVICE_H

#include <limits.h>

#include "tools/cli/command.h"

/* Removes, in place, each clause of `text` that only says to run the invocation's own command, or to pass a switch that
 * it already has. Clauses end at "; " and ", or ". One that first asks for something else stays, as in "start the node
 * and run `domctl cluster check`". */
void advice_remove_circular(const struct invocation *invocation, char *text);

struct shell_word {
	char text[PATH_MAX];
};
/* An argument of a suggested command, in single quotes if a shell would otherwise split or expand it. */
struct shell_word shell_word(const char *argument);

#endif
