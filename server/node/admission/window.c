/* Each policy's window of admitted and unanswered writes. It is sized by the time from admission to answer, so it
 * follows whatever is slowest: a CPU, a disk or the link to a quorum. Every write passes here. See internal.h. */
#include <stdlib.h>

#include "base/time_units.h"
#include "server/node/admission/internal.h"
#include "server/node/links.h"
#include "server/node/telemetry/latency.h"
#include "server/replica/duplicates.h"
#include "wire/txn.h"

enum {
	KEY_COST = 512,		  /* What a written key costs besides its bytes. */
	STALL_MS = 250,		  /* A shard is stalled after this long without an answer, */
	STALL_SERVICES = 4,	  /* plus this many service times, */
	STALL_NS_PER_BYTE = 3000, /* plus the time in which a very narrow link carries its largest write. */
	STALL_CHECK_MS = 25,
	LINK_WINDOWS = 8,	    /* A policy may have so many windows of a full link in flight, */
	LINK_BYTES_MIN = 256 << 10, /* and at least this much. */
	LINK_MEMORY_MS = 10000,
	LARGE_COST = 64 << 10,
};

/* A 10 Mbit/s link carries the initial window in under 2 s, which is half of what a forwarded write may take. */
static const struct flow_limits limits = {
	.min = 64 << 10, .initial = 2 << 20, .max = 64 << 20, .target_ns = 100 * MS_NS
};

/* --- Policies and shards --- */

static struct policy_admission *open_policy(struct admission *admission, uint64_t id)
{
	LIST_EACH_SAFE(link, &admission->policies)
	{
		if (LIST_ENTRY(link, struct policy_admission, link)->policy == id)
			return LIST_ENTRY(link, struct policy_admission, link);
	}
	struct policy_admission *policy = calloc(1, sizeof(*policy));
	if (policy == NULL)
		return NULL;
	policy->policy = id;
	fair_queue_init(&policy->queue);
	flow_window_init(&policy->window, limits);
	timers_init(&policy->refusals);
	list_init(&policy->shards);
	list_init(&policy->holding);
	list_init(&policy->waiting);
	list_push_back(&admission->policies, &policy->link);
	return policy;
}

struct shard_admission *admission_open_shard(struct node *node, struct hosted *hosted)
{
	struct policy_admission *policy = open_policy(admission_state(node), hosted->policy);
	struct shard_admission *shard = policy != NULL ? calloc(1, sizeof(*shard)) : NULL;

	if (shard == NULL)
		return NULL;
	shard->policy = policy;
	shard->group = hosted->group;
	list_init(&shard->held);
	list_init(&shard->holding);
	list_push_back(&policy->shards, &shard->link);
	hosted->admission = shard;
	return shard;
}

/* A queued write refers to its shard, so nothing is freed while the policy has any. */
static void free_unused_of(struct policy_admission *policy, bool all)
{
	if (policy->refusals.count > 0)
		return;
	LIST_EACH_SAFE(link, &policy->shards)
	{
		struct shard_admission *shard = LIST_ENTRY(link, struct shard_admission, link);

		if (all || (shard->closed && shard->in_flight == 0)) {
			list_remove(&shard->holding);
			list_remove(link);
			free(shard);
		}
	}
	if (!list_empty(&policy->shards))
		return;
	fair_queue_deinit(&policy->queue);
	timers_deinit(&policy->refusals);
	list_remove(&policy->waiting);
	list_remove(&policy->link);
	free(policy);
}

void admission_free_unused(struct admission *admission, bool all)
{
	LIST_EACH_SAFE(link, &admission->policies)
	{
		free_unused_of(LIST_ENTRY(link, struct policy_admission, link), all);
	}
}

/* --- Stalled shards --- */

static bool is_overdue(const struct shard_admission *shard, uint64_t now_ns)
{
	return now_ns - shard->progress_ns >= STALL_MS * MS_NS + STALL_SERVICES * shard->policy->service_ns +
						      (uint64_t)shard->largest * STALL_NS_PER_BYTE;
}

static bool lacks_leader(const struct node *node, const struct shard_admission *shard)
{
	const struct hosted *hosted = node_hosted(node, shard->group);

	return hosted == NULL || driver_leader_node(hosted->driver) == 0;
}

