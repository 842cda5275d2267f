/* Tells the archive how far the node's access logs are durable. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_ACCESS_LOG_EXTENT_H
#define DOMICILE_SERVER_NODE_ACCESS_LOG_EXTENT_H

#include "storage/backup/log_upload.h"

struct node;

uint32_t access_log_count(const struct node *node);
/* False if the log at this position has no block, or is being handed over to another node. */
bool access_log_extent(const struct node *node, uint32_t position, struct log_extent *extent) MUST;
/* Whether the node is outside the policy's places, and other nodes have taken every record that it ever had. */
bool access_log_is_handed_over(const struct node *node, uint32_t position);
/* For such a log: when they had all that it had stored. 0 if it stored nothing. */
uint64_t access_log_handed_over_us(const struct node *node, uint32_t position);
/* Whether it is outside them, and still has records for other nodes. */
bool access_log_is_handing_over(const struct node *node, uint32_t position);
/* False until the node has checked its logs against meta's head. *altered_us is as in a checkpoint. */
bool access_log_checked(const struct node *node, uint64_t *altered_us) MUST;

#endif
