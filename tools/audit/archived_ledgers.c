/* Completes an audit from the backup targets: the ledgers of nodes that cannot be asked, and those of the clusters that
 * this one was restored from. What the archive does not cover becomes a gap. See tools/audit/cmd_audit.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tools/audit/archive.h"
#include "tools/audit/cmd_audit.h"
#include "tools/cli/output.h"

/* The target whose copy is the longest and then the latest. Any damaged one is returned in *damaged. */
static const struct archived_node *best_copy(
	const struct archive *archive, uint64_t node, const struct archived_node **damaged)
{
	const struct archived_node *best = NULL;

	for (const struct archived_node *copy = archive->nodes; copy < archive->nodes + archive->count; copy++) {
		if (copy->node != node)
			continue;
		if (copy->index == NULL)
			*damaged = copy;
		else if (best == NULL || copy->index->ledger.at.sequence > best->index->ledger.at.sequence ||
			 (copy->index->ledger.at.sequence == best->index->ledger.at.sequence &&
				 copy->index->ledger.time_us > best->index->ledger.time_us))
			best = copy;
	}
	return best;
}

static void judge_copy(const struct auditing *auditing, struct audited *audited, const struct log_index *index)
{
	uint8_t cluster[sizeof(index->cluster)];

	audited->read = true;
	audited->archived =
		(struct kept_head){ index->node, index->incarnation, audited->gone_us, index->place, index->ledger };
	audited->head = &audited->archived;
	audited->chain.read_us = index->ledger.time_us;
	auditing_judge(auditing, audited);
	chain_judge_head(&audited->chain, audited->head);
	if (audit_node(audited->chain.audit, cluster) == 0 || memcmp(cluster, index->cluster, sizeof(cluster)) != 0)
		chain_find(&audited->chain, 0, "identity", "this ledger belongs to another cluster");
}

/* A node that had given up all its replicas could record nothing more about data. */
static bool is_final(struct audited *audited, const struct kept_head *in_meta)
{
	uint32_t count;
	const struct audit_replica *replicas = audit_replicas(audited->chain.audit, &count);

	if (in_meta == NULL || in_meta->gone_us == 0 || in_meta->head.at.sequence > audited->chain.at.sequence)
		return false;
	for (uint32_t i = 0; i < count; i++)
		if (replicas[i].policy != 0 && replicas[i].removed_us == 0)
			return false;
	return true;
}

/* `audited` has not been read, and its gap is the node's whole life. */
static void read_node(struct auditing *auditing, struct archive *archive, struct audited *audited)
{
	const struct kept_head *in_meta = audited->head;
	const struct archived_node *damaged = NULL, *copy = best_copy(archive, audited->node, &damaged);
	char why[ARCHIVE_WHY_SIZE];
	const enum archive_result result =
		copy != NULL ? archive_ledger(archive, copy, &audited->chain, why) : ARCHIVE_UNREADABLE;

	if (damaged != NULL)
		chain_find(&audited->chain, 0, "damaged", damaged->why);
	if (result == ARCHIVE_DAMAGED)
		chain_find(&audited->chain, 0, "damaged", why);
	if (result != ARCHIVE_READ) {
		if (audited->gone_us != 0 && (copy != NULL || archive->why[0] != '\0'))
			snprintf(audited->why, sizeof(audited->why), "%s%.175s",
				auditing->ancestor == NULL ? "decommissioned; " : "",
				copy != NULL ? why : archive->why);
		return;
	}
	judge_copy(auditing, audited, copy->index);
	if (in_meta != NULL && in_meta->head.at.sequence <= audited->chain.at.sequence)
		chain_judge_head(&audited->chain, in_meta);
	if (audited->chain.unknown_ca_at != 0)
		return;
	audited->gap_from_us = copy->index->ledger.time_us;
	audited->has_gap =
		!is_final(audited, in_meta) && (audited->gone_us == 0 || audited->gap_from_us < audited->gone_us);
	snprintf(audited->why, sizeof(audited->why), "%s: read from the archive in target %s",
		audited->gone_us == 0	     ? "unreachable"
		: auditing->ancestor == NULL ? "decommissioned"
					     : "restored",
		copy->target->name);
}

void auditing_add_archived(struct auditing *auditing)
{
	const struct cluster_map *map = auditing->map;
	struct archive archive = { .session = &auditing->session, .cluster = map->cluster };
	bool needed = false;

	for (uint32_t i = 0; i < auditing->count; i++) {
		const struct map_node *node = map_node_find(map, auditing->at[i].node);

		needed |= !auditing->at[i].read;
		if (node != NULL)
			archive.silent[node - map->nodes] = !auditing->at[i].read;
	}
	if (needed)
		archive_load(&archive);
	for (struct audited *audited = auditing->at; audited < auditing->at + auditing->count; audited++)
		if (!audited->read && audited->chain.file_count == 0)
			read_node(auditing, &archive, audited);
	archive_free(&archive);
}

