/* Decides which audit findings touch the proof for one shard: those about the shard, about any shard that its keys
 * came from, and about a node's ledger as a whole. */
#ifndef DOMICILE_TOOLS_PROOF_SCOPE_H
#define DOMICILE_TOOLS_PROOF_SCOPE_H

#include "tools/audit/cmd_audit.h"

/* A zeroed scope is empty. Both sets are JSON objects keyed by decimal shard id. */
struct proof_scope {
	json_t *lineage; /* The shard and, transitively, the shards that it took keys from. */
	json_t *shown;	 /* The shard, and those of its lineage that have findings. */
};

void proof_scope_build(struct proof_scope *scope, const struct auditing *auditing, uint64_t shard);
void proof_scope_free(struct proof_scope *scope);
bool proof_scope_touches(const struct proof_scope *scope, const json_t *finding);
/* The proof needs this record of `chain` in full, to show the shard's history or to reproduce a finding. */
bool proof_scope_shows(const struct proof_scope *scope, const struct chain *chain, const struct ledger_record *record);

#endif
