/* An administrator's signature over a restore, which a cluster with signed rules requires. Pure. */
#ifndef DOMICILE_POLICY_RESTORE_SIGNATURE_H
#define DOMICILE_POLICY_RESTORE_SIGNATURE_H

#include "policy/map/restore_table.h"
#include "policy/map/verdict.h"

/* What an administrator signs: the cluster, the request with its stage, and every source. Borrows from `text`. */
struct restore_text {
	uint8_t data[80];
};
struct bytes restore_signed_text(const struct cluster_map *map, const struct restore_request *request,
	const struct restore_task *tasks, uint32_t count, struct restore_text *text);
/* RP8: why a node must not start the record's parts on the word of this verified map; NULL if it may. */
const char *restore_record_refusal(const struct cluster_map *map, const struct restore_record *record,
	const struct rules_verifier *verifier, uint64_t wall_us);

#endif
