/* Signed rules: what meta accepts, and what a node accepts that has missed any number of maps. The simulator covers
 * forged maps (tests/sim/forgeries.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "policy/signed/report.h"
#include "policy/restore/signature.h"
#include "replication/meta/meta_signed.h"
#include "tests/lib/toy_signature.h"
#include "tests/unit/replication/meta_apply.h"
#include "tests/unit/replication/meta_binding.h"
#include "tests/unit/replication/restore_changes.h"

enum { FIRST_CA = 0, SECOND_CA = 2 }; /* change_init() leaves the admin CA's key 0. */
static struct toy_signer ops = { .ca = FIRST_CA, .certificate = "ops.admin.acme" };
static struct toy_signer eve = { .ca = FIRST_CA, .certificate = "eve.admin.acme" };

/* Through the encoding, as every node gets it. */
static struct cluster_map *copy_of(const struct cluster_map *map)
{
	static uint8_t bytes[1 << 18];
	struct cluster_map *copy = map_new();
	struct packer packer;
	pack_init(&packer, bytes, sizeof(bytes));
	cluster_map_encode(map, &packer);
	assert_int_equal(cluster_map_decode(pack_result(&packer), copy), STATUS_OK);
	return copy;
}

static void sign(const struct cluster_map *map, struct toy_signer *signer, struct change *change)
{
	struct cluster_map *draft = map_new();
	struct meta_result result;
	assert_true(meta_draft_signed(map, change, draft, &result));
	toy_sign_change(signer, draft, change);
	free(draft);
}

static struct meta_result submit(struct cluster_map *map, const struct change *change)
{
	static uint8_t bytes[1 << 16];
	static struct policy policies[2];
	static struct change_binding bindings[2];
	const struct change_scratch scratch = { policies, 2, bindings, 2 };
	struct cluster_map *draft = map_new();
	const uint64_t before = meta_digest(map);
	struct meta_result result;
	struct change decoded;
	struct packer packer;
	pack_init(&packer, bytes, sizeof(bytes));
	change_encode(change, &packer);
	assert_int_equal(change_decode(pack_result(&packer), &scratch, &decoded), STATUS_OK);
	meta_apply_signed(map, &decoded, toy_check, draft, &result);
	meta_check(map);
	assert_true(result.status == STATUS_OK || meta_digest(map) == before);
	free(draft);
	return result;
}

static uint64_t make(struct cluster_map *map, struct toy_signer *signer, struct change change)
{
	sign(map, signer, &change);
	const struct meta_result result = submit(map, &change);
	assert_int_equal(result.status, STATUS_OK);
	return result.id;
}

static const struct change sign_again = { .kind = CHANGE_SIGNING, .signing.required = 1 };

static struct cluster_map *signed_map(void)
{
	struct cluster_map *map = ruled();
	make(map, &ops, sign_again);
	return map;
}

static bool trusts_first_ca(void *arg, const uint8_t key[SIGNER_KEY_SIZE])
{
	const uint8_t *another = arg;
	return key[0] == FIRST_CA || (another != NULL && key[0] == *another);
}

static enum rules_fault verify_from(const struct cluster_map *before, const struct cluster_map *after, uint64_t min)
{
	const struct rules_verifier verifier = {
		.check = toy_check, .trusts_ca = trusts_first_ca, .sequence_min = min
	};
	struct cluster_map *received = copy_of(after), *empty = map_new();
	struct rules_verdict verdict;
	const bool valid = rules_verify(before != NULL ? before : empty, received, &verifier, &verdict);
	assert_int_equal(valid, verdict.fault == RULES_OK);
	free(received);
	free(empty);
	return verdict.fault;
}

static enum rules_fault verify(const struct cluster_map *before, const struct cluster_map *after)
{
	return verify_from(before, after, 0);
}

static struct change applying(struct policy *policy)
{
	return (struct change){ .kind = CHANGE_APPLY, .policies = policy, .policy_count = 1 };
}

static struct change binding(struct change_binding *one)
{
	return (struct change){ .kind = CHANGE_BINDING_SET, .bindings = one, .binding_count = 1 };
}

static void test_only_changes_of_rules_need_a_signature(void **state)
{
	struct cluster_map *map = signed_map();
	struct policy same = policy_of("eu", "eu", 3, SPREAD_REGION), loose = policy_of("eu", "*", 3, SPREAD_REGION);
	struct change change = applying(&same);
	(void)state;
	assert_int_equal(submit(map, &change).status, STATUS_OK);
	change = applying(&loose);
	assert_int_equal(submit(map, &change).status, STATUS_DENIED);
	assert_int_equal(submit(map, &(struct change){ .kind = CHANGE_SIGNING }).status, STATUS_DENIED);
	assert_int_equal(map->signed_rules.seal->statement.sequence, 1);
	free(map);
}

