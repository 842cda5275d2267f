/* Replaces the rights in a draft with those of an access file, and describes the differences. */
#ifndef DOMICILE_TOOLS_ACCESS_REPLACE_H
#define DOMICILE_TOOLS_ACCESS_REPLACE_H

#include <jansson.h>

#include "config/access_file.h"

/* Keeps the draft's credentials. Appends the `changes` of an AccessPlan. */
void access_replace(struct access_draft *draft, const struct access_file *file, json_t *changes);
void access_print_change(FILE *out, const json_t *item); /* One line. */

#endif
