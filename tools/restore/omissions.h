/* What a restore leaves out. The list is a JSON array, whose items are the `omitted` of docs/schema/RestoreList.json.
 */
#ifndef DOMICILE_TOOLS_BACKUP_RESTORE_OMISSIONS_H
#define DOMICILE_TOOLS_BACKUP_RESTORE_OMISSIONS_H

#include <jansson.h>

#include "policy/map/map.h"
#include "tools/cli/command.h"

enum omission_cause {
	OMITTED_BY_SELECTION, /* By --policy, --prefix or --subject. */
	OMITTED_BY_TARGET,    /* The target of --target does not have the policy. */
	OMITTED_BY_BACKUP,    /* The backup that was named does not have it. */
	OMITTED_NO_BACKUP,
	OMITTED_OLDER_STATE,	 /* The policy is restored, but its archive ends before those of the others. */
	OMITTED_AFTER_BACKUP,	 /* Changes that --to latest would restore. */
	OMITTED_TAIL,		 /* Changes of the last seconds, which not every shard had archived. */
	OMITTED_AFTER_HOLE,	 /* Changes that no restore can reach. */
	OMITTED_UNREAD_TARGET,	 /* It cannot be read, and the rules allow it none of the selected policies. */
	OMITTED_UNAVAILABLE,	 /* The policy's shards, or the nodes that may restore it, are in an outage. */
	OMITTED_STRANDED_TARGET, /* It cannot be read during an outage, and may have newer backups. */
	/* What the cluster that made the backup had besides its keys: */
	OMITTED_ABSENT_TARGET,
	OMITTED_SUBSTITUTE_TARGET, /* This cluster created it at the URL of an absent one. */
	OMITTED_FEED_EVENTS,
	OMITTED_FEED,
	OMITTED_SETTING,
};

struct omission {
	enum omission_cause cause;
	const char *name;    /* Of a policy in the rules, or of the target, feed or setting. */
	uint64_t as_of_us;   /* Of the state that is restored, if one is. */
	const char *cluster; /* The name to confirm with. */
	bool directory;	     /* The selected keys need only its directory entries, which their homes rebuild. */
	const char *detail;  /* Follows the reason; may be NULL. */
};
void omissions_add(json_t *omissions, const struct cluster_map *rules, struct omission omission);

/* On standard error. --quiet skips what a flag has excluded. So does `cluster restore`, which chose those flags. */
void omissions_print(const json_t *omissions, const struct invocation *invocation);
/* The first one that the command asked for; NULL if there is none. */
const json_t *omissions_first_requested(const json_t *omissions);
/* Omissions with this cause and name (NULL: any) no longer fail the restore. Returns whether one would have. */
bool omissions_waive(json_t *omissions, enum omission_cause cause, const char *name);

#endif
