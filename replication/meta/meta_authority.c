/* replication/meta_authority.c: whose signatures count: how the key of a region's authority, or of the administrators',
 * is replaced while nodes and clients go on (policy/map/map.h has the states).
 *
 * START pins the successor beside the authority in force. From then on each certificate of the region can be made anew,
 * in any order. FINISH leaves the successor alone, CANCEL the one that was there before it. Both shut out whoever still
 * shows a certificate of the one that goes; for a node's sake they are refused, unless forced: a key that is stolen
 * waits for nobody. Meta knows that of each node by its own word (NODE_ISSUER). Of administrators it knows who asks:
 * nobody shuts himself out. */
#include "replication/meta/meta_internal.h"

#include <assert.h>
#include <string.h>

#include "policy/map/feed.h"

static bool same_key(const uint8_t a[32], const uint8_t b[32])
{
	return memcmp(a, b, SHA256_SIZE) == 0;
}

/* --- what stands in the map -------------------------------------------------------------------------- */

/* An authority of the region (NULL: of the administrators) where it stands: the map has that of a region in fields of
 * its own. */
static struct map_authority in_force(const struct cluster_map *map, const struct map_region *region)
{
	if (!region)
		return map->admin;
	struct map_authority authority = { .ca_size = region->ca_size };
	memcpy(authority.spki_sha256, region->spki_sha256, sizeof(authority.spki_sha256));
	memcpy(authority.ca_der, region->ca_der, region->ca_size);
	return authority;
}

static void set_in_force(struct cluster_map *map, struct map_region *region, const struct map_authority *authority)
{
	assert(authority->ca_size > 0);
	if (!region) {
		map->admin = *authority;
		return;
	}
	memcpy(region->spki_sha256, authority->spki_sha256, sizeof(region->spki_sha256));
	region->ca_size = authority->ca_size;
	memcpy(region->ca_der, authority->ca_der, sizeof(region->ca_der));
}

static void retired_remove(struct cluster_map *map, uint32_t at)
{
	assert(at < map->retired_count);
	const uint32_t behind = --map->retired_count - at;
	memmove(&map->retired[at], &map->retired[at + 1], behind * sizeof(*map->retired));
}

/* Whether a feed has passed to other regions' clients because this CA's region was removed. */
static bool is_needed_by_feed(const struct cluster_map *map, const struct map_retired *retired)
{
	const char *region = place_last(&retired->region);
	for (uint32_t i = 0; map_region_find(map, region) == NULL && i < map->feed_count; i++)
		if (strcmp(feed_consumer_region(&map->feeds[i]), region) == 0)
			return true;
	return false;
}

/* The oldest entry that no feed needs, or else the oldest. Below FEATURE_REMOVED_REGIONS no feed needs any. */
static uint32_t first_to_forget(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->retired_count; i++)
		if (!is_needed_by_feed(map, &map->retired[i]))
			return i;
	return 0;
}

/* Ledgers hold certificates that it signed. Administrators sign nothing that is kept. */
static void retire(struct cluster_map *map, const struct map_region *region, const struct map_authority *authority)
{
	if (!region)
		return;
	if (map->retired_count == MAP_RETIRED_MAX)
		retired_remove(map, first_to_forget(map));
	map->retired[map->retired_count++] = (struct map_retired){
		.region = region->site.place, .authority = *authority, .until_epoch = map->epoch + 1
	};
}

/* It counts again. */
static void recall(struct cluster_map *map, const struct map_region *region, const struct map_authority *authority)
{
	for (uint32_t i = map->retired_count; region && i-- > 0;)
		if (place_equal(&map->retired[i].region, &region->site.place) &&
			same_key(map->retired[i].authority.spki_sha256, authority->spki_sha256))
			retired_remove(map, i);
}

void meta_authority_remove_region(struct cluster_map *map, const struct map_region *region)
{
	if (!map_feature(map, FEATURE_REMOVED_REGIONS)) {
		for (uint32_t i = map->retired_count; i-- > 0;)
			if (place_equal(&map->retired[i].region, &region->site.place))
				retired_remove(map, i);
		return;
	}
	const struct map_authority last = in_force(map, region);
	retire(map, region, &last);
	if (region->successor.since_epoch != 0)
		retire(map, region, &region->successor.authority);
}

void meta_authority_add_region(struct cluster_map *map, const struct map_region *region)
{
	const struct map_authority authority = in_force(map, region);
	recall(map, region, &authority);
}

/* --- steps ------------------------------------------------------------------------------------------- */

