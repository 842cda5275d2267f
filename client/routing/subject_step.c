/* The requests that an operation on a subject sends, and where they go. See client/routing/subject_flow.h.
 *
 * Only STEP_REQUEST carries bytes of the caller's key. All other steps name the subject by its hash. */
#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "base/time_units.h"
#include "client/routing/subject_flow.h"
#include "policy/map/awaited.h"
#include "wire/txn.h"

enum {
	POLL_MS_FIRST = 8,
	POLL_DOUBLINGS_MAX = 3,	     /* 64 ms */
	WAIT_POLLS_PER_DOUBLING = 4, /* Keeps the delay a small part of the time already waited. */
	WAIT_POLL_DOUBLINGS_MAX = 6, /* 512 ms: thousands of waits may be open. */
	STEPS_WITHOUT_DELAY = 12,    /* More steps than this suggest a cycle, which must not spin. */
	WRITING_MS = 1500,	     /* How long other operations wait for this one's directory write. */
	STALL_MS = 1000,
	STALL_DOUBLINGS_MAX = 3,
};

struct subject_next subject_end(struct operation_machine *operation, enum status status, const char *const parts[])
{
	struct text text;

	text_init(&text, operation->text, sizeof(operation->text));
	for (; parts && *parts; parts++)
		text_add(&text, *parts);
	return (struct subject_next){ .ends = true, .status = status };
}

static enum status invalid(struct operation_machine *operation, const char *why)
{
	return subject_end(operation, STATUS_INVALID, (const char *[]){ why, NULL }).status;
}

const char *subject_policy_name(const struct operation_machine *operation, uint64_t policy_id)
{
	const struct policy *policy = map_policy_find(router_map(operation->router), policy_id);

	return policy ? policy->name : "(deleted)";
}

static enum status identify_key(struct operation_machine *operation, struct bytes key, struct subject *subject)
{
	static const char *const forms[] = {
		[SUBJECT_BY_SEGMENT] = "the key names no subject: add a non-empty segment after the binding's prefix",
		[SUBJECT_BY_TAG] = "the key names no subject: add a non-empty {tag} after the binding's prefix",
		[SUBJECT_BY_KEY] = "the key names no subject: add at least one byte after the binding's prefix",
	};
	const enum subject_match match = subject_of_key(router_map(operation->router), key, subject);

	if (match == (operation->subject.asked.task == SUBJECT_TASK_RECHECK ? SUBJECT_KEY_RESERVED : SUBJECT_KEY_USER))
		return STATUS_OK;
	if (match == SUBJECT_KEY_OUTSIDE)
		return invalid(operation, operation->subject.asked.operation == OPERATION_TXN
						  ? "the transaction mixes a subject's keys with other keys; use one "
						    "transaction per subject"
						  : "no subject binding covers this key; bind its prefix with "
						    "`subject` and `among`");
	const size_t at = subject->binding->prefix_size;
	if (key.size > at && ((const uint8_t *)key.data)[at] == SUBJECT_RESERVED_BYTE)
		return invalid(operation, "the byte 0xFF is reserved directly after a subject binding's prefix; "
					  "use another key");
	return invalid(operation, forms[subject->binding->subject]);
}

enum status subject_identify(struct operation_machine *operation, struct subject *subject)
{
	const struct operation_spec *asked = &operation->subject.asked;
	struct unpacker parts;
	struct txn_part part;

	if (!operation_has_parts(asked->operation))
		return identify_key(operation, asked->key, subject);
	unpack_init(&parts, asked->value);
	for (bool first = true; txn_part_next(&parts, &part); first = false) {
		struct subject next;
		if (identify_key(operation, part.key, &next) != STATUS_OK)
			return STATUS_INVALID;
		if (!first && !hash128_equal(next.hash, subject->hash))
			return invalid(operation, "the transaction's keys belong to different subjects; use one "
						  "transaction per subject");
		*subject = next;
	}
	return STATUS_OK;
}

enum status subject_unknown_home(struct operation_machine *operation)
{
	const struct subject_flow *flow = &operation->subject;
	const struct map_binding *binding = flow->subject.binding;
	struct text text;

	text_init(&text, operation->text, sizeof(operation->text));
	text_add(&text, "policy \"");
	text_add(&text, flow->asked.home);
	text_add(&text, "\" is not a home of this binding; use one of: ");
	for (unsigned i = 0; i < binding->among_count; i++) {
		text_add(&text, i > 0 ? ", " : "");
		text_add(&text, subject_policy_name(operation, binding->among[i]));
	}
	return STATUS_INVALID;
}

struct subject_slot *subject_cached(struct operation_machine *operation, bool create)
{
	struct subject_cache *cache = router_subjects(operation->router);

