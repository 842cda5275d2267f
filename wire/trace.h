/* wire/trace.h: whose trace a request belongs to, as W3C Trace Context has it
 * (https://www.w3.org/TR/trace-context/): programs that call one another hand a `traceparent` on, and whoever puts
 * their spans together sees one request through all of them. Pure. */
#ifndef DOMICILE_WIRE_TRACE_H
#define DOMICILE_WIRE_TRACE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"

enum { TRACEPARENT_SIZE = 55 }; /* later versions may have more, which means nothing here */

struct trace_context {
	uint64_t id[2]; /* both 0: no trace that anybody records */
	uint64_t span;	/* of who asks; 0: this begins the trace */
};

static inline bool trace_is_recorded(const struct trace_context *trace)
{
	return (trace->id[0] | trace->id[1]) != 0;
}
/* False: malformed. One that is not sampled is recorded by nobody, and so is none. */
bool trace_parse(struct bytes traceparent, struct trace_context *trace);

#endif