static void test_encrypted_is_signed_and_level_2_clients_still_verify(void **state)
{
	const struct rules_verifier library = { .check = toy_check, .client = true };
	struct cluster_map *map = signed_map(), *before = copy_of(map), *empty = map_new();
	struct policy policy = policy_of("eu", "eu", 3, SPREAD_REGION);
	struct rules_verdict verdict;
	(void)state;
	for (uint32_t i = 0; i < map->node_count; i++)
		map->nodes[i].encrypts = i % 2 == 1;
	policy.encrypted = true;
	struct change change = applying(&policy);
	assert_int_equal(submit(map, &change).status, STATUS_DENIED);
	make(map, &ops, change);
	assert_int_equal(verify(before, map), RULES_OK); /* Replicas are still leaving the other nodes. */
	assert_int_equal(verify(NULL, map), RULES_OK);

	struct cluster_map *forged = copy_of(map);
	forged->policies[1].encrypted = false;
	assert_int_equal(verify(before, forged), RULES_FORGED);
	forged->policies[1].encrypted = true;
	forged->nodes[1].encrypts = false;
	assert_int_equal(verify(before, forged), RULES_PLACEMENT);

	map->feature_level = before->feature_level = FEATURE_SIGNED_RULES;
	struct cluster_map *old_before = copy_of(before), *old_after = copy_of(map);
	assert_false(old_after->policies[1].encrypted);
	assert_true(rules_verify(empty, old_after, &library, &verdict));
	assert_true(rules_verify(old_before, old_after, &library, &verdict));
	struct cluster_map *const maps[] = { map, before, empty, forged, old_before, old_after };
	for (size_t i = 0; i < sizeof(maps) / sizeof(maps[0]); i++)
		free(maps[i]);
}

static void sign_restore(const struct cluster_map *map, struct toy_signer *signer)
{
	struct restore_record *record = map->restores->records;
	struct restore_text text;
	struct packer packer;
	const struct signature signature =
		toy_sign(signer, restore_signed_text(map, &record->request, map->restores->tasks, 1, &text));
	pack_init(&packer, record->signature, sizeof(record->signature));
	signature_encode(&signature, &packer);
	record->signature_size = (uint32_t)packer.size;
}

static bool may_restore(const struct cluster_map *map, uint64_t wall_us)
{
	const struct rules_verifier verifier = { .check = toy_check };
	return restore_record_refusal(map, map->restores->records, &verifier, wall_us) == NULL;
}

static void test_a_restore_needs_an_administrators_signature(void **state)
{
	struct toy_signer stranger = { .ca = SECOND_CA, .certificate = "ops.admin.acme" };
	struct toy_signer node = { .ca = FIRST_CA, .certificate = "n7@us/us-east-1.acme" };
	struct cluster_map *map = ruled();
	struct restore_table *table = map->restores;
	struct restore_request *request = &table->records->request;
	(void)state;
	*table->tasks = task_of("eu", "eu", (const uint64_t[]){ 0 });
	*table->records = (struct restore_record){ .request = { .id = 1, .mode = RESTORE_CHECK }, .task_count = 1 };
	assert_true(may_restore(map, 2));
	make(map, &ops, sign_again); /* It leaves the record, which the table does not count, where it is. */
	assert_false(may_restore(map, 2));
	sign_restore(map, &stranger);
	assert_false(may_restore(map, 2));
	sign_restore(map, &node);
	assert_false(may_restore(map, 2));
	sign_restore(map, &ops);
	assert_true(may_restore(map, 2));
	assert_false(may_restore(map, UINT64_C(1000000) * (RESTORE_KEPT_S + 1)));
	uint8_t *const signed_bytes[] = { (uint8_t *)&request->overwrite, (uint8_t *)&request->relocate,
		(uint8_t *)&request->skips_lost_exclusions, &request->mode, &request->selection.scope,
		&request->ancestors.count, (uint8_t *)&table->tasks->source.backup, map->cluster };
	for (size_t i = 0; i < sizeof(signed_bytes) / sizeof(signed_bytes[0]); i++) {
		*signed_bytes[i] ^= 1;
		assert_false(may_restore(map, 2));
		*signed_bytes[i] ^= 1;
	}
	free(map);
}

