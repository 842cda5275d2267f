/* Assertions over a node's backup capture (capture.h). Only the simulator calls them, between events. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_CAPTURE_CHECK_H
#define DOMICILE_SERVER_NODE_BACKUP_CAPTURE_CHECK_H

struct node;

void capture_check(const struct node *node);

#endif
