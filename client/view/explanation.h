/* view/explanation.h: what would happen to an operation on a key, from the map and what nodes measured: allowed or not
 * and by which rule, who holds the key, what it takes from everywhere beside its floor. Sends nothing. */
#ifndef DOMICILE_VIEW_EXPLANATION_H
#define DOMICILE_VIEW_EXPLANATION_H

#include "client/view/form.h"
#include "client/view/judge.h"
#include "client/view/statuses.h"

struct explanation {
	/* the caller's */
	const struct cluster_map *map;
	struct bytes key;
	enum form form; /* of the key in the item */
	bool write;
	struct place from;	   /* of the client */
	const struct policy *home; /* Of the key's subject; NULL if it has none or it is not known. */
	bool home_assumed;	   /* `home` is a default or was given, and is not from the directory. */
	/* explain's */
	int region; /* of `from` in the map; -1: it is in none */
	struct judgement judgement;
	uint64_t leader; /* node; 0: not known */
	struct path path;
	struct path paths[MAP_REGIONS_MAX]; /* from each region of the map */
	unsigned matching;		    /* prefix bindings that cover the key, and the exact one */
};
/* A region's name or any place. False: neither. */
bool explanation_from(const struct cluster_map *map, const char *text, struct place *from);
void explain(struct explanation *explanation, const struct statuses *statuses);
json_t *explanation_item(const struct explanation *explanation); /* of Explanation */

#endif
