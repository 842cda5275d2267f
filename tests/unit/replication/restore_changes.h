/* The changes of a restore, for the tests of meta. Each borrows static memory until the next is made. */
#ifndef DOMICILE_TESTS_REPLICATION_RESTORE_CHANGES_H
#define DOMICILE_TESTS_REPLICATION_RESTORE_CHANGES_H

#include <stdio.h>

#include "policy/restore/change.h"

/* `candidates` ends with 0. */
static inline struct restore_task task_of(const char *policy, const char *target, const uint64_t candidates[])
{
	struct restore_task task = { .source = { .backup = 5, .version = 9 }, .progress.state = RESTORE_QUEUED };

	snprintf(task.source.policy, sizeof(task.source.policy), "%s", policy);
	snprintf(task.source.target, sizeof(task.source.target), "%s", target);
	for (; *candidates != 0; candidates++)
		task.candidates[task.candidate_count++] = *candidates;
	return task;
}

static inline struct restore_change planning(uint64_t id, const struct restore_task *tasks, uint32_t count)
{
	static uint8_t bytes[16384];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	for (uint32_t i = 0; i < count; i++)
		restore_task_encode(&tasks[i], &packer);
	return (struct restore_change){ .action = RESTORE_SUBMIT,
		.request = { .id = id, .mode = RESTORE_CHECK, .source = tasks[0].source },
		.tasks = pack_result(&packer) };
}

static inline struct restore_change beginning(const struct restore_record *record)
{
	struct restore_change restore = { .action = RESTORE_BEGIN_WRITES, .request = record->request };

	restore.request.mode = RESTORE_WRITE;
	return restore;
}

static inline struct restore_change adopting(uint64_t id, uint64_t node, const struct restore_task *task)
{
	return (struct restore_change){ .action = RESTORE_ADOPT,
		.node = node,
		.request = { .id = id, .mode = RESTORE_WRITE, .source = task->source },
		.task = *task };
}

static inline struct restore_change reporting(
	const struct restore_record *record, const struct restore_task *task, enum restore_state state)
{
	struct restore_change restore = { RESTORE_REPORT, task->node, .id = record->request.id, .task = *task };

	restore.task.progress.state = (uint8_t)state;
	restore.task.progress.counts[RESTORE_WRITTEN] = 7;
	return restore;
}

static inline struct change restore_change_of(const struct restore_change *restore)
{
	static uint8_t bytes[32768];
	struct packer packer;
	struct change change;

	pack_init(&packer, bytes, sizeof(bytes));
	restore_change_wrap(restore, &packer, &change);
	return change;
}

#endif
