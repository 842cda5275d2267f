/* A transaction while it is being built, for the features that add rows of their own. One thread at a time. */
#ifndef DOMICILE_CLIENT_TXN_BUILDER_H
#define DOMICILE_CLIENT_TXN_BUILDER_H

#include "client/domicile.h"
#include "wire/txn.h"

struct dom_txn {
	struct dom_client *client;
	struct packer parts; /* Owns its data. */
	struct packer scans; /* The requests of the ranges in `parts` (client/txn/scan.h). Owns its data. */
	struct txn_sum sum;
	struct txn_sum entry;	      /* The same as `sum` until that exceeds one log entry. */
	struct key_absence *absences; /* For the first parts, which `sum` leaves out. */
	uint32_t absence_count;
	uint32_t alias_count, addition_count;
	uint32_t keep_count;	/* Puts with TXN_KEEP_TTL. */
	enum dom_status status; /* If not OK, the commit ends with this. */
	const char *flaw;	/* The message for `status`. Static. */
};

void txn_builder_refuse(struct dom_txn *txn, enum dom_status status, const char *flaw);
void txn_builder_check_expiry(struct dom_txn *txn, int64_t expires_at_ms); /* Refuses a time that is out of range. */
/* Checks only the limits of the whole transaction, so the key may be that of an internal row. */
void txn_builder_append(struct dom_txn *txn, const struct txn_part *part);
/* Frees the transaction, and returns its commit, which has not been submitted. NULL: no memory. */
struct dom_call *txn_builder_finish(struct dom_txn *txn, const dom_options *options);

#endif
