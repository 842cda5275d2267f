/* Aliases, for the tools and the front ends. Not exported from the shared library. See docs/internals/subjects.md. */
#ifndef DOMICILE_CLIENT_ALIAS_H
#define DOMICILE_CLIENT_ALIAS_H

#include "client/domicile.h"
#include "wire/txn.h"

void client_txn_add_alias(dom_txn *txn, const struct txn_part *part); /* Its key is the subject, its value the alias. */

#endif
