/* Finds the policy of a key for commands that only describe it. The map has it, unless the key belongs to a subject.
 * Functions that return int print their failure and return an exit code. */
#ifndef DOMICILE_TOOLS_CLI_SUBJECT_HOME_H
#define DOMICILE_TOOLS_CLI_SUBJECT_HOME_H

#include "tools/cli/session.h"

/* The policy of this name, which must be in the binding's `among`. */
int subject_home_named(
	const struct session *session, const struct map_binding *binding, const char *name, const struct policy **home);

/* The current home of the key's subject; NULL if it has none or the key has no subject. The lookup sends only a hash,
 * and uses a client certificate even if the session is an administrator's. */
int subject_home_lookup(const struct session *session, struct bytes key, const struct policy **home);
/* The same, but *home is also NULL if there is no client certificate, or it may not look the subject up. */
int subject_home_if_permitted(const struct session *session, struct bytes key, const struct policy **home);

/* The home that a write would use: the current one, then --home, then the binding's default. */
int subject_home_for_write(const struct session *session, struct bytes key, const struct policy **home);

/* The shard that stores the key; NULL if no binding covers it. --home replaces the lookup of a subject's home. */
int subject_home_shard(const struct session *session, struct bytes key, const struct map_shard **shard);

/* Fails if the policy is waiting for its nodes, and so has no shards. `policy` may be NULL. */
int subject_home_check_placed(const struct session *session, const struct policy *policy, const char *what);
/* For a key whose subject was not found: fails if a home that is not restored yet may have it. */
int subject_check_homes_restored(const struct session *session, struct bytes key, const char *what);
int subject_fail_without_home(const struct session *session, struct bytes key, const char *what);
/* Whether the directory of certificates has a client's, which a lookup needs. */
bool subject_home_has_client(const char *certs);
/* Asks the nodes for the member `erasure` of docs/schema/Subject.json. `erasing`: the subject still has its home. */
json_t *subject_erasure_lookup(dom_client *client, dom_bytes name, bool erasing);

#endif
