/* An erasure record: an exclusion as a shard keeps it, with what a batch would say about its cluster and with the
 * policies whose targets need it. Pure. See docs/internals/erasure.md. */
#ifndef DOMICILE_STORAGE_BACKUP_EXCLUSION_RECORD_H
#define DOMICILE_STORAGE_BACKUP_EXCLUSION_RECORD_H

#include "storage/backup/exclusion.h"

enum { EXCLUSION_RECORD_POLICIES_MAX = 64 };

struct exclusion_record {
	struct exclusion item; /* With its origin. The version is not encoded, since the row has it. */
	/* IDs of the policies that may have had the name. The policy of the record's shard counts too. */
	uint8_t policy_count;
	uint64_t policies[EXCLUSION_RECORD_POLICIES_MAX];
};

void exclusion_record_encode(const struct exclusion_record *record, struct packer *packer);
bool exclusion_record_decode(struct bytes bytes, struct exclusion_record *record) MUST;

#endif
