/* Maps that a compromised node outside the EU could make in order to get eu-only's keys. Each passes all checks of
 * rules_verify() but one. */
#ifndef DOMICILE_TESTS_SIM_FORGERIES_H
#define DOMICILE_TESTS_SIM_FORGERIES_H

#include "policy/signed/verify.h"

struct forgery {
	const char *name;
	enum rules_fault fault; /* That it must be rejected with. */
	/* Edits `map`, a copy of `honest`. `attacker` is the node's ID. */
	void (*forge)(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker);
};
extern const struct forgery forgeries[];
extern const unsigned forgery_count;

/* Lets eu-only be stored anywhere, and wants a replica of each of its shards on the attacker. Leaves the seal alone. */
void forgery_loosen(const struct cluster_map *honest, struct cluster_map *map, uint64_t attacker);

#endif
