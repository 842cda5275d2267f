/* An open store and its queue of jobs. It is reference-counted, because jobs may outlast the secrets that opened it.
 * Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_LINK_H
#define DOMICILE_SERVER_NODE_BACKUP_LINK_H

#include "base/list.h"
#include "policy/backup/secrets.h"
#include "storage/backup/store.h"

struct node;

struct backup_link {
	struct list link; /* In backup_targets.links. */
	struct node *node;
	struct backup_store *store;
	/* The target and the key that its holders write with. The name is empty for a probe. */
	char target[BACKUP_TARGET_NAME_MAX];
	uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE];
	uint32_t refs;
	uint32_t running; /* Jobs that were handed to a thread. */
	struct list waiting;
	bool starting; /* Guards against recursion where jobs run inline. */
};

/* Returns one reference, or NULL. Does no I/O. */
struct backup_link *backup_link_open(
	struct node *node, const struct backup_secrets *secrets, struct backup_error *error) MUST;
void backup_link_unref(struct backup_link *link); /* Accepts NULL. */
/* Drops cached objects that have gone unused for several backups. Other nodes prune a target too, so a cache would
 * otherwise fill with deleted objects. */
void backup_links_age_caches(struct node *node);
/* See backup_access_run(). */
void backup_link_run(struct backup_link *link, void (*job)(void *), void (*done)(void *), void *arg);

#endif