	return create ? subject_cache_take(cache, operation->subject.cache_key)
		      : subject_cache_find(cache, operation->subject.cache_key);
}

static bool writes_entry(enum subject_step step)
{
	return step == STEP_CREATE || step == STEP_RENEW;
}

bool subject_in_doubt(const struct operation_machine *operation)
{
	const struct subject_flow *flow = &operation->subject;
	const bool callers_write = operation->step == STEP_REQUEST ||
				   (operation->step == STEP_CREATE && flow->asked.task == SUBJECT_TASK_SET);

	return flow->bound.home != 0 || flow->task_sent ||
	       (callers_write && operation_may_have_been_proposed(operation));
}

void subject_note_task(struct operation_machine *operation)
{
	struct subject_flow *flow = &operation->subject;

	if (flow->asked.task == SUBJECT_TASK_NONE || flow->task_sent || !subject_in_doubt(operation))
		return;
	flow->task_sent = true;
	flow->job_id = flow->place.id;
}

/* Drops the step's unanswered sends, and remembers whether one of them may take effect. */
static void leave_step(struct operation_machine *operation)
{
	subject_note_task(operation);
	if (operation->step == STEP_REQUEST)
		operation->subject.request_start_us = operation->start_us;
	if (writes_entry(operation->step)) {
		struct subject_slot *slot = subject_cached(operation, false);
		if (slot)
			slot->writing_until_ns = 0;
	}
	operation->open_count = 0;
	operation->maybe_proposed = false;
}

static void spec_row(struct operation_machine *operation, enum subject_row row, enum read_level level)
{
	struct subject_flow *flow = &operation->subject;

	operation->spec = (struct operation_spec){
		.operation = OPERATION_GET,
		.level = (uint8_t)level,
		.key = subject_row_key(&flow->subject, row, flow->row_key),
		.deadline_ns = flow->asked.deadline_ns,
		.trace = flow->asked.trace,
	};
}

static void spec_entry_write(struct operation_machine *operation, bool creates, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	struct operation_spec *spec = &operation->spec;
	const struct subject_entry entry = {
		.id = creates ? 0 : flow->place.id,
		.generation = creates ? 1 : flow->place.generation,
		.home = creates ? flow->wanted : flow->place.home,
	};

	spec_row(operation, SUBJECT_ROW_ENTRY, READ_STRONG);
	spec->operation = OPERATION_CAS;
	spec->value = subject_entry_encode(&entry, flow->entry);
	spec->version = creates ? 0 : flow->place.entry_version;
	spec->life_us = LIFE_FOR_EVER;
	spec->lanes = flow->asked.lanes;
	spec->ticket = flow->asked.ticket;
	spec->resend_margin_ns = flow->asked.resend_margin_ns;
	flow->entry_writes++;
	subject_cached(operation, true)->writing_until_ns = now_ns + WRITING_MS * MS_NS;
}

static void spec_request(struct operation_machine *operation)
{
	struct subject_flow *flow = &operation->subject;
	struct operation_spec *spec = &operation->spec;

	assert(flow->place.home != 0);
	assert(flow->bound.home == 0 || flow->bound.home == flow->place.home);
	*spec = flow->asked;
	/* A session knows log positions per shard, which say nothing about a move between shards. */
	if (spec->level == READ_SESSION || flow->strong) {
		spec->level = READ_STRONG;
		spec->staleness_max_ms = 0;
	}
	if (spec->operation == OPERATION_SUBJECT_JOB)
		spec->version = spec->task == SUBJECT_TASK_MOVE ? flow->wanted : 0;
	operation->maybe_proposed = flow->bound.home != 0;
	flow->unmarked = false;
	operation->start_us = flow->request_start_us; /* It is renewed unless the write is in doubt. */
	flow->resume = STEP_NONE;
}

static bool reads_nearest(const struct operation_spec *spec)
{
	return spec->level == READ_NEAREST && !operation_is_write(spec->operation);
}

uint64_t subject_stall_ns(const struct subject_flow *flow, uint64_t now_ns)
{
	const unsigned doublings = flow->searches < STALL_DOUBLINGS_MAX ? flow->searches : STALL_DOUBLINGS_MAX;
	const uint64_t usual_ns = STALL_MS * MS_NS << doublings;
	const uint64_t share_ns = flow->asked.deadline_ns > now_ns ? (flow->asked.deadline_ns - now_ns) / 4 : 0;

	return share_ns > 0 && share_ns < usual_ns ? share_ns : usual_ns;
}

