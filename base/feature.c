/* base/feature.c: see base/feature.h. */
#include "base/feature.h"

const struct feature_range feature_range_own = { FEATURE_OLDEST_OPERATED, FEATURE_NEWEST };
