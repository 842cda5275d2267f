/* What other features use to scan and write the rows that locate subjects: entries, markers, jobs and outbox rows. Runs
 * on the event loop. */
#ifndef DOMICILE_SERVER_NODE_DIRECTORY_SUBJECT_ROWS_H
#define DOMICILE_SERVER_NODE_DIRECTORY_SUBJECT_ROWS_H

#include "policy/map/subject.h"
#include "server/node/subject/subject_read.h"
#include "wire/command.h"
#include "wire/command_records.h"
#include "wire/subject.h"

/* The subject binding at a position, counting only subject bindings, or NULL past the end. */
const struct map_binding *subject_jobs_binding(struct node *node, uint32_t position);
/* The shard is led here and its rows can be read. */
bool subject_shard_is_usable(const struct hosted *hosted);

/* A scan that is read one slice at a time. */
struct key_scan {
	struct row_reader *read;
	struct buffer *after; /* NULL before the first slice. */
};
void key_scan_reset(struct key_scan *scan);
/* Moves the cursor past the finished read and frees that. Returns true at the end of the scan. */
bool key_scan_advance(struct key_scan *scan);

struct step_origin {
	uint64_t node, shard, number; /* Where the reply goes. */
	enum status answer;	      /* If the command succeeds. */
};
/* Proposes a transaction; the outcome is sent as a MESSAGE_SUBJECT_REPLY. */
void subject_propose(
	struct node *node, struct hosted *hosted, const struct step_origin *origin, const struct command *command);
/* The same, and the access log records its deletions as those of a deferred erasure. The outcome is BUSY while the log
 * cannot take records. */
void subject_propose_deletion(
	struct node *node, struct hosted *hosted, const struct step_origin *origin, const struct command *command);
void subject_marker_pack(const struct node *node, const struct hosted *hosted, struct bytes key,
	const struct subject_marker *marker, struct packer *parts);
/* Encodes the erasure record for an outbox row in this replica of a home. */
void subject_record_pack(const struct cluster_map *map, const struct hosted *hosted, const struct subject *subject,
	enum subject_row row, struct packer *packer);
/* Adds an outbox row if a backup may have the subject. From level 4 on its value is an erasure record, of at most
 * RECORD_BODY_MAX bytes, and the replica stores it as one. */
void subject_outbox_pack(const struct node *node, const struct hosted *hosted, const struct subject *subject,
	enum subject_row row, struct packer *parts);
/* Starts to delete the aliases of a subject that stays OPEN in this shard, unless it has a job or a hold. Nothing is
 * stored, so the caller repeats this until the text rows are gone. */
void subject_release_aliases(struct hosted *hosted, const struct subject *subject, struct bytes name);

#endif
