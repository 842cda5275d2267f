/* What operation.c asks when its key lies under a subject binding. Such an operation is a series of steps, each one
 * request that operation.c routes, hedges and retries as usual: the flow puts the step into `spec` and decides what
 * its result means. See docs/internals/requests.md.
 *
 *   subject_step.c  builds and addresses each step
 *   subject_flow.c  finds the home, and sends the caller's request there
 *   subject_owned.c which owned homes to ask first, and which need not be waited for
 *   subject_task.c  set, get and wait */
#ifndef DOMICILE_CLIENT_SUBJECT_FLOW_H
#define DOMICILE_CLIENT_SUBJECT_FLOW_H

#include "client/routing/operation.h"

enum subject_step {
	STEP_NONE,	  /* The key has no subject. */
	STEP_REQUEST,	  /* The caller's request, at the home. */
	STEP_LOOKUP,	  /* Nearest read of the directory entry. */
	STEP_CONFIRM,	  /* Strong read of the entry. */
	STEP_CREATE,	  /* Compare-and-set of an absent entry. */
	STEP_RENEW,	  /* Compare-and-set of an unpinned entry, for a new claim deadline. */
	STEP_FOLLOW,	  /* Sends nothing: another operation of this client is writing the entry. */
	STEP_PROBE,	  /* Read of the marker in one policy, because the directory or the home does not answer. */
	STEP_JOB,	  /* Strong read of the job row in one policy. */
	STEP_ASK_OWNED,	  /* Strong read of the marker in an owned home, before the request goes to another. */
	STEP_AWAIT_OWNED, /* Sends nothing: the owned homes that are left are being asked in the background. */
	STEP_ASK_OWN, /* Read of the marker in the caller's own home, so that a read need not wait for the owned ones.
		       */
};

/* Either the operation ends with `status`, or the step now in `spec` starts after the delay. */
struct subject_next {
	bool ends;
	enum status status;
	uint32_t delay_ms;
};

/* Events, in subject_flow.c. */
struct subject_next subject_begin(struct operation_machine *operation, uint64_t now_ns);
/* Before each send: true if the step is to be replaced by *next. */
bool subject_interrupts(struct operation_machine *operation, uint64_t now_ns, struct subject_next *next);
/* An answer to any step but STEP_REQUEST, whose answer is the operation's. */
struct subject_next subject_answered(
	struct operation_machine *operation, const struct message_reply *reply, uint64_t now_ns);
/* NOT_HOME for STEP_REQUEST. `retry`: the attempt was marked as one, so the node has looked for earlier copies. */
struct subject_next subject_refused(
	struct operation_machine *operation, const struct message_reply *reply, bool retry, uint64_t now_ns);
/* Caches a place that the operation has found. */
void subject_remember(struct operation_machine *operation, const struct subject_place *place);
/* To the nearest replica of the subject's shard in that policy; UINT32_MAX if all of them are down. */
uint32_t subject_distance_us(struct operation_machine *operation, uint64_t policy, uint64_t now_ns);
/* The step cannot succeed; `text` says why. */
struct subject_next subject_failed(struct operation_machine *operation, enum status status, uint64_t now_ns);

/* Steps, in subject_step.c. */
/* Finds the subject in the newest map. Not OK: `text` says why the request is invalid. */
enum status subject_identify(struct operation_machine *operation, struct subject *subject) MUST;
/* Says which policies the binding offers instead of the spec's `home`. Returns INVALID. */
enum status subject_unknown_home(struct operation_machine *operation) MUST;
struct subject_next subject_step(
	struct operation_machine *operation, enum subject_step step, uint32_t delay_ms, uint64_t now_ns);
/* The same with a delay that grows from one poll to the next. `why` is the message if time runs out. */
struct subject_next subject_poll(
	struct operation_machine *operation, enum subject_step step, const char *why, uint64_t now_ns);
/* `text` is the concatenation of `parts`, which ends with NULL. */
struct subject_next subject_end(struct operation_machine *operation, enum status status, const char *const parts[]);
/* How long a step that starts now may take before it counts as stalled. */
uint64_t subject_stall_ns(const struct subject_flow *flow, uint64_t now_ns);
enum status subject_resolve(struct operation_machine *operation, struct router_target *target) MUST;
/* Whether the caller's request may be sent to that home from here. */
enum status subject_check_home(struct operation_machine *operation, uint64_t home) MUST;
void subject_message(const struct operation_machine *operation, struct message_request *ask);
/* Whether the caller's write may have taken effect. */
bool subject_in_doubt(const struct operation_machine *operation);
/* Sets `task_sent` if the current step has sent a task's write that may take effect. */
void subject_note_task(struct operation_machine *operation);
/* Restores the caller's spec, and makes the target's policy the subject's home, or 0. */
void subject_finish(struct operation_machine *operation, enum status status, bool answered);
struct hash128 subject_cache_key(const struct subject *subject);
struct subject_slot *subject_cached(struct operation_machine *operation, bool create);
const char *subject_policy_name(const struct operation_machine *operation, uint64_t policy);

/* Owned homes, in subject_owned.c. */
/* Those that must still answer before the request goes to `candidate`. Bit i stands for among[i]. */
uint32_t subject_owned_left(const struct operation_machine *operation);
/* The next step towards their answers, or STEP_REQUEST if the request may go. Sets `visited`, and may set `rechecks`
 * and `owned_skipped`. */
enum subject_step subject_next_owned_step(struct operation_machine *operation, uint64_t now_ns);
/* Passes on the answer to a SUBJECT_TASK_RECHECK, or its silence. `held` is NULL unless the home holds the subject. */
void subject_note_recheck(
	struct operation_machine *operation, bool answered, const struct subject_place *held, uint64_t now_ns);
/* However it has ended, other operations no longer wait for it. */
void subject_recheck_finished(struct operation_machine *operation);
/* Whether this client may read the marker in an owned home. Write access is enough. */
enum status subject_may_ask(const struct operation_machine *operation, uint64_t home, char why[ROUTER_WHY_MAX]) MUST;
/* These two concern the owned home in `visited`. SO5: whether a request may go to `candidate` without its answer. */
bool subject_may_skip_owned(const struct operation_machine *operation) MUST;
/* Tells the client's other operations whether it has answered or stayed silent. */
void subject_note_owned(struct operation_machine *operation, bool answered, uint64_t now_ns);

/* Tasks that send no request to the home, in subject_task.c. */
bool subject_task_inspects(const struct operation_machine *operation);
bool subject_task_waits(const struct subject_flow *flow);
/* `place` is now the subject's current home, or has no home if there is no entry. */
struct subject_next subject_task_located(struct operation_machine *operation, uint64_t now_ns);
/* The answer to STEP_JOB; NULL if that policy could not be asked. */
struct subject_next subject_task_job(
	struct operation_machine *operation, const struct message_reply *reply, uint64_t now_ns);

#endif