struct subject_next subject_step(
	struct operation_machine *operation, enum subject_step step, uint32_t delay_ms, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;

	assert(flow->map_epoch == router_epoch(operation->router));
	leave_step(operation);
	operation->step = (uint8_t)step;
	if (step == STEP_REQUEST)
		spec_request(operation);
	else if (writes_entry(step))
		spec_entry_write(operation, step == STEP_CREATE, now_ns);
	else if (step == STEP_PROBE || step == STEP_ASK_OWN)
		spec_row(operation, SUBJECT_ROW_MARKER, reads_nearest(&flow->asked) ? READ_NEAREST : READ_STRONG);
	else if (step == STEP_ASK_OWNED)
		spec_row(operation, SUBJECT_ROW_MARKER, READ_STRONG);
	else if (step == STEP_JOB)
		spec_row(operation, SUBJECT_ROW_JOB, READ_STRONG);
	else
		spec_row(operation, SUBJECT_ROW_ENTRY, step == STEP_CONFIRM ? READ_STRONG : READ_NEAREST);
	if (delay_ms == 0 && ++flow->steps > STEPS_WITHOUT_DELAY)
		delay_ms = POLL_MS_FIRST;
	flow->stall_ns = now_ns + delay_ms * MS_NS + subject_stall_ns(flow, now_ns);
	return (struct subject_next){ .delay_ms = delay_ms };
}

struct subject_next subject_poll(
	struct operation_machine *operation, enum subject_step step, const char *why, uint64_t now_ns)
{
	struct subject_flow *flow = &operation->subject;
	const bool waits = subject_task_waits(flow);
	const unsigned most = waits ? WAIT_POLL_DOUBLINGS_MAX : POLL_DOUBLINGS_MAX;
	const unsigned due = waits ? flow->polls / WAIT_POLLS_PER_DOUBLING : flow->polls;
	const unsigned doublings = due < most ? due : most;

	flow->polls++;
	flow->steps = 0;
	operation->refused = (uint8_t)subject_end(operation, STATUS_TIMED_OUT, (const char *[]){ why, NULL }).status;
	return subject_step(operation, step, (uint32_t)POLL_MS_FIRST << doublings, now_ns);
}

enum status subject_check_home(struct operation_machine *operation, uint64_t home)
{
	struct subject_flow *flow = &operation->subject;
	const struct operation_spec *asked = &flow->asked;

	flow->checked_policy = home;
	if (!subject_may_live_in(flow->subject.binding, home))
		return subject_end(operation, STATUS_RESIDENCY_REFUSED,
			(const char *[]){ "the subject's home, policy ", subject_policy_name(operation, home),
				", is not in the binding's `among`; add it there", NULL })
			.status;
	const char *expected = asked->home_required && home != flow->wanted ? asked->home : asked->guard;

	if (expected && strcmp(expected, subject_policy_name(operation, home)) != 0)
		return subject_end(operation, STATUS_POLICY_MISMATCH,
			(const char *[]){ "the subject's home is policy ", subject_policy_name(operation, home),
				", not ", expected, NULL })
			.status;
	const enum status status =
		router_may_access(operation->router, home, operation_needs_write_access(asked), operation->text);
	if (status != STATUS_OK || !asked->written_for)
		return status;
	if (asked->task == SUBJECT_TASK_MOVE && /* The destination may let that place read the keys. */
		router_may_read_for(operation->router, home, asked->written_for, operation->text) != STATUS_OK)
		return STATUS_RESIDENCY_REFUSED;
	return operation_check_place(operation, asked, home);
}

enum status subject_resolve(struct operation_machine *operation, struct router_target *target)
{
	struct subject_flow *flow = &operation->subject;
	uint64_t policy = flow->subject.binding->directory;
	enum status status = STATUS_OK;

	assert(flow->map_epoch == router_epoch(operation->router));
	if (operation->step == STEP_REQUEST) {
		policy = flow->place.home;
		status = subject_check_home(operation, policy);
	} else if (operation->step == STEP_ASK_OWN) {
		policy = flow->visited;
		status = subject_check_home(operation, policy);
	} else if (operation->step == STEP_ASK_OWNED) {
		flow->checked_policy = policy = flow->visited;
		status = subject_may_ask(operation, policy, operation->text);
	} else {
		if (operation->step == STEP_PROBE || operation->step == STEP_JOB)
			policy = flow->visited;
		flow->checked_policy = policy;
		status = router_may_access(operation->router, policy, writes_entry(operation->step), operation->text);
		if (status == STATUS_OK && flow->asked.written_for)
			status = (writes_entry(operation->step) ? router_may_write_for : router_may_read_for)(
				operation->router, policy, flow->asked.written_for, operation->text);
	}
	if (status != STATUS_OK)
		return status;
	return router_locate(operation->router, policy, flow->subject.hash.low, target, operation->text);
}