static void test_level_1_cannot_be_signed(void **state)
{
	struct cluster_map *map = offline(ruled());
	(void)state;
	assert_int_equal(submit(map, &sign_again).status, STATUS_CONFLICT);
	free(map);
}

static void test_two_administrators_at_once(void **state)
{
	struct cluster_map *map = signed_map();
	struct policy one = policy_of("one", "eu", 3, SPREAD_REGION), two = policy_of("two", "*", 3, SPREAD_REGION);
	struct change first = applying(&one), second = applying(&two);
	(void)state;
	sign(map, &ops, &first);
	sign(map, &eve, &second);
	assert_int_equal(apply(map, &(struct change){ .kind = CHANGE_AUTOPILOT_PAUSE, .paused = 1 }).status, STATUS_OK);
	assert_int_equal(submit(map, &first).status, STATUS_OK);
	assert_int_equal(submit(map, &second).status, STATUS_CONFLICT);
	make(map, &eve, second);
	assert_int_equal(verify(NULL, map), RULES_OK);
	free(map);
}

static void test_a_cancelled_move_cannot_be_replayed(void **state)
{
	struct cluster_map *map = signed_map();
	struct change_binding looser = binding_of("eu/", "default");
	(void)state;
	const struct change cancel = { .kind = CHANGE_CANCEL,
		.cancelled_operation = make(map, &ops, binding(&looser)) };
	struct cluster_map *moving = copy_of(map);
	assert_int_equal(submit(map, &cancel).status, STATUS_DENIED);
	make(map, &ops, cancel);
	assert_int_equal(verify(moving, map), RULES_OK);
	assert_int_equal(verify(map, moving), RULES_ROLLBACK);
	free(moving);
	free(map);
}

/* The report of a node with this map. It lasts until the next call. */
static struct rules_report rules_report_of(const struct cluster_map *nodes)
{
	static uint8_t move;
	move = (uint8_t)rules_move_state(nodes, &nodes->signed_rules.moves[0]);
	struct rules_report report = { .sequence = nodes->signed_rules.seal->statement.sequence,
		.moves = bytes_of(&move, nodes->signed_rules.move_count) };
	rules_statement_digest(&nodes->signed_rules.seal->statement, report.digest);
	return report;
}

static enum rules_agreement compare(const struct cluster_map *nodes, const struct cluster_map *domctls)
{
	const struct rules_report report = rules_report_of(nodes);
	return rules_report_compare(&report, domctls);
}

/* How many nodes inside or outside eu would confirm the failure that domctl is shown, if they had the map `nodes`. */
static unsigned confirmations(const struct cluster_map *nodes, const struct cluster_map *domctls, bool in_eu)
{
	const struct rules_report report = rules_report_of(nodes);
	unsigned count = 0;
	for (uint32_t i = 0; i < domctls->node_count; i++)
		if (place_within(&domctls->nodes[i].place, "eu") == in_eu)
			count += rules_report_confirms_failure(&report, domctls, &domctls->nodes[i], 0);
	return count;
}

static void test_only_the_destination_confirms_a_failed_move(void **state)
{
	struct cluster_map *map = signed_map(), *earlier = copy_of(map);
	struct change_binding tighter = binding_of("secret/", "eu");
	(void)state;
	const uint64_t operation = make(map, &ops, binding(&tighter));
	struct cluster_map *pending = copy_of(map), *failed = copy_of(map);
	finish_fence(map, operation);
	assert_int_equal(
		apply(failed, &(struct change){ .kind = CHANGE_CANCEL, .cancelled_operation = operation }).status,
		STATUS_OK);
	assert_true(rules_move_failed(failed, 0));
	assert_false(rules_move_failed(pending, 0));
	assert_false(rules_move_failed(map, 0));
	assert_true(confirmations(failed, failed, true) > 0);
	assert_int_equal(confirmations(failed, failed, false), 0);
	assert_int_equal(confirmations(map, failed, true), 0);
	assert_int_equal(confirmations(pending, failed, true), 0);
	assert_int_equal(confirmations(earlier, failed, true), 0);
	free(earlier);
	free(pending);
	free(failed);
	free(map);
}

