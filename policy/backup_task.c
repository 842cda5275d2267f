/* See policy/backup_task.h. */
#include "policy/backup_task.h"

void backup_task_encode(const struct backup_task *task, struct packer *packer)
{
	pack_u64(packer, task->id);
	pack_u8(packer, task->kind);
	pack_u8(packer, task->dry_run);
	pack_text(packer, task->target);
	pack_text(packer, task->label);
	pack_text(packer, task->policy);
	pack_u64(packer, task->keep_us);
	pack_raw(packer, task->salt, sizeof(task->salt));
	pack_bytes(packer, task->secrets);
	if (task->kind == BACKUP_TASK_PUT_HISTORY)
		pack_bytes(packer, bytes_of(task->history, task->history_size));
}

bool backup_task_decode(struct bytes bytes, struct backup_task *task)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	task->id = unpack_u64(&unpacker);
	task->kind = unpack_u8(&unpacker);
	task->dry_run = unpack_u8(&unpacker) != 0;
	unpack_text(&unpacker, task->target, sizeof(task->target));
	unpack_text(&unpacker, task->label, sizeof(task->label));
	unpack_text(&unpacker, task->policy, sizeof(task->policy));
	task->keep_us = unpack_u64(&unpacker);
	unpack_little(&unpacker, task->salt, sizeof(task->salt));
	task->secrets = unpack_bytes(&unpacker, bytes.size);
	const struct bytes history = task->kind == BACKUP_TASK_PUT_HISTORY
					     ? unpack_bytes(&unpacker, sizeof(task->history))
					     : bytes_of(NULL, 0);

	task->history_size = (uint32_t)history.size;
	if (history.size > 0)
		memcpy(task->history, history.data, history.size);
	return unpack_end(&unpacker) && task->kind >= BACKUP_TASK_PEEK && task->kind <= BACKUP_TASK_LAST &&
	       (task->kind == BACKUP_TASK_VERIFY) == (task->policy[0] != '\0');
}
