/* See hold_rows.h. */
#include "server/node/subject/hold_rows.h"

#include "policy/map/restore_table.h"
#include "policy/restore/change.h"
#include "server/node/core.h"
#include "server/node/meta_change.h"
#include "server/replica/hold/holds.h"
#include "server/replica/hold/retention.h"

enum status hold_rows_read(
	const struct hosted *hosted, const struct map_binding *binding, struct bytes key, struct stored_holds *holds)
{
	const struct bytes row_key = subject_hold_key(subject_shape_of(binding), key, holds->key);
	struct stored_value stored;

	assert(row_key.size > 0);
	holds->row.hold_count = holds->row.erasure_count = 0;
	holds->version = 0;
	holds->stored = NULL;
	if (!driver_holds(hosted->driver)->has_rows)
		return STATUS_OK;
	const enum status status =
		engine_get(driver_engine(hosted->driver), ENGINE_SPACE_KEYS, row_key, &holds->stored);
	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	if (stored_value_decode(buffer_bytes(holds->stored), &stored) != STATUS_OK ||
		!hold_row_decode(stored.value, &holds->row))
		return STATUS_CORRUPT;
	holds->version = stored.version;
	return STATUS_OK;
}

void hold_rows_pack(const struct stored_holds *holds, bool changed, struct packer *parts)
{
	const struct bytes key = bytes_of(holds->key, sizeof(holds->key));
	uint8_t value[HOLD_ROW_SIZE_MAX];

	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = key, .version = holds->version }, parts);
	if (changed && holds->row.hold_count + holds->row.erasure_count == 0)
		txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = key }, parts);
	else if (changed)
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_PUT, .key = key, .value = hold_row_encode(&holds->row, value) },
			parts);
}

bool shard_retains(const struct node *node, const struct hosted *hosted)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), hosted->policy);

	return driver_retention(hosted->driver)->retain_s != 0 || (policy != NULL && policy->retain_s != 0);
}

bool home_retains_less(const struct cluster_map *map, uint64_t home, uint64_t than)
{
	const struct policy *destination = map_policy_find(map, home), *source = map_policy_find(map, than);

	return destination != NULL && source != NULL && destination->retain_s < source->retain_s;
}

bool hold_rows_announce(struct node *node)
{
	uint8_t memory[RESTORE_CHANGE_SIZE];
	struct packer packer;
	struct change change;

	if (node_map_in_force(node)->restores->has_holds)
		return true;
	pack_init(&packer, memory, sizeof(memory));
	restore_change_wrap(
		&(struct restore_change){ .action = RESTORE_NOTE_HOLDS, .node = node_self(node) }, &packer, &change);
	meta_send_change(node, &change);
	return false;
}
