/* What a node reports about signed rules: the verb rules.status, and metrics. The verification itself is in the core,
 * since every map passes it (server/node/map_gate.h). Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_SIGNED_REPORT_H
#define DOMICILE_SERVER_NODE_SIGNED_REPORT_H

struct metrics;
struct node;

void signed_rules_metrics(const struct node *node, struct metrics *metrics);

#endif
