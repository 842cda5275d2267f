/* What the files of meta's core offer to each other and to the features in its subfolders. Internal to meta. */
#ifndef DOMICILE_REPLICATION_META_INTERNAL_H
#define DOMICILE_REPLICATION_META_INTERNAL_H

#include "policy/map/loads.h"
#include "policy/placement/placement.h"
#include "replication/meta/meta_handler.h"
#include "replication/meta/meta_hooks.h"

struct number {
	char text[24];
};
struct number meta_number(uint64_t number);

void meta_join(char *out, size_t capacity, const char *const parts[]); /* cut where it does not fit */

/* Refuse: fill the result and return false, for `return`. */
#define TEXTS(...) ((const char *const[]){ __VA_ARGS__, NULL })
bool meta_refuse(struct meta_result *result, enum status status, uint32_t line, const char *const reason[],
	const char *const cure[]);
bool meta_refuse_flaw(struct meta_result *result, enum status status, uint32_t line); /* result->flaw is set */
bool meta_refuse_node(struct meta_result *result, uint64_t node);
/* A conflict with an operation that runs: to be waited for, or cancelled. */
bool meta_refuse_running(struct meta_result *result, uint64_t operation, uint32_t line, const char *const reason[]);

struct map_node *meta_node(struct cluster_map *map, uint64_t id);	    /* NULL: none */
struct map_operation *meta_operation(struct cluster_map *map, uint64_t id); /* NULL: none */

/* Operations. There must be room (meta_operations_free), made by forgetting the oldest ended one; the pointer is good
 * until the next one begins. */
uint32_t meta_operations_free(const struct cluster_map *map);
struct map_operation *meta_operation_begin(
	struct cluster_map *map, enum operation_kind kind, uint64_t policy, uint64_t binding_policy, uint64_t now_us);
void meta_operation_add_shard(struct map_operation *operation, uint64_t shard); /* counts it; lists it where it must */
enum operation_step { STEP_UNKNOWN, STEP_REPEATED, STEP_TAKEN };
/* Marks the shard as done; ends the operation when it was the last. */
enum operation_step meta_operation_step(struct map_operation *operation, uint64_t shard, uint64_t now_us);
/* The same of one that moves replicas, which this shard needs no more; cancelled, it has failed when it ends. */
void meta_operation_moved(struct map_operation *operation, uint64_t shard, uint64_t now_us);

/* Shards. The wanted replicas become these nodes; those that are there keep their replica ids. True: they differ. One
 * that moves already goes on to there, if there is room to remember who was wanted meanwhile (meta_shard_turns). */
bool meta_shard_want(struct cluster_map *map, struct map_shard *shard, const struct placement *placement);
bool meta_shard_turns(const struct map_shard *shard);
/* The first of the policy's shards, *count of them; they stand together. */
struct map_shard *meta_shards_of(const struct cluster_map *map, uint64_t policy, uint32_t *count);

/* Bindings. Where one equal to `wanted` is, or belongs. */
uint32_t meta_binding_position(const struct cluster_map *map, const struct map_binding *wanted, bool *found);
void meta_binding_remove(struct cluster_map *map, uint32_t at);
/* The next shorter prefix around `prefix`; NULL: none. */
struct map_binding *meta_binding_around(const struct cluster_map *map, struct bytes prefix);
void meta_binding_describe(struct text *text, const struct map_binding *binding);

/* meta_rebind.c, for meta_copy.c. `policies` is operation->sources or operation->targets: their shards have a step. */
void meta_phase_begin(struct cluster_map *map, struct map_operation *operation, enum operation_phase phase,
	const uint64_t policies[]);
void meta_move_say(struct map_operation *operation, const char *activity);
void meta_move_switch(struct cluster_map *map, struct map_operation *operation, uint64_t now_us);
void meta_move_refuse_key(struct cluster_map *map, struct map_operation *operation, uint64_t now_us);
void meta_move_out_of_room(struct cluster_map *map, struct map_operation *operation, uint64_t node, uint64_t now_us);
void meta_range_say_text(struct map_operation *operation, const char *text);

