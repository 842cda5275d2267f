/* See restore_change.h. */
#include "policy/restore_change.h"

#include <string.h>

static uint8_t kind_of(uint8_t action)
{
	return action <= RESTORE_CANCEL ? CHANGE_RESTORE : CHANGE_RESTORE_STEP;
}

static bool is_of_node(uint8_t action)
{
	return action >= RESTORE_ADOPT && action <= RESTORE_RELEASE_PRUNE;
}

static bool has_request(uint8_t action)
{
	return action == RESTORE_SUBMIT || action == RESTORE_BEGIN_WRITES || action == RESTORE_ADOPT;
}

static bool has_task(uint8_t action)
{
	return action == RESTORE_ADOPT || action == RESTORE_REPORT || action == RESTORE_RESUME;
}

void restore_change_wrap(const struct restore_change *restore, struct packer *packer, struct change *change)
{
	assert(is_of_node(restore->action) == (restore->node != 0));
	pack_u8(packer, restore->action);
	pack_u64(packer, restore->id);
	pack_u64(packer, restore->token);
	if (has_request(restore->action))
		restore_options_encode(&restore->request, packer);
	if (has_task(restore->action))
		restore_task_encode(&restore->task, packer);
	if (restore->action == RESTORE_CANCEL)
		pack_text(packer, restore->task.progress.cause);
	pack_bytes(packer, restore->tasks);
	pack_bytes(packer, restore->signature);
	assert(!packer->overflow);
	memset(change, 0, sizeof(*change));
	change->kind = kind_of(restore->action);
	change->target_node = restore->node;
	change->backup = pack_result(packer);
}

bool restore_change_unwrap(const struct change *change, struct restore_change *restore)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, change->backup);
	*restore = (struct restore_change){ .node = change->target_node };
	restore->action = restore_unpack_between(&unpacker, RESTORE_SUBMIT, RESTORE_ACTION_LAST);
	restore->id = unpack_u64(&unpacker);
	restore->token = unpack_u64(&unpacker);
	if (has_request(restore->action))
		restore_options_decode(&unpacker, &restore->request);
	if (has_task(restore->action))
		restore_task_decode(&unpacker, &restore->task);
	if (restore->action == RESTORE_CANCEL)
		unpack_text(&unpacker, restore->task.progress.cause, sizeof(restore->task.progress.cause));
	restore->tasks = unpack_bytes(&unpacker, unpacker.size);
	restore->signature = unpack_bytes(&unpacker, RESTORE_SIGNATURE_MAX);
	return unpack_end(&unpacker) && kind_of(restore->action) == change->kind &&
	       is_of_node(restore->action) == (restore->node != 0) &&
	       (!has_request(restore->action) ||
		       restore->request.mode == (restore->action == RESTORE_SUBMIT ? RESTORE_CHECK : RESTORE_WRITE));
}
