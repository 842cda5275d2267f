/* Ends a call early, for dom_call_cancel() or a shutdown. A call is reported to have had no effect only if none of its
 * writes can still be applied. All but dom_call_cancel() runs on the loop. */
#include "client/client_internal.h"

void dom_call_cancel(dom_call *call)
{
	if (dom_call_wait_for(call, 0) || atomic_exchange(&call->cancelled, true))
		return;
	call_ref(call);
	if (!queue_push_cancel(&call->handle->queue, call))
		call_unref(call); /* The shutdown ends it. */
}

static bool may_have_effect(const struct dom_call *call)
{
	if (call->stage != CALL_STARTED)
		return false;
	return call->kind->in_doubt ? call->kind->in_doubt(call) : operation_is_write(call->operation);
}

void call_cancel(struct dom_call *call)
{
	if (call->kind->cancel)
		call->kind->cancel(call);
	call->version = 0; /* It was the expected version. */
	if (may_have_effect(call))
		call_end(call, STATUS_UNKNOWN_OUTCOME,
			"the write was cancelled after it was sent: it may have been applied, or may be later");
	else
		call_end(call, STATUS_CANCELLED, "the call was cancelled, and has no effect");
}

void call_close(struct dom_call *call)
{
	call->effect = may_have_effect(call) ? EFFECT_POSSIBLE : EFFECT_NONE;
	call_end(call, STATUS_CLOSED, "the client was closed");
}
