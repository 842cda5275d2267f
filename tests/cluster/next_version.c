/* tests/cluster/next_version.c: what the next version of Domicile speaks: this one's newest feature level and one more.
 * Linked into programs of their own, in the place of base/feature.c, for the upgrade tests. */
#include "base/feature.h"

const struct feature_range feature_range_own = { FEATURE_NEWEST, FEATURE_NEWEST + 1 };
