/* See backup.h. */
#include "server/node/backup/backup.h"

const struct backup_hooks backup_capture_hooks = { 0 };

bool backup_capture_report(
	struct node *node, struct hosted *hosted, const struct backup_stream *stream, struct backup_report *report)
{
	(void)node, (void)hosted, (void)stream, (void)report;
	return false;
}
