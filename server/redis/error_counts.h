/* Counts of error replies and unknown commands, for metrics. Labels come from fixed lists, never from what a client
 * sent. Event loop only. */
#ifndef DOMICILE_SERVER_REDIS_ERROR_COUNTS_H
#define DOMICILE_SERVER_REDIS_ERROR_COUNTS_H

#include "base/bytes.h"

enum { REDIS_ERROR_CODES = 14, REDIS_COMMAND_FAMILIES = 10 };

extern const char *const redis_error_codes[REDIS_ERROR_CODES];		 /* The last is "other". */
extern const char *const redis_command_families[REDIS_COMMAND_FAMILIES]; /* The last is "other". */

struct redis_error_counts {
	uint64_t errors[REDIS_ERROR_CODES];
	uint64_t unknown[REDIS_COMMAND_FAMILIES];
};

void error_counts_add_reply(struct redis_error_counts *counts, struct bytes reply); /* Ignores all but errors. */
void error_counts_add_unknown(struct redis_error_counts *counts, struct bytes name);

#endif
