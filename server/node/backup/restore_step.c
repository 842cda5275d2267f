/* See restore_step.h. */
#include "server/node/backup/restore_step.h"

#include <assert.h>

#include "server/node/control/admin.h"
#include "server/node/core.h"
#include "server/node/meta_change.h"

void restore_send_step(struct node *node, const struct restore_change *step)
{
	uint8_t bytes[RESTORE_CHANGE_SIZE];
	struct packer packer;
	struct change change;

	assert(map_feature(node_map_in_force(node), FEATURE_RESTORE_PLAN));
	pack_init(&packer, bytes, sizeof(bytes));
	restore_change_wrap(step, &packer, &change);
	if (step->node == 0)
		admin_name_away(node, &change);
	meta_send_change(node, &change);
}
