/* Units of time. A name reads "one A in B": MS_NS is a millisecond in nanoseconds. The constants have 64 bits, so that
 * `timeout_ms * MS_NS` cannot overflow a narrower type. They are unsigned like the clocks, and would turn a negative
 * operand into a huge one: use the SIGNED ones with differences and offsets. Pure. */
#ifndef DOMICILE_BASE_TIME_UNITS_H
#define DOMICILE_BASE_TIME_UNITS_H

#include <stdbool.h>
#include <stdint.h>

#define MS_NS	  ((uint64_t)1000000)
#define SECOND_NS UINT64_C(1000000000)
#define SECOND_US UINT64_C(1000000)
#define HOUR_S	  UINT64_C(3600)
#define DAY_S	  UINT64_C(86400)

#define SIGNED_MS_NS	 ((int64_t)MS_NS)
#define SIGNED_SECOND_NS ((int64_t)SECOND_NS)
#define SIGNED_SECOND_US ((int64_t)SECOND_US)

/* Whether something that was last done at `last_ns` is due again. 0 means that it was never done, so it is due. */
static inline bool period_elapsed(uint64_t now_ns, uint64_t last_ns, uint64_t period_ns)
{
	return last_ns == 0 || now_ns - last_ns >= period_ns;
}

#endif
