/* A region operator is a client certificate whose name has two labels, NAME.operator. No other name contains a dot. */
#ifndef DOMICILE_BASE_OPERATOR_NAME_H
#define DOMICILE_BASE_OPERATOR_NAME_H

#include <stdbool.h>
#include <string.h>

#define OPERATOR_SUFFIX ".operator"

static inline bool operator_name_is(const char *name)
{
	const size_t size = strlen(name), suffix = sizeof(OPERATOR_SUFFIX) - 1;

	return size > suffix && strcmp(name + size - suffix, OPERATOR_SUFFIX) == 0;
}

#endif
