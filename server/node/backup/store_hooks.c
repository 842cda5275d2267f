/* See backup.h. */
#include "server/node/backup/backup.h"

const struct backup_hooks backup_store_hooks = { 0 };