void admission_find_stalls(struct node *node, struct policy_admission *policy)
{
	const uint64_t now_ns = node_now_ns(node);
	uint64_t counted = 0;

	if (!period_elapsed(now_ns, policy->stalls_checked_ns, STALL_CHECK_MS * MS_NS))
		return;
	policy->stalls_checked_ns = now_ns;
	LIST_EACH_SAFE(link, &policy->shards)
	{
		struct shard_admission *shard = LIST_ENTRY(link, struct shard_admission, link);

		if (shard->in_flight == 0 || shard->stalled)
			continue;
		if (links_limit_writes(node, shard->group, UINT64_MAX))
			shard->progress_ns = now_ns;
		shard->stalled = is_overdue(shard, now_ns) || lacks_leader(node, shard);
		if (shard->stalled) {
			shard->progress_ns = now_ns;
			policy->in_flight -= shard->in_flight;
		} else {
			counted += shard->in_flight;
		}
	}
	assert(counted == policy->in_flight);
}

bool admission_shard_takes_write(const struct shard_admission *shard, uint64_t now_ns)
{
	return !shard->stalled || is_overdue(shard, now_ns);
}

/* --- Full links --- */

static bool waits_for_link(const struct node *node, const struct policy_admission *policy)
{
	LIST_EACH_SAFE(link, &policy->shards)
	{
		const struct shard_admission *shard = LIST_ENTRY(link, struct shard_admission, link);

		if (shard->in_flight > 0 && !shard->stalled &&
			links_limit_writes(node, shard->group, policy->in_flight / LINK_WINDOWS))
			return true;
	}
	return false;
}

static bool link_was_full(const struct policy_admission *policy, uint64_t now_ns)
{
	return !period_elapsed(now_ns, policy->link_full_ns, LINK_MEMORY_MS * MS_NS);
}

static bool is_step_complete(const struct policy_admission *policy, uint64_t now_ns)
{
	return policy->unchecked >= LINK_BYTES_MIN && link_was_full(policy, now_ns);
}

/* The window learns only from answers, which take seconds on a narrow link. The link knows its rate much sooner. It
 * sees admitted writes only after their shard's turn, so a link that was recently full gets them in small steps. */
void admission_check_links(struct node *node, struct policy_admission *policy)
{
	const uint64_t now_ns = node_now_ns(node);

	if (policy->in_flight < LINK_BYTES_MIN) {
		policy->link_is_full = false;
		policy->unchecked = 0;
	} else if (period_elapsed(now_ns, policy->links_checked_ns, ADMISSION_LINK_CHECK_MS * MS_NS)) {
		policy->links_checked_ns = now_ns;
		policy->unchecked = 0;
		policy->link_is_full = waits_for_link(node, policy);
		if (policy->link_is_full)
			policy->link_full_ns = now_ns;
	} else if (is_step_complete(policy, now_ns)) {
		policy->link_is_full = true;
	}
}

/* --- Admitting --- */

/* Locks are released by the former, and an erasure has a legal deadline. */
static bool is_exempt(const struct message_request *ask)
{
	return txn_step_resolves(txn_step_kind(ask->txn_step)) ||
	       (ask->operation == OPERATION_SUBJECT_JOB && ask->version == 0);
}

/* Such a write is answered at once, without a proposal. */
static bool needs_no_room(const struct client_write *write)
{
	struct driver_outcome outcome;

	return !driver_takes_writes(write->hosted->driver) ||
	       (write->ask->retry && driver_has_applied(write->hosted->driver, &write->command, &outcome));
}

/* Behind a link that is nearly full, the queue must check that the write has enough time left. */
static bool may_skip_queue(struct node *node, const struct shard_admission *shard)
{
	struct policy_admission *policy = shard->policy;

	if (!fair_queue_empty(&policy->queue) || shard->stalled || !list_empty(&shard->held))
		return false;
	admission_check_links(node, policy);
	return admission_has_room(policy) &&
	       (policy->in_flight < LINK_BYTES_MIN || !link_was_full(policy, node_now_ns(node)));
}

bool admission_check_write(struct node *node, struct client_write *write)
{
	const struct message_request *ask = write->ask;
	const struct shard_admission *shard = write->hosted->admission;

	if (is_exempt(ask))
		return true;
	if (shard == NULL && (shard = admission_open_shard(node, write->hosted)) == NULL)
		return request_busy(write->request, BUSY_MEMORY, "the node is out of memory; retry shortly");
	const uint32_t more_keys = ask->operation == OPERATION_TXN ? txn_write_count(ask->value) : 0;
	write->cost = (uint32_t)(ask->key.size + ask->value.size) + (1 + more_keys) * KEY_COST;
	if (may_skip_queue(node, shard))
		return true;
	if (write->request->queued_ns != 0 || needs_no_room(write))
		return true;
	admission_enqueue(node, write);
	return false;
}

