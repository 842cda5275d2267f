/* server/redis/number.h: numbers as Redis reads and writes them, to the byte: INCR stores what others read. */
#ifndef DOMICILE_SERVER_REDIS_NUMBER_H
#define DOMICILE_SERVER_REDIS_NUMBER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/status.h"

/* Room for whatever is written here: "%.17Lf" of the largest long double. */
enum { NUMBER_SIZE_MAX = 21, FLOAT_SIZE_MAX = 5 * 1024 };

/* Only the one way to write a number: no sign +, no leading zero or space, no -0. */
bool number_parse(struct bytes text, int64_t *out) MUST;
size_t number_write(char out[NUMBER_SIZE_MAX], int64_t value); /* without a NUL */

/* What strtold takes whole, infinities included, but no NaN. */
bool float_parse(struct bytes text, long double *out) MUST;
/* 17 digits behind the point, without the zeros that end them. 0: it does not fit. */
size_t float_write(char *out, size_t capacity, long double value);

#endif
