/* tests/sim/story.h: what scenarios are told with: the words that several themes use, and the knobs that they begin
 * with. A theme is a file story_THEME.c with a table of its scenarios (scenarios.c joins them). */
#ifndef DOMICILE_TESTS_SIM_STORY_H
#define DOMICILE_TESTS_SIM_STORY_H

#include "tests/sim/scenarios.h"

struct stories {
	const struct scenario *at;
	unsigned count;
};
extern const struct stories stories_ack;
extern const struct stories stories_succession, stories_journal;
extern const struct stories stories_autopilot;
extern const struct stories stories_damage;
extern const struct stories stories_disk_space;
extern const struct stories stories_faults;
extern const struct stories stories_feeds;
extern const struct stories stories_holds;
extern const struct stories stories_witness;
extern const struct stories stories_moves;
extern const struct stories stories_move_room;
extern const struct stories stories_leads;
extern const struct stories stories_latency;
extern const struct stories stories_drains;
extern const struct stories stories_bindings;
extern const struct stories stories_batches;
extern const struct stories stories_ranges;
extern const struct stories stories_signed;
extern const struct stories stories_split;
extern const struct stories stories_erasure;
extern const struct stories stories_receipts;
extern const struct stories stories_erase_list;
extern const struct stories stories_records;
extern const struct stories stories_restore_fence;
extern const struct stories stories_restore_homes;
extern const struct stories stories_snapshots;
extern const struct stories stories_lives;
extern const struct stories stories_txns;
extern const struct stories stories_counters;
extern const struct stories stories_authorities;
extern const struct stories stories_watches;
extern const struct stories stories_outside;
extern const struct stories stories_overload;
extern const struct stories stories_gone;
extern const struct stories stories_accidents;
extern const struct stories stories_copy_check;
extern const struct stories stories_lost_quorum;
extern const struct stories stories_lost_subjects;
extern const struct stories stories_reconcile;
extern const struct stories stories_online;
extern const struct stories stories_pause;
extern const struct stories stories_churn;
extern const struct stories stories_backups;
extern const struct stories stories_backup_intents;
extern const struct stories stories_subjects;
extern const struct stories stories_subject_requests;
extern const struct stories stories_subject_outsiders;

void story_wait_ms(struct world *world, uint64_t ms);
void story_cut(struct world *world, unsigned from, unsigned to);
/* Nodes of these regions (bits) and the others do not hear each other, nor do clients across. */
void story_cut_regions(struct world *world, unsigned regions);
void story_whole_again(struct world *world);
void story_kill(struct world *world, unsigned slot, bool power);
void story_start(struct world *world, unsigned slot);
/* Asks for a change of this kind until it is taken, or for long enough: it may have to wait for what was asked before.
 */
bool story_insist(struct world *world, uint8_t kind, uint64_t node, uint8_t state);
void story_apply_world(struct world *world, bool eu_only, unsigned copies);
/* Operations that succeeded and began in this time. */
unsigned story_succeeded_since(const struct world *world, uint64_t since_ns);
void story_calm(struct world_knobs *knobs);
void story_lossy(struct world_knobs *knobs);
void story_five_regions(struct world_knobs *knobs);
/* Slot of the node that leads a group; -1: none does. */
int story_leader_slot_of(const struct world *world, uint64_t id);
void story_name_leader(struct world *world, uint64_t shard, uint64_t node);
bool story_of_world(const struct cluster_map *map, const struct map_shard *shard);
/* As a draw, with what matters to who comes and goes. */
void story_drained(struct world_knobs *knobs);
/* A node crashes, loses its power, is not heard by another, or none of these; soon all is well again. */
void story_disturb(struct world *world, unsigned slot, unsigned other);
/* Somebody who holds keys that are being copied says that one of them cannot go. */
void story_one_cannot_go(struct world *world);
/* Policies move, nodes are drained and go, all while bindings take keys along. */
void story_rehomed_drains(struct world *world);

/* Some nodes are no members of meta; in the second one nodes also go. */
void story_outside(struct world_knobs *knobs);
void story_leaving(struct world_knobs *knobs);
bool story_is_outside(const struct world *world, unsigned slot);
/* The first node that is outside of meta, or votes in it and leads it, or does not; node_count: there is none. */
unsigned story_first(const struct world *world, bool out, bool leads);
unsigned story_slot_of(const struct world *world, uint64_t id);		       /* node_count: no node's */
const struct map_node *story_in_map(const struct world *world, unsigned slot); /* the newest one; NULL: it is not */
uint64_t story_epoch_at(const struct world *world, unsigned slot);	       /* of the map that it has */
void story_check_newest(struct world *world, const char *when);		       /* all that run have the newest map */
void story_check_stopped(struct world *world, unsigned slot); /* it has heard that it was decommissioned */

#endif