static bool start(struct cluster_map *map, struct map_region *region, const struct change *change,
	struct meta_result *result, bool *changed)
{
	struct map_successor *successor = region ? &region->successor : &map->admin_successor;
	const struct map_authority *wanted = &change->rotation.authority;
	const uint8_t *there = region ? region->spki_sha256 : map->admin.spki_sha256;
	if (wanted->ca_size == 0 || wanted->ca_size > CERTIFICATE_SIZE_MAX)
		return meta_refuse(result, STATUS_INVALID, 0, TEXTS("the new CA's certificate is missing"),
			TEXTS("pass --ca FILE"));
	if (same_key(wanted->spki_sha256, there))
		return meta_refuse(result, STATUS_INVALID, 0, TEXTS("this certificate's key is already pinned"),
			TEXTS("create a CA with a new key (`domctl cert create-ca`); a renewed CA certificate only "
			      "needs to be distributed in cas.pem"));
	if (successor->since_epoch != 0 && same_key(wanted->spki_sha256, successor->authority.spki_sha256)) {
		*changed = false;
		return true;
	}
	if (successor->since_epoch != 0)
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("a CA rotation is already in progress"),
			TEXTS("run `domctl cert rotate-ca finish` or `cancel` first"));
	if (change->dry_run)
		return true;
	recall(map, region, wanted);
	*successor = (struct map_successor){ .authority = *wanted, .since_epoch = map->epoch + 1 };
	return true;
}

/* Nobody whom others need is shut out by mistake. */
static bool judge_users(const struct cluster_map *map, const struct map_region *region, const struct change *change,
	const struct map_authority *goes, struct meta_result *result)
{
	if (!region && same_key(change->rotation.asker_spki_sha256, goes->spki_sha256))
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("your certificate was issued by the CA being removed, so you would be locked out"),
			TEXTS("create one from the other CA with `domctl cert create-admin` and pass it with --certs "
			      "DIR"));
	for (uint32_t i = 0; region && !change->rotation.forced && i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];
		if (&map->regions[node->region] != region || node->state == NODE_GONE ||
			!same_key(node->issuer_spki_sha256, goes->spki_sha256))
			continue;
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("node ", node->place.text, " still uses a certificate from the CA being removed"),
			TEXTS("install and reload a certificate from the other CA, or lock such nodes out with "
			      "--confirm ",
				region->name));
	}
	return true;
}

static bool apply_authority(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	const struct map_region *found =
		change->rotation.region[0] ? map_region_find(map, change->rotation.region) : NULL;
	struct map_region *region = found ? &map->regions[found - map->regions] : NULL;
	if (change->rotation.region[0] && !region)
		return meta_refuse(result, STATUS_NOT_FOUND, 0, TEXTS("there is no region ", change->rotation.region),
			TEXTS("see `domctl region list`"));
	if (change->rotation.step == AUTHORITY_START)
		return start(map, region, change, result, changed);
	assert(change->rotation.step == AUTHORITY_FINISH || change->rotation.step == AUTHORITY_CANCEL);
	struct map_successor *successor = region ? &region->successor : &map->admin_successor;
	const uint8_t *there = region ? region->spki_sha256 : map->admin.spki_sha256;
	if (successor->since_epoch == 0 && same_key(change->rotation.authority.spki_sha256, there)) {
		*changed = false; /* asked again: the answer was lost */
		return true;
	}
	if (successor->since_epoch == 0)
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("no CA rotation is in progress"),
			TEXTS("start one with `domctl cert rotate-ca start --ca FILE`"));
	const struct map_authority next = successor->authority, before = in_force(map, region);
	const struct map_authority *goes = change->rotation.step == AUTHORITY_FINISH ? &before : &next;
	const struct map_authority *stays = goes == &before ? &next : &before;
	if (!same_key(change->rotation.authority.spki_sha256, stays->spki_sha256))
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("the pinned CAs changed after this request was made"),
			TEXTS("check `domctl cert rotate-ca status` and try again"));
	if (!judge_users(map, region, change, goes, result))
		return false;
	if (change->dry_run)
		return true;
	if (change->rotation.step == AUTHORITY_FINISH)
		set_in_force(map, region, &next);
	*successor = (struct map_successor){ 0 };
	retire(map, region, goes);
	return true;
}

static bool apply_node_issuer(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct map_node *node = meta_node(map, change->node.id);
	if (!node)
		return meta_refuse_node(result, change->node.id);
	if (!map_authority_counts(map, &map->regions[node->region], change->node.issuer_spki_sha256))
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("the node's certificate was not signed by a CA pinned for its region"),
			TEXTS("see `domctl cert rotate-ca status`"));
	result->id = node->id;
	*changed = !same_key(node->issuer_spki_sha256, change->node.issuer_spki_sha256);
	if (!change->dry_run)
		memcpy(node->issuer_spki_sha256, change->node.issuer_spki_sha256, sizeof(node->issuer_spki_sha256));
	return true;
}

META_HANDLER(CHANGE_AUTHORITY, apply_authority);
META_HANDLER(CHANGE_NODE_ISSUER, apply_node_issuer);
