/* Set, get and wait: the calls that only look at a subject's entry and job rows. See client/routing/subject_flow.h.
 *
 * A job row exists at the source from the moment a move or erasure is queued until its keys are deleted there. */
#include <assert.h>
#include <string.h>

#include "client/routing/subject_flow.h"

bool subject_task_inspects(const struct operation_machine *operation)
{
	const enum subject_task task = operation->subject.asked.task;

	return task == SUBJECT_TASK_SET || task == SUBJECT_TASK_GET || task == SUBJECT_TASK_WAIT;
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
	if (flow->asked.task == SUBJECT_TASK_GET && state == SUBJECT_IS_ABSENT)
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

/* A job stays in one policy until it ends, so it is enough to see each policy without one once. */
static struct subject_next wait_for_next_policy(struct operation_machine *operation, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	const struct map_binding *binding = flow->subject.binding;

	for (unsigned i = 0; i < binding->among_count; i++) {
		if (!(flow->unvisited >> i & 1))
			continue;
		flow->unvisited &= ~((uint32_t)1 << i);
		return read_job(operation, binding->among[i], now_ns);
	}
	flow->jobs_done = true;
	return subject_step(operation, STEP_CONFIRM, 0, now_ns);
}

struct subject_next subject_task_located(struct operation_machine *operation, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	const bool absent = flow->place.home == 0;

	assert(subject_task_inspects(operation));
	if (flow->asked.task == SUBJECT_TASK_WAIT && flow->jobs_done)
		return report(operation, absent		     ? SUBJECT_IS_ABSENT
					 : flow->jobs_hidden ? SUBJECT_IS_UNKNOWN
							     : SUBJECT_IS_SETTLED);
	if (flow->asked.task == SUBJECT_TASK_WAIT && flow->place.generation != 1) { /* It may have a former home. */
		flow->unvisited = UINT32_MAX;
		return wait_for_next_policy(operation, now_ns);
	}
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
	if (flow->asked.task != SUBJECT_TASK_WAIT)
		return report(operation, state);
	if (running)
		return subject_poll(operation, STEP_JOB,
			state == SUBJECT_IS_MOVING ? "the wait timed out; the move continues"
						   : "the wait timed out; the erasure continues",
			now_ns);
	flow->jobs_hidden |= !reply;
	return wait_for_next_policy(operation, now_ns);
}
