/* Prints an erasure receipt, for the commands that make one and the one that checks it. */
#ifndef DOMICILE_TOOLS_CLI_RECEIPT_VIEW_H
#define DOMICILE_TOOLS_CLI_RECEIPT_VIEW_H

#include <jansson.h>

#include "tools/cli/command.h"

/* With `each_node` false, the table form only says that the erasure has started. */
void receipt_show(const struct invocation *invocation, json_t *receipt, bool each_node);

#endif
