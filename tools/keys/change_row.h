/* What `key watch` and `feed read` share. */
#ifndef DOMICILE_TOOLS_KEYS_CHANGE_ROW_H
#define DOMICILE_TOOLS_KEYS_CHANGE_ROW_H

#include "client/domicile.h"
#include "client/view/change.h"

struct view_change change_of_row(const dom_call *call, size_t row); /* Borrows from the call. */

#endif
