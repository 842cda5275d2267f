/* Decodes sweeps, markers and directory entries for storage/backup/replay.h. Pure. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_RESTORE_FORMATS_H
#define DOMICILE_SERVER_NODE_BACKUP_RESTORE_FORMATS_H

#include "storage/backup/replay.h"

extern const struct backup_formats restore_formats;

#endif
