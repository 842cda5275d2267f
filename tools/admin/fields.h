/* Summarizes a policy, and lists the fields in which two policies differ, with their values as in a file. */
#ifndef DOMICILE_TOOLS_FIELDS_H
#define DOMICILE_TOOLS_FIELDS_H

#include <jansson.h>

#include "policy/rules.h"

/* The whole policy in one line for people; null without one. */
json_t *policy_summary(const struct policy *policy);
/* An array of {field, before, after}: the fields in which they differ. NULL: there is no such policy, and all of the
 * other one's fields are told, with null beside them. */
json_t *policy_differences(const struct policy *before, const struct policy *after);
void print_differences(const json_t *differences); /* on stdout, a line each */

#endif
