/* See backup.h. */
#include "server/node/backup/backup.h"

const struct backup_hooks backup_restore_hooks = { 0 };