/* The attacker shows domctl a finished move as pending, or as failed, to have that signed. */
static void test_a_later_signature_does_not_reopen_a_move(void **state)
{
	struct cluster_map *map = signed_map();
	struct change_binding tighter = binding_of("secret/", "eu");
	(void)state;
	const uint64_t operation = make(map, &ops, binding(&tighter));
	struct cluster_map *pending = copy_of(map), *failed = copy_of(map);
	finish_fence(map, operation);
	assert_int_equal(verify(pending, map), RULES_OK);
	assert_int_equal(compare(map, pending), RULES_AGREE);
	make(pending, &ops, sign_again);
	assert_int_equal(verify(map, pending), RULES_ROLLBACK);
	make(pending, &ops, sign_again);
	assert_int_equal(verify(map, pending), RULES_ROLLBACK);
	assert_int_equal(compare(pending, map), RULES_NODE_AHEAD);
	assert_int_equal(
		apply(failed, &(struct change){ .kind = CHANGE_CANCEL, .cancelled_operation = operation }).status,
		STATUS_OK);
	assert_int_equal(verify(NULL, failed), RULES_OK);
	assert_int_equal(compare(map, failed), RULES_NODE_DIFFERS);
	make(failed, &ops, sign_again); /* The attacker hid the honest nodes from domctl. */
	assert_int_equal(verify(map, failed), RULES_ROLLBACK);
	free(pending);
	free(failed);
	free(map);
}

static void test_a_finished_move_may_be_changed_again(void **state)
{
	struct cluster_map *map = signed_map();
	struct change_binding there = binding_of("secret/", "eu"), back = binding_of("secret/", "default");
	const struct change changes[] = { binding(&there), binding(&back),
		{ .kind = CHANGE_BINDING_UNSET, .bindings = &back, .binding_count = 1 } };
	(void)state;
	for (unsigned i = 0; i < 3; i++) {
		struct cluster_map *before = copy_of(map);
		const uint64_t operation = make(map, &ops, changes[i]);
		assert_int_equal(verify(before, map), RULES_OK);
		if (operation != 0)
			finish_fence(map, operation);
		assert_int_equal(verify(before, map), RULES_OK);
		free(before);
	}
	assert_null(binding_at(map, "secret/"));
	free(map);
}

static const char *refuses_expired(void *arg, const struct signature *signature, const struct signer_identity *signer)
{
	(void)arg;
	(void)signature;
	return signer->expires_s == 1 ? "whose certificate has expired" : NULL;
}

static void test_a_handover_by_an_expired_signer(void **state)
{
	struct cluster_map *map = signed_map(), *before = copy_of(map);
	struct toy_signer expired = { .ca = FIRST_CA, .certificate = "expired.admin.acme" };
	struct toy_signer successor = { .ca = SECOND_CA, .certificate = "ops.admin.acme" };
	struct change change = {
		.kind = CHANGE_AUTHORITY, .rotation.step = AUTHORITY_START, .rotation.authority.ca_size = 1
	};
	struct rules_verifier verifier = {
		.check = toy_check, .trusts_ca = trusts_first_ca, .refuses_signer = refuses_expired
	};
	struct rules_verdict verdict;
	(void)state;
	memset(change.rotation.authority.spki_sha256, SECOND_CA, SIGNER_KEY_SIZE);
	make(map, &expired, change);
	make(map, &successor, sign_again);
	assert_false(rules_verify(before, map, &verifier, &verdict));
	verifier.arg = &successor.ca; /* The operator adds the new CA to cas.pem. */
	assert_true(rules_verify(before, map, &verifier, &verdict));
	free(before);
	free(map);
}

static void test_a_branch_is_noticed_unless_it_is_forced(void **state)
{
	struct cluster_map *map = signed_map(), *branch = copy_of(map);
	struct policy extra = policy_of("extra", "eu", 3, SPREAD_REGION);
	struct change_binding same = binding_of("eu/x/", "eu");
	(void)state;
	make(map, &ops, binding(&same));
	make(branch, &ops, applying(&extra));
	for (unsigned i = 0; i < RULES_HISTORY_MAX; i++) {
		make(branch, &ops, sign_again);
		assert_int_equal(verify(map, branch), RULES_ROLLBACK);
	}
	make(branch, &ops, (struct change){ .kind = CHANGE_SIGNING, .signing.required = 1, .signing.sequence = 100 });
	assert_int_equal(branch->signed_rules.seal->statement.sequence, 100);
	assert_int_equal(verify(map, branch), RULES_OK);
	free(branch);
	free(map);
}

