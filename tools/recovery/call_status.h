/* Turns the outcome of a client call into the status that procedure.h expects. */
#ifndef DOMICILE_TOOLS_RECOVER_CALL_STATUS_H
#define DOMICILE_TOOLS_RECOVER_CALL_STATUS_H

#include "base/status.h"
#include "client/domicile.h"

static inline enum status status_of(enum dom_status status)
{
	switch (status) {
	case DOM_OK:
		return STATUS_OK;
	case DOM_INVALID:
		return STATUS_INVALID;
	case DOM_CONFLICT:
		return STATUS_CONFLICT;
	case DOM_ACCESS_DENIED:
		return STATUS_DENIED;
	case DOM_BUSY:
		return STATUS_BUSY;
	default:
		return STATUS_TIMED_OUT;
	}
}

/* The client reports a node's refusal and a failed connection alike, but names the node only if it has answered. */
static inline enum status status_of_answer(enum dom_status status, const char *served_by)
{
	if (status == DOM_NO_MEMORY)
		return STATUS_NO_MEMORY;
	if (status_of(status) != STATUS_TIMED_OUT || served_by[0] == '\0')
		return status_of(status);
	return status == DOM_CANNOT_CONNECT ? STATUS_DENIED : STATUS_BUSY;
}

#endif
