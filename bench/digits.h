/* Formats the numbers in generated keys. snprintf() would take a twentieth of the generator's CPU. */
#ifndef DOMICILE_BENCH_DIGITS_H
#define DOMICILE_BENCH_DIGITS_H

#include <stdint.h>
#include <string.h>

enum { DIGITS_MAX = 20 };

/* Like "%0*u" without the NUL. Returns the size, which is at most the larger of `width` and DIGITS_MAX. */
static inline size_t digits_write(char *out, size_t width, uint64_t number)
{
	char digits[DIGITS_MAX];
	size_t count = 0;

	do
		digits[DIGITS_MAX - ++count] = (char)('0' + number % 10);
	while ((number /= 10) > 0);
	const size_t padding = width > count ? width - count : 0;

	memset(out, '0', padding);
	memcpy(out + padding, digits + DIGITS_MAX - count, count);
	return padding + count;
}

#endif
