/* Proposals and approvals in meta, and what a node accepts from an administrator who bypasses meta. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/backup/change.h"
#include "policy/consent/operator.h"
#include "policy/map/reach.h"
#include "replication/meta/meta_consent.h"
#include "replication/meta/meta_proposal.h"
#include "tests/lib/change_aim.h"
#include "tests/lib/toy_approval.h"
#include "tests/unit/replication/meta_binding.h"

#define DE "eu/de/eu-central-1"
#define IE "eu/ie/eu-west-1"

/* The CA of every region in the EU is 'e' here, so only the certificate's place tells their operators apart. */
static struct toy_signer admin = { .certificate = "ops.admin.acme" };
static struct toy_signer anna = { .ca = 'e', .certificate = "anna.operator@" DE ".acme" };
static struct toy_signer ivan = { .ca = 'e', .certificate = "ivan.operator@" IE ".acme" };

static struct cluster_map *map, *draft, *seen; /* `seen` is the last map that some node has verified. */

static void copy(const struct cluster_map *from, struct cluster_map *to)
{
	assert_true(cluster_map_copy(from, to));
}

/* Every map of an honest meta passes at a node, also after a trip through the encoding. */
static struct meta_result checked(struct meta_result result, uint64_t epoch_before)
{
	struct rules_verdict verdict;

	assert_in_range(map->epoch, epoch_before, epoch_before + 1);
	assert_int_equal(result.epoch, map->epoch);
	meta_check(map);
	map = reopened(map);
	if (!rules_verify(seen, map, &(struct rules_verifier){ .check = toy_check }, &verdict))
		fail_msg("%s", verdict.reason);
	copy(map, seen);
	return result;
}

static struct meta_result submit(struct change change)
{
	const uint64_t epoch = map->epoch;
	struct meta_result result;

	if (!meta_prepare(map, &change, &result))
		return result;
	if (!meta_may_need_signature(map, &change)) {
		meta_apply(map, &change, &result);
		return checked(result, epoch);
	}
	if (meta_draft_signed(map, &change, draft, &result)) {
		struct change reserving = change;

		reserving.reserved_id = meta_reserve_id(map, draft);
		assert_true(meta_draft_signed(map, &reserving, draft, &result));
		toy_sign_change(&admin, draft, &change);
	}
	meta_apply_signed(map, &change, toy_check, draft, &result);
	return checked(result, epoch);
}

/* Reads `map` only after the argument has been evaluated, which may replace it. */
static void finish_move(uint64_t operation)
{
	finish_fence(map, operation);
}

static struct policy health(const char *read_from, unsigned owners)
{
	struct policy policy = policy_of("health", "eu/de", 2, SPREAD_NODE);

	policy.read_from.count = 0;
	selectors_add(&policy.read_from, read_from);
	for (unsigned i = 0; i < owners; i++)
		selectors_add(&policy.owners, i == 0 ? DE : IE);
	return policy;
}

static struct meta_result submit_policy(struct policy policy)
{
	return submit((struct change){ .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 });
}

/* `away` is a node that meta's leader does not hear, or 0. */
static struct meta_result send_consent_without(uint64_t away, enum consent_action action, struct consent_record record)
{
	static struct policy policies[4];
	static struct change_binding bindings[4];
	static uint8_t bytes[APPROVAL_SIZE_MAX];
	const struct consent_scratch scratch = { draft, { policies, 4, bindings, 4 } };
	struct change change = { .kind = CHANGE_CONSENT, .consent.action = action, .consent.record = record };
	const uint64_t epoch = map->epoch;
	struct meta_result result;
	struct packer packer;

	change.away_count = away != 0;
	change.away[0] = away;
	pack_init(&packer, bytes, sizeof(bytes));
	change_encode(&change, &packer);
	assert_int_equal(change_decode(pack_result(&packer), &scratch.decoding, &change), STATUS_OK);
	meta_apply_consent(map, &change, toy_check, &scratch, &result);
	return checked(result, epoch);
}

static struct meta_result send_consent(enum consent_action action, struct consent_record record)
{
	return send_consent_without(0, action, record);
}

/* Straight after a change was refused as waiting, `draft` holds its outcome. */
static struct consent_record approval_by(struct toy_signer *signer, const char *owner)
{
	struct consent_record approval = toy_approve(signer, map, draft, owner);

