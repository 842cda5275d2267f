/* The ledger's record that a node has switched to a target's new key. Released clients reject a ledger with an unknown
 * kind, so it is a LEDGER_REGION of a place without nodes, whose tags are the target's name and new fingerprint. Pure.
 */
#ifndef DOMICILE_POLICY_LEDGER_KEY_H
#define DOMICILE_POLICY_LEDGER_KEY_H

#include "policy/map/backup.h"
#include "policy/ledger_record.h"

struct ledger_key { /* Escaped for display. */
	char target[TAG_TEXT_MAX];
	char fingerprint[TAG_TEXT_MAX];
};

/* The record borrows its body from `packer`. */
struct ledger_record ledger_key_record(const struct backup_target *target, struct packer *packer);
/* False if the record is of another kind. */
bool ledger_key_decode(const struct ledger_record *record, struct ledger_key *key) MUST;

#endif
