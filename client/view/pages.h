/* view/pages.h: the cluster in a few lists, each whole: what a node's API shows at /v1/NAME, and what a bundle for
 * those who help from afar has in NAME.json. */
#ifndef DOMICILE_VIEW_PAGES_H
#define DOMICILE_VIEW_PAGES_H

#include "client/view/statuses.h"

struct page {
	const char *name, *kind; /* of the answer */
	bool nodes;		 /* it shows what nodes say of themselves */
	json_t *(*items)(const struct cluster_map *map, const struct statuses *statuses);
};
enum { PAGES = 13 };
extern const struct page pages_list[PAGES];

#endif