	approval.proposal = newest_proposal(map);
	return approval;
}

static void widen(const char *read_from)
{
	assert_refused(submit_policy(health(read_from, 1)), STATUS_CONFLICT, META_AWAITS_OWNERS "eu-central-1 as");
	assert_int_equal(send_consent(CONSENT_APPROVE, approval_by(&anna, DE)).status, STATUS_OK);
}

static const char *readers(void)
{
	return map_policy_by_name(map, "health")->read_from.at[0].text;
}

static unsigned records(enum consent_kind kind)
{
	struct consent_record record;
	unsigned count = 0;

	for (struct consent_cursor cursor = { 0 }; consent_next(&map->consent, &cursor, &record);)
		count += record.kind == kind;
	return count;
}

static int set_up(void **state)
{
	(void)state;
	map = ruled();
	draft = map_new();
	seen = map_new();
	assert_refused(submit_policy(health("eu/de", 1)), STATUS_CONFLICT, "needs signed rules");
	assert_int_equal(submit((struct change){ .kind = CHANGE_SIGNING, .signing.required = 1 }).status, STATUS_OK);
	assert_int_equal(submit_policy(health("eu/de", 1)).status, STATUS_OK);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(map);
	free(draft);
	free(seen);
	return 0;
}

/* --- an honest meta --- */

static void test_all_owners_must_approve(void **state)
{
	(void)state;
	assert_int_equal(submit_policy(health("eu/de", 2)).status, STATUS_OK);
	assert_refused(submit_policy(health("eu", 2)), STATUS_CONFLICT, "eu-west-1, eu-central-1 as proposal");
	const struct consent_record first = approval_by(&anna, DE), second = approval_by(&ivan, IE);

	assert_int_equal(send_consent(CONSENT_APPROVE, first).status, STATUS_OK);
	assert_int_equal(send_consent(CONSENT_APPROVE, first).status, STATUS_OK);
	assert_refused(submit_policy(health("eu", 2)), STATUS_CONFLICT, META_AWAITS_OWNERS "eu-west-1 as");
	assert_string_equal(readers(), "eu/de");
	assert_int_equal(records(CONSENT_PROPOSAL) + records(CONSENT_APPROVAL), 2);
	assert_int_equal(send_consent(CONSENT_APPROVE, second).status, STATUS_OK);
	assert_string_equal(readers(), "eu");
	assert_int_equal(records(CONSENT_PROPOSAL), 0);
	assert_refused(send_consent(CONSENT_APPROVE, second), STATUS_NOT_FOUND, "no proposal");
	assert_int_equal(submit_policy(health("eu/de", 2)).status, STATUS_OK);
}

/* A level 3 domctl must decode a proposal to approve it, and rejects a policy with `follow: auto`. */
static void test_proposals_keep_follow_auto_from_older_operators(void **state)
{
	static const char *const places[] = { "eu", "*" };
	static struct policy decoded;
	const struct change_scratch scratch = { .policies = &decoded, .policy_max = 1 };

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		struct policy policy = health(places[i], 1);
		struct consent_record proposal;
		struct change change;

		policy.follow_auto = i == 0;
		assert_refused(submit_policy(policy), STATUS_CONFLICT, META_AWAITS_OWNERS);
		const struct consent_record approval = approval_by(&anna, DE);

		assert_true(consent_find_proposal(&map->consent, &approval.proposal, &proposal));
		assert_int_equal(change_decode(proposal.change, &scratch, &change), STATUS_OK);
		assert_false(decoded.follow_auto);
		assert_int_equal(send_consent(CONSENT_APPROVE, approval).status, STATUS_OK);
		assert_true(policy_equal(map_policy_by_name(map, "health"), &policy));
	}
}

static void test_only_an_owners_operator_approves(void **state)
{
	struct toy_signer client = { .ca = 'e', .certificate = "app@" DE ".acme" };
	struct toy_signer foreign_ca = { .ca = 'u', .certificate = anna.certificate };
	struct toy_signer foreign_cluster = { .ca = 'e', .certificate = "anna.operator@" DE ".other" };
	struct toy_signer *const signers[] = { &admin, &client, &ivan, &foreign_ca, &foreign_cluster };

	(void)state;
	assert_refused(submit_policy(health("eu", 1)), STATUS_CONFLICT, META_AWAITS_OWNERS);
	for (size_t i = 0; i < sizeof(signers) / sizeof(signers[0]); i++)
		assert_refused(send_consent(CONSENT_APPROVE, approval_by(signers[i], DE)), STATUS_DENIED, "not valid");
	assert_refused(send_consent(CONSENT_APPROVE, approval_by(&ivan, IE)), STATUS_DENIED, "owns nothing");
	assert_string_equal(readers(), "eu/de");
	assert_int_equal(records(CONSENT_APPROVAL), 0);
}

