/* Imports a large value from the consecutive rows that hold its parts. The value counts as one row. */
#ifndef DOMICILE_TOOLS_TRANSFER_LARGE_LOADER_H
#define DOMICILE_TOOLS_TRANSFER_LARGE_LOADER_H

#include "tools/transfer/loader.h"

struct large_loader;

/* `first` has the key with its prefix and a checked home, or an error. It is copied, but its part is not written yet.
 */
struct large_loader *large_loader_new(struct load *load, const struct key_row *first);
/* Whether the row is a later part of the same key. Its key lacks the prefix. */
bool large_loader_continues(const struct large_loader *loader, const struct key_row *row);
void large_loader_add(struct large_loader *loader, const struct key_row *row);
/* Commits the value if it is complete, counts or reports it, and frees the loader. Accepts NULL. */
void large_loader_finish(struct large_loader *loader);

#endif
