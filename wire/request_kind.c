/* See wire/request_kind.h. */
#include "wire/request_kind.h"

#include "base/feature.h"
#include "wire/command_kind.h"

const struct request_info request_kinds[OPERATION_LAST + 1] = {
#define X(name, number, ...) [name] = { __VA_ARGS__ },
	OPERATION_LIST(X)
#undef X
};
