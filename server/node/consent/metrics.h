/* The metrics of proposals that wait for regional consent. Consent is enforced with the signed rules
 * (server/node/map_gate.h). Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_CONSENT_METRICS_H
#define DOMICILE_SERVER_NODE_CONSENT_METRICS_H

struct metrics;
struct node;

void consent_metrics(const struct node *node, struct metrics *metrics);

#endif
