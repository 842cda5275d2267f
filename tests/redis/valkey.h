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
void valkey_changes_print(FILE *out);

#endif
