/* Fills a page with the names of the subjects that have a visible key. Touches no node state, so it may run on a pool
 * thread. */
#ifndef DOMICILE_SERVER_NODE_SCAN_SUBJECT_NAMES_H
#define DOMICILE_SERVER_NODE_SCAN_SUBJECT_NAMES_H

#include "server/node/scan/page.h"

/* END: the page is complete. */
enum status subject_names_fill(struct scan_page *page, struct scan_walk *walk) MUST;

#endif
