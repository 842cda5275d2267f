/* A search of the nodes' access logs: its filter, the records found, and every reason to doubt the answer. */
#ifndef DOMICILE_TOOLS_AUDIT_ACCESS_QUERY_H
#define DOMICILE_TOOLS_AUDIT_ACCESS_QUERY_H

#include "client/view/access_records.h"
#include "policy/map/earlier_bindings.h"
#include "tools/audit/archive.h"
#include "tools/audit/forgotten_moves.h"

struct access_filter {
	bool by_key, by_subject;
	uint64_t key, subject; /* Keyed hashes. */
	const char *principal; /* NULL: any. */
	const char *person;    /* The user that a principal without a kind may also mean, or NULL. */
	enum access_class only;
	uint64_t policy;	     /* 0: all logs are searched. */
	uint64_t since_us, until_us; /* Inclusive; 0 and UINT64_MAX if not given. */
	/* The policies whose gaps matter. None: all. */
	struct scoped_policy {
		uint64_t id;
		uint64_t until_us; /* When the key left it; UINT64_MAX if it has not. */
	} scope[MAP_POLICIES_MAX];
	uint32_t scope_count;
	struct earlier_bindings earlier; /* Of the subject. Records from that time do not name it. */
};

/* A node, or a former one, whose logs are read over the network, from a copy of its data directory, or from
 * a backup target. */
struct log_source {
	uint64_t node, incarnation;
	const struct place *place;
	uint64_t gone_us;	 /* When it was decommissioned; 0 if it is in the cluster. */
	struct ledger_head head; /* As meta keeps it. */
	const char *directory;	 /* NULL: ask the node. */
	bool has_encrypted_copy; /* Only the node has that copy's keys, so its archive is read instead. */
	char why[192];		 /* Why the last read failed. */
	bool unread;		 /* Nothing could be read from the node or a copy. */
	/* While its archive is read: */
	struct archive *archive;
	const struct archived_node *archived;
	uint64_t expired_us; /* Blocks of the last log up to this time may have been pruned. */
};

struct access_query {
	struct session *session;
	const char *key, *subject, *policy; /* As the user gave them; NULL: any. */
	/* If set, it gets each matching record in no particular order, and the query keeps none. */
	void (*consume)(void *arg, const struct access_query *query, uint64_t policy, const struct log_record *record);
	void *consume_arg;
	/* These four are those of the cluster being searched: the session's, and then each of its ancestors. */
	const struct cluster_map *map;
	const struct ancestor *ancestor; /* NULL for the session's. */
	struct trusted trusted;
	struct access_filter filter;
	uint64_t now_us;
	uint64_t expired_until_us; /* The latest trim that is no gap because `keep` has passed; 0 if none. */
	size_t limit;		   /* The newest so many records are kept. */
	/* Bit per position in filter.earlier: that log has a record which may be about the subject. */
	uint64_t earlier_records;
	uint64_t matched; /* Including those over the limit. */
	struct found_record {
		uint64_t time_ms, order;
		json_t *item;
	} * found;
	size_t found_count;
	struct log_start {
		uint64_t policy, time_us;
	} * starts; /* Of the logs that were read in this cluster. access_query_note_unlogged() frees them. */
	size_t start_count;
	struct log_start *handovers; /* When nodes that were read had handed over their logs. Freed with `starts`. */
	size_t handover_count;
	/* From the nodes that were read in this cluster. access_query_widen_scope() frees both. */
	struct forgotten_moves forgotten;
	struct outside_gap *outside_gaps; /* Of policies outside the scope. */
	size_t outside_gap_count;
	json_t *logs, *gaps, *findings; /* Arrays. */
};

/* cmd_access_log.c. Searches all nodes, archives and ancestors. Returns an exit code. Call access_search_end() also
 * after a failure. */
int access_search(struct access_query *query);
void access_search_end(struct access_query *query);

/* access_source.c. All return false, with source->why, if the source cannot be read. */
struct listed_log {
	uint64_t policy;
	bool backlog; /* The node has records that it could neither write nor forward yet. */
};
bool source_list(struct session *session, struct log_source *source, struct listed_log **logs, size_t *count) MUST;
typedef void source_segment_fn(void *arg, struct bytes segment);
bool source_read(struct session *session, struct log_source *source, uint64_t policy, uint64_t since_us,
	source_segment_fn *fn, void *arg) MUST;
bool source_ledger(struct session *session, struct log_source *source, struct chain *chain) MUST;
int source_load_ledger(const struct invocation *invocation, const char *directory, struct chain *chain);
bool source_is_encrypted(const char *directory); /* Whether any access log in this copy is. */
/* Sets *incarnation to that of the node whose data directory this is a copy of. Returns an exit code. */
int source_identify(const struct invocation *invocation, const char *directory, uint64_t *incarnation);

/* access_query.c */
void access_filter_add_to_scope(struct access_filter *filter, uint64_t policy, uint64_t until_us);
/* Searches the node or its copy. If that is not possible it sets source->unread, and the next call has to follow. */
void access_query_search(struct access_query *query, struct log_source *source);
/* Searches what the node has archived, and adds the rest of its time as gaps. */
void access_query_search_archive(struct access_query *query, struct log_source *source, struct archive *archive);
/* After all nodes were searched: adds the policies that a forgotten binding change may have moved the key from to the
 * scope, and their gaps to the answer. */
void access_query_widen_scope(struct access_query *query);
void access_query_note_unlogged(struct access_query *query); /* Adds the periods in which the scope had no log. */
void access_query_note_earlier(struct access_query *query);  /* Adds the gaps that `earlier_records` shows. */
/* Adds a gap that concerns all nodes and policies of the cluster. `from_us` may be 0. */
void access_query_note_gap(
	struct access_query *query, const char *reason, const char *what, uint64_t from_us, uint64_t until_us);
/* Also of a deleted policy, while the map remembers it; otherwise "". */
const char *access_query_policy_name(const struct access_query *query, uint64_t policy);
json_t *access_query_take_records(struct access_query *query); /* Oldest first. */

#endif
