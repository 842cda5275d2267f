/* What the files of the subjects run share. One run at a time. */
#ifndef DOMICILE_TESTS_SIM_SUBJECTS_INTERNAL_H
#define DOMICILE_TESTS_SIM_SUBJECTS_INTERNAL_H

#include "policy/map/subject.h"
#include "tests/lib/linearizability.h"
#include "tests/sim/world.h"
#include "wire/subject.h"

#define SUBJECT_PREFIX "s/"
/* In every name and value, followed by the subject's number in two digits. */
#define SUBJECT_CANARY "SUBJ-CANARY-"
#define ALIAS_CANARY   "ALIAS-CANARY-" /* In every alias. */
#define MS(count)      ((uint64_t)(count)*1000000)

enum {
	SUBJECTS = 12,
	SUBJECT_KEYS = 2, /* Per subject, in the linearizability check. */
	HOMES = 3,
	FILLS = 2, /* Transactions that make a subject too large for one batch. */
	FILL_KEYS = 150,
	SUBJECT_TEXT_MAX = 64,
	OBSERVER_CLIENT = 100,
	ALIAS_CLIENT = 110, /* And the next few numbers. */
	TXN_CLIENT = 120,   /* And the next few numbers. */
	ALIASES = 6,
	RECENT = 64, /* Entries that are remembered of each log. */
	PROBES = 64,
};

/* What is known of one subject from the logs and from the clients' requests. */
struct subject_truth {
	struct hash128 hash;
	unsigned allowed; /* Bit i: homes[i] was in its directory entry, or the destination of a requested move. */
	struct subject_marker markers[HOMES]; /* The newest that any replica has applied. */
	uint64_t marker_versions[HOMES];
	unsigned erasures, erasures_requested;
	uint64_t erased_id;
	uint64_t condemned_id;		 /* It was open before an erasure that was acknowledged. */
	uint64_t versions[SUBJECT_KEYS]; /* Of the latest acknowledged write since the last erasure. */
	struct {
		bool acknowledged;
		unsigned erasures; /* When it was sent. */
	} fills[FILLS];
};

/* What a watch may be told of a log entry. */
enum visibility { VISIBLE, HIDDEN, DEPARTURE, ARRIVAL };

struct followed_log {
	uint64_t group, index;
	struct followed_entry {
		uint64_t index, version;
		enum visibility visibility;
		const struct subject_truth *subject; /* Of its guard, or NULL. */
	} recent[RECENT];
};

struct probe {
	uint64_t request, group, sent_ns;
	uint64_t after_index;		     /* Of a watch; 0 for a scan. */
	const struct subject_truth *watched; /* NULL: all subjects. */
	int home;
	uint64_t open_versions[SUBJECTS]; /* Of the markers that were open in the shard; otherwise 0. */
};

struct subjects {
	struct world *world;
	uint64_t homes[HOMES], directory; /* Policy IDs. */
	struct subject_truth truth[SUBJECTS];
	struct history_operation *history;
	size_t history_count;
	struct subject_load *load;
	struct subject_logs *logs;
	struct alias_load *aliases; /* NULL in a run without aliases. */
	struct txn_run *txns;	    /* NULL without knobs.everything. */
	struct probe probes[PROBES];
	uint64_t probe_count;
};

extern const char *const subject_home_names[HOMES];

/* subjects.c */
struct bytes subject_key_text(unsigned subject, const char *rest, char text[SUBJECT_TEXT_MAX]);
/* The subject whose canary comes first in the bytes, or -1. */
int subject_named_in(struct bytes bytes);
int subject_home_number(const struct subjects *run, uint64_t policy); /* -1: not a home. */
struct history_operation *subject_history_add(struct subjects *run, unsigned subject, unsigned key, uint8_t kind);
/* Fails the run if the bytes name a subject that has never had its home in that policy. */
void subject_check_bytes(struct subjects *run, uint64_t policy, struct bytes bytes, const char *where);

/* subject_load.c */
void subject_load_new(struct subjects *run);
void subject_load_free(struct subjects *run);
/* Clients work for this long, moving through all subjects. Unless `faulty`, every operation must succeed. */
void subject_load_start(struct subjects *run, uint64_t for_ns, bool faulty);
bool subject_load_idle(const struct subjects *run);
unsigned subject_load_choose(void); /* Mostly one of the subjects that the clients are working on. */
/* Checks a row against the write that stored it, and returns its value's number. */
uint64_t subject_load_check_row(struct subjects *run, const struct reply_row *row);

/* alias_load.c. Its clients do nothing unless alias_load_new() was called. */
void alias_load_new(struct subjects *run);
void alias_load_free(struct subjects *run);
/* Adds a subject binding that only the EU may read. Every claim has to check its directory too. */
bool alias_load_add_binding(struct subjects *run);
void alias_load_start(struct subjects *run, uint64_t for_ns, bool faulty);
bool alias_load_idle(const struct subjects *run);
bool alias_load_replied(struct subjects *run, unsigned number, const struct message *message); /* False: not its. */
void alias_load_lost(struct subjects *run, unsigned number, unsigned slot, uint64_t undelivered);
int alias_load_holder(const struct subjects *run, unsigned alias); /* The subject that must have it now, or -1. */
void alias_load_check_request(void *run, const struct message *message, struct bytes encoded); /* A tap. */
struct bytes alias_text(unsigned alias, char text[SUBJECT_TEXT_MAX]);

/* alias_rows.c */
struct stored_alias {
	unsigned subjects;			/* Bits of those with a text row. */
	uint64_t policy;			/* That stores one. */
	uint64_t indexed_subject, indexed_home; /* 0 without an index row. */
};
/* False: the row is neither a text row nor an index row. */
bool alias_rows_count(struct subjects *run, struct stored_alias aliases[ALIASES], uint64_t policy, struct bytes key,
	struct bytes value);
void alias_rows_check(struct subjects *run, const struct stored_alias aliases[ALIASES]);

/* subject_logs.c */
void subject_logs_new(struct subjects *run);
void subject_logs_free(struct subjects *run);
void subject_logs_observe(void *arg); /* The world's observer; arg is the struct subjects. */
struct followed_log *subject_log_of(struct subjects *run, uint64_t group);

/* subject_probes.c */
void subject_probe_send(struct subjects *run);
void subject_probe_replied(struct subjects *run, const struct message *message);

/* subject_backups.c */
void subject_backup_moves_check(struct world *world);
void subject_backups_check(struct subjects *run); /* Once settled. */

/* subject_restores.c. After the last backup, and after every check of the clients' history. */
void subject_restores_play(struct subjects *run);

/* subject_rows.c */
/* No replica has a job, or a marker that is neither open nor a tombstone. */
bool subject_rows_settled(struct subjects *run);
/* Once settled: keys, markers and entries agree, and the keys' values are added to the history. */
void subject_rows_check(struct subjects *run);

#endif
