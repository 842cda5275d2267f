/* See meta_change.h. */
#include "server/node/meta_change.h"

#include "server/node/outside.h"
#include "server/node/core.h"

void meta_send_change(struct node *node, struct change *change)
{
	struct hosted *meta = node_meta(node);
	uint64_t leader = outside_meta_leader(node);

	change->now_us = node_time(node).wall_us;
	if (meta != NULL && driver_leads(meta->driver)) {
		uint64_t token;
		struct pending *pending = pending_take(node, &pending_unobserved, &token);

		if (pending == NULL)
			return;
		pending->group = META_GROUP;
		driver_propose_change(meta->driver, change, token, node_time(node));
		node_touch(node, meta);
	} else if (leader != 0) {
		uint8_t bytes[8192];
		struct packer packer = { .data = bytes, .capacity = sizeof(bytes) };
		struct message message = { .kind = MESSAGE_ADMIN };

		change_encode(change, &packer);
		if (packer.overflow)
			return; /* reports are small; nothing else is sent from here */
		message.admin.verb = bytes_text("change");
		message.admin.body = bytes_of(bytes, packer.size);
		node_send(node, leader, &message);
	}
}
