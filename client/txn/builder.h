/* A transaction while it is being built, for the features that add rows of their own. One thread at a time. */
#ifndef DOMICILE_CLIENT_TXN_BUILDER_H
#define DOMICILE_CLIENT_TXN_BUILDER_H

#include "client/domicile.h"
#include "wire/txn.h"

struct dom_txn {
	struct dom_client *client;
	struct packer parts; /* Owns its data. */
	struct txn_sum sum;
	struct txn_sum entry;	      /* The same as `sum` until that exceeds one log entry. */
	struct key_absence *absences; /* For the first parts, which `sum` leaves out. */
	uint32_t absence_count;
	uint32_t alias_count;
	enum dom_status status; /* If not OK, the commit ends with this. */
	const char *flaw;	/* The message for `status`. Static. */
};

void txn_builder_refuse(struct dom_txn *txn, enum dom_status status, const char *flaw);
/* Checks only the limits of the whole transaction, so the key may be that of an internal row. */
void txn_builder_append(struct dom_txn *txn, const struct txn_part *part);

#endif
