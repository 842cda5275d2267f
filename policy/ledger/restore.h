/* The ledger's record of a restore of a policy that the cluster does not have. The usual record (ledger/backup.h) must
 * name an active policy, and released clients reject a ledger with an unknown kind. So this one is a LEDGER_REGION of
 * a place without nodes, whose tags are the names of the policy and the target, and the backup's ID. Pure. */
#ifndef DOMICILE_POLICY_LEDGER_RESTORE_H
#define DOMICILE_POLICY_LEDGER_RESTORE_H

#include "policy/ledger_record.h"
#include "policy/map/restore.h"

/* The record borrows its body from `packer`. */
struct ledger_record ledger_restore_record(const struct restore_source *source, struct packer *packer);
/* False if the record is of another kind. Sets only the source's policy and target, escaped for display. */
bool ledger_restore_decode(const struct ledger_record *record, struct restore_source *source) MUST;

#endif