/* meta_copy.c. A report is applied only if it counts; the others are late, repeated or from the wrong shard. */
void meta_copy_begin(struct cluster_map *map, struct map_operation *operation);
bool meta_copy_report_counts(const struct cluster_map *map, const struct change *change);
void meta_copy_report(struct cluster_map *map, const struct change *change);
/* For a new feed: a source that has already closed its destinations could not pass the feed's first rows on. */
void meta_copy_repeat_handovers(struct cluster_map *map);

/* meta_rebind.c */
/* An operation that has begun: it asks the shards of these policies for fences. */
void meta_rebind_begin(struct cluster_map *map, struct map_operation *operation, const struct map_binding *binding,
	const uint64_t sources[], unsigned count);
void meta_range_begin(struct cluster_map *map, struct map_operation *operation); /* a split or a merge */
/* The operation that moves keys which the binding could cover, or removes what it left; NULL. */
const struct map_operation *meta_rebind_under_way(const struct cluster_map *map, const struct map_binding *binding);
/* Before the switch: all is as before, and what was copied is removed. False: it can only go forward. */
bool meta_rebind_cancel(struct cluster_map *map, struct map_operation *operation, uint64_t now_us);

/* meta_cancel.c */
/* Cancels the operation that moves the shard, because `full_node` has no room. False: the shard cannot go back. */
bool meta_abandon(struct cluster_map *map, const struct map_shard *shard, uint64_t full_node, bool dry_run);

/* meta_split.c */
/* A shard of this policy (0: of any) is being split or merged; NULL. */
const struct map_operation *meta_range_under_way(const struct cluster_map *map, uint64_t policy);
void meta_range_say(struct map_operation *operation);			 /* what its phase is about, into its text */
void meta_range_stays(struct map_operation *operation, const char *why); /* ... that it came to nothing */
/* From the next epoch on its hashes are where they were to go. */
void meta_range_switch(struct cluster_map *map, const struct map_operation *operation, uint64_t now_us);
/* Handles a move report by which the parent of an in-place split gives up. Returns false for any other report. */
bool meta_split_timed_out(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed);
/* Of a split that has ended in vain. */
void meta_range_drop_child(struct cluster_map *map, const struct map_operation *operation);

/* meta_drain.c */
/* Takes decommissioned nodes that are no members of meta any more, as reported, out of the map. True: there were some.
 */
bool meta_forget_gone(struct cluster_map *map, const struct change *report);
/* Both are called with the lost nodes marked. `first` is one of the newly lost, or 0 if there is none. */
bool meta_may_fence(const struct cluster_map *map, struct meta_result *result);
void meta_replace_lost(struct cluster_map *map, uint64_t first, uint64_t now_us);
/* Meta's voters after nodes came, went, or changed their state. */
void meta_voters_choose(struct cluster_map *map);
void meta_voters_spread(struct cluster_map *map); /* Moves votes that share a host to hosts with fewer. */
/* Moves or drops votes until meta's quorum depends on no jurisdiction. Returns whether it does anything, which takes
 * three jurisdictions, and no node that is away or dead. */
bool meta_voters_spread_jurisdictions(struct cluster_map *map, bool dry_run);
/* Gives a dead node's vote to a live node. Returns that node, or NULL if there is none. */
const struct map_node *meta_voter_replace(struct cluster_map *map, struct map_node *dead, bool dry_run);
/* Level 2: fewer than three regions have a node that can vote, so one voter per region is too few. */
bool meta_needs_zone_voters(const struct cluster_map *map);

/* meta_dead.c */
bool meta_refuse_dead(const struct cluster_map *map, uint64_t node, const char *fix, struct meta_result *result);
/* A policy that needs a dead node cannot get new shards, but its shards can keep the replicas that they have there.
 * These say whether that is enough for one shard, or for all shards of an existing policy. False if no node is dead. */
