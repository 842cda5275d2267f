/* See backup/change.h. */
#include "policy/backup/change.h"

#include <string.h>

static uint8_t kind_of(uint8_t action)
{
	return action <= BACKUP_CANCEL || action == BACKUP_ADD_ANCESTORS || action == BACKUP_ROTATE_KEY ||
			       action == BACKUP_GIVE_UP_POLICY ||
			       (action >= BACKUP_EXPECT_RESTORE && action <= BACKUP_FORGET_TARGET)
		       ? CHANGE_BACKUP
		       : CHANGE_BACKUP_STEP;
}

/* The byte for `read_only` is left out if it is 0 and no identity follows. */
static void addition_codec(struct codec codec, struct backup_target *target)
{
	bool has_identity = backup_identity_is_known(target->identity);
	bool resends = has_identity && target->times_readded != 0;

	if (!CODEC_TAIL(codec, target->read_only || has_identity))
		return;
	CODEC_FLAGS(codec, &target->read_only, &has_identity, &resends);
	CODEC_CHECK(codec, has_identity || !resends);
	if (codec.in != NULL)
		target->times_readded = resends;
	if (has_identity)
		CODEC_RAW(codec, target->identity);
	CODEC_CHECK(codec, has_identity ? backup_identity_is_known(target->identity) : target->read_only);
}

static void ancestors_codec(struct codec codec, struct backup_change *backup)
{
	lineage_codec(codec, &backup->ancestors);
	if (CODEC_TAIL(codec, backup->inheritance.size > 0)) {
		codec_bytes(codec, &backup->inheritance, UINT32_MAX);
		CODEC_CHECK(codec, backup->inheritance.size > 0);
	}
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
	CODEC_SET(codec, backup->inheritance, bytes_of(NULL, 0));
	if (backup->action == BACKUP_ADD_ANCESTORS)
		ancestors_codec(codec, backup);
	if (backup->action == BACKUP_ADD_TARGET)
		addition_codec(codec, &backup->target);
	if (backup->action == BACKUP_NOTE_IDENTITY)
		CODEC_RAW(codec, backup->target.identity);
	if (backup->action == BACKUP_GIVE_UP_POLICY)
		CODEC_TEXT(codec, backup->unrestored);
}

void backup_change_wrap_large(const struct backup_change *backup, void *storage, struct change *change)
{
	struct packer packer;

	pack_init(&packer, storage, sizeof(struct backup_change_bytes) + backup->inheritance.size);
	body_codec(codec_writer(&packer), (struct backup_change *)backup);
	assert(!packer.overflow);
	memset(change, 0, sizeof(*change));
	change->kind = kind_of(backup->action);
	change->backup = pack_result(&packer);
}

void backup_change_wrap(const struct backup_change *backup, struct backup_change_bytes *storage, struct change *change)
{
	assert(backup->inheritance.size == 0);
	backup_change_wrap_large(backup, storage, change);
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
