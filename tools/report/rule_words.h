/* A policy's rules in sentences, for a reader who is not an engineer. Rules about speed and availability are left out.
 */
#ifndef DOMICILE_TOOLS_REPORT_RULE_WORDS_H
#define DOMICILE_TOOLS_REPORT_RULE_WORDS_H

#include <jansson.h>

#include "policy/rules.h"

json_t *rule_in_words(const struct policy *rules); /* A new array of sentences. */

#endif