static void test_withdrawn_and_outdated_proposals(void **state)
{
	static const char *const places[CONSENT_PROPOSALS_MAX] = { "eu", "*", "us", "eu/ie" };

	(void)state;
	for (unsigned i = 0; i < CONSENT_PROPOSALS_MAX; i++)
		assert_refused(submit_policy(health(places[i], 1)), STATUS_CONFLICT, META_AWAITS_OWNERS);
	struct consent_record approval = approval_by(&anna, DE);

	assert_refused(submit_policy(health("eu/se", 1)), STATUS_CONFLICT, "which is the limit");
	assert_int_equal(send_consent(CONSENT_WITHDRAW, approval).status, STATUS_OK);
	assert_refused(send_consent(CONSENT_APPROVE, approval), STATUS_NOT_FOUND, "no proposal");
	assert_refused(submit_policy(health("eu/se", 1)), STATUS_CONFLICT, META_AWAITS_OWNERS);
	approval = approval_by(&anna, DE);
	assert_int_equal(submit_policy(policy_of("unrelated", "us", 2, SPREAD_NODE)).status, STATUS_OK);
	assert_refused(send_consent(CONSENT_APPROVE, approval), STATUS_CONFLICT, "rules have changed");
	widen("eu");
	widen("*");
	assert_int_equal(records(CONSENT_PROPOSAL), 0);
	assert_int_equal(records(CONSENT_APPROVAL), 1);
}

static void test_signatures_stay_on(void **state)
{
	(void)state;
	assert_refused(submit((struct change){ .kind = CHANGE_SIGNING }), STATUS_CONFLICT, "must stay signed");
	assert_refused(submit_policy(health("eu/de", 0)), STATUS_CONFLICT, META_AWAITS_OWNERS);
	assert_int_equal(send_consent(CONSENT_APPROVE, approval_by(&anna, DE)).status, STATUS_OK);
	assert_int_equal(submit((struct change){ .kind = CHANGE_SIGNING }).status, STATUS_OK);
}

static enum rules_fault fault_from(const struct cluster_map *before, const struct cluster_map *after)
{
	struct rules_verdict verdict;

	return rules_verify(before, after, &(struct rules_verifier){ .check = toy_check }, &verdict) ? RULES_OK
												     : verdict.fault;
}

static void test_node_that_missed_changes(void **state)
{
	struct cluster_map *asleep = map_new();
	struct change_binding binding = binding_of("h/", "health");

	(void)state;
	finish_move(submit((struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 }).id);
	copy(map, asleep);
	widen("eu");
	widen("*");
	assert_int_equal(submit_policy(policy_of("unrelated", "us", 2, SPREAD_NODE)).status, STATUS_OK);
	assert_int_equal(fault_from(asleep, map), RULES_OK);

	assert_int_equal(submit_policy(health("eu", 1)).status, STATUS_OK);
	assert_int_equal(fault_from(asleep, map), RULES_CONSENT);
	assert_int_equal(send_consent(CONSENT_APPROVE, toy_approve(&anna, map, map, DE)).status, STATUS_OK);
	assert_int_equal(fault_from(asleep, map), RULES_OK);

	copy(map, asleep); /* It also misses the end of an approved move. */
	binding = binding_of("h/", "eu");
	assert_refused(submit((struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 }),
		STATUS_CONFLICT, META_AWAITS_OWNERS);
	finish_move(send_consent(CONSENT_APPROVE, approval_by(&anna, DE)).id);
	assert_int_equal(binding_at(map, "h/")->policy, map_policy_by_name(map, "eu")->id);
	assert_int_equal(fault_from(asleep, map), RULES_OK);
	free(asleep);
}

