/* Connects target access, the key exchange and tasks to the node; see server/node/backup/backup.h. */
#include "base/log.h"
#include "policy/backup_task.h"
#include "server/node/backup/targets.h"
#include "server/node/backup/tasks.h"
#include "server/node/node_internal.h"

static enum status store_open(struct node *node, const char **why)
{
	struct backup_targets *targets = calloc(1, sizeof(*targets));

	node->backup->targets = targets;
	if (targets)
		list_init(&targets->links);
	if (!targets || !backup_tasks_open(node)) {
		*why = "out of memory";
		return STATUS_NO_MEMORY;
	}
	enum status status = keyring_load(&targets->keyring, node->data, node->time.now_ns);

	if (status != STATUS_OK)
		log_warn("cannot read BACKUP_KEYS; the keys will be fetched from other nodes",
			LOG_S("status", status_text(status)));
	return STATUS_OK;
}

static void store_close(struct node *node)
{
	struct backup_targets *targets = node->backup->targets;

	backup_tasks_close(node);
	if (!targets)
		return;
	keyring_clear(&targets->keyring);
	while (list_pop_front(&targets->links)) /* These are held by abandoned jobs. */
		continue;
	free(targets);
	node->backup->targets = NULL;
}

static void store_run(struct node *node)
{
	key_rotation_run(node);
	key_exchange_run(node);
	backup_tasks_run(node);
}

static void store_map_changed(struct node *node)
{
	if (node_map_in_force(node)->backup.target_count > 0 || node->backup->targets->keyring.count > 0)
		backup_wake(node, BACKUP_PART_STORE, 0);
}

static bool is_verb(const struct message *message, const char *verb)
{
	return bytes_equal(message->admin.verb, bytes_text(verb));
}

static bool store_from_peer(struct node *node, uint64_t from, const struct message *message)
{
	if (is_verb(message, BACKUP_VERB_KEYS_WANTED))
		key_exchange_wanted(node, from, message->admin.body);
	else if (is_verb(message, BACKUP_VERB_KEYS))
		key_exchange_received(node, from, message->admin.body);
	else if (is_verb(message, BACKUP_VERB_RETENTION))
		backup_retention_delegated(node, message->admin.body);
	else
		return false;
	return true;
}

static void install_requested(struct node *node, uint64_t connection, const struct message *message)
{
	struct backup_secrets secrets;
	struct backup_error error;
	enum status status = key_rotation_accept(node, message->admin.body, true, &secrets, &error);

	secrets.inherits = false;
	if (status == STATUS_OK)
		status = backup_access_install(node, &secrets, &error);
	backup_wipe(&secrets, sizeof(secrets));
	gateway_reply(node, connection, message->request, status == STATUS_OK ? STATUS_OK : STATUS_INVALID,
		status == STATUS_OK ? "" : error.text);
}

static void switch_requested(struct node *node, uint64_t connection, const struct message *message)
{
	const char *obstacle = key_rotation_obstacle(node, message->admin.body);

	gateway_reply(
		node, connection, message->request, obstacle ? STATUS_CONFLICT : STATUS_OK, obstacle ? obstacle : "");
}

static bool store_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	(void)who;
	if (is_verb(message, BACKUP_VERB_KEYS))
		install_requested(node, connection, message);
	else if (is_verb(message, BACKUP_VERB_SWITCHED))
		switch_requested(node, connection, message);
	else if (is_verb(message, BACKUP_VERB_TASK))
		backup_task_requested(node, connection, message);
	else
		return false;
	return true;
}

const struct backup_hooks backup_store_hooks = {
	.open = store_open,
	.close = store_close,
	.run = store_run,
	.map_changed = store_map_changed,
	.from_peer = store_from_peer,
	.requested = store_requested,
};