static void test_a_missed_rotation_of_the_admin_ca(void **state)
{
	struct cluster_map *map = signed_map(), *before = copy_of(map);
	struct toy_signer successor = { .ca = SECOND_CA, .certificate = "ops.admin.acme" };
	struct change change = {
		.kind = CHANGE_AUTHORITY, .rotation.step = AUTHORITY_START, .rotation.authority.ca_size = 1
	};
	(void)state;
	memset(change.rotation.authority.spki_sha256, SECOND_CA, SIGNER_KEY_SIZE);
	make(map, &ops, change);
	change.rotation.step = AUTHORITY_FINISH;
	change.rotation.authority.ca_size = 0;
	memset(change.rotation.asker_spki_sha256, SECOND_CA, SIGNER_KEY_SIZE);
	make(map, &successor, change);
	make(map, &successor, sign_again);
	assert_int_equal(verify(before, map), RULES_OK);
	assert_int_equal(verify(NULL, map), RULES_OK);

	struct cluster_map *forged = copy_of(map);
	assert_true(toy_seal(&ops, map, forged));
	assert_int_equal(verify(map, forged), RULES_SIGNER);
	assert_int_equal(verify(before, forged), RULES_SIGNER); /* The handovers show that the old CA is gone. */
	map->signed_rules.handover_count = 0;
	assert_int_equal(verify(before, map), RULES_SIGNER);
	assert_int_equal(verify(NULL, map), RULES_SIGNER);
	free(forged);
	free(before);
	free(map);
}

static struct change granting(const struct cluster_map *map, uint8_t eves_roles)
{
	static uint8_t records[256];
	struct packer packer;
	pack_init(&packer, records, sizeof(records));
	access_principal_encode(
		&(struct access_principal){ .name = bytes_text("admin:eve"), .roles = eves_roles }, &packer);
	access_principal_encode(
		&(struct access_principal){ .name = bytes_text("admin:ops"), .roles = ACCESS_ROLE_ADMIN }, &packer);
	return (struct change){ .kind = CHANGE_ACCESS,
		.access = access_change_to(
			&map->access, (struct access_settings){ .enabled = true }, pack_result(&packer)) };
}

static void test_require_erase_needs_level_5(void **state)
{
	struct cluster_map *map = offline(ruled());
	struct change change = granting(map, ACCESS_ROLE_AUDITOR);
	(void)state;
	change.access.settings.require_erase = true;
	map->feature_level = FEATURE_ERASE_RIGHT - 1;
	assert_int_equal(apply(map, &change).status, STATUS_INVALID);
	map->feature_level = FEATURE_ERASE_RIGHT;
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	assert_true(map->access.settings.require_erase);
	free(map);
}

static void test_only_cluster_admins_sign(void **state)
{
	struct cluster_map *map = signed_map();
	(void)state;
	make(map, &ops, granting(map, ACCESS_ROLE_AUDITOR));
	struct cluster_map *before = copy_of(map), *forged = copy_of(map);
	struct change promotion = granting(map, ACCESS_ROLE_ADMIN);
	assert_int_equal(apply(forged, &promotion).status, STATUS_OK);
	assert_int_equal(verify(before, forged), RULES_FORGED);
	assert_true(toy_seal(&eve, before, forged));
	assert_int_equal(verify(before, forged), RULES_SIGNER);
	sign(map, &eve, &promotion);
	assert_int_equal(submit(map, &promotion).status, STATUS_DENIED);
	make(map, &ops, promotion);
	make(map, &eve, sign_again);
	assert_int_equal(verify(before, map), RULES_OK);
	free(forged);
	free(before);
	free(map);
}

static void test_replicas_may_outlast_a_tightening(void **state)
{
	struct cluster_map *map = signed_map(), *first = copy_of(map);
	struct policy loose = policy_of("eu", "*", 4, SPREAD_REGION), tight = policy_of("eu", "eu", 3, SPREAD_REGION);
	(void)state;
	make(map, &ops, applying(&loose));
	settle(map);
	struct cluster_map *second = copy_of(map);
	make(map, &ops, applying(&tight));
	assert_int_equal(verify(first, map), RULES_OK);
	assert_int_equal(verify(second, map), RULES_OK);
	struct cluster_map *leaving = copy_of(map);
	assert_int_equal(verify(leaving, map), RULES_OK);
	settle(map);
	assert_int_equal(verify(leaving, map), RULES_OK);
	assert_int_equal(verify(map, leaving), RULES_PLACEMENT); /* They may not come back. */
	free(leaving);
	free(second);
	free(first);
	free(map);
}