/* One approved change starts two moves, and a node sees it only once one of them has ended. */
static void test_node_that_missed_the_start_of_moves(void **state)
{
	struct cluster_map *asleep = map_new();
	struct policy policy = health("eu", 1);
	struct change_binding bindings[] = { binding_of("h/", "health"), binding_of("eu/h/", "health") };

	(void)state;
	copy(map, asleep);
	assert_refused(submit((struct change){ .kind = CHANGE_APPLY,
			       .policies = &policy,
			       .policy_count = 1,
			       .bindings = bindings,
			       .binding_count = 2 }),
		STATUS_CONFLICT, META_AWAITS_OWNERS);
	assert_int_equal(send_consent(CONSENT_APPROVE, approval_by(&anna, DE)).status, STATUS_OK);
	const uint64_t first = binding_at(map, "eu/h/")->pending_operation;

	assert_int_not_equal(first, binding_at(map, "h/")->pending_operation);
	copy(map, seen);
	finish_move(first);
	assert_int_not_equal(binding_at(map, "h/")->pending_operation, 0);
	assert_int_equal(fault_from(asleep, map), RULES_OK);

	copy(seen, map); /* The same if it has failed and left no binding. */
	assert_int_equal(
		apply(map, &(struct change){ .kind = CHANGE_CANCEL, .cancelled_operation = first }).status, STATUS_OK);
	assert_null(binding_at(map, "eu/h/"));
	assert_int_equal(fault_from(asleep, map), RULES_OK);
	free(asleep);
}

/* --- an administrator and a dishonest meta --- */

static struct policy *forged_health(const char *read_from)
{
	copy(map, draft);
	struct policy *policy = &draft->policies[map_policy_by_name(draft, "health") - draft->policies];

	policy->read_from = health(read_from, 1).read_from;
	return policy;
}

/* `approval` may be NULL. */
static enum rules_fault fault_of_forgery(const struct consent_record *approval)
{
	assert_true(approval == NULL || consent_append(&draft->consent, approval));
	assert_true(toy_seal(&admin, map, draft));
	return fault_from(map, draft);
}

static void test_forgery_needs_an_approval(void **state)
{
	(void)state;
	forged_health("*");
	assert_int_equal(fault_of_forgery(NULL), RULES_CONSENT);
	forged_health("*");
	const struct consent_record approval = toy_approve(&anna, map, draft, DE);

	assert_int_equal(fault_of_forgery(&approval), RULES_OK);
}

static void test_approval_fits_one_outcome(void **state)
{
	(void)state;
	forged_health("eu");
	const struct consent_record approval = toy_approve(&anna, map, draft, DE);

	forged_health("*");
	assert_int_equal(fault_of_forgery(&approval), RULES_CONSENT);
}

static void test_approval_is_used_once(void **state)
{
	(void)state;
	widen("*");
	assert_int_equal(submit_policy(health("eu/de", 1)).status, STATUS_OK);
	forged_health("*");
	assert_int_equal(records(CONSENT_APPROVAL), 1);
	assert_int_equal(fault_of_forgery(NULL), RULES_CONSENT);
}

static void test_new_ca_cannot_approve_itself(void **state)
{
	struct toy_signer impostor = { .ca = 'x', .certificate = anna.certificate };

	(void)state;
	forged_health("eu/de");
	struct map_successor *successor = &draft->regions[map_region_find(draft, DE) - draft->regions].successor;

	*successor = (struct map_successor){ .authority.ca_size = 1, .since_epoch = map->epoch };
	memset(successor->authority.spki_sha256, 'x', sizeof(successor->authority.spki_sha256));
	const struct consent_record approval = toy_approve(&impostor, map, draft, DE);

	assert_int_equal(fault_of_forgery(&approval), RULES_CONSENT);
}

static void test_regions_cannot_overlap(void **state)
{
	struct rules_verdict verdict;

	(void)state;
	forged_health("eu/de");
	draft->regions[draft->region_count] = *map_region_find(map, IE);
	draft->regions[draft->region_count++].site.place = (struct place){ "eu" };
	assert_false(consent_check_form(map, draft, &verdict));
	assert_non_null(strstr(verdict.reason, "overlaps"));
}

static void test_hash_secret_stays(void **state)
{
	(void)state;
	forged_health("eu/de");
	draft->hash_secret[0] ^= 1;
	assert_int_equal(fault_of_forgery(NULL), RULES_CONSENT);
}

