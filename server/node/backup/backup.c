/* See backup.h. */
#include "server/node/backup/backup.h"

#include <stdlib.h>

#include "server/node/node_internal.h"

static const struct backup_hooks *const parts[BACKUP_PARTS] = {
	[BACKUP_PART_STORE] = &backup_store_hooks,
	[BACKUP_PART_CAPTURE] = &backup_capture_hooks,
	[BACKUP_PART_RESTORE] = &backup_restore_hooks,
	[BACKUP_PART_CONTROL] = &backup_control_hooks,
	[BACKUP_PART_EXCLUSIONS] = &backup_exclusion_hooks,
	[BACKUP_PART_FENCE] = &backup_fence_hooks,
};

enum status node_backup_open(struct node *node, const char **why)
{
	enum status status = STATUS_OK;

	node->backup = calloc(1, sizeof(*node->backup));
	if (node->backup == NULL) {
		*why = "out of memory";
		return STATUS_NO_MEMORY;
	}
	node->backup->wake_ns = UINT64_MAX;
	for (unsigned i = 0; i < BACKUP_PARTS; i++)
		node->backup->part_wake_ns[i] = UINT64_MAX;
	for (unsigned i = 0; i < BACKUP_PARTS && status == STATUS_OK; i++) {
		if (parts[i]->open != NULL)
			status = parts[i]->open(node, why);
	}
	return status;
}

void node_backup_close(struct node *node)
{
	for (unsigned i = BACKUP_PARTS; node->backup != NULL && i-- > 0;) {
		if (parts[i]->close != NULL)
			parts[i]->close(node);
	}
	free(node->backup);
	node->backup = NULL;
}

void backup_wake(struct node *node, enum backup_part part, uint64_t at_ns)
{
	struct node_backup *backup = node->backup;

	if (at_ns < node->time.now_ns)
		at_ns = node->time.now_ns;
	if (at_ns < backup->part_wake_ns[part])
		backup->part_wake_ns[part] = at_ns;
	if (at_ns < backup->wake_ns)
		backup->wake_ns = at_ns;
}

uint64_t node_backup_deadline(const struct node *node)
{
	return node->backup == NULL ? UINT64_MAX : node->backup->wake_ns;
}

void node_backup_run(struct node *node)
{
	struct node_backup *backup = node->backup;

	if (node_backup_deadline(node) > node->time.now_ns)
		return;
	for (unsigned i = 0; i < BACKUP_PARTS && !node->failed; i++) {
		if (backup->part_wake_ns[i] > node->time.now_ns)
			continue;
		backup->part_wake_ns[i] = UINT64_MAX;
		if (parts[i]->run != NULL)
			parts[i]->run(node);
	}
	backup->wake_ns = UINT64_MAX;
	for (unsigned i = 0; i < BACKUP_PARTS; i++)
		backup_wake(node, i, backup->part_wake_ns[i]);
}

void node_backup_map_changed(struct node *node)
{
	for (unsigned i = 0; node->backup != NULL && i < BACKUP_PARTS; i++) {
		if (parts[i]->map_changed != NULL)
			parts[i]->map_changed(node);
	}
}

void node_backup_metrics(const struct node *node, struct metrics *metrics)
{
	for (unsigned i = 0; node->backup != NULL && i < BACKUP_PARTS; i++) {
		if (parts[i]->metrics != NULL)
			parts[i]->metrics(node, metrics);
	}
}