/* Does nothing if the node is known already. */
static void add_node(struct auditing *auditing, const struct kept_head *kept)
{
	const uint64_t restored_us = auditing->ancestor->restored_us;

	for (uint32_t i = 0; i < auditing->count; i++)
		if (auditing->at[i].node == kept->node)
			return;
	struct audited *audited = auditing_add(auditing);

	if (audited == NULL) {
		auditing->forgotten_us = restored_us;
		return;
	}
	audited->node = kept->node;
	audited->gone_us = kept->gone_us != 0 && kept->gone_us < restored_us ? kept->gone_us : restored_us;
	audited->has_gap = true;
	audited->chain.incarnation = kept->incarnation;
	audited->chain.place = kept->place;
	snprintf(audited->why, sizeof(audited->why), "restored: no target has its ledger");
	if (kept->head.at.sequence != 0) {
		auditing->heads.at[auditing->heads.count] = *kept;
		audited->head = &auditing->heads.at[auditing->heads.count++];
	}
}

static void add_nodes(struct auditing *auditing, const struct archive *archive)
{
	const struct cluster_map *map = archive->map;
	struct kept_head unknown = { 0 };

	for (uint32_t i = 0; map != NULL && i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];

		add_node(auditing, &(struct kept_head){ node->id, node->incarnation, 0, node->place, node->ledger });
	}
	for (uint32_t i = 0; map != NULL && i < map->former_count; i++) {
		const struct map_former *node = &map->formers[i];

		add_node(auditing,
			&(struct kept_head){ node->id, node->incarnation, node->gone_us, node->place, node->ledger });
	}
	for (const struct archived_node *copy = archive->nodes; copy < archive->nodes + archive->count; copy++)
		if (copy->index != NULL)
			add_node(auditing, &(struct kept_head){
						   copy->node, copy->index->incarnation, .place = copy->index->place });
	/* Without the map, one entry stands for the nodes that are not known. */
	if (!place_parse("unknown", &unknown.place, NULL))
		abort();
	for (const struct archived_node *copy = archive->nodes; copy < archive->nodes + archive->count; copy++)
		add_node(auditing, &(struct kept_head){ copy->node, .place = unknown.place });
	if (map == NULL)
		add_node(auditing, &unknown);
}

struct auditing *auditing_of_ancestor(struct auditing *own, const struct ancestor *ancestor)
{
	const struct invocation *invocation = own->session.invocation;
	struct archive archive = { .session = &own->session, .cluster = ancestor->cluster };
	struct auditing *auditing = calloc(1, sizeof(*auditing));

	if (auditing == NULL)
		abort();
	auditing->ancestor = ancestor;
	archive_load(&archive);
	auditing->map = archive.map;
	/* The file has been read once before. */
	(void)trusted_load_with_map(invocation, flag_text(invocation, "cas"),
		archive.map != NULL ? archive.map : own->map, &auditing->trusted);
	if (archive.map != NULL)
		auditing->forgotten_us = audit_forgotten_us(archive.map);
	else
		trusted_drop_epochs(&auditing->trusted);
	add_nodes(auditing, &archive);
	for (uint32_t i = 0; i < auditing->count; i++)
		read_node(auditing, &archive, &auditing->at[i]);
	auditing->archived_map = archive.map;
	archive.map = NULL;
	archive_free(&archive);
	return auditing;
}

static void add_gap(json_t *gaps, const struct auditing *auditing, const char *node, uint64_t from_us,
	uint64_t until_us, const char *why)
{
	json_t *gap = json_object();

	set(gap, "ancestor", ancestor_label(auditing->ancestor));
	set(gap, "node", node != NULL ? json_string(node) : json_null());
	set(gap, "from", json_time_us(from_us));
	set(gap, "until", json_time_us(until_us));
	set(gap, "why", json_string(why));
	json_array_append_new(gaps, gap);
}

static bool may_have_been_lost(const struct cluster_map *map, uint64_t node)
{
	for (uint32_t i = 0; map != NULL && i < map->former_count; i++)
		if (map->formers[i].id == node)
			return !map->formers[i].never_lost;
	return false;
}

json_t *auditing_gaps(const struct auditing *own, enum audit_holes holes)
{
	json_t *gaps = json_array();

	if (own->online && audit_lacks_predecessor(own->map))
		add_gap(gaps, own, NULL, 0, 0, AUDIT_NOT_RESTORED_TEXT);
	for (const struct auditing *auditing = own; auditing != NULL; auditing = auditing->next) {
		const bool takes_all = auditing->ancestor != NULL || holes == AUDIT_HOLES_ALL;

		if (!takes_all && holes == AUDIT_HOLES_OF_RESTORES)
			continue;
		if (takes_all && auditing->forgotten_us > own->since_us)
			add_gap(gaps, auditing, NULL, 0, auditing->forgotten_us, "meta forgets older removed nodes");
		for (const struct audited *at = auditing->at; at < auditing->at + auditing->count; at++)
			if (at->has_gap && at->gone_us > own->since_us &&
				(takes_all || may_have_been_lost(own->map, at->node)))
				add_gap(gaps, auditing, at->chain.place.text, at->gap_from_us, at->gone_us, at->why);
	}
	return gaps;
}
