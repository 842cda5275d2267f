/* tools/help.h: help, completion and the reference page, all from the table. */
#ifndef DOMICILE_TOOLS_HELP_H
#define DOMICILE_TOOLS_HELP_H

#include <stdio.h>

#include "tools/cli/command.h"

/* Of one command; of a noun when command is NULL; of all when both are. Returns EXIT_OK. */
int help_print(FILE *out, const struct command *command, const char *noun);

/* What man pages share with it. */
extern const char help_usage[], help_grammar[];
const char *help_topic_text(const char *name);
void command_usage(const struct command *command, char *out, size_t size); /* "domctl key get KEY [flags]" */
void flag_usage(const struct flag *flag, char *out, size_t size);	   /* "-o, --output table|wide" */

#endif