static void test_abandoned_move_stays_abandoned(void **state)
{
	struct change_binding binding = binding_of("h/", "health");
	struct change change = { .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };
	struct meta_result result;

	(void)state;
	finish_move(submit(change).id);
	binding = binding_of("h/", "default");
	assert_true(meta_draft_signed(map, &change, draft, &result));
	draft->signed_rules.moves[0].since = UINT64_MAX; /* So no node takes the move for one that it has seen end. */
	assert_true(rules_section_digest(
		draft, RULES_BINDINGS, draft->signed_rules.seal->statement.sections[RULES_BINDINGS]));
	toy_sign_change(&admin, draft, &change);
	assert_true(rules_attach(map, draft, &change.signature));
	struct map_binding *moved = &draft->bindings[binding_at(draft, "h/") - draft->bindings];

	moved->pending_operation = 0;
	assert_int_equal(fault_from(map, draft), RULES_OK);
	copy(draft, seen);
	moved->policy = map_policy_by_name(map, "default")->id;
	assert_int_not_equal(fault_from(seen, draft), RULES_OK);
}

/* --- operators --- */

static bool ivan_may(struct change change)
{
	return operator_may_change(map, &(struct place){ IE }, &change);
}

static struct change change_about(unsigned kind, uint64_t node, const char *name, struct place region)
{
	struct change change = { .kind = (uint8_t)kind };

	change_aim(&change, node, 0);
	change_aim_at_region(&change, name);
	if (kind == CHANGE_CONSENT)
		change.consent = (struct change_consent){ .action = CONSENT_APPROVE, .record.region = region };
	return change;
}

static void test_operator_stays_in_its_region(void **state)
{
	const uint64_t own = map_node_by_place(map, IE "/a/n1")->id, foreign = map_node_by_place(map, DE "/a/n3")->id;

	(void)state;
	for (unsigned kind = 0; kind <= CHANGE_KIND_LAST; kind++) {
		const bool regional = kind == CHANGE_NODE_STATE || kind == CHANGE_NODE_REMOVE ||
				      kind == CHANGE_NODE_ADDRESSES || kind == CHANGE_REGION_STATE ||
				      kind == CHANGE_AUTHORITY || kind == CHANGE_CONSENT;

		assert_int_equal(ivan_may(change_about(kind, own, "eu-west-1", (struct place){ IE })), regional);
		assert_false(ivan_may(change_about(kind, foreign, "eu-central-1", (struct place){ DE })));
	}
	assert_false(ivan_may((struct change){ .kind = CHANGE_AUTHORITY })); /* The administrators' CA. */
	assert_false(ivan_may((struct change){
		CHANGE_CONSENT, .consent.action = CONSENT_WITHDRAW, .consent.record.region = { IE } }));
	assert_null(operator_region(map, &(struct place){ IE "/a" }));
	assert_null(operator_region(map, &(struct place){ "eu" }));
}

/* --- an owner that is lost for good --- */

#define US "us/us-east-1"

static struct policy lost_policy(const char *store_in, const char *read_from)
{
	struct policy policy = policy_of("lost", store_in, 1, SPREAD_NODE);

	policy.read_from.count = policy.write_from.count = 0;
	if (read_from != NULL)
		selectors_add(&policy.read_from, read_from);
	selectors_add(&policy.owners, US);
	return policy;
}

static struct meta_result submit_binding(uint8_t kind, const char *prefix, const char *policy)
{
	struct change_binding binding = binding_of(prefix, policy);

	return submit((struct change){ .kind = kind, .bindings = &binding, .binding_count = 1 });
}

static struct meta_result decommission(const char *node)
{
	return submit((struct change){ .kind = CHANGE_NODE_REMOVE, .drain.node = map_node_by_place(map, node)->id });
}

static struct meta_result submit_region(const char *place)
{
	struct change change = { .kind = CHANGE_REGION_ADD };

	change_region(&change, place, NULL);
	return submit(change);
}

static void report_meta_without_us(void)
{
	struct change report = { .kind = CHANGE_META_REPORT };

	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++) {
		if (!place_within(&node->place, US))
			report.shard.replicas[report.shard.replica_count++] = (struct map_replica){ .node = node->id,
				.replica = node->meta_replica,
				.role = node->meta_voter ? ROLE_VOTER : ROLE_LEARNER };
	}
	assert_int_equal(submit(report).status, STATUS_OK);
}

