/* See differing_copy.h. */
#include "server/node/check/differing_copy.h"

#include "base/time_units.h"
#include "server/node/backup/suspect_backups.h"
#include "server/node/core.h"
#include "server/node/health/damage.h"

static_assert((int)SUSPECT_TEXT_MAX <= (int)DAMAGE_DETAIL_MAX, "a truncated detail would omit backups");

void differing_copy_found(struct node *node, struct hosted *hosted, uint64_t clean_us)
{
	const struct cluster_map *map = node_map_in_force(node);
	const uint64_t now_us = node_time(node).wall_us;
	struct suspect_copy copy = { .policy = hosted->policy, .captured = hosted->captured->times };
	char detail[DAMAGE_DETAIL_MAX];
	struct text text;

	if (clean_us <= now_us + SECOND_US) /* Otherwise a clock was ahead, and the time says nothing. */
		copy.clean_us = clean_us;
	if (hosted == node_meta(node)) /* Any node may store its map in a target. */
		copy.captured = (struct capture_times){ .to_us = now_us + SECOND_US };
	text_init(&text, detail, sizeof(detail));
	if (hosted == node_meta(node) ? map->epoch == 0 : map_policy_find(map, hosted->policy) == NULL)
		text_add(&text, "every backup of the shard since its last clean check is suspect, and so are later "
				"ones until `domctl backup create --full`");
	else
		suspect_backups_describe(map, &copy, &text);
	damage_found(node,
		&(struct damage){
			.part = DAMAGE_ENGINE, .cause = DAMAGE_MISMATCH, .shard = hosted->group, .detail = detail });
}
