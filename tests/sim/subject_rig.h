/* Sets up subjects, queues their jobs and inspects their rows directly at the shards' leaders, for the scenarios of
 * story_subjects.c. There are three bindings, one of each kind, with the same two homes and directory. */
#ifndef DOMICILE_TESTS_SIM_SUBJECT_RIG_H
#define DOMICILE_TESTS_SIM_SUBJECT_RIG_H

#include "server/node/subject/runner.h"
#include "tests/sim/world.h"

enum { RIG_DIRECTORY = 2, RIG_POLICIES = 3 }; /* Policies 0 and 1 are the homes. */

struct rig {
	struct world *world;
	uint64_t policies[RIG_POLICIES];
};

struct rig_subject {
	enum subject_kind kind;
	unsigned number, key_count;
	unsigned home; /* 0 or 1. */
	uint64_t id;
	bool quiet; /* Not written while a job runs. */
};

struct rig_leader {
	struct world_node *at; /* NULL if there is none. */
	struct hosted *hosted;
};

/* The slots of a shard's replicas. The first two will be lost. */
struct rig_cast {
	uint64_t group;
	unsigned leader, second, survivor;
};

bool rig_init(struct rig *rig, struct world *world);
/* The same in five regions of two nodes. The homes share no node, and each shares at most one with the directory. */
bool rig_init_apart(struct rig *rig, struct world *world);
void rig_knobs_apart(struct world_knobs *knobs); /* A calm world for it. */
/* Widens its policies so that they can be backed up to the target in the EU. Their replicas stay apart. */
bool rig_allow_target(const struct rig *rig);
/* Key 0 is the subject's name. The results of both last until the next call. */
struct bytes rig_key(const struct rig_subject *subject, unsigned index);
struct bytes rig_row_key(const struct rig *rig, const struct rig_subject *subject, enum subject_row row);
const struct map_shard *rig_shard(const struct rig *rig, const struct rig_subject *subject, unsigned policy);
/* The leader of the subject's shard in a policy, if it has the newest map and has applied an entry of its term. */
struct rig_leader rig_leader(const struct rig *rig, const struct rig_subject *subject, unsigned policy);
struct rig_leader rig_await_leader(const struct rig *rig, const struct rig_subject *subject, unsigned policy);
/* Of the subject's shard in a policy. False if the run has failed. */
bool rig_cast_of(const struct rig *rig, const struct rig_subject *subject, unsigned policy, struct rig_cast *cast);
/* A row at a leader; its version is 0 if it is absent. The value lasts until the next call. */
struct stored_value rig_row(struct rig_leader leader, struct bytes key);
/* The state is 0 if there is no marker. */
struct subject_marker rig_marker(const struct rig *rig, const struct rig_subject *subject, struct rig_leader leader);
/* A hash of the versions, expiry times and values of the subject's keys; 0 if it has none. */
uint64_t rig_digest(const struct rig_subject *subject, struct rig_leader leader);

/* Proposes once with the leader's map epoch, if there is a leader. */
void rig_propose(struct rig_leader leader, struct command command);
/* These propose once, if the home has a leader, and do not wait. */
void rig_propose_creation(const struct rig *rig, const struct rig_subject *subject);
void rig_propose_marker(const struct rig *rig, const struct rig_subject *subject, const struct subject_marker *marker);
/* Applied only if the marker is OPEN. A size of 0 deletes the key. */
void rig_propose_write(const struct rig *rig, const struct rig_subject *subject, unsigned index, size_t size);
void rig_propose_job(const struct rig *rig, const struct rig_subject *subject, bool erases);
/* True if the subject has its entry and its marker. Otherwise proposes them, and does not wait. */
bool rig_ensure_created(const struct rig *rig, const struct rig_subject *subject);
/* Repeats that until it is true, since nothing acknowledges a proposal. */
void rig_create(const struct rig *rig, const struct rig_subject *subject);

#endif
