/* Connects target access, the key exchange and tasks to the node; see server/node/backup/backup.h. */
#include "base/log.h"
#include "policy/backup/task.h"
#include "server/node/backup/backup.h"
#include "server/node/backup/link.h"
#include "server/node/backup/targets.h"
#include "server/node/backup/tasks.h"
#include "server/node/core.h"
#include "server/node/verbs.h"

static enum status store_open(struct node *node, const char **why)
{
	struct backup_targets *targets = backup_targets_state(node);

	(void)why;
	list_init(&targets->links);
	enum status status =
		keyring_load(&targets->keyring, node_data_path(node), node_data_keys(node), node_now_ns(node));

	if (status != STATUS_OK)
		log_warn("cannot read BACKUP_KEYS; the keys will be fetched from other nodes",
			LOG_S("status", status_text(status)));
	return STATUS_OK;
}

static void store_close(struct node *node)
{
	struct backup_targets *targets = backup_targets_state(node);

	keyring_clear(&targets->keyring);
	while (list_pop_front(&targets->links)) /* These are held by abandoned jobs. */
		continue;
}

static void store_run(struct node *node)
{
	key_rotation_run(node);
	key_exchange_run(node);
	backup_tasks_run(node);
	backup_links_age_caches(node);
}

static void store_map_changed(struct node *node)
{
	if (node_map_in_force(node)->backup.target_count > 0 || backup_targets_state(node)->keyring.count > 0)
		node_wake(node, SERVICE_ID(backup_targets), 0);
}

void backup_keys_requested(struct node *node, const struct verb_call *call)
{
	struct backup_secrets secrets;
	struct backup_error error;
	enum status status = key_rotation_accept(node, call->body, true, &secrets, &error);

	secrets.inherits = false;
	if (status == STATUS_OK)
		status = backup_access_install(node, &secrets, &error);
	backup_wipe(&secrets, sizeof(secrets));
	verb_reply(node, call, status == STATUS_OK ? STATUS_OK : STATUS_INVALID, status == STATUS_OK ? "" : error.text);
}

void backup_switched_requested(struct node *node, const struct verb_call *call)
{
	const char *obstacle = key_rotation_obstacle(node, call->body);

	verb_reply(node, call, obstacle ? STATUS_CONFLICT : STATUS_OK, obstacle ? obstacle : "");
}

const struct service backup_targets_service = {
	.stage = SERVICE_ENGINES_OPEN,
	.state_size = sizeof(struct backup_targets),
	.open = store_open,
	.close = store_close,
	.woken = store_run,
	.map_changed = store_map_changed,
};
