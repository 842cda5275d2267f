/* server/redis/number.c: see number.h. */
#include "server/redis/resp/number.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

bool number_parse(struct bytes text, int64_t *out)
{
	const char *at = text.data, *end = at + text.size;
	uint64_t value = 0;
	bool minus = text.size > 0 && *at == '-';
	if (text.size == 0 || text.size >= NUMBER_SIZE_MAX)
		return false;
	at += minus;
	if (at == end || *at < '0' || *at > '9' || (*at == '0' && text.size > 1))
		return false;
	for (; at < end; at++) {
		unsigned digit = (unsigned)(*at - '0');
		if (digit > 9 || __builtin_mul_overflow(value, 10u, &value) ||
			__builtin_add_overflow(value, digit, &value))
			return false;
	}
	if (value > (uint64_t)INT64_MAX + minus)
		return false;
	*out = minus ? (int64_t)(0 - value) : (int64_t)value;
	return true;
}

size_t number_write(char out[NUMBER_SIZE_MAX], int64_t value)
{
	char digits[NUMBER_SIZE_MAX];
	size_t at = sizeof(digits);
	uint64_t rest = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
	do
		digits[--at] = (char)('0' + rest % 10);
	while ((rest /= 10) > 0);
	if (value < 0)
		digits[--at] = '-';
	memcpy(out, digits + at, sizeof(digits) - at);
	return sizeof(digits) - at;
}

bool float_parse(struct bytes text, long double *out)
{
	char copy[FLOAT_SIZE_MAX], *end;
	if (text.size == 0 || text.size >= sizeof(copy))
		return false;
	memcpy(copy, text.data, text.size);
	copy[text.size] = '\0';
	errno = 0;
	long double value = strtold(copy, &end);
	if (isspace((unsigned char)copy[0]) || (size_t)(end - copy) != text.size || isnan(value))
		return false;
	if (errno == ERANGE && (isinf(value) || fpclassify(value) == FP_ZERO))
		return false;
	*out = value;
	return true;
}

size_t float_write(char *out, size_t capacity, long double value)
{
	int written = snprintf(out, capacity, "%.17Lf", value);
	if (written < 0 || (size_t)written >= capacity)
		return 0;
	size_t size = (size_t)written;
	if (memchr(out, '.', size)) {
		while (out[size - 1] == '0')
			size--;
		if (out[size - 1] == '.')
			size--;
	}
	if (size == 2 && memcmp(out, "-0", 2) == 0) {
		out[0] = '0';
		size = 1;
	}
	return size;
}
