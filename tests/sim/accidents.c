/* See accidents.h. */
#include "tests/sim/accidents.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/node/outside.h"
#include "server/node/health/disk_loss.h"
#include "server/node/node_internal.h"
#include "storage/disk.h"
#include "storage/journal/journal_record.h"
#include "storage/progress.h"
#include "tests/sim/checkers.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/engine_model.h"

static const char IMAGE_DIR[] = "/image";

static struct {
	uint64_t node;		  /* Whose disk is in IMAGE_DIR; 0 if nobody's. */
	struct progress progress; /* What that node knows of itself when it starts from the image. */
} image;
static uint64_t last_victim; /* The node of the last disk accident; 0 if there was none. */

static uint64_t within_ms(struct world *world, uint64_t ms)
{
	return world->now_ns + (1 + prng_below(&world->accidents, ms)) * 1000000;
}

static bool read_progress(const char *dir, struct progress *progress)
{
	struct buffer *bytes = NULL;
	bool found = small_file_load(&progress_file, dir, &bytes) == STATUS_OK &&
		     progress_decode(buffer_bytes(bytes), progress) == STATUS_OK;
	buffer_unref(bytes);
	return found;
}

void accidents_take_image(struct world *world, unsigned slot)
{
	const struct world_node *node = &world->nodes[slot];
	disk_model_copy(node->dir, IMAGE_DIR);
	engine_model_copy(node->dir, IMAGE_DIR);
	image.node = read_progress(IMAGE_DIR, &image.progress) ? node->id : 0;
	image.progress.flushes = journal_flushes(node->node->journal);
	world_log(world, "node %u: disk image taken", slot);
}

void accidents_restore_image(struct world *world, unsigned slot)
{
	struct world_node *node = &world->nodes[slot];
	node_crash(world, slot, false);
	disk_model_copy(IMAGE_DIR, node->dir);
	engine_model_copy(IMAGE_DIR, node->dir);
	checkers_rolled_back(world, node);
	node->lost_state = true;
	world_log(world, "node %u: disk restored from the image", slot);
	world->stats.rollbacks++;
	world->stats.faults++;
}

struct newest_segment {
	char path[DISK_PATH_MAX];
	uint64_t first_flush; /* UINT64_MAX if it has no header. */
};

static void note_segment(void *arg, const char *path, struct bytes content)
{
	struct newest_segment *newest = arg;
	struct segment_header header;
	if (strcmp(path, newest->path) < 0)
		return;
	snprintf(newest->path, sizeof(newest->path), "%s", path);
	bool headed = content.size >= JOURNAL_BLOCK && segment_header_decode(content.data, 0, &header) == STATUS_OK;
	newest->first_flush = headed ? header.first_flush : UINT64_MAX;
}

/* Removes the newest segment if it began at or before `flush`. */
static bool remove_newest_segment(const char *dir, uint64_t flush)
{
	struct newest_segment newest = { 0 };
	disk_model_files(dir, ".seg", note_segment, &newest);
	if (newest.path[0] == '\0' || newest.first_flush > flush)
		return false;
	disk_model_delete(newest.path);
	return true;
}

struct segment_choice {
	struct prng *prng;
	char path[DISK_PATH_MAX];
	uint64_t count;
};

static void choose_segment(void *arg, const char *path, struct bytes content)
{
	struct segment_choice *choice = arg;
	(void)content;
	if (prng_below(choice->prng, ++choice->count) == 0)
		snprintf(choice->path, sizeof(choice->path), "%s", path);
}

void accidents_damage_journal(struct world *world, unsigned slot, enum lost_files what)
{
	struct world_node *node = &world->nodes[slot];
	struct segment_choice choice = { .prng = &world->accidents };
	struct newest_segment newest = { 0 };
	disk_model_files(node->dir, ".seg", choose_segment, &choice);
	disk_model_files(node->dir, ".seg", note_segment, &newest);
	node->lost_state = true;
	if (what == LOST_OLD_SEGMENT && strcmp(choice.path, newest.path) != 0)
		disk_model_delete(choice.path);
	else if (!disk_model_lose_block(choice.path, 0, what == UNREADABLE_JOURNAL_BLOCK, &world->accidents))
		return;
	world_log(world, "node %u: %s is damaged (kind %d)", slot, choice.path, what);
}

