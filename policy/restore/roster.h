/* The roster of a restore lists its parts: which policy is restored, as of which version, by which node. Meta's record
 * has that of a real run. That of a dry run, which meta does not record, is sent to every node. Pure. */
#ifndef DOMICILE_POLICY_RESTORE_ROSTER_H
#define DOMICILE_POLICY_RESTORE_ROSTER_H

#include "policy/map/map.h"

#define RESTORE_VERB_ROSTER "backup.restore.roster" /* Level 3. A roster -> nothing. */

struct restore_roster_part {
	char policy[POLICY_NAME_MAX];
	uint64_t version, node;
};
struct restore_roster {
	uint64_t id; /* Of the restore. */
	uint32_t count;
	struct restore_roster_part parts[MAP_POLICIES_MAX];
};

void restore_roster_encode(const struct restore_roster *roster, struct packer *packer);
void restore_roster_decode(struct unpacker *unpacker, struct restore_roster *roster); /* Sets unpacker->bad. */

#endif
