/* What a restore takes from its predecessor's map into the inventory (policy/map/inventory.h): the predecessor's
 * targets, policies and feeds, and all that the predecessor itself still lacked.
 *
 * Each entry has its ID in the predecessor's map, or 0 if it comes from that map's inventory. Meta takes only those
 * from the ancestor's `inventoried` on, so a repeated restore brings back nothing that was restored or given up. Pure.
 */
#ifndef DOMICILE_POLICY_BACKUP_INHERITANCE_H
#define DOMICILE_POLICY_BACKUP_INHERITANCE_H

#include "policy/map/inventory.h"

enum { INHERITED_TARGETS_MAX = BACKUP_TARGETS_MAX + INVENTORY_TARGETS_MAX };

struct inheritance { /* The lists borrow from the encoded bytes. */
	uint8_t cluster[LINEAGE_ID_SIZE];
	uint64_t id_next;
	struct lineage lineage; /* The predecessor's, with `inventoried`. */
	struct removed_targets removed;
	bool awaited;	/* The operator wants all of it back, and has not merely selected a part. */
	bool has_holds; /* As in struct restore_table. Level 5. */
	struct bytes targets, policies, feeds;
};

struct inheritance_target {
	uint64_t id;
	struct absent_target target;
};

struct inheritance_policy {
	uint64_t id;
	struct inherited_policy policy; /* Its `holders` are positions in the list of targets. */
};

void inheritance_encode(const struct cluster_map *predecessor, bool awaited, struct packer *packer);
bool inheritance_decode(struct bytes bytes, struct inheritance *inheritance) MUST; /* Validates the lists too. */

/* Each returns false at the end of its list. */
bool inheritance_next_target(struct unpacker *list, struct inheritance_target *entry) MUST;
bool inheritance_next_policy(struct unpacker *list, struct inheritance_policy *entry) MUST;
bool inheritance_next_feed(struct unpacker *list, struct pending_feed *entry) MUST;

#endif
