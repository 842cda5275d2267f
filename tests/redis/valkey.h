/* Where Valkey 9.1 has departed from Redis, and Domicile answers as Redis does. */
#ifndef DOMICILE_TESTS_REDIS_VALKEY_H
#define DOMICILE_TESTS_REDIS_VALKEY_H

#include "tests/redis/script.h"

struct valkey_change {
	const char *word;   /* A word of the command, in any case; NULL for any command. */
	const char *valkey; /* A part of Valkey's reply. */
	const char *redis;  /* A part of Redis's reply. */
	bool diverges;	    /* The two servers are then in different states, so the script ends. */
	const char *reason;
};

/* The change that explains why these replies differ, or NULL. */
const struct valkey_change *valkey_change_find(const struct step *step, struct bytes valkey, struct bytes redis);
/* Whether a step before `end` is a SET with a time in the past. On an absent key, Valkey's WATCH does not see it. */
bool valkey_may_skip_set(const struct script *script, size_t end);
void valkey_changes_print(FILE *out);

#endif
