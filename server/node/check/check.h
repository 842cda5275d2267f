/* The node's part in the copy check (docs/internals/copy-check.md), as the rest of the node sees it. Runs on the event
 * loop. */
#ifndef DOMICILE_SERVER_NODE_CHECK_CHECK_H
#define DOMICILE_SERVER_NODE_CHECK_CHECK_H

struct hosted;
struct json_writer;
struct node;

/* Appends the members that a leader has in the node status. */
void copy_check_json(const struct node *node, const struct hosted *hosted, struct json_writer *json);

#endif