static void test_ids_keep_their_meaning(void **state)
{
	struct cluster_map *map = signed_map(), *forged = copy_of(map);
	struct backup_target target = { .name = "eu", .url = "file:///eu", .place = { "eu" }, .revision = 1 };
	(void)state;
	target.id = forged->id_next++;
	forged->backup.targets[forged->backup.target_count++] = target;
	target = (struct backup_target){ .name = "us", .url = "file:///us", .place = { "us" }, .revision = 1 };
	target.id = forged->id_next++;
	forged->backup.targets[forged->backup.target_count++] = target;
	assert_true(toy_seal(&ops, map, forged));
	assert_int_equal(verify(map, forged), RULES_OK);
	assert_true(cluster_map_copy(forged, map));
	forged->backup.targets[0].id = target.id;
	forged->backup.targets[1].id = forged->id_next++;
	assert_int_equal(verify(NULL, forged), RULES_FORGED);
	assert_true(toy_seal(&ops, map, forged)); /* As if domctl had been given a false ID counter. */
	assert_int_equal(verify(map, forged), RULES_PLACEMENT);

	assert_true(cluster_map_copy(map, forged));
	forged->shards[0].id = map->nodes[0].id; /* It might have been a shard of another policy. */
	assert_int_equal(verify(map, forged), RULES_PLACEMENT);

	struct policy unbound = policy_of("unbound", "*", 3, SPREAD_REGION);
	make(map, &ops, applying(&unbound));
	assert_true(cluster_map_copy(map, forged));
	forged->shard_count -= SHARDS_PER_POLICY;
	forged->policies[2].id = forged->id_next++;
	assert_int_equal(verify(NULL, forged), RULES_FORGED);
	free(forged);
	free(map);
}

static void test_signed_regions_may_not_overlap(void **state)
{
	struct cluster_map *map = signed_map(), *forged = copy_of(map);
	(void)state;
	forged->regions[forged->region_count++] = (struct map_region){ .name = "eu", .site.place = { "eu" } };
	assert_true(toy_seal(&ops, map, forged));
	assert_int_equal(verify(map, forged), RULES_PLACEMENT);
	free(forged);
	free(map);
}

static void test_switching_off_and_the_minimum_sequence(void **state)
{
	struct cluster_map *never = ruled(), *map = signed_map(), *before = copy_of(map);
	struct policy loose = policy_of("eu", "*", 3, SPREAD_REGION);
	const struct change change = applying(&loose);
	(void)state;
	assert_int_equal(verify(NULL, never), RULES_OK);
	assert_int_equal(verify_from(NULL, never, 1), RULES_UNSIGNED);
	assert_int_equal(verify_from(NULL, map, 1), RULES_OK);
	assert_int_equal(verify_from(NULL, map, 2), RULES_ROLLBACK);
	make(map, &ops, (struct change){ .kind = CHANGE_SIGNING });
	assert_false(meta_may_need_signature(map, &change));
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	assert_int_equal(verify(before, map), RULES_OK);
	assert_int_equal(verify_from(NULL, map, 2), RULES_OK);
	assert_int_equal(verify_from(NULL, map, 3), RULES_ROLLBACK);
	make(map, &ops, sign_again);
	assert_int_equal(verify(before, map), RULES_OK);
	free(never);
	free(before);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_changes_of_rules_need_a_signature),
		cmocka_unit_test(test_encrypted_is_signed_and_level_2_clients_still_verify),
		cmocka_unit_test(test_a_restore_needs_an_administrators_signature),
		cmocka_unit_test(test_level_1_cannot_be_signed),
		cmocka_unit_test(test_two_administrators_at_once),
		cmocka_unit_test(test_a_cancelled_move_cannot_be_replayed),
		cmocka_unit_test(test_only_the_destination_confirms_a_failed_move),
		cmocka_unit_test(test_a_later_signature_does_not_reopen_a_move),
		cmocka_unit_test(test_a_finished_move_may_be_changed_again),
		cmocka_unit_test(test_a_handover_by_an_expired_signer),
		cmocka_unit_test(test_a_branch_is_noticed_unless_it_is_forced),
		cmocka_unit_test(test_a_missed_rotation_of_the_admin_ca),
		cmocka_unit_test(test_require_erase_needs_level_5),
		cmocka_unit_test(test_only_cluster_admins_sign),
		cmocka_unit_test(test_replicas_may_outlast_a_tightening),
		cmocka_unit_test(test_ids_keep_their_meaning),
		cmocka_unit_test(test_signed_regions_may_not_overlap),
		cmocka_unit_test(test_switching_off_and_the_minimum_sequence),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
