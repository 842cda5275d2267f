/* See alias_secret.h. */
#include "server/node/subject/alias_secret.h"

#include "base/time_units.h"
#include "policy/map/change.h"
#include "server/node/meta_change.h"
#include "server/node/core.h"
#include "server/node/subject/subject_jobs.h"

enum { PROPOSAL_GAP_MS = 500 };

static void propose_secret(struct node *node)
{
	struct change change = { .kind = CHANGE_ALIAS_SECRET };
	struct packer secret;

	pack_init(&secret, change.alias_secret, sizeof(change.alias_secret));
	pack_u64(&secret, node_random(node));
	pack_u64(&secret, node_random(node));
	meta_send_change(node, &change);
}

bool alias_secret_ready(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct subject_jobs *jobs = subject_jobs_state(node);

	if (map->has_alias_secret)
		return true;
	if (map_feature(map, FEATURE_ALIASES) && node_meta(node) != NULL && node_now_ns(node) >= jobs->next_secret_ns) {
		jobs->next_secret_ns = node_now_ns(node) + PROPOSAL_GAP_MS * MS_NS;
		propose_secret(node);
	}
	return false;
}
