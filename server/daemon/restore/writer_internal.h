/* The state that the parts of a restore's writer share. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_WRITER_INTERNAL_H
#define DOMICILE_SERVER_DAEMON_RESTORE_WRITER_INTERNAL_H

#include <assert.h>
#include <stdlib.h>

#include "base/hash_table.h"
#include "base/list.h"
#include "base/prng.h"
#include "server/daemon/restore/ticket.h"
#include "server/daemon/restore/window.h"
#include "server/daemon/restore/writer.h"

/* What a row needs, besides its key and value, to be judged and routed again. */
struct restore_history {
	uint64_t version, home, left, destination; /* As in struct backup_row. */
	uint64_t found_home;			   /* Today's ID of the home where an attempt met its subject, or 0. */
	uint32_t refusals;			   /* Attempts that were refused. */
	uint64_t subject_id;			   /* As in struct backup_row, like `generation`. */
	uint32_t generation;
	uint64_t arrived;	/* As in struct backup_verdict. Set only for PROBE_NEW_HOME. */
	bool new_home_may_lack; /* That probe has failed, so the row is not left out. */
	bool probe_failed;	/* The row can only wait for the unavailable shard. */
	bool alias_exists;	/* Its text row does, so it counts as unchanged if it waits in vain. */
	bool alone;		/* It shares no batch, because one with it has met a preserved key. */
};

struct restore_row {
	struct bytes key, value;
	uint64_t expires_us;
	uint64_t expected; /* The version that the write expects; 0: absent. */
	bool large;	   /* `value` is a manifest. */
	struct restore_history history;
	bool keeps_version; /* It is written with `history.version`, which is its write date. */
};

/* What must be read before a row can do without an unavailable shard, or be left out. */
enum restore_probe {
	PROBE_NONE,	   /* The row needs no such shard. */
	PROBE_SAME_MARKER, /* A home is unavailable. The marker must be the backup's. */
	PROBE_OPEN_MARKER, /* The directory is unavailable, so the subject cannot be created. */
	PROBE_NEW_HOME,	   /* The row is left out if its subject's new home still has what the move brought. */
	PROBE_ROWS,	   /* The entry or alias cannot be written, but it may still exist. */
	PROBE_IMPOSSIBLE,  /* The row must wait. No batch has this value. */
};

/* Rows with equal routes can share a transaction. */
struct restore_route {
	uint64_t policy;     /* Today's ID of the policy, of a subject's home, or of the directory. */
	uint64_t shard;	     /* 0 for the keys of a subject. */
	struct hash128 hash; /* Of that subject. */
	bool entries;
	enum restore_probe probe;
};

struct restore_batch {
	struct list link;
	struct restore_route route;
	uint64_t ticket;		   /* None of its rows was judged before the writer took this one. */
	struct packer parts;		   /* An EXPECT and a PUT for each row. Owns its data. */
	struct restore_history *histories; /* One for each row. Owned. */
	uint32_t count;
	bool hides_values; /* Its reads ask only whether the keys exist, since this node may not read the policy. */
	uint64_t sent_ns;
	uint64_t sent_maps;	     /* The writer's `maps` at that time. */
	struct restore_calls calls;  /* One write, */
	bool reads;		     /* or one read for each row, or the read of a marker. */
	struct restore_alias *alias; /* If the only row is an alias, this decides the calls instead. Owned. */
};

struct restore_cursor {
	const struct restore_batch *batch;
	struct unpacker parts;
	uint32_t next;
};

struct large_upload;
enum verdict { VERDICT_UNKNOWN, VERDICT_ALLOWED, VERDICT_FOREIGN };

/* One step for the lease of every upload. */
struct lease_pass {
	void (*step)(struct packer *parts, const struct large_upload *upload); /* NULL: no pass is running. */
	const struct upload *last;					       /* That has been visited. */
	bool fenced, incomplete;
	unsigned tickets; /* That it has used. */
	uint64_t began_ns;
	struct backup_error error; /* The writer's at the start, which may explain why the job ends. */
};

struct restore_large {
	struct list uploads;	 /* Of struct upload, in the order in which they were met. */
	struct hash_table by_id; /* The same by their IDs, which are random. */
	bool second_pass;
	uint64_t renewed_ns;		/* No lease is older. */
	const struct upload *finishing; /* Whose manifest is being written, or was last. */
	enum { MANIFEST_NEXT, MANIFEST_READING_CHUNK, MANIFEST_LACKS_CHUNKS } stage;
	struct lease_pass pass;
	struct restore_calls calls; /* For that manifest, or of that pass. */
};

/* What the writer must renew, in this order, before it does anything else. */
struct restore_refresh {
	uint64_t pause_until_ns;
	bool map, exclusions, ticket;
	struct restore_calls map_call;
	struct ticket_round round; /* Its port is NULL unless it is running. */
	unsigned failures;	   /* Rounds in which the target took no exclusions or gave none. */
	uint64_t resumed_ns;	   /* Before the read that followed the last of them. */
};

