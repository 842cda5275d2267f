/* See policy/backup/task.h. */
#include "policy/backup/task.h"

static void task_codec(struct codec codec, struct backup_task *task)
{
	codec_u64(codec, &task->id);
	codec_enum(codec, &task->kind, BACKUP_TASK_PEEK, BACKUP_TASK_LAST);
	codec_lenient_bool(codec, &task->dry_run);
	CODEC_TEXT(codec, task->target);
	CODEC_TEXT(codec, task->label);
	CODEC_TEXT(codec, task->policy);
	CODEC_CHECK(codec, (task->kind == BACKUP_TASK_VERIFY) == (task->policy[0] != '\0'));
	codec_u64(codec, &task->keep_us);
	CODEC_RAW(codec, task->salt);
	codec_bytes(codec, &task->secrets, UINT32_MAX);
	CODEC_SET(codec, task->history_size, 0);
	if (task->kind == BACKUP_TASK_PUT_HISTORY)
		CODEC_BLOB(codec, task->history, task->history_size);
}
CODEC_ENCODER(backup_task_encode, task_codec, struct backup_task)
CODEC_PARSER(backup_task_decode, task_codec, struct backup_task)
