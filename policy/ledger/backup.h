/* The ledger's record of a transfer to or from a backup target. Released clients reject a ledger with an unknown kind,
 * so it is a LEDGER_KEYS_SENT or LEDGER_KEYS_TAKEN of meta's replica, which never moves keys. `place` is the target's,
 * `first` is the policy and `policy_epoch` its version, and `last` is the stream or the restored backup. `policy` is 0,
 * because released audits would reject a place outside the registered regions. */
#ifndef DOMICILE_POLICY_LEDGER_BACKUP_H
#define DOMICILE_POLICY_LEDGER_BACKUP_H

#include "policy/ledger_record.h"

enum { LEDGER_BACKUP_SHARD = 1 }; /* Meta's group. */

static inline bool ledger_record_is_backup(const struct ledger_record *record)
{
	return (record->kind == LEDGER_KEYS_SENT || record->kind == LEDGER_KEYS_TAKEN) &&
	       record->shard == LEDGER_BACKUP_SHARD;
}

#endif