void accidents_fail_sync(struct world *world, unsigned slot, const char *part)
{
	struct world_node *node = &world->nodes[slot];
	const uint64_t choices = prng_below(&world->accidents, 2) == 0 ? 0 : prng_next(&world->accidents);
	disk_model_drop_next_sync(node->dir, part, choices);
	node->sync_fails = true;
	world_log(world, "node %u: a sync will fail", slot);
	world->stats.faults++;
}

void accidents_lose_files(struct world *world, unsigned slot, enum lost_files what)
{
	struct world_node *node = &world->nodes[slot];
	const uint64_t meta_replica = driver_replica_id(node->node->meta->driver);
	char path[DISK_PATH_MAX];
	struct progress progress;
	node_crash(world, slot, false);
	switch (what) {
	case LOST_JOURNAL:
		while (remove_newest_segment(node->dir, UINT64_MAX))
			;
		break;
	case LOST_NEWEST_SEGMENT:
		/* A segment that is younger than PROGRESS leaves no local trace. */
		if (!read_progress(node->dir, &progress) || !remove_newest_segment(node->dir, progress.flushes))
			return;
		break;
	case LOST_OLD_SEGMENT:
	case ZEROED_JOURNAL_BLOCK:
	case UNREADABLE_JOURNAL_BLOCK:
		accidents_damage_journal(world, slot, what);
		break;
	case LOST_ENGINES:
		engine_model_delete_except(node->dir, meta_replica);
		break;
	default:
		snprintf(path, sizeof(path), "%s/%s", node->dir, progress_file.name);
		disk_model_delete(path);
		break;
	}
	node->lost_state = true;
	world_log(world, "node %u loses files (kind %d)", slot, what);
	world->stats.lost_files++;
	world->stats.faults++;
}

bool accidents_recovered(const struct world *world)
{
	struct progress progress;
	for (unsigned i = 0; i < world->node_count; i++) {
		const struct world_node *node = &world->nodes[i];
		if (node->node == NULL || !node->node->running || !read_progress(node->dir, &progress))
			continue;
		const uint32_t idle = node->node->outside->is && suspects_contain(&progress.suspects, META_GROUP);
		if (progress.suspects.all || progress.suspects.count > idle || disk_loss_unbounded(node->node))
			return false;
	}
	return true;
}

/* Whether the nodes that share a group with the victim would all expose a disk with this progress, or (`exposed`
 * false) none would. A rollback that no peer can know of is covered by unit tests: it does lose writes. */
static bool peers_find(
	const struct world *world, const struct world_node *victim, const struct progress *disk, bool exposed)
{
	struct progress kept;
	for (unsigned i = 0; i < world->node_count; i++) {
		const struct world_node *peer = &world->nodes[i];
		struct disk_mark mark = { 0 };
		if (peer == victim || peer->id == 0 || (exposed && !liveness_watches(victim->node->liveness, peer->id)))
			continue;
		for (uint32_t at = read_progress(peer->dir, &kept) ? kept.peer_count : 0; at-- > 0;)
			if (kept.peers[at].node == victim->id)
				mark = kept.peers[at].mark;
		if (progress_covers(disk, mark) == exposed)
			return false;
	}
	return true;
}

static bool is_running(const struct world_node *node)
{
	return node != NULL && node->node != NULL && node->node->running && node->node->meta != NULL;
}

bool accidents_journal_is_whole(const struct node *node)
{
	for (size_t i = 0; i < node->table_size; i++)
		if (node->table[i] != NULL && driver_log_damaged(node->table[i]->driver))
			return false;
	return !journal_has_damaged_files(node->journal);
}

