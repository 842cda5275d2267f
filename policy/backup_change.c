/* See backup_change.h. */
#include "policy/backup_change.h"

#include <string.h>

static uint8_t kind_of(uint8_t action)
{
	return action <= BACKUP_CANCEL || action == BACKUP_ADD_ANCESTORS || action == BACKUP_ROTATE_KEY
		       ? CHANGE_BACKUP
		       : CHANGE_BACKUP_STEP;
}

void backup_change_wrap(const struct backup_change *backup, struct backup_change_bytes *storage, struct change *change)
{
	struct packer packer;

	pack_init(&packer, storage->data, sizeof(storage->data));
	pack_u8(&packer, backup->action);
	pack_u8(&packer, backup->full);
	backup_target_encode(&backup->target, &packer);
	pack_bytes(&packer, backup->policies);
	pack_u64(&packer, backup->rate);
	pack_u64(&packer, backup->run);
	pack_u64(&packer, backup->stage_epoch);
	pack_u64(&packer, backup->stream);
	pack_u64(&packer, backup->cut);
	pack_u64(&packer, backup->bytes);
	pack_text(&packer, backup->cause);
	if (backup->action == BACKUP_ADD_ANCESTORS)
		lineage_encode(&backup->ancestors, &packer);
	if (backup->action == BACKUP_ADD_TARGET && backup->target.read_only)
		pack_u8(&packer, 1);
	assert(!packer.overflow);
	memset(change, 0, sizeof(*change));
	change->kind = kind_of(backup->action);
	change->backup = pack_result(&packer);
}

bool backup_change_unwrap(const struct change *change, struct backup_change *backup)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, change->backup);
	backup->action = unpack_u8(&unpacker);
	const uint8_t full = unpack_u8(&unpacker);

	backup->full = full == 1;
	backup_target_decode(&unpacker, &backup->target);
	backup->policies = unpack_bytes(&unpacker, MAP_POLICIES_MAX * sizeof(uint64_t));
	backup->rate = unpack_u64(&unpacker);
	backup->run = unpack_u64(&unpacker);
	backup->stage_epoch = unpack_u64(&unpacker);
	backup->stream = unpack_u64(&unpacker);
	backup->cut = unpack_u64(&unpacker);
	backup->bytes = unpack_u64(&unpacker);
	unpack_text(&unpacker, backup->cause, sizeof(backup->cause));
	backup->ancestors.count = 0;
	if (backup->action == BACKUP_ADD_ANCESTORS)
		lineage_decode(&unpacker, &backup->ancestors);
	if (backup->action == BACKUP_ADD_TARGET && !unpack_end(&unpacker)) {
		backup->target.read_only = true;
		unpacker.bad |= unpack_u8(&unpacker) != 1;
	}
	return unpack_end(&unpacker) && full <= 1 && backup->policies.size % sizeof(uint64_t) == 0 &&
	       backup->action != 0 && backup->action <= BACKUP_ACTION_LAST && kind_of(backup->action) == change->kind;
}
