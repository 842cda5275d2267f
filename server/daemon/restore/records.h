/* Reads the erasure records that a job's own target may lack into its exclusions: those in the other targets, and those
 * in the shards. A job that writes also has the cluster keep its ancestors' records, and those that it has lost with
 * the policy. A part of machine.h; server/node/restore/records.h is the nodes' side. See docs/internals/erasure.md. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_RECORDS_H
#define DOMICILE_SERVER_DAEMON_RESTORE_RECORDS_H

#include "server/daemon/restore/port.h"
#include "storage/backup/exclusion_set.h"

/* E16: whether the job obeys the erasure records that the node sends. */
bool restore_trusts_records_of(
	const struct cluster_map *map, const struct restore_source *source, const struct map_node *node);

/* Once, before the first ticket. A target that no node reaches within one call's timeout is left out. */
struct target_records {
	/* The caller sets these, and zeroes the rest. */
	struct restore_port *port;
	const struct cluster_map *map;
	const struct restore_request *request;
	uint64_t node; /* That runs the job. */
	struct backup_exclusions *exclusions;
	struct backup_error *error;

	enum { TARGETS_NEW, TARGETS_PROBING, TARGETS_LISTING, TARGETS_READING, TARGETS_IMPORTING, TARGETS_ENDED } stage;
	uint64_t readers[BACKUP_TARGETS_MAX]; /* By position in the map: a node that reaches the target, or 0. */
	uint32_t target;		      /* The position of the one that is being read. */
	bool unread[BACKUP_TARGETS_MAX];      /* By position too: it was left out. */
	struct restore_calls listing, page, import;
	struct unpacker objects; /* In `listing`: those that are still to be read. */
	struct unpacker rows;	 /* In `page`: those that are still to be imported. */
	struct buffer *step;	 /* The request that imports the next of them; NULL if there is none. */
	uint32_t attempts;	 /* At that. */
	uint64_t attempt_ns, give_up_ns;
};
/* One step. A failure ends the work too. */
enum status target_records_continue(struct target_records *records) MUST;
/* For a job that has completed: adds the targets that were left out or are absent to its cause. */
void target_records_report(const struct target_records *records, struct restore_progress *progress);

/* With each ticket. It remembers how far each shard was read. Starts without shards. */
struct shard_positions {
	struct shard_position {
		uint64_t shard, position;
	} * at; /* By rising shard. Owned. */
	size_t count;
	/* Unless `settled` is 0, nodes leave out the records up to that version that the target has. */
	uint64_t target, settled;
};
/* Appends a call for more records of the shards that the node speaks for, as restore_calls_ask() does. `lowest` is 0
 * at first. */
void shard_records_ask(const struct restore_port *port, struct restore_calls *calls, uint64_t node, uint64_t lowest,
	const struct shard_positions *positions);
/* Takes an answer that is not empty, and sets `lowest` for the next call to its node. */
enum status shard_records_take(struct shard_positions *positions, struct bytes answer, uint64_t *lowest,
	struct backup_exclusions *exclusions, struct backup_error *error) MUST;

#endif
