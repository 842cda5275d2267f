/* See backup/change.h. */
#include "policy/backup/change.h"

#include <string.h>

static uint8_t kind_of(uint8_t action)
{
	return action <= BACKUP_CANCEL || action == BACKUP_ADD_ANCESTORS || action == BACKUP_ROTATE_KEY
		       ? CHANGE_BACKUP
		       : CHANGE_BACKUP_STEP;
}

static void body_codec(struct codec codec, struct backup_change *backup)
{
	codec_enum(codec, &backup->action, BACKUP_ADD_TARGET, BACKUP_ACTION_LAST);
	codec_bool(codec, &backup->full);
	backup_target_codec(codec, &backup->target);
	codec_bytes(codec, &backup->policies, MAP_POLICIES_MAX * sizeof(uint64_t));
	CODEC_CHECK(codec, backup->policies.size % sizeof(uint64_t) == 0);
	codec_u64(codec, &backup->rate);
	codec_u64(codec, &backup->run);
	codec_u64(codec, &backup->stage_epoch);
	codec_u64(codec, &backup->stream);
	codec_u64(codec, &backup->cut);
	codec_u64(codec, &backup->bytes);
	CODEC_TEXT(codec, backup->cause);
	CODEC_SET(codec, backup->ancestors.count, 0);
	if (backup->action == BACKUP_ADD_ANCESTORS)
		lineage_codec(codec, &backup->ancestors);
	if (backup->action == BACKUP_ADD_TARGET)
		codec_tail_flag(codec, &backup->target.read_only);
}

void backup_change_wrap(const struct backup_change *backup, struct backup_change_bytes *storage, struct change *change)
{
	struct packer packer;

	pack_init(&packer, storage->data, sizeof(storage->data));
	body_codec(codec_writer(&packer), (struct backup_change *)backup);
	assert(!packer.overflow);
	memset(change, 0, sizeof(*change));
	change->kind = kind_of(backup->action);
	change->backup = pack_result(&packer);
}

bool backup_change_unwrap(const struct change *change, struct backup_change *backup)
{
	struct unpacker unpacker;

	if (change->kind != CHANGE_BACKUP && change->kind != CHANGE_BACKUP_STEP)
		return false;
	unpack_init(&unpacker, change->backup);
	body_codec(codec_reader(&unpacker), backup);
	return unpack_end(&unpacker) && kind_of(backup->action) == change->kind;
}
