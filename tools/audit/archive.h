/* The archived ledgers and access logs of one cluster, read from all backup targets through the nodes. */
#ifndef DOMICILE_TOOLS_AUDIT_ARCHIVE_H
#define DOMICILE_TOOLS_AUDIT_ARCHIVE_H

#include "policy/access_log/archive.h"
#include "tools/audit/chain.h"

enum { ARCHIVE_WHY_SIZE = 192 };

/* What one node has archived in one target. */
struct archived_node {
	const struct backup_target *target;
	uint64_t node;
	struct log_index *index;    /* NULL if it is missing or altered. */
	char why[ARCHIVE_WHY_SIZE]; /* Why it is NULL. */
};

struct archive {
	struct session *session;
	const uint8_t *cluster;
	struct cluster_map *map; /* The newest archived one; NULL if there is none. */
	struct archived_node *nodes;
	size_t count;
	char why[ARCHIVE_WHY_SIZE]; /* Why a target could not be read; empty if all were. */
	bool silent[MAP_NODES_MAX]; /* By position in the session's map: the node does not answer, so it is not asked.
				     */
};

/* The caller sets `session`, `cluster` and perhaps `silent`, and zeroes the rest. Below level 3 it finds nothing. */
void archive_load(struct archive *archive);
void archive_free(struct archive *archive);

/* The session's lineage. A map dates every ancestor from its own cluster's restore; here an indirect one has the time
 * at which its successor took over, if the successor's archived map says so. */
void archive_lineage(struct session *session, struct lineage *lineage);

/* When the node, or any node if it is 0, last stored an index. 0: never. */
uint64_t archive_time_us(const struct archive *archive, uint64_t node);

/* The outcome of reading from a target. `why` explains the last two. */
enum archive_result { ARCHIVE_READ, ARCHIVE_DAMAGED, ARCHIVE_UNREADABLE };
/* Adds the ledger's files to the chain, up to the index's head. */
enum archive_result archive_ledger(struct archive *archive, const struct archived_node *node, struct chain *chain,
	char why[ARCHIVE_WHY_SIZE]) MUST;
/* Passes the log's blocks to `visit`, oldest first. Blocks up to *expired_us may have been pruned. */
bool archive_access_log(struct archive *archive, const struct archived_node *node, const struct archived_log *log,
	uint64_t since_us, void (*visit)(void *arg, struct bytes blocks), void *arg, uint64_t *expired_us,
	char why[ARCHIVE_WHY_SIZE]) MUST;

/* The first eight hex digits of the ancestor's ID, as in the names of its backups. JSON null for NULL. */
json_t *ancestor_label(const struct ancestor *ancestor);

#endif
