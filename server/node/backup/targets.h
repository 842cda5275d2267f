/* The state behind server/node/backup/access.h, and the exchange of keys between nodes. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_TARGETS_H
#define DOMICILE_SERVER_NODE_BACKUP_TARGETS_H

#include "base/list.h"
#include "server/node/backup/access.h"
#include "server/node/backup/keyring.h"

#define BACKUP_VERB_KEYS_WANTED "backup.keys-wanted" /* Between nodes. The body is the target's ID. */

enum { KEY_WAITS_MAX = 32 };

/* A key that a caller of backup_access_open() lacks. */
struct key_wait {
	uint64_t target; /* 0: the slot is free. */
	char policy[POLICY_NAME_MAX];
	uint64_t first_ns, last_ns; /* When it was first and last asked for. */
};

struct backup_targets {
	struct keyring keyring;
	struct list links; /* Of struct backup_link. */
	bool stopping;
	struct key_wait waits[KEY_WAITS_MAX];
	uint64_t asked_ns;	/* When peers were last asked for keys. */
	uint64_t ask_pause_ns;	/* Until they are asked again; it doubles while keys are missing. */
	uint32_t ask_round;	/* Selects the peers. */
	uint64_t checked_rules; /* The digest of the rules for which the keys were last found complete. */
	uint64_t aged_by;	/* The last backup whose end has aged the links' caches. */
};

/* An access with secrets that are not in the keyring, and no policy key. */
enum status backup_access_probe(struct node *node, const struct backup_secrets *secrets, struct backup_access **access,
	struct backup_error *error) MUST;

/* key_exchange.c. A node holds the keys of the policies that its place may store, and gets missing ones from peers. */
void key_exchange_run(struct node *node);
bool key_exchange_is_complete(const struct node *node, const struct backup_target *target); /* It has them all. */
void key_exchange_ask_soon(struct node *node);

/* key_rotation.c. A node's part in the rotation of a master key (docs/internals/backup.md). */
void key_rotation_run(struct node *node);
/* Decodes and completes secrets from an administrator. With `whole`, a new key must have every generation of the key
 * that this node has. The result may borrow from the keyring. */
enum status key_rotation_accept(struct node *node, struct bytes encoded, bool whole, struct backup_secrets *secrets,
	struct backup_error *error) MUST;
/* BACKUP_VERB_SWITCHED. Returns what the node is still waiting for, or NULL. */
const char *key_rotation_obstacle(struct node *node, struct bytes body);

#endif
