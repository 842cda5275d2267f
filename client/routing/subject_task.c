/* Set, get and wait: the calls that only look at a subject's entry and job rows. See client/routing/subject_flow.h.
 *
 * A job row exists at the source from the moment a move or erasure is queued until its keys are deleted there. */
#include <assert.h>
#include <string.h>

#include "client/routing/subject_flow.h"

bool subject_task_waits(const struct subject_flow *flow)
{
	return flow->asked.task == SUBJECT_TASK_WAIT || flow->asked.task == SUBJECT_TASK_WAIT_ERASING ||
	       flow->asked.task == SUBJECT_TASK_WAIT_FORMER;
}

bool subject_task_inspects(const struct operation_machine *operation)
{
	const enum subject_task task = operation->subject.asked.task;

	return task == SUBJECT_TASK_SET || task == SUBJECT_TASK_GET || task == SUBJECT_TASK_FIND ||
	       subject_task_waits(&operation->subject);
}

static struct subject_next report(struct operation_machine *operation, enum subject_condition state)
{
	struct subject_flow *flow = &operation->subject;
	const char *home = subject_policy_name(operation, flow->place.home);

	flow->result.home = flow->place.home;
	flow->result.state = (uint8_t)state;
	if (state != SUBJECT_IS_ABSENT && flow->asked.guard && strcmp(flow->asked.guard, home) != 0)
		return subject_end(operation, STATUS_POLICY_MISMATCH,
			(const char *[]){ "the subject's home is policy ", home, ", not ", flow->asked.guard, NULL });
	if ((flow->asked.task == SUBJECT_TASK_GET || flow->asked.task == SUBJECT_TASK_FIND) &&
		state == SUBJECT_IS_ABSENT)
		return subject_end(operation, STATUS_NOT_FOUND, (const char *[]){ "the subject has no home", NULL });
	if (flow->asked.task != SUBJECT_TASK_SET)
		return subject_end(operation, STATUS_OK, NULL);
	if (state == SUBJECT_IS_ERASING)
		return subject_end(operation, STATUS_CONFLICT,
			(const char *[]){ "the subject is being erased; wait for the erasure to end", NULL });
	if (flow->place.home == flow->wanted)
		return subject_end(operation, STATUS_OK, NULL);
	return subject_end(operation, STATUS_CONFLICT,
		(const char *[]){ "the subject already has its home in policy ", home, "; move it instead", NULL });
}

static struct subject_next read_job(struct operation_machine *operation, uint64_t policy, uint64_t now_ns)
{
	operation->subject.visited = policy;
	return subject_step(operation, STEP_JOB, 0, now_ns);
}

/* The entry names a home until that home has deleted its keys. All that a former home can still have is the job row,
 * which holds the subject's name and so matters only to a receipt. */
static bool must_wait_in(const struct subject_flow *flow, uint64_t policy)
{
	if (flow->asked.home)
		return policy == flow->wanted;
	return policy == flow->place.home ||
	       (flow->asked.task == SUBJECT_TASK_WAIT_FORMER && flow->place.generation != 1);
}

/* Returns 0 if there is none. A job stays in one policy until it ends, so each is waited in only once. */
static uint64_t take_policy_to_wait_in(struct subject_flow *flow)
{
	const struct map_binding *binding = flow->subject.binding;

	for (unsigned i = 0; i < binding->among_count; i++) {
		if (flow->waited >> i & 1 || !must_wait_in(flow, binding->among[i]))
			continue;
		flow->waited |= (uint32_t)1 << i;
		return binding->among[i];
	}
	return 0;
}

static struct subject_next wait_located(struct operation_machine *operation, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	const uint64_t policy = take_policy_to_wait_in(flow);

	if (policy != 0)
		return read_job(operation, policy, now_ns);
	if (flow->place.home == 0)
		return report(operation, SUBJECT_IS_ABSENT);
	return report(operation, flow->jobs_hidden ? SUBJECT_IS_UNKNOWN : SUBJECT_IS_SETTLED);
}

struct subject_next subject_task_located(struct operation_machine *operation, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	const bool absent = flow->place.home == 0;

	assert(subject_task_inspects(operation));
	if (subject_task_waits(flow))
		return wait_located(operation, now_ns);
	if (absent && flow->asked.task == SUBJECT_TASK_SET)
		return subject_step(operation, STEP_CREATE, 0, now_ns);
	if (absent)
		return report(operation, SUBJECT_IS_ABSENT);
	if (flow->asked.task == SUBJECT_TASK_SET && flow->place.entry_version != 0)
		return report(operation, SUBJECT_IS_SETTLED);
	return read_job(operation, flow->place.home, now_ns);
}

struct subject_next subject_task_job(
	struct operation_machine *operation, const struct message_reply *reply, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	const bool running = reply && reply->status == STATUS_OK;
	struct subject_job job = { 0 };

	if (running && subject_job_decode(reply->rows[0].value, &job) != STATUS_OK)
		return subject_end(operation, STATUS_INVALID,
			(const char *[]){ "cannot decode the subject's job; upgrade the client", NULL });
	const enum subject_condition state = !reply			    ? SUBJECT_IS_UNKNOWN
					     : !running			    ? SUBJECT_IS_SETTLED
					     : job.kind == SUBJECT_JOB_MOVE ? SUBJECT_IS_MOVING
									    : SUBJECT_IS_ERASING;
	flow->result = (struct subject_result){
		.home = flow->visited, .destination = job.destination, .state = (uint8_t)state
	};
	if (!subject_task_waits(flow))
		return report(operation, state);
	if (running)
		return subject_poll(operation, STEP_JOB,
			state == SUBJECT_IS_MOVING ? "the wait timed out; the move continues"
						   : "the wait timed out; the erasure continues",
			now_ns);
	flow->jobs_hidden |= !reply;
	const uint64_t next = take_policy_to_wait_in(flow);
	return next != 0 ? read_job(operation, next, now_ns) : subject_step(operation, STEP_CONFIRM, 0, now_ns);
}
