/* The ledger's record of a map that failed verification. Released clients reject a ledger with an unknown kind, so it
 * is a LEDGER_REGION of a place without nodes, whose tags are the reason and the map's epoch. Pure. */
#ifndef DOMICILE_POLICY_SIGNED_LEDGER_REJECTION_H
#define DOMICILE_POLICY_SIGNED_LEDGER_REJECTION_H

#include "policy/ledger_record.h"

/* The record borrows its body from `packer`. */
struct ledger_record ledger_rejection_record(const char *reason, uint64_t map_epoch, struct packer *packer);
/* False if the record is of another kind. */
bool ledger_rejection_decode(const struct ledger_record *record, char reason[TAG_TEXT_MAX]) MUST;

#endif
