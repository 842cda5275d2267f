/* Reports the slices of this node's copies to their leaders, and paces them: each report asks for a pause that is a
 * multiple of the time that the node has spent reading. All checks on the node add to one pause, whoever leads them.
 * Runs on the event loop. */
#include <assert.h>

#include "base/time_units.h"
#include "replication/check/verdict.h"
#include "server/node/check/internal.h"
#include "server/node/check/differing_copy.h"
#include "server/node/residency.h"
#include "server/node/verbs.h"
#include "server/replica/check/copy_check.h"

enum {
	REST_FACTOR = 40, /* So one thread reads for at most 2.5% of the time. */
	REST_MAX_S = 120, /* A stalled disk, or an operator's check at full speed, postpones the others no longer. */
};

void check_send(struct node *node, uint64_t to, const char *verb, const struct copy_report *report)
{
	uint8_t body[COPY_REPORT_SIZE];
	struct packer packer = { .data = body, .capacity = sizeof(body) };

	copy_report_encode(report, &packer);
	assert(!packer.overflow);
	verb_send(node, to, verb, pack_result(&packer));
}

/* A digest could confirm a guess at the data, so it goes only where the data may be stored. */
static bool may_have_digest(const struct node *node, const struct hosted *hosted, uint64_t peer)
{
	return hosted->group == META_GROUP || peer == node_self(node) ||
	       residency_allows_peer(node_map_in_force(node), hosted->policy, peer);
}

void check_send_report(struct node *node, uint64_t to, uint64_t group, uint64_t entry)
{
	const struct hosted *hosted = node_hosted(node, group);
	const uint64_t now_ns = node_now_ns(node), rested_ns = copy_checks_state(node)->rested_ns;
	struct copy_report report = { .group = group, .entry = entry, .state = SLICE_ABSENT };

	if (hosted != NULL && !hosted->doomed && may_have_digest(node, hosted, to))
		report = driver_check_report(hosted->driver, entry);
	report.rest_ms = rested_ns > now_ns ? (uint32_t)((rested_ns - now_ns) / MS_NS) : 0;
	if (to == node_self(node))
		coordinator_take_report(node, to, &report);
	else
		check_send(node, to, COPY_CHECK_VERB_REPORT, &report);
}

static void add_rest(struct node *node, uint64_t started_ns)
{
	struct copy_checks *checks = copy_checks_state(node);
	const uint64_t now_ns = node_clock_ns(node), interval_us = node_options(node)->settings.check_interval_us;
	uint64_t rest_max_ns = REST_MAX_S * SECOND_NS;

	if (interval_us != 0 && copy_check_retry_us(interval_us) * 1000 < rest_max_ns)
		rest_max_ns = copy_check_retry_us(interval_us) * 1000;
	const uint64_t owed_ns = checks->rested_ns > now_ns ? checks->rested_ns - now_ns : 0;
	const uint64_t rest_ns = owed_ns + (now_ns > started_ns ? now_ns - started_ns : 0) * REST_FACTOR;

	checks->rested_ns = now_ns + (rest_ns < rest_max_ns ? rest_ns : rest_max_ns);
}

static void slice_ended(void *arg, struct driver *driver, uint64_t entry, uint64_t started_ns)
{
	struct node *node = arg;
	const uint64_t leader = driver_leader_node(driver);

	if (!node_running(node))
		return;
	add_rest(node, started_ns);
	if (leader != 0)
		check_send_report(node, leader, driver_group_id(driver), entry);
}

static void condemned(void *arg, struct driver *driver, uint64_t clean_us)
{
	struct hosted *hosted = node_hosted(arg, driver_group_id(driver));

	assert(hosted != NULL);
	differing_copy_found(arg, hosted, clean_us);
}

void check_attach(struct driver_owner *owner)
{
	owner->slice_ended = slice_ended;
	owner->condemned = condemned;
}

void copy_check_asked(struct node *node, uint64_t from, struct bytes body)
{
	struct copy_report question;

	if (copy_report_parse(body, &question))
		check_send_report(node, from, question.group, question.entry);
	else
		node_count_dropped(node);
}

void copy_check_reported(struct node *node, uint64_t from, struct bytes body)
{
	struct copy_report report;

	if (copy_report_parse(body, &report))
		coordinator_take_report(node, from, &report);
	else
		node_count_dropped(node);
}
