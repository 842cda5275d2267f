/* A policy's rules in sentences, for a reader who is not an engineer. Rules about speed and availability are left out.
 */
#ifndef DOMICILE_TOOLS_REPORT_RULE_WORDS_H
#define DOMICILE_TOOLS_REPORT_RULE_WORDS_H

#include <jansson.h>

#include "policy/rules.h"

/* A new array of sentences. Unless `is_whole`, the rules are a ledger's, which has only the fields of level 1. */
json_t *rule_in_words(const struct policy *rules, bool is_whole);

#endif
