/* Assertions over the subject jobs that a node runs. Only the simulator calls them, between events. */
#ifndef DOMICILE_SERVER_NODE_DIRECTORY_JOB_CHECK_H
#define DOMICILE_SERVER_NODE_DIRECTORY_JOB_CHECK_H

struct node;

void subject_jobs_check(const struct node *node);

#endif