/* The row that is being routed, while it waits for the refresh or for the question about full disks. */
struct waiting_row {
	bool waits;
	struct backup_row stored;
	struct restore_row row;
	unsigned tickets, taken; /* That it may wait for, and has waited for. */
	uint64_t down_ns;	 /* From then on it does not wait for a shard whose nodes do not answer. */
};

/* The oldest batch, from the end of its calls until its rows are counted or in other batches. */
struct restore_review {
	struct restore_batch *batch; /* Owned; NULL if there is none. */
	enum { REVIEW_FAILURE, REVIEW_FAILED_ROWS, REVIEW_PROBED_ROWS, REVIEW_ALIAS } stage;
	struct restore_cursor rows;
	const struct restore_reply *failure; /* The batch owns it. */
	bool may_be_down;		     /* The refresh takes a ticket to find that out. */
	bool confirmed;			     /* The probe found the marker that it needs. */
};

struct restore_writer {
	struct restore_port *port;
	uint64_t node;
	struct prng ticket_ids;
	const struct restore_request *request;
	const struct cluster_map *rules;
	const struct policy *origin; /* The restored policy, in the rules. */
	uint64_t target;
	struct backup_exclusions *exclusions;
	struct restore_progress *progress;
	struct backup_error *error;
	struct restore_ticket ticket;	  /* The exclusions were loaded after it was taken. */
	struct shard_positions positions; /* Of the erasure records among them. */
	struct uncollected_shard awaited; /* By the last row that had to wait for one. */
	uint64_t gave_up_ns;		  /* When a row last waited for one in vain; 0 if the last wait succeeded. */
	struct restore_route confirmed;	  /* The subject that the last successful probe of a marker found, */
	uint64_t confirmed_ticket;	  /* and the only ticket for which that result holds. */
	struct cluster_map *map;
	bool same_secret;		    /* The map and the rules hash subjects alike. */
	bool has_owners;		    /* The restored policy had owners in the rules, or has some today. */
	uint64_t closed;		    /* The ID that the restored policy has today if it is closed, or 0. */
	uint8_t verdicts[MAP_POLICIES_MAX]; /* enum verdict, by position in the map. */
	struct restore_batch **open;	    /* For each shard of the map its keys and its entries, then one subject. */
	size_t open_count, open_bytes;
	struct list sent; /* Oldest first. */
	size_t sent_count, sent_rows, sent_bytes;
	struct restore_window window;
	uint64_t success_ns; /* When a batch last succeeded, or the writer was idle. */
	uint64_t full_ns;    /* Since when writes have been refused for a full disk, and none has succeeded; or 0. */
	uint64_t maps;	     /* How many it has fetched. */
	bool read_first;
	bool knows_full_nodes;
	struct restore_calls space_calls; /* That ask for them. */
	uint32_t full_node_count;
	uint64_t full_nodes[MAP_NODES_MAX];
	struct restore_large large;
	/* Each of these interrupts those after it. */
	struct restore_refresh refresh;
	struct waiting_row waiting;
	struct restore_review review;
	enum { GOAL_NONE, GOAL_FLUSH, GOAL_MANIFESTS, GOAL_CLOSE } goal;
};

static inline uint64_t restore_now(const struct restore_writer *writer)
{
	return writer->port->moment.now_ns;
}

/* batch.c */
/* Adds it to `calls`. A subject's request goes to the route's home or nowhere. */
void restore_start_call(struct restore_writer *writer, struct restore_calls *calls, const struct restore_route *route,
	uint64_t ticket, struct restore_call request);
struct restore_cursor restore_batch_rows(const struct restore_batch *batch);
bool restore_batch_next(struct restore_cursor *cursor, struct restore_row *row);
size_t restore_row_size(const struct restore_row *row);
bool restore_batch_append(struct restore_batch *batch, const struct restore_row *row);
struct restore_batch *restore_batch_new(const struct restore_route *route, uint64_t ticket);
void restore_batch_free(const struct restore_writer *writer, struct restore_batch *batch); /* Accepts NULL. */
void restore_enqueue(struct restore_writer *writer, struct restore_batch *batch); /* Its calls have been started. */
void restore_send_write(struct restore_writer *writer, struct restore_batch *batch);
void restore_send_reads(struct restore_writer *writer, struct restore_batch *batch);
void restore_send_open(struct restore_writer *writer, size_t slot);
void restore_send_all_open(struct restore_writer *writer);

/* route.c */
enum status restore_adopt_map(struct restore_writer *writer, struct cluster_map *map); /* Takes it over. */
/* Both judge the row by the exclusions, and put it into a batch or count why they do not. Or they borrow it as
 * writer->waiting, which the third continues. */
enum status restore_route_new(struct restore_writer *writer, const struct backup_row *row);
enum status restore_route_again(struct restore_writer *writer, const struct restore_row *row, bool entry);
enum status restore_route_waiting(struct restore_writer *writer);

/* probe.c. Unless the result is PROBE_NONE, the first three set writer->awaited. `home` is where the row goes. */
enum restore_probe restore_probe_for_key(struct restore_writer *writer, const struct map_binding *binding,
	const struct policy *home, struct hash128 subject, const struct restore_row *row);
