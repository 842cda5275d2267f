/* The rights that each Redis command needs, and its cost against the principal's rate limit. */
#ifndef DOMICILE_SERVER_REDIS_RIGHTS_H
#define DOMICILE_SERVER_REDIS_RIGHTS_H

#include "server/redis/commands.h"
#include "server/redis/redis.h"

enum command_rule {
	RULE_MISSING,	 /* Refused once access control is on. */
	RULE_NO_KEYS,	 /* Touches no key: any user may run it. */
	RULE_READ,	 /* Read, on each key. */
	RULE_OVERWRITE,	 /* Write; also read if an option makes the result depend on the old value. */
	RULE_DELETE,	 /* Write; also read inside MULTI, where the result comes from a read. */
	RULE_UPDATE,	 /* Read and write. */
	RULE_COPY,	 /* Read on the source; read and write on the destination. */
	RULE_HOME,	 /* Home. */
	RULE_ERASE,	 /* Home; also erase if the access table requires it. */
	RULE_DESCRIBE,	 /* Any right. */
	RULE_LIST,	 /* Read on some key of the database; the others are left out. */
	RULE_FLUSH,	 /* Read and write on the whole database, */
	RULE_FLUSH_ALL,	 /* or on all of them. */
	RULE_TRANSACTION /* What each queued command needs. */
};

enum { COMMANDS_MAX = 256 };

enum command_rule rights_rule_of(const struct command *command); /* Slow: redis->rules caches it. */
/* Whether the user has all these rights on the key. Records nothing. */
bool rights_held(const struct request *request, uint8_t rights, struct bytes key);
/* False: `error` has the reply, and the refusal is recorded. */
bool rights_check(const struct request *request, char error[REDIS_ERROR_MAX]) MUST;
bool rights_suffice(const struct request *request); /* The same check, but records nothing. */

/* Takes `cost` tokens of the user. False: `error` has the reply, and the connection is paused briefly, so that a client
 * that ignores refusals cannot keep the event loop busy with them. */
bool rate_admit(struct caller *caller, uint32_t cost, char error[REDIS_ERROR_MAX]) MUST;
void rate_charge(const struct request *request, uint32_t cost); /* For further work of an admitted command. */

#endif
