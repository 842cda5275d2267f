/* See proof_scope.h. */
#include "tools/audit/proof_scope.h"

#include <inttypes.h>
#include <stdio.h>

#include "tools/cli/output.h"

struct shard_name {
	char text[24];
};

static struct shard_name name_of(uint64_t shard)
{
	struct shard_name name;

	snprintf(name.text, sizeof(name.text), "%" PRIu64, shard);
	return name;
}

static bool has_shard(const json_t *shards, uint64_t shard)
{
	return json_object_get(shards, name_of(shard).text) != NULL;
}

static void add_shard(json_t *shards, uint64_t shard)
{
	set(shards, name_of(shard).text, json_true());
}

/* Either end of a move may be on a node whose ledger is gone, so both kinds of record count. */
static void add_source(void *arg, const struct chain *chain, const struct ledger_record *record, struct bytes encoded,
	const struct ledger_position *behind)
{
	json_t *lineage = arg;

	(void)chain;
	(void)encoded;
	(void)behind;
	if (record->kind == LEDGER_KEYS_TAKEN && has_shard(lineage, record->shard))
		add_shard(lineage, record->first);
	if (record->kind == LEDGER_KEYS_SENT && has_shard(lineage, record->first))
		add_shard(lineage, record->shard);
}

void proof_scope_build(struct proof_scope *scope, const struct auditing *auditing, uint64_t shard)
{
	*scope = (struct proof_scope){ .lineage = json_object(), .shown = json_object() };
	add_shard(scope->lineage, shard);
	add_shard(scope->shown, shard);
	for (size_t known = 0; known != json_object_size(scope->lineage);) {
		known = json_object_size(scope->lineage);
		for (uint32_t i = 0; i < auditing->count; i++)
			if (auditing->at[i].read)
				chain_records(&auditing->at[i].chain, add_source, scope->lineage);
	}
	for (uint32_t i = 0; i < auditing->count; i++) {
		const json_t *findings = auditing->at[i].chain.findings;

		for (size_t j = 0; j < json_array_size(findings); j++) {
			const uint64_t about = field_u64(json_array_get(findings, j), "shard");

			if (has_shard(scope->lineage, about))
				add_shard(scope->shown, about);
		}
	}
}

void proof_scope_free(struct proof_scope *scope)
{
	json_decref(scope->lineage);
	json_decref(scope->shown);
	*scope = (struct proof_scope){ 0 };
}

bool proof_scope_touches(const struct proof_scope *scope, const json_t *finding)
{
	const uint64_t shard = field_u64(finding, "shard");

	return shard == 0 || has_shard(scope->lineage, shard);
}

bool proof_scope_shows(const struct proof_scope *scope, const struct chain *chain, const struct ledger_record *record)
{
	if (record->shard != 0)
		return has_shard(scope->shown, record->shard);
	for (size_t i = 0; i < json_array_size(chain->findings); i++)
		if (field_u64(json_array_get(chain->findings, i), "sequence") == record->sequence)
			return true;
	return false;
}
