/* tools/shards.h: the columns that show shards. */
#ifndef DOMICILE_TOOLS_SHARDS_H
#define DOMICILE_TOOLS_SHARDS_H

#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "client/view/items.h"

extern const struct column shard_columns[];

#endif
