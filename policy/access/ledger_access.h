/* The ledger's record of a change of the access table. Released clients reject a ledger with an unknown kind, so it is
 * a LEDGER_REGION of a place without nodes: the tags hold the fields, and a constant stands for the successor's key.
 * `digest` is the table's. Like every record it holds no prefix. Pure. */
#ifndef DOMICILE_POLICY_ACCESS_LEDGER_ACCESS_H
#define DOMICILE_POLICY_ACCESS_LEDGER_ACCESS_H

#include "policy/map/access_table.h"
#include "policy/ledger_record.h"

struct ledger_access {
	bool enabled;
	char changed_by[TAG_TEXT_MAX]; /* The name in an admin certificate. */
	uint64_t changed_epoch, principals, grants;
};

/* The record borrows its body from `packer`. */
struct ledger_record ledger_access_record(const struct access_table *table, struct packer *packer);
/* False if the record is of another kind. `access` may be NULL. */
bool ledger_access_decode(const struct ledger_record *record, struct ledger_access *access);

#endif
