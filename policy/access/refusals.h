/* The principals that a node has recently refused, or would have refused had access control been enabled. It holds no
 * keys. Pure. */
#ifndef DOMICILE_POLICY_ACCESS_REFUSALS_H
#define DOMICILE_POLICY_ACCESS_REFUSALS_H

#include "policy/map/access_table.h"

enum {
	ACCESS_REFUSALS_MAX = 64,
	ACCESS_NEEDS_ROLE = 0x80, /* Beside the bits of enum access_right: an admin command was refused. */
};

struct access_refusal {
	char principal[PRINCIPAL_TEXT_MAX];
	uint8_t missing; /* The union of what it lacked. */
	uint64_t count;
	uint64_t last_us; /* Unix time. */
};

struct access_refusals {
	uint32_t count;
	struct access_refusal at[ACCESS_REFUSALS_MAX];
};

/* If the list is full, a new principal replaces the one that was refused longest ago. */
void access_refusals_add(struct access_refusals *refusals, const char *principal, uint8_t missing, uint64_t now_us);
/* After a change of the table, forgets the principals that it names: their refusals may be out of date. */
void access_refusals_forget(struct access_refusals *refusals, const struct access_table *table);

void access_refusals_encode(const struct access_refusals *refusals, struct packer *packer);
bool access_refusal_next(struct unpacker *unpacker, struct access_refusal *refusal); /* False at the end. */

#endif
