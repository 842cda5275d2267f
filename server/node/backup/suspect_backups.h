/* Names the backups that may hold data from a differing copy, using only the map. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_SUSPECT_BACKUPS_H
#define DOMICILE_SERVER_NODE_BACKUP_SUSPECT_BACKUPS_H

#include "base/text.h"
#include "policy/map/map.h"
#include "server/node/backup/capture_history.h"

struct suspect_copy {
	uint64_t policy;   /* 0 for meta, whose map is in every backup. */
	uint64_t clean_us; /* When it last passed a check; 0 if it never did. */
	struct capture_times captured;
};

enum { SUSPECT_TEXT_MAX = 400 }; /* Bytes that always suffice, with the NUL. */

/* `text` must be empty. It also says how to take a clean backup, if the next one would build on a suspect one. */
void suspect_backups_describe(const struct cluster_map *map, const struct suspect_copy *copy, struct text *text);

#endif
