/* How capture reports to the backup's coordinator. Runs on the event loop. */
#ifndef DOMICILE_SERVER_BACKUP_BACKUP_H
#define DOMICILE_SERVER_BACKUP_BACKUP_H

#include "policy/backup/report.h"
#include "server/node/node.h"

struct hosted;

/* Capture has progress or an error that the coordinator waits for. Reports are also sent periodically. */
void backup_report_soon(struct node *node);
/* Defined by capture: fills in a zeroed report for a shard that this node leads. False if it has nothing to say yet. */
bool backup_capture_report(
	struct node *node, struct hosted *hosted, const struct backup_stream *stream, struct backup_report *report);
/* What "backup.progress" answers. NULL unless this node leads meta, or if it is out of memory. */
struct buffer *backup_progress_of(const struct node *node) MUST;

#endif
