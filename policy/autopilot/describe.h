/* The placement controller's decisions in words, for the log, domctl and the console. */
#ifndef DOMICILE_POLICY_CONTROLLER_DESCRIBE_H
#define DOMICILE_POLICY_CONTROLLER_DESCRIBE_H

#include "base/text.h"
#include "policy/map/map.h"

enum { DECISION_TEXT_MAX = 2 * PLACE_TEXT_MAX + 160 };

const char *decision_name(uint8_t kind); /* A value in JSON and metrics, such as "split_size". */
void decision_action(const struct cluster_map *map, const struct decision *decision, struct text *text);
void decision_reason(const struct cluster_map *map, const struct decision *decision, struct text *text);
void describe_bytes(struct text *text, uint64_t bytes); /* For example "20 MiB". */

#endif