enum restore_probe restore_probe_for_entry(struct restore_writer *writer, const struct map_binding *binding,
	const struct policy *home, struct hash128 subject, const struct restore_row *row);
/* Counts a row that has waited in vain for writer->awaited. */
void restore_hold_back(struct restore_writer *writer, const struct restore_row *row);
/* F9, for a key whose subject has moved to `home`. */
enum restore_probe restore_probe_for_move(struct restore_writer *writer, const struct policy *home,
	struct hash128 subject, const struct restore_row *row);
void restore_send_probe(struct restore_writer *writer, struct restore_batch *batch);
/* Every read has an answer. Returns whether the batch's marker is confirmed. */
bool restore_finish_probe(struct restore_writer *writer, const struct restore_batch *batch);
/* Counts the row that the review has just taken from a probe, or routes it again. */
enum status restore_route_probed(struct restore_writer *writer, struct restore_row *row);

/* home.c */
/* The binding that a key of the backup has when it is written. In a dry run it may be one of the rules, which the real
 * run would create first: then *planned is set. NULL if there is none. */
const struct map_binding *restore_binding_of(const struct restore_writer *writer, struct bytes key, bool *planned);
/* Whether the policy keeps the residency of the restored one, or the administrator has waived that. */
bool restore_approves(struct restore_writer *writer, const struct policy *policy);
/* Counts a row that cannot go to `policy` because the restored policy is closed. */
void restore_refuse_closed(struct restore_writer *writer, const struct restore_row *row, const struct policy *policy);
/* The policy with this name, if the subject binding lists it. */
const struct policy *restore_listed_home(
	const struct restore_writer *writer, const struct map_binding *binding, bool planned, const char *name);
/* Where a key goes. `moved_to` is from its verdict. NULL if it is refused, which has then been counted. */
const struct policy *restore_choose_policy(struct restore_writer *writer, const struct map_binding *binding,
	bool planned, const struct restore_row *row, const char *moved_to);

/* large.c */
void restore_large_init(struct restore_large *large, uint64_t now_ns);
/* Takes a manifest or an internal row. */
enum status restore_large_add(struct restore_writer *writer, const struct backup_row *row);
/* The chunk was sent, so its upload has a lease there. */
void restore_large_note_lease(struct restore_writer *writer, struct bytes chunk, const struct restore_route *route);
/* The chunk was refused or left out, so its manifest is dropped. Returns whether no other chunk of it was. */
bool restore_large_give_up(struct restore_writer *writer, struct bytes chunk);
struct buffer *restore_large_parts(const struct restore_row *chunk);	  /* Its transaction. NULL: out of memory. */
enum status restore_large_write_manifests(struct restore_writer *writer); /* One step. The last one starts a flush. */
/* Each starts a lease pass: to extend the leases if that is due, or to delete them. Those that get no answer expire. */
void restore_large_renew(struct restore_writer *writer);
void restore_large_release(struct restore_writer *writer);
void restore_large_continue_pass(struct restore_writer *writer);
void restore_large_end_pass(struct restore_writer *writer);
void restore_large_free(struct restore_large *large);

/* space.c */
/* Fails if the group takes no writes until it has moved to a node that is unavailable. */
enum status restore_check_evacuation(struct restore_writer *writer, struct outage_group group);
/* Until this is true, no row is routed, and restore_ask_for_space() takes the steps. */
bool restore_knows_space(const struct restore_writer *writer);
void restore_ask_for_space(struct restore_writer *writer);
/* Fails if full disks or an evacuation would refuse a write to the group. */
enum status restore_predict_space(struct restore_writer *writer, struct outage_group group);

/* alias.c */
struct alias_outcome {
	/* ALIAS_NO_SPACE: restore_predict_space() has failed, and has set the writer's error. */
	enum { ALIAS_SENT, ALIAS_COUNTED, ALIAS_NO_SPACE, ALIAS_READ_AGAIN, ALIAS_ROUTE_AGAIN } next;
	const struct restore_reply *failure; /* For the last two. The batch owns it. */
};
enum status restore_alias_start(
	struct restore_writer *writer, const struct restore_route *route, const struct restore_row *row);
/* The ticket under which the batch's rows were routed. An alias's reads and index row take the newest instead. */
uint64_t restore_judged_ticket(const struct restore_batch *batch);
struct alias_outcome restore_alias_read(struct restore_writer *writer, struct restore_batch *batch);
/* The batch's calls have ended. Takes its next step. */
struct alias_outcome restore_alias_continue(struct restore_writer *writer, struct restore_batch *batch);

/* outcome.c */
/* `format` is the cause, as for printf(). */
__attribute__((format(printf, 3, 4))) void restore_count_refused(
	struct restore_writer *writer, const struct restore_row *row, const char *format, ...);
void restore_count_written(struct restore_writer *writer, bool entry, const struct restore_row *row);
/* One step each. The first two wait for the oldest batch; the second retries nothing. */
enum status restore_finish_oldest(struct restore_writer *writer);
void restore_drop_oldest(struct restore_writer *writer);
enum status restore_continue_review(struct restore_writer *writer);

#endif