static void lose_us(void)
{
	assert_int_equal(submit_policy(lost_policy("us", "us")).status, STATUS_OK);
	finish_move(submit_binding(CHANGE_BINDING_SET, "us/", "lost").id);
	assert_int_equal(
		submit((struct change){
			       .kind = CHANGE_REGION_STATE, .drain.state = REGION_FENCED, .drain.region = "us-east-1" })
			.status,
		STATUS_OK);
	settle(map);
	report_meta_without_us();
}

static void remove_us(void)
{
	assert_int_equal(submit_policy(lost_policy("us", NULL)).status, STATUS_OK);
	assert_int_equal(decommission("n7").status, STATUS_OK);
	assert_int_equal(decommission("n8").status, STATUS_OK);
	report_meta_without_us();
	assert_int_equal(
		submit((struct change){ .kind = CHANGE_REGION_REMOVE, .drain.region = "us-east-1" }).status, STATUS_OK);
}

static bool newest_proposal_is_waiting(void)
{
	static struct proposal_draft work;
	const struct proposal_id id = newest_proposal(map);
	struct cluster_map *after = map_new();
	struct consent_record proposal;

	assert_true(consent_find_proposal(&map->consent, &id, &proposal));
	const struct proposal_outcome outcome = meta_try_proposal(map, &proposal, &work, after);

	assert_null(outcome.obstacle);
	free(after);
	return outcome.after != NULL;
}

static void test_the_end_of_a_move_outdates_a_proposal(void **state)
{
	(void)state;
	assert_int_equal(submit_policy(policy_of("other", "eu/de", 2, SPREAD_NODE)).status, STATUS_OK);
	assert_int_equal(submit_binding(CHANGE_APPLY, "eu/o/", "other").status, STATUS_OK);
	const uint64_t move = binding_at(map, "eu/o/")->pending_operation;

	assert_refused(submit_policy(health("eu", 1)), STATUS_CONFLICT, META_AWAITS_OWNERS);
	assert_true(newest_proposal_is_waiting());
	finish_move(move);
	assert_false(newest_proposal_is_waiting());
	assert_refused(send_consent(CONSENT_APPROVE, approval_by(&anna, DE)), STATUS_CONFLICT, "rules have changed");
	assert_refused(submit_policy(health("eu", 1)), STATUS_CONFLICT, META_AWAITS_OWNERS);
	assert_true(newest_proposal_is_waiting());
}

static uint64_t node_at(const char *place)
{
	return map_node_by_place(map, place)->id;
}

static unsigned replicas_on(const char *policy, uint64_t node)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, map_policy_by_name(map, policy)->id, &count);
	unsigned found = 0;

	for (uint32_t i = 0; i < count; i++)
		found += map_replica_on(shards[i].wanted, shards[i].wanted_count, node) != NULL;
	return found;
}

static void move_replicas(void)
{
	const uint64_t id_next = map->id_next;
	const struct change drain = { .kind = CHANGE_NODE_STATE,
		.drain = { .node = node_at(IE "/b/n2"), .state = NODE_DRAINING } };

	assert_int_equal(submit(drain).status, STATUS_OK);
	assert_true(map->id_next > id_next);
}

static struct consent_record propose_new_policies(void)
{
	struct policy policies[] = { health("eu", 1), policy_of("first", "us", 1, SPREAD_NODE),
		policy_of("second", "us", 1, SPREAD_NODE) };
	const struct change change = { .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = 3,
		.away_count = 1,
		.away = { node_at("us/us-east-1/a/n7") } };

	assert_refused(submit(change), STATUS_CONFLICT, META_AWAITS_OWNERS);
	return approval_by(&anna, DE);
}

static void test_new_policies_outlast_replica_moves(void **state)
{
	(void)state;
	const struct consent_record approval = propose_new_policies();

	move_replicas();
	assert_true(newest_proposal_is_waiting());
	map->id_next += 65000;
	const uint64_t id_next = map->id_next;

	assert_int_equal(send_consent(CONSENT_APPROVE, approval).status, STATUS_OK);
	const struct map_shard *shard = shard_of(map, "first", 0);

	assert_int_equal((uint16_t)shard->id, (uint16_t)id_next);
	assert_true(map_policy_by_name(map, "second")->id < shard->id);
}

