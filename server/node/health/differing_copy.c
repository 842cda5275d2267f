/* See differing_copy.h. */
#include "server/node/health/differing_copy.h"

#include "server/node/core.h"
#include "server/node/health/damage.h"
#include "server/node/hosted.h"

void differing_copy_found(struct node *node, struct hosted *hosted, uint64_t clean_us)
{
	const struct damage damage = { .part = DAMAGE_ENGINE,
		.cause = DAMAGE_MISMATCH,
		.shard = hosted->group,
		.detail = clean_us == 0 ? "every backup of the shard is suspect"
					: "the shard's backups since its last clean check are suspect" };

	damage_found(node, &damage);
}
