/* See restore/change.h. */
#include "policy/restore/change.h"

#include <string.h>

static uint8_t kind_of(uint8_t action)
{
	return action <= RESTORE_CANCEL || action == RESTORE_RECORD_DRILL ? CHANGE_RESTORE : CHANGE_RESTORE_STEP;
}

static bool is_of_node(uint8_t action)
{
	return (action >= RESTORE_ADOPT && action <= RESTORE_RELEASE_PRUNE) || action == RESTORE_NOTE_HOLDS;
}

static bool has_request(uint8_t action)
{
	return action == RESTORE_SUBMIT || action == RESTORE_BEGIN_WRITES || action == RESTORE_ADOPT;
}

static bool has_task(uint8_t action)
{
	return action == RESTORE_ADOPT || action == RESTORE_REPORT || action == RESTORE_RESUME;
}

static void body_codec(struct codec codec, struct restore_change *restore)
{
	codec_enum(codec, &restore->action, RESTORE_SUBMIT, RESTORE_ACTION_LAST);
	CODEC_REQUIRE(codec, is_of_node(restore->action) == (restore->node != 0));
	codec_u64(codec, &restore->id);
	codec_u64(codec, &restore->token);
	if (has_request(restore->action)) {
		restore_options_codec(codec, &restore->request);
		CODEC_CHECK(codec,
			restore->request.mode == (restore->action == RESTORE_SUBMIT ? RESTORE_CHECK : RESTORE_WRITE));
	}
	if (has_task(restore->action))
		restore_task_codec(codec, &restore->task);
	if (restore->action == RESTORE_CANCEL)
		CODEC_TEXT(codec, restore->task.progress.cause);
	codec_bytes(codec, &restore->tasks, UINT32_MAX);
	codec_bytes(codec, &restore->signature, RESTORE_SIGNATURE_MAX);
}

void restore_change_wrap(const struct restore_change *restore, struct packer *packer, struct change *change)
{
	body_codec(codec_writer(packer), (struct restore_change *)restore);
	assert(!packer->overflow);
	memset(change, 0, sizeof(*change));
	change->kind = kind_of(restore->action);
	change->restore.node = restore->node;
	change->restore.encoded = pack_result(packer);
}

bool restore_change_unwrap(const struct change *change, struct restore_change *restore)
{
	struct unpacker unpacker;

	if (change->kind != CHANGE_RESTORE && change->kind != CHANGE_RESTORE_STEP)
		return false;
	unpack_init(&unpacker, change->restore.encoded);
	*restore = (struct restore_change){ .node = change->restore.node };
	body_codec(codec_reader(&unpacker), restore);
	return unpack_end(&unpacker) && kind_of(restore->action) == change->kind;
}
