/* What the files behind check_verbs.h share. A session is one check's state at one shard's leader:
 *
 *   check_verbs.c      admits requests, keeps the sessions, and answers
 *   check_subjects.c   lists and rewrites entries and markers
 *   check_rows.c       scans all rows, and deletes those that it is asked to
 *   check_aliases.c    lists the aliases that the scan meets
 *   check_erasures.c   loads the erasures that the shard's recovery may have undone
 *
 * A session may be dropped between two requests. The next one then starts the pass again. */
#ifndef DOMICILE_SERVER_NODE_RECOVERY_CHECK_SESSION_H
#define DOMICILE_SERVER_NODE_RECOVERY_CHECK_SESSION_H

#include "base/time_units.h"
#include "server/node/subject/subject_rows.h"
#include "server/node/core.h"
#include "wire/check.h"

struct lost_erasures;

struct check_session {
	struct check_session *next;
	struct node *node;
	struct hosted *hosted;
	uint64_t ticket;
	uint64_t used_ns;    /* When its latest request arrived. */
	bool claims_expired; /* That request came at or after reopening_time_us(). */
	struct shard_loss loss;
	struct lost_erasures *erasures; /* NULL unless the shard was recovered. */

	/* The pass. */
	uint32_t pass;
	uint64_t ready_index;	    /* Nothing is read before this index is applied. */
	uint64_t opening_term;	    /* The term in which its CHECK_SHARD arrived; 0 if another leader got that. */
	uint64_t unrecorded_moves;  /* The node's count when it began (subject_jobs.h). */
	bool follows_claims;	    /* A request of an earlier pass had found `claims_expired`. */
	struct buffer *scanned;	    /* The last key that the scan has dealt with; NULL before the first. */
	struct check_answer totals; /* Only the scan's fields are used. */
	struct packer aliases;	    /* Items that have not been sent yet. Owns its data. */
	uint64_t alias_count;	    /* Met so far. */

	/* The request, while `busy`. */
	bool busy;
	uint64_t connection, request;
	uint8_t step, deletes;
	uint32_t slices;		   /* Of the scan, for this request. */
	uint64_t map_epoch, version_max;   /* When `rows` began to be read. */
	struct row_reader *rows, *markers; /* `markers` has a marker and a job row for each run of a subject's keys. */
	uint32_t proposals;		   /* Without an outcome yet, plus one while more may be made. */
	uint32_t write_count;		   /* Of a CHECK_WRITE. */
	uint64_t versions[CHECK_REPAIRS_MAX]; /* Of those writes; 0 unless applied. */
	uint64_t tags[CHECK_REPAIRS_MAX];     /* Of the aliases that the scan is to delete. */
	uint32_t tag_count;
};

/* check_verbs.c */
/* The shard by the node's map, or NULL if the replica cannot speak for it any more. */
const struct map_shard *check_shard(const struct check_session *session);
/* Ends the request. `items` count only with CHECK_READY. */
void check_reply(struct check_session *session, enum check_state state, bool ended, struct bytes items);
/* Reads rows under the prefix into session->rows. */
void check_read(struct check_session *session, struct bytes prefix, struct bytes after, void (*done)(void *));
/* `slot` is a position in `versions`, or for the scan an enum row_fault. */
void check_propose(struct check_session *session, struct command *command, uint32_t slot);
/* No more proposals follow. The request ends with the last outcome. */
void check_proposals_made(struct check_session *session);

/* check_subjects.c. These return false if the request is invalid, and have then done nothing. */
bool check_list_subjects(struct check_session *session, struct bytes after);
bool check_write_subjects(struct check_session *session, struct bytes items);

/* check_rows.c */
void check_scan(struct check_session *session);

/* check_aliases.c */
bool check_take_tags(struct check_session *session, struct bytes items); /* False if they are malformed. */
/* Prepares for the aliases in session->rows. False: try again later. */
bool check_aliases_ready(struct check_session *session);
/* Lists the row if it is an alias's. Returns true if the request wants it deleted. */
bool check_list_alias(struct check_session *session, struct bytes key, const struct stored_value *stored, bool open);
/* The items of a scan's answer. They last until the next slice. */
struct bytes check_take_aliases(struct check_session *session, uint8_t empty[8]);

/* check_erasures.c */
struct lost_erasures *lost_erasures_new(const struct check_session *session); /* NULL: out of memory. */
void lost_erasures_free(struct lost_erasures *erasures);
/* Continues loading. Returns false until every target was read or given up. */
bool lost_erasures_load(struct lost_erasures *erasures);
bool lost_erasures_unread(const struct lost_erasures *erasures);
/* The rest accepts NULL, and takes the version of the key's row or the subject's marker. */
bool lost_erasures_have_key(const struct lost_erasures *erasures, struct bytes key, uint64_t version);
bool lost_erasures_have_subject(const struct lost_erasures *erasures, struct hash128 subject, uint64_t version);

#endif