bool admission_start_write(struct node *node, struct client_write *write)
{
	struct shard_admission *shard = write->hosted->admission;

	if (write->cost == 0)
		return true;
	struct policy_admission *policy = shard->policy;
	const uint64_t now_ns = node_now_ns(node);

	if (shard->in_flight == 0)
		shard->largest = 0;
	if (shard->in_flight == 0 || shard->stalled)
		shard->progress_ns = now_ns;
	if (write->cost > shard->largest)
		shard->largest = write->cost;
	policy->unchecked += write->cost;
	if (is_step_complete(policy, now_ns))
		policy->links_checked_ns = now_ns;
	shard->in_flight += write->cost;
	if (!shard->stalled)
		policy->in_flight += write->cost;
	*pending_admission(write->pending) = (struct pending_admission){
		.shard = shard, .admitted_ns = now_ns, .cost = write->cost, .delivered = policy->delivered
	};
	return true;
}

/* --- Answering --- */

static void give_back(struct node *node, struct pending_admission *admitted, uint64_t now_ns)
{
	struct shard_admission *shard = admitted->shard;
	struct policy_admission *policy = shard->policy;

	assert(shard->in_flight >= admitted->cost);
	if (shard->stalled)
		policy->in_flight += shard->in_flight;
	shard->stalled = false;
	shard->progress_ns = now_ns;
	shard->in_flight -= admitted->cost;
	policy->in_flight -= admitted->cost;
	admitted->shard = NULL;
	if (policy->refusals.count > 0)
		node_wake(node, SERVICE_ID(admission), 0);
}

/* A policy's shards may have leaders at different distances. The window's base delay is that of the nearest. */
static uint64_t distance_ns(struct node *node, uint64_t group)
{
	struct hosted *hosted = node_hosted(node, group);
	const uint32_t write_us = hosted != NULL ? counts_estimate(node, hosted)->write_us : LATENCY_UNKNOWN;

	return write_us != LATENCY_UNKNOWN ? (uint64_t)write_us * 1000 : 0;
}

/* The sample counts what was applied meanwhile, and not what was in flight. Otherwise the writes that overtake a slow
 * shard would make the window grow with that shard's backlog. */
static void learn(struct node *node, const struct pending_admission *admitted, uint64_t now_ns)
{
	struct policy_admission *policy = admitted->shard->policy;

	policy->delivered += admitted->cost;
	struct flow_sample sample = { .in_flight = (uint32_t)(policy->delivered - admitted->delivered),
		.delay_ns = now_ns - admitted->admitted_ns };

	if (sample.delay_ns > limits.target_ns / 2) {
		const uint64_t unloaded_ns = distance_ns(node, admitted->shard->group);

		sample.foreign_ns = unloaded_ns > policy->window.base_ns ? unloaded_ns - policy->window.base_ns : 0;
	}
	flow_window_sample(&policy->window, sample, now_ns);
	policy->service_ns = policy->service_ns == 0 ? sample.delay_ns : (7 * policy->service_ns + sample.delay_ns) / 8;
	/* Behind a full link, answers are too rare for the average to catch up. */
	if (policy->link_full_ns >= admitted->admitted_ns && admitted->cost >= LARGE_COST &&
		sample.delay_ns > policy->service_ns)
		policy->service_ns = (policy->service_ns + sample.delay_ns) / 2;
}

void admission_released(struct node *node, struct pending *pending)
{
	struct pending_admission *admitted = pending_admission(pending);

	if (admitted->shard == NULL)
		return;
	const uint64_t now_ns = node_now_ns(node);
	const bool applied = pending->answered && (pending->status == STATUS_OK || pending->status == STATUS_CONFLICT ||
							  pending->status == STATUS_NOT_FOUND);

	if (applied && now_ns > admitted->admitted_ns) /* Otherwise it was a copy of an applied write. */
		learn(node, admitted, now_ns);
	give_back(node, admitted, now_ns);
}

void admission_write_parked(void *node, uint64_t token)
{
	struct pending *pending = pending_find(node, token);

	if (pending != NULL && pending_admission(pending)->shard != NULL)
		give_back(node, pending_admission(pending), node_now_ns(node));
}