static void test_a_new_target_outlasts_replica_moves(void **state)
{
	const struct backup_change add = { BACKUP_ADD_TARGET,
		.add_target = { .name = "de", .url = "file:///de", .place.text = DE } };
	struct backup_change_bytes storage;
	struct change change;

	(void)state;
	backup_change_wrap(&add, &storage, &change);
	assert_refused(submit(change), STATUS_CONFLICT, META_AWAITS_OWNERS);
	const struct consent_record approval = approval_by(&anna, DE);

	move_replicas();
	assert_int_equal(send_consent(CONSENT_APPROVE, approval).status, STATUS_OK);
	assert_non_null(backup_target_by_name(&map->backup, "de"));
}

static void test_a_reserved_id_is_never_assigned_twice(void **state)
{
	(void)state;
	const struct consent_record approval = propose_new_policies();

	map->id_next = map_policy_by_name(draft, "first")->id + 1;
	assert_false(newest_proposal_is_waiting());
	assert_refused(send_consent(CONSENT_APPROVE, approval), STATUS_CONFLICT, "rules have changed");
}

static void test_reserved_ids_need_their_feature_level(void **state)
{
	(void)state;
	map->feature_level = seen->feature_level = FEATURE_RESERVED_IDS - 1;
	const uint64_t id_next = map->id_next;

	assert_int_equal(send_consent(CONSENT_APPROVE, propose_new_policies()).status, STATUS_OK);
	assert_int_equal(map_policy_by_name(map, "first")->id, id_next);
}

static void test_the_last_approval_avoids_unreachable_nodes(void **state)
{
	static struct policy policies[3];
	const struct change_scratch scratch = { .policies = policies, .policy_max = 3 };
	const uint64_t away = node_at("us/us-east-1/b/n8");
	const struct consent_record approval = propose_new_policies();
	struct consent_record proposal;
	struct change stored;

	(void)state;
	assert_true(consent_find_proposal(&map->consent, &approval.proposal, &proposal));
	assert_int_equal(change_decode(proposal.change, &scratch, &stored), STATUS_OK);
	assert_int_equal(stored.away_count, 0); /* A level 3 domctl could not decode it. */
	assert_int_equal(send_consent_without(away, CONSENT_APPROVE, approval).status, STATUS_OK);
	assert_int_equal(replicas_on("first", away) + replicas_on("second", away), 0);
}

/* Only n7 satisfies both rules with one move. Two moves would give the new policy another ID than the signed one. */
static void test_a_signature_overrides_unreachable_nodes(void **state)
{
	struct policy policies[] = { policy_of("moved", "eu/de", 2, SPREAD_NODE),
		policy_of("new", "us", 1, SPREAD_NODE) };
	struct change change = { .kind = CHANGE_APPLY, .policies = policies, .policy_count = 2 };
	const uint64_t away = node_at("us/us-east-1/a/n7");
	struct meta_result result;

	(void)state;
	assert_int_equal(submit_policy(policies[0]).status, STATUS_OK);
	policies[0] = policy_of("moved", "*", 2, SPREAD_NODE);
	policies[0].copy_in[policies[0].copy_in_count++] =
		(struct copy_rule){ .in = policies[1].store_in.at[0], .copies = 1 };
	selectors_add(&policies[0].lead_in, "us/us-east-1/a");
	selectors_add(&policies[0].lead_in, "eu/se");
	if (!meta_draft_signed(map, &change, draft, &result))
		fail_msg("%s", result.flaw.reason);
	toy_sign_change(&admin, draft, &change);
	change.away[change.away_count++] = away;
	meta_apply_signed(map, &change, toy_check, draft, &result);
	assert_int_equal(checked(result, map->epoch - 1).status, STATUS_OK);
	assert_int_not_equal(replicas_on("moved", away), 0);
}

static void test_a_closed_policy_outlives_its_region(void **state)
{
	struct cluster_map *lagging = map_new();
	struct rules_verdict verdict;

	(void)state;
	lose_us();
	copy(map, lagging);
	assert_refused(decommission("n7"), STATUS_CONFLICT, "policy lost still has a replica");
	remove_us();
	assert_true(policy_is_abandoned(map, map_policy_by_name(map, "lost")));
	assert_int_equal(map_binding_of(map, bytes_text("us/1"))->policy, map_policy_by_name(map, "lost")->id);
	assert_true(rules_verify(lagging, map, &(struct rules_verifier){ .check = toy_check }, &verdict));
	free(lagging);
}

