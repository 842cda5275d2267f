/* Decides which of a backup's bindings a restore creates. Pure. */
#ifndef DOMICILE_TOOLS_BACKUP_RESTORE_BINDINGS_H
#define DOMICILE_TOOLS_BACKUP_RESTORE_BINDINGS_H

#include "policy/map/restore.h"

struct binding_question {
	const struct cluster_map *rules, *today; /* The backup's map, and this cluster's. */
	uint8_t scope;				 /* enum restore_scope */
	struct bytes name;			 /* Of --prefix or --subject. */
	bool restored[MAP_POLICIES_MAX];	 /* By position in the rules: the restore writes the policy's keys. */
};

enum binding_fate {
	BINDING_NOT_NEEDED,	 /* Today's rules have their own say on its keys, or refuse to store them. */
	BINDING_FOR_KEYS,	 /* Created, because keys are restored under it. */
	BINDING_AS_GUARD,	 /* Created, because its keys would otherwise fall to a restored binding. */
	BINDING_LEFT_TO_CLUSTER, /* Its keys fall to a binding of this cluster that the restore does not touch. */
};
enum binding_fate binding_fate_of(const struct binding_question *question, const struct map_binding *binding);

/* Whether the backup's binding would bind keys that today's rules refuse, and could be added without moving any. */
bool binding_is_unclaimed(const struct binding_question *question, const struct map_binding *binding);

/* The active binding with the longest prefix of these bytes; NULL if there is none. */
const struct map_binding *binding_active_for(const struct cluster_map *map, struct bytes bytes);

#endif
