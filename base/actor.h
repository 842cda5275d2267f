/* On whose behalf a request is made. The Redis and HTTP front ends set it on their calls; for other requests the
 * serving node derives it from the certificate. */
#ifndef DOMICILE_BASE_ACTOR_H
#define DOMICILE_BASE_ACTOR_H

#include <string.h>

enum { PRINCIPAL_TEXT_MAX = 136, ORIGIN_TEXT_MAX = 64 }; /* Bytes, with the NUL. */

struct dom_actor {
	char principal[PRINCIPAL_TEXT_MAX]; /* See policy/map/principal.h. Empty: the certificate's own. */
	char origin[ORIGIN_TEXT_MAX];	    /* The network address of the front end's client. May be empty. */
};

static inline void actor_clear(struct dom_actor *actor)
{
	actor->principal[0] = actor->origin[0] = '\0';
}

static inline void actor_copy(struct dom_actor *to, const struct dom_actor *from)
{
	memcpy(to->principal, from->principal, strlen(from->principal) + 1);
	memcpy(to->origin, from->origin, strlen(from->origin) + 1);
}

#endif