static void test_abandoning_needs_its_feature_level(void **state)
{
	(void)state;
	map->feature_level = seen->feature_level = FEATURE_LOST_REGION - 1;
	lose_us();
	assert_int_equal(submit_policy(lost_policy("us", NULL)).status, STATUS_OK);
	assert_refused(decommission("n7"), STATUS_CONFLICT, "policy lost still has a replica");
}

static void test_an_abandoned_policy_keeps_its_keys(void **state)
{
	(void)state;
	lose_us();
	remove_us();
	assert_refused(submit_policy(lost_policy("us", "eu")), STATUS_INVALID, "not a registered region");
	assert_refused(submit_policy(policy_of("lost", "eu", 1, SPREAD_NODE)), STATUS_CONFLICT, "was abandoned");
	assert_refused(submit_policy(lost_policy("eu", NULL)), STATUS_CONFLICT, "may be stored in eu/");
	assert_refused(submit_binding(CHANGE_BINDING_UNSET, "us/", ""), STATUS_CONFLICT, "was abandoned");
	assert_refused(submit_binding(CHANGE_BINDING_SET, "us/", "eu"), STATUS_CONFLICT, "was abandoned");
	assert_refused(submit_binding(CHANGE_BINDING_SET, "new/", "lost"), STATUS_CONFLICT, "was abandoned");
	assert_refused(submit((struct change){ .kind = CHANGE_POLICY_DELETE, .deleted_policy = "lost" }),
		STATUS_CONFLICT, "was abandoned");
	assert_int_equal(records(CONSENT_PROPOSAL), 0);
}

static void test_nobody_replaces_a_removed_owner(void **state)
{
	struct rules_verdict verdict;

	(void)state;
	lose_us();
	remove_us();
	assert_refused(submit_region("us/us-west-2"), STATUS_CONFLICT, "may be stored in us/us-west-2");
	assert_int_equal(submit_policy(lost_policy("nowhere", NULL)).status, STATUS_OK);
	assert_int_equal(submit_region("us/us-west-2").status, STATUS_OK);
	assert_refused(submit_region(US), STATUS_CONFLICT, "trusts a new CA for region " US);
	/* A node applies the same rule to a map that meta did not check. */
	map->policies[map_policy_by_name(map, "lost") - map->policies].owners.count = 0;
	map->signed_rules.seal->statement.sequence++;
	assert_false(consent_verify(seen, map, &(struct rules_verifier){ .check = toy_check }, &verdict));
	assert_non_null(strstr(verdict.reason, "is no longer owned by " US));
}

static void test_a_lost_policy_can_be_narrowed(void **state)
{
	(void)state;
	lose_us();
	assert_int_equal(submit_policy(lost_policy(US, NULL)).status, STATUS_OK);
	assert_int_equal(submit_region("us/us-west-2").status, STATUS_OK);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(test_all_owners_must_approve),
		TEST(test_proposals_keep_follow_auto_from_older_operators),
		TEST(test_only_an_owners_operator_approves),
		TEST(test_withdrawn_and_outdated_proposals),
		TEST(test_the_end_of_a_move_outdates_a_proposal),
		TEST(test_new_policies_outlast_replica_moves),
		TEST(test_a_new_target_outlasts_replica_moves),
		TEST(test_a_reserved_id_is_never_assigned_twice),
		TEST(test_reserved_ids_need_their_feature_level),
		TEST(test_the_last_approval_avoids_unreachable_nodes),
		TEST(test_a_signature_overrides_unreachable_nodes),
		TEST(test_signatures_stay_on),
		TEST(test_node_that_missed_changes),
		TEST(test_forgery_needs_an_approval),
		TEST(test_approval_fits_one_outcome),
		TEST(test_approval_is_used_once),
		TEST(test_new_ca_cannot_approve_itself),
		TEST(test_node_that_missed_the_start_of_moves),
		TEST(test_regions_cannot_overlap),
		TEST(test_hash_secret_stays),
		TEST(test_abandoned_move_stays_abandoned),
		TEST(test_operator_stays_in_its_region),
		TEST(test_a_closed_policy_outlives_its_region),
		TEST(test_abandoning_needs_its_feature_level),
		TEST(test_an_abandoned_policy_keeps_its_keys),
		TEST(test_nobody_replaces_a_removed_owner),
		TEST(test_a_lost_policy_can_be_narrowed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
