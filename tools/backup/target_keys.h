/* Gives the nodes a target's credentials and keys, for `domctl backup target add`. */
#ifndef DOMICILE_TOOLS_BACKUP_TARGET_KEYS_H
#define DOMICILE_TOOLS_BACKUP_TARGET_KEYS_H

#include "policy/backup.h"
#include "tools/cli/session.h"

/* Call it before the map change. `target` has its name, URL and place; this sets its fingerprint and history. It checks
 * the URL, creates or checks the target's identity object through the nodes, and refuses a key that differs from the
 * one in the target or the map. `credentials_file` may be NULL. Returns an exit code, and has printed the error if it
 * is not 0. */
int backup_distribute_keys(
	struct session *session, struct backup_target *target, const char *key_file, const char *credentials_file);

#endif
