/* When each value's TTL began, for the checkers. Clients see only the version, which may be ahead of that time. */
#ifndef DOMICILE_TESTS_SIM_TTL_STARTS_H
#define DOMICILE_TESTS_SIM_TTL_STARTS_H

#include "server/replica/apply.h"

/* Sees every entry that a replica applies. */
void ttl_starts_observe(const struct change_record *change);
/* The leader's clock if the write's entry had it, or else the version's time. `value` is a load_value_number(). */
uint64_t ttl_start_us(uint64_t version, uint64_t value);
void ttl_starts_reset(void);

#endif
