/* See backup.h. */
#include "server/node/backup/backup.h"

const struct backup_hooks backup_control_hooks = { 0 };

void backup_report_soon(struct node *node)
{
	backup_wake(node, BACKUP_PART_CONTROL, 0);
}