bool meta_shard_fits_beside_dead(const struct cluster_map *map, const struct policy *policy,
	const struct map_shard *shard, struct placement *placement);
bool meta_policy_fits_beside_dead(const struct cluster_map *map, const struct policy *policy);

/* meta_delete.c */
/* Removes `removed` elements starting at `first`, keeps the order of the rest and zeroes the freed tail. */
void meta_remove_elements(void *array, uint32_t *count, size_t element_size, ptrdiff_t first, uint32_t removed);

/* meta_history.c */
void meta_history_keep(struct cluster_map *map, const struct policy *policy, uint64_t now_us); /* Before an edit. */
/* Just before the level becomes 4. Versions that were forgotten earlier count as having allowed every region. */
void meta_history_upgrade(struct cluster_map *map);
void meta_history_remove_region(struct cluster_map *map, uint32_t position);

/* meta_size.c. The change's policies must be valid. */
bool meta_size_check_rules(const struct cluster_map *map, const struct change *change, struct meta_result *result);
bool meta_size_check_split(const struct cluster_map *map, const struct policy *policy, struct meta_result *result);

/* meta_feed.c */
/* Adds a predecessor's feed, whose name is free. False if a limit is in the way, or if it `needs_binding` and no key of
 * it is bound. */
bool meta_feeds_add_lost(
	struct cluster_map *map, const struct feed_definition *feed, bool needs_binding, uint64_t now_us);
bool meta_feeds_check_bindings(const struct cluster_map *map, const struct change *change, struct meta_result *result);
bool meta_feeds_check_unset(const struct cluster_map *map, const struct change *change, struct meta_result *result);
bool meta_feeds_check_unused(const struct cluster_map *map, const struct policy *policy, struct meta_result *result);

/* meta_prepare.c: the `prepare` of APPLY and of REGION_ADD. */
bool meta_prepare_policies(const struct cluster_map *map, struct change *change, struct meta_result *result);
bool meta_prepare_region(const struct cluster_map *map, struct change *change, struct meta_result *result);

/* meta_feature.c */
bool meta_judge_features(const struct cluster_map *map, const struct map_node *node, struct meta_result *result);

/* meta_authority.c */
/* The region is about to be removed. Its CAs are retired, or forgotten below FEATURE_REMOVED_REGIONS. */
void meta_authority_remove_region(struct cluster_map *map, const struct map_region *region);
void meta_authority_add_region(struct cluster_map *map, const struct map_region *region); /* Its CA counts again. */

/* meta_rules.c. Where the nodes carry a shard of a policy that meta_policy_placeable() accepts. */
struct placement meta_shard_placement(
	const struct cluster_map *map, const struct policy *policy, const struct map_shard *current);
/* What its first members are born with, whom `replicas` names. */
void meta_shard_birth(const struct cluster_map *map, const struct policy *policy, struct map_shard *shard);
/* The policy of that name as the change would leave it, or NULL. */
const struct policy *meta_policy_after(const struct cluster_map *map, const struct change *change, const char *name);

/* meta_busy.c. An operation that moves the policy's keys, or moves a shard of it and cannot be redirected; or 0. */
uint64_t meta_policy_busy(const struct cluster_map *map, uint64_t policy);
/* Whether the running operations let `next`, which is part of the change, replace the policy of its name. */
bool meta_policy_may_change(const struct cluster_map *map, const struct change *change, const struct policy *next,
	struct meta_result *result);
/* A suffix for the fix of a change that `operation` blocks. Empty unless the autopilot may start more of its kind. */
const char *meta_autopilot_hint(const struct cluster_map *map, uint64_t operation);

bool meta_policies_supported(const struct cluster_map *map, const struct change *change, struct meta_result *result);
/* The operation's binding is no longer pending: it is what was to come, or (failed) what it was. */
void meta_binding_settle(struct cluster_map *map, const struct map_operation *operation, bool failed);

#endif
