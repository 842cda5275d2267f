/* Connects the parts of server/node/backup/ to the node. Each part has its own state and a table of hooks; the node's
 * core knows only the functions here. Runs on the event loop. */
#ifndef DOMICILE_SERVER_BACKUP_BACKUP_H
#define DOMICILE_SERVER_BACKUP_BACKUP_H

#include "policy/backup_report.h"
#include "server/node/node.h"

struct hosted;
struct metrics;

enum backup_part {
	BACKUP_PART_STORE,
	BACKUP_PART_CAPTURE,
	BACKUP_PART_RESTORE,
	BACKUP_PART_CONTROL,
	BACKUP_PART_EXCLUSIONS,
	BACKUP_PART_FENCE,
	BACKUP_PARTS
};

/* Any hook may be NULL. Parts open in the order of enum backup_part and close in reverse. */
struct backup_hooks {
	/* The node is admitted and its data directory is locked, but it has no replicas or map yet. */
	enum status (*open)(struct node *node, const char **why);
	/* Replicas are closed. Also called if `open` failed or was never reached. */
	void (*close)(struct node *node);
	/* Runs at the end of an event, once the time given to backup_wake() has come. The timer is then cleared. */
	void (*run)(struct node *node);
	/* The map has a new epoch. This may be called in the middle of an event: wake the part to act on replicas. */
	void (*map_changed)(struct node *node);
	void (*metrics)(const struct node *node, struct metrics *metrics);
};
extern const struct backup_hooks backup_store_hooks, backup_capture_hooks, backup_restore_hooks, backup_control_hooks,
	backup_exclusion_hooks, backup_fence_hooks;

/* node->backup. Each part allocates and frees its own state. */
struct node_backup {
	struct backup_targets *targets;
	struct backup_tasks *tasks;
	struct backup_capture *capture;
	struct backup_restore *restore;
	struct backup_control *control;
	struct backup_exclusions_state *exclusions;
	struct restore_fence *fence;
	uint64_t part_wake_ns[BACKUP_PARTS]; /* UINT64_MAX: idle. */
	uint64_t wake_ns;		     /* The earliest of them. */
};

/* For the parts. */
void backup_wake(struct node *node, enum backup_part part, uint64_t at_ns); /* Keeps an earlier time. 0: now. */
/* Capture has progress or an error that the coordinator waits for. Reports are also sent periodically. */
void backup_report_soon(struct node *node);
/* Defined by capture: fills in a zeroed report for a shard that this node leads. False if it has nothing to say yet. */
bool backup_capture_report(
	struct node *node, struct hosted *hosted, const struct backup_stream *stream, struct backup_report *report);

/* For the node's core. All of them accept a node whose `backup` is NULL. */
enum status node_backup_open(struct node *node, const char **why) MUST;
void node_backup_close(struct node *node);
void node_backup_run(struct node *node);
uint64_t node_backup_deadline(const struct node *node);
void node_backup_map_changed(struct node *node);
void node_backup_metrics(const struct node *node, struct metrics *metrics);

#endif