/* C7: a wrong clock may have left the home's versions ahead of the directory's. A claim counts from the home's version
 * only if the client saw that before its own renewal of the entry. */
static uint64_t claim_deadline_us(const struct subject_flow *flow)
{
	const uint64_t entry = flow->place.entry_version;
	const uint64_t start = entry == flow->renewed_version && flow->claim_floor > entry ? flow->claim_floor : entry;

	return (start >> 12) + SUBJECT_CLAIM_US;
}

void subject_message(const struct operation_machine *operation, struct message_request *ask)
{
	const struct subject_flow *flow = &operation->subject;

	if (writes_entry(operation->step)) {
		/* The directory may share a shard with the home, and must not answer one write with the record of
		 * another. So the n-th entry write of each operation uses a client ID of its own. */
		ask->client ^= flow->entry_writes * UINT64_C(0x9e3779b97f4a7c15);
		return;
	}
	if (operation->step != STEP_REQUEST)
		return;
	ask->subject = (struct request_subject){ .id = flow->place.id, .generation = flow->place.generation };
	if (operation_is_write(ask->operation) && flow->place.entry_version != 0)
		ask->subject.claim_until_us = claim_deadline_us(flow);
	if (ask->operation == OPERATION_SUBJECT_JOB)
		ask->client = ask->sequence = ask->start_us = 0;
}

static void report_job(struct subject_flow *flow, enum status status)
{
	flow->result = (struct subject_result){ .home = flow->place.home, .state = SUBJECT_IS_UNKNOWN };
	if (status != STATUS_OK)
		return;
	if (flow->asked.task == SUBJECT_TASK_ERASE) {
		flow->result.state = SUBJECT_IS_ERASING;
	} else if (flow->wanted == flow->place.home) {
		flow->result.state = SUBJECT_IS_SETTLED;
	} else {
		flow->result.state = SUBJECT_IS_MOVING;
		flow->result.destination = flow->wanted;
	}
}

/* Names the directory, or an owned home, if it is what the operation was waiting for. */
static void blame_directory(struct operation_machine *operation, enum status status)
{
	const struct subject_flow *flow = &operation->subject;
	const bool unanswered = status == STATUS_CANNOT_CONNECT || status == STATUS_QUORUM_UNAVAILABLE ||
				(status == STATUS_TIMED_OUT && flow->polls == 0);

	if (!unanswered || operation->step == STEP_REQUEST || operation->step == STEP_JOB ||
		operation->step == STEP_ASK_OWN || flow->resume == STEP_REQUEST ||
		flow->map_epoch != router_epoch(operation->router) || awaited_home_is_cause(operation->text))
		return;
	if (operation->step == STEP_ASK_OWNED || operation->step == STEP_AWAIT_OWNED) {
		subject_end(operation, status,
			(const char *[]){ "policy ", subject_policy_name(operation, flow->visited),
				" has owners and must confirm that it is not the subject's home, but did not answer; "
				"see domctl status, or docs/operations/lost-owner.md",
				NULL });
		return;
	}
	subject_end(operation, status,
		(const char *[]){ "the subject's directory, policy ",
			subject_policy_name(operation, flow->subject.binding->directory),
			", did not answer in time; check its shards with domctl status", NULL });
}

void subject_finish(struct operation_machine *operation, enum status status, bool answered)
{
	struct subject_flow *flow = &operation->subject;

	/* The usual end. It needs nothing of the flow, which has probably left the processor's cache by now. */
	if (answered && status == STATUS_OK && operation->step == STEP_REQUEST &&
		operation->spec.task == SUBJECT_TASK_NONE) {
		if (operation->spec.new_subject_id != 0) { /* The subject now exists, and needs no further claim. */
			flow->place.entry_version = 0;
			subject_remember(operation, &flow->place);
		}
		operation->open_count = 0;
		operation->maybe_proposed = false;
		return;
	}
	if (operation->step == STEP_REQUEST && status == STATUS_UNKNOWN_OUTCOME) {
		/* The subject may have left a home that is now unreachable. The next operation looks it up. */
		struct subject_slot *slot = subject_cached(operation, false);
		if (slot && !flow->superseded)
			slot->place.home = 0;
	}
	if (flow->asked.task == SUBJECT_TASK_RECHECK)
		subject_recheck_finished(operation);
	if (answered && flow->asked.task != SUBJECT_TASK_NONE)
		report_job(flow, status);
	blame_directory(operation, status);
	leave_step(operation);
	operation->target.policy = flow->place.home;
	operation->spec = flow->asked;
}
