/* Keeps the evidence that lets a replica notice a leader whose log contradicts its committed entries: the commit index
 * in the journal, and the term history in the engine. Both need feature level 2. Part of the driver; event loop. */
#ifndef DOMICILE_SERVER_REPLICA_DIVERGENCE_H
#define DOMICILE_SERVER_REPLICA_DIVERGENCE_H

#include "replication/recovery/term_history.h"
#include "server/replica/node_time.h"

struct driver;
struct engine_batch;
struct group_event;

struct divergence {
	struct term_history terms; /* Of the applied state and the log above it. Empty on a witness. */
	uint64_t hint;		   /* The commit hint last given to the journal. */
	uint64_t hint_due_ns;	   /* When to write the next one; 0 if the journal's is current. */
	bool reported;		   /* The divergence has been logged. */
};

/* Before divergence_restore: the entries above `index` are dropped, and uncommitted ones may take their place. */
enum status divergence_limit_hint(struct driver *driver, uint64_t index) MUST;
/* Fills in what the journal says about commits and divergence, and notes the terms of the restored entries. */
void divergence_restore(struct driver *driver, struct group_event *restored);
void divergence_note_entry(struct driver *driver, const struct entry *entry, uint64_t previous_term);
/* Adds the term history to a batch that applies entries up to `last_index`, if a term begins among them. */
void divergence_put_terms(const struct driver *driver, struct engine_batch *batch, uint64_t last_index);
void divergence_delete_terms(struct engine_batch *batch); /* For a state that begins another log. */
enum status divergence_load_terms(struct driver *driver) MUST;

/* Encodes the term history up to `last_index` into `out`, for replica `to`. Empty for a witness, which must not learn
 * versions. */
struct bytes divergence_terms_for(
	const struct driver *driver, uint64_t to, uint64_t last_index, uint8_t out[TERM_HISTORY_SIZE_MAX]);
/* Whether the log with this encoded history contradicts this replica's committed entries. */
bool divergence_conflicts(const struct driver *driver, struct bytes terms);
void divergence_send_vote(struct driver *driver, const struct message *request); /* Adds the term history. */
/* False if the message must be dropped, because the replica has diverged or the message shows that it has. */
bool divergence_admits(struct driver *driver, const struct message *message, struct node_time time);
void divergence_settle(struct driver *driver);	   /* After each step of the group. */
void divergence_store_hint(struct driver *driver); /* Now, if one is due later. */
uint64_t divergence_deadline(const struct driver *driver);

#endif