static bool last_accident_is_over(struct world *world)
{
	const struct world_node *victim = last_victim == 0 ? NULL : world_node_by_id(world, last_victim);
	struct progress progress;
	if (victim == NULL)
		return true;
	if (!is_running(victim) || !accidents_journal_is_whole(victim->node) || !read_progress(victim->dir, &progress))
		return false;
	progress.flushes = journal_flushes(victim->node->journal);
	return accidents_recovered(world) && peers_find(world, victim, &progress, false);
}

/* While a witness stands in for a copy, the other copy is the only one. All such copies are in the EU. */
static bool may_lose_disk(const struct world *world, const struct world_node *node)
{
	return is_running(node) && node->node->identity.feature_level >= FEATURE_RECOVERY &&
	       driver_applied(node->node->meta->driver) + node->node->outside->kept_epoch > 0 &&
	       !(world->knobs.witness && place_within(&node->who.place, "eu"));
}

static void on_restart(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	const struct world_node *node = arg;
	(void)value;
	(void)bytes;
	if (node->node == NULL && !node->ruined)
		node_start(world, node->slot);
}

static void on_disk_accident(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	(void)bytes;
	if (world->healing || world->ruined)
		return;
	world_at(world, within_ms(world, 6000), on_disk_accident, arg, value, NULL);
	struct world_node *node = image.node == 0 ? NULL : world_node_by_id(world, image.node);
	const bool restore = node != NULL && prng_below(&world->accidents, 2) == 0;
	if (!restore)
		node = &world->nodes[prng_below(&world->accidents, world->node_count)];
	if (!may_lose_disk(world, node) || !last_accident_is_over(world))
		return;
	if (restore && peers_find(world, node, &image.progress, true))
		accidents_restore_image(world, node->slot);
	else if (image.node == 0 || prng_below(&world->accidents, 3) == 0)
		accidents_take_image(world, node->slot);
	else
		accidents_lose_files(
			world, node->slot, (enum lost_files)prng_below(&world->accidents, LOST_FILES_KINDS));
	if (node->node != NULL)
		return;
	last_victim = node->id;
	world_at(world, within_ms(world, 3000), on_restart, node, 0, NULL);
}

/* On one node, or on all at once as on shared storage. It does harm only if a power cut follows. */
static void on_failed_sync(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	static const char *const parts[] = { ".seg", ".seg", ".led", ".new", "" };
	const char *part = parts[prng_below(&world->accidents, sizeof(parts) / sizeof(parts[0]))];
	const uint64_t victim = prng_below(&world->accidents, 2 * (uint64_t)world->node_count);
	(void)bytes;
	if (world->healing || world->ruined)
		return;
	for (unsigned i = 0; i < world->node_count; i++)
		if ((victim == i || victim >= world->node_count + world->node_count / 2) &&
			is_running(&world->nodes[i]))
			accidents_fail_sync(world, i, part);
	world_at(world, within_ms(world, 15000), on_failed_sync, arg, value, NULL);
}

/* Always the same node, so that the wrong clocks never form a majority, not even through old samples. */
static void on_clock_step(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct world_node *node = arg;
	(void)bytes;
	if (world->healing)
		return;
	const int64_t step_us = INT64_C(4000000) << prng_below(&world->accidents, 14);
	node->wall_error_us = ((int64_t)prng_below(&world->accidents, 3) - 1) * step_us;
	world_log(world, "node %u: wall clock off by %lld s", node->slot, (long long)node->wall_error_us / 1000000);
	world->stats.clock_steps++;
	world->stats.faults++;
	world_at(world, within_ms(world, 12000), on_clock_step, node, value, NULL);
}

void accidents_start(struct world *world)
{
	image.node = last_victim = 0;
	if (world->knobs.disk_accidents)
		world_at(world, within_ms(world, 3000), on_disk_accident, NULL, 0, NULL);
	if (world->knobs.failed_syncs && (world->knobs.power_cuts || world->knobs.all_power_cut))
		world_at(world, within_ms(world, 3000), on_failed_sync, NULL, 0, NULL);
	if (world->knobs.clock_steps) {
		struct world_node *node = &world->nodes[prng_below(&world->accidents, world->node_count)];
		world_at(world, within_ms(world, 3000), on_clock_step, node, 0, NULL);
	}
}
