/* Archives the node's ledger and access logs, and serves archived ones to auditors. Part of control.h. Runs on the
 * event loop. See docs/internals/backup.md. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_LOG_ARCHIVER_H
#define DOMICILE_SERVER_NODE_BACKUP_LOG_ARCHIVER_H

#include "policy/map/map.h"
#include "wire/message.h"

/* To meta's leader, while a backup runs: the u64 epoch of the latest COMMIT stage for which the node has uploaded. */
#define LOG_ARCHIVE_VERB_REPORT "backup.logs.report"

struct node;
struct peer_identity;

struct log_archiver {
	struct log_pass *passes[BACKUP_TARGETS_MAX]; /* NULL: the slot is free. */
	uint64_t commit_epoch;			     /* Of the latest COMMIT stage that this node has seen. */
	uint64_t commit_ns, commit_us;		     /* When it first saw it. */
	uint64_t reported_epoch, reported_ns;	     /* The last report. */
	uint64_t stopping_ns;			     /* Since when the decommissioned node waits to stop, or 0. */
	struct log_report {
		uint64_t node, epoch, heard_ns;
	} reports[MAP_NODES_MAX]; /* On meta's leader, by position of the node. */
	uint32_t reads;		  /* Requests of auditors that are being served. */
};

/* log_archiver.c */
bool log_archiver_open(struct node *node) MUST; /* False: out of memory. */
void log_archiver_close(struct log_archiver *archiver);
void log_archiver_run(struct node *node);
/* On meta's leader in COMMIT: whether no reachable node is still uploading its records up to the cut. */
bool log_archiver_settled(const struct node *node);

/* log_pass.c. A pass brings the node's archive in one target up to date. */
struct log_pass *log_pass_new(struct node *node, uint64_t target); /* NULL: out of memory. */
void log_pass_free(struct log_pass *pass);			   /* Accepts NULL, and a pass whose job is running. */
uint64_t log_pass_target(const struct log_pass *pass);
/* Whether the node is leaving the cluster, and can still add ledger or access records that the target lacks. */
bool log_pass_owes_last_records(const struct log_pass *pass, const struct backup_target *target);
/* Starts or continues a pass if one is due. If `commit_epoch` is not 0, one is due for that stage of a backup, and the
 * result says whether it has ended. */
bool log_pass_run(struct log_pass *pass, const struct backup_target *target, uint64_t commit_epoch);

#endif
