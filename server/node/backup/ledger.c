/* See ledger.h, and policy/ledger/backup.h for the record. */
#include "server/node/backup/ledger.h"

#include <stdlib.h>

#include "base/array.h"
#include "policy/ledger/backup.h"
#include "policy/ledger/restore.h"
#include "server/node/backup/control.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/core.h"

/* The latest record of one policy and target. */
struct backup_recorded {
	uint64_t policy, target;
	uint64_t policy_epoch, id;
	uint64_t sequence; /* 0: none yet. */
};

/* Reuses the slot of a policy or target that has left the map. NULL: out of memory. */
static struct backup_recorded *slot_for(struct node *node, const struct backup_recorded *wanted)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct backup_control *control = backup_control_state(node);
	uint32_t at = 0;

	for (uint32_t i = 0; i < control->recorded_count; i++) {
		struct backup_recorded *slot = &control->recorded[i];

		if (slot->policy == wanted->policy && slot->target == wanted->target)
			return slot;
	}
	while (at < control->recorded_count && map_policy_find(map, control->recorded[at].policy) != NULL &&
		backup_target_find(&map->backup, control->recorded[at].target) != NULL)
		at++;
	if (at == control->recorded_count && !ARRAY_APPEND(control->recorded, control->recorded_count, *wanted))
		return NULL;
	control->recorded[at] = *wanted;
	return &control->recorded[at];
}

static struct ledger_record transfer_record(const struct node *node, enum ledger_kind kind, const struct policy *rules,
	const struct backup_target *target, uint64_t id)
{
	return (struct ledger_record){ .kind = (uint8_t)kind,
		.shard = LEDGER_BACKUP_SHARD,
		.replica = driver_replica_id(node_meta(node)->driver),
		.policy_epoch = rules->epoch,
		.node = node_self(node),
		.place = target->place,
		.first = rules->id,
		.last = id };
}

enum status backup_ledger_record(struct node *node, uint64_t policy, const struct backup_target *target, uint64_t id)
{
	const struct policy *rules = map_policy_find(node_map_in_force(node), policy);

	if (rules == NULL || node_meta(node) == NULL)
		return STATUS_BUSY;
	struct backup_recorded *slot =
		slot_for(node, &(struct backup_recorded){ .policy = policy, .target = target->id });

	if (slot == NULL)
		return STATUS_NO_MEMORY;
	if (slot->sequence == 0 || slot->policy_epoch != rules->epoch || slot->id != id) {
		struct ledger_record record = transfer_record(node, LEDGER_KEYS_SENT, rules, target, id);
		const enum status status = node_ledger_append(node, rules, &record);

		if (status != STATUS_OK)
			return status;
		slot->policy_epoch = rules->epoch;
		slot->id = id;
		slot->sequence = record.sequence;
	}
	return slot->sequence <= node_ledger_durable(node) ? STATUS_OK : STATUS_BUSY;
}

enum status backup_ledger_restore(
	struct node *node, const struct restore_source *source, const struct backup_target *target, uint64_t *sequence)
{
	const struct policy *rules = map_policy_by_name(node_map_in_force(node), source->policy);
	uint8_t body[sizeof(struct site) + SHA256_SIZE];
	struct packer packer;

	if (node_meta(node) == NULL)
		return STATUS_BUSY;
	if (*sequence == 0) {
		pack_init(&packer, body, sizeof(body));
		struct ledger_record record =
			rules != NULL ? transfer_record(node, LEDGER_KEYS_TAKEN, rules, target, source->backup)
				      : ledger_restore_record(source, &packer);
		const enum status status = node_ledger_append(node, rules, &record);

		if (status != STATUS_OK)
			return status;
		*sequence = record.sequence;
	}
	return *sequence <= node_ledger_durable(node) ? STATUS_OK : STATUS_BUSY;
}
