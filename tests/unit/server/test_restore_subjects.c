/* Where a restore job puts subjects and aliases, and what it does while another home is down. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/map/inventory.h"
#include "tests/unit/server/restore_fixture.h"

/* Each key becomes a subject that is restored to policy default, and that may have moved to policy eu. */
static void add_another_home(void)
{
	struct map_binding *binding = &f.map->bindings[map_binding_of(f.map, bytes_text("a")) - f.map->bindings];

	binding->subject = SUBJECT_BY_KEY;
	binding->directory = binding->among[0] = binding->policy;
	binding->among[1] = map_policy_by_name(f.map, "eu")->id;
	binding->among_count = 2;
	binding->policy = 0;
	f.leader = f.map->nodes[1].id;
	encode_map();
}

static void test_subjects_are_refused_while_another_home_is_down(void **state)
{
	(void)state;
	add_another_home();
	f.silent_node = f.leader;
	run_to(RESTORE_COMPLETE);
	assert_true(f.job.progress.counts[RESTORE_REFUSED] == KEYS && f.clock == CUT);
	assert_true(restore_held_back(&f.job.progress));
	assert_non_null(strstr(f.job.progress.cause, "are waiting"));
	assert_in_range(f.flushes / f.map->node_count, 2, 10); /* Only the first row waits. */

	f.job.progress = (struct restore_progress){ 0 };
	f.job.request.skips_lost_exclusions = true;
	f.silent_node = 0;
	f.leaderless = map_policy_by_name(f.map, "eu")->id;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_subjects_wait_for_an_election_in_another_home(void **state)
{
	(void)state;
	add_another_home();
	f.elected_after = 3 * f.map->node_count;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.flushes, f.elected_after + f.map->node_count);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_a_leader_of_another_range_does_not_count(void **state)
{
	(void)state;
	add_another_home();
	for (uint32_t i = 0; i < f.map->shard_count; i++)
		f.map->shards[i].range_epoch++;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_REFUSED], KEYS);
}

static void test_level_2_needs_a_quorum_of_each_home(void **state)
{
	(void)state;
	f.map->feature_level = FEATURE_BACKUP;
	add_another_home();
	for (uint32_t i = 0; i < f.map->shard_count; i++)
		if (f.map->shards[i].policy == map_policy_by_name(f.map, "eu")->id)
			f.only_node = f.map->shards[i].replicas[0].node;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_REFUSED], KEYS);

	f.job.progress = (struct restore_progress){ 0 };
	f.silent_node = f.only_node;
	f.only_node = 0;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

/* The home for a key that was backed up in policy eu, or "" if it is refused. Policy default also allows the US. */
static const char *home_for(struct restore_history history, const char *moved_to, bool has_owners)
{
	const struct policy *eu = map_policy_by_name(f.map, "eu"), *wider = map_policy_by_name(f.map, "default");
	const struct map_binding binding = {
		.subject = SUBJECT_BY_KEY, .among = { eu->id, wider->id }, .among_count = 2
	};
	struct restore_writer writer = { .request = &f.job.request,
		.rules = f.map,
		.map = f.map,
		.origin = eu,
		.progress = &f.job.progress,
		.has_owners = has_owners,
		.closed = has_owners && eu->read_from.count == 0 ? eu->id : 0 };
	const struct restore_row row = { .key = bytes_text("a"), .history = history };
	const struct policy *home = restore_choose_policy(&writer, &binding, false, &row, moved_to);

	return home != NULL ? home->name : "";
}

static void test_a_subject_in_a_wider_home_needs_relocate(void **state)
{
	const struct restore_history found = { .found_home = map_policy_by_name(f.map, "default")->id };

	(void)state;
	assert_string_equal(home_for(found, "", false), "eu");
	assert_string_equal(home_for(found, "default", false), "default");
	f.job.request.relocate = true;
	assert_string_equal(home_for(found, "", false), "default");
}

static void test_owners_follow_only_a_move_that_their_backup_shows(void **state)
{
	const struct restore_history left = { .left = 1, .destination = map_policy_by_name(f.map, "default")->id };

	(void)state;
	assert_string_equal(home_for(left, "default", true), "default");
	assert_string_equal(home_for((struct restore_history){ 0 }, "default", true), "");
	assert_non_null(strstr(f.job.progress.cause, "--relocate"));
}

static void test_keys_of_a_closed_policy_are_not_relocated(void **state)
{
	const struct restore_history found = { .found_home = map_policy_by_name(f.map, "default")->id };

	(void)state;
	f.job.request.relocate = true;
	assert_string_equal(home_for(found, "", true), "default");
	f.map->policies[map_policy_by_name(f.map, "eu") - f.map->policies].read_from.count = 0;
	assert_string_equal(home_for(found, "", true), "eu");
	assert_string_equal(home_for(found, "default", true), "");
	assert_non_null(strstr(f.job.progress.cause, "is closed"));
}

/* The backup's policy is not closed, but its keys are now under a binding that lists a closed policy of its owner. */
static void test_a_closed_home_hides_no_destination_from_its_owner(void **state)
{
	struct policy *closed = &f.map->policies[map_policy_by_name(f.map, "eu") - f.map->policies];
	struct policy *wider = &f.map->policies[map_policy_by_name(f.map, "default") - f.map->policies];
	const struct map_binding binding = { .subject = SUBJECT_BY_KEY,
		.among = { closed->id, wider->id },
		.among_count = 2,
		.default_home = wider->id };
	static struct policy origin;
	struct restore_writer writer = { .request = &f.job.request,
		.rules = f.map,
		.map = f.map,
		.origin = &origin,
		.progress = &f.job.progress,
		.has_owners = true };
	const struct restore_row row = { .key = bytes_text("a") };

	(void)state;
	f.job.request.relocate = true;
	closed->owners.count = 1;
	assert_true(selector_parse(f.map->regions[0].site.place.text, &closed->owners.at[0], NULL));
	origin = *closed;
	strcpy(origin.name, "original");
	assert_ptr_equal(restore_choose_policy(&writer, &binding, false, &row, ""), wider);
	closed->read_from.count = 0;
	assert_null(restore_choose_policy(&writer, &binding, false, &row, ""));
	assert_non_null(strstr(f.job.progress.cause, "home eu is closed"));
	memcpy(origin.name, wider->name, sizeof(origin.name)); /* The policy was deleted, and another got its name. */
	assert_null(restore_choose_policy(&writer, &binding, false, &row, ""));
	wider->owners = closed->owners;
	assert_ptr_equal(restore_choose_policy(&writer, &binding, false, &row, ""), wider);
	assert_true(selector_parse(f.map->regions[1].site.place.text, &wider->owners.at[0], NULL));
	origin.owners = wider->owners; /* Another owner still restores its own home. */
	assert_ptr_equal(restore_choose_policy(&writer, &binding, false, &row, ""), wider);
}

static void end_step(void)
{
	f.port.moment = restore_job_wait(&f.job, f.port.action);
	f.port.action = (struct job_action){ .kind = JOB_CONTINUE };
}

static enum status run_until_idle(struct restore_writer *writer)
{
	enum status status = STATUS_OK;

	while (status == STATUS_OK && restore_writer_is_busy(writer)) {
		end_step();
		status = restore_writer_step(writer);
	}
	return status;
}

static void route_row(struct restore_writer *writer, const struct restore_row *row)
{
	assert_int_equal(restore_route_again(writer, row, false), STATUS_OK);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
}

static enum status flush(struct restore_writer *writer)
{
	restore_writer_flush(writer);
	return run_until_idle(writer);
}

static struct restore_writer *open_writer(void)
{
	static const struct backup_manifest_policy part = { .stream.policy = "default" };
	static struct backup_replay_options replay;
	static struct backup_error error;
	struct restore_writer_options options = { .port = &f.port,
		.node = f.job.gate.node,
		.request = &f.job.request,
		.rules = f.map,
		.target = f.job.target,
		.progress = &f.job.progress,
		.error = &error };
	struct restore_writer *writer;

	replay = (struct backup_replay_options){
		.store = f.access.store, .catalog = &f.access.catalog, .policy = &part, .version = CUT, .rules = f.map
	};
	assert_int_equal(
		backup_exclusions_open(&replay, f.job.exclusion_scratch, &options.exclusions, &error), STATUS_OK);
	end_step();
	writer = restore_writer_new(&options);
	assert_non_null(writer);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
	return writer;
}

static void close_writer(struct restore_writer *writer)
{
	struct backup_exclusions *exclusions = writer->exclusions;

	restore_writer_close(writer);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
	restore_writer_free(writer);
	backup_exclusions_close(exclusions);
}

/* A client of policy eu erased the key there. That must count before the home has vouched for all policies. */
static void test_a_key_is_judged_by_the_home_where_its_subject_was_found(void **state)
{
	struct restore_row row = { .key = bytes_text("a"), .value = bytes_text("old") };

	(void)state;
	snprintf(f.excluded_in, sizeof(f.excluded_in), "eu");
	exclude_a_and_b();
	struct restore_writer *writer = open_writer();

	route_row(writer, &row);
	assert_int_equal(f.job.progress.counts[RESTORE_EXCLUDED], 0);
	row.history.found_home = map_policy_by_name(f.map, "eu")->id;
	route_row(writer, &row);
	assert_int_equal(f.job.progress.counts[RESTORE_EXCLUDED], 1);
	close_writer(writer);
}

static void test_refusals_end_when_the_home_is_back(void **state)
{
	const struct restore_row row = { .key = bytes_text("a"), .value = bytes_text("old") };

	(void)state;
	add_another_home();
	f.silent_node = f.leader;
	struct restore_writer *writer = open_writer();

	route_row(writer, &row);
	assert_int_equal(flush(writer), STATUS_OK);
	f.silent_node = 0;
	writer->gave_up_ns -= 60 * SECOND_NS;
	route_row(writer, &row);
	assert_int_equal(flush(writer), STATUS_OK);
	assert_true(f.job.progress.counts[RESTORE_REFUSED] == 1 && f.job.progress.counts[RESTORE_WRITTEN] == 1);
	close_writer(writer);
}

static const struct subject_marker backed_up = {
	.state = SUBJECT_OPEN, .id = 86400 * SECOND_US << BACKUP_VERSION_SHIFT, .generation = 3
};

/* Restores key a, whose subject had the marker `backed_up`, while policy eu has no leader. */
static bool restores_without_other_home(struct subject_marker today)
{
	const struct backup_row row = { .kind = BACKUP_ROW_KEY,
		.key = bytes_text("a"),
		.value = bytes_text("old"),
		.subject_id = backed_up.id,
		.generation = backed_up.generation };
	const uint64_t *counts = f.job.progress.counts;

	f.leaderless = map_policy_by_name(f.map, "eu")->id;
	f.marker = today;
	f.versions[0] = 0;
	f.job.progress = (struct restore_progress){ 0 };
	struct restore_writer *writer = open_writer();

	assert_int_equal(restore_writer_add(writer, &row), STATUS_OK);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
	assert_int_equal(flush(writer), STATUS_OK);
	close_writer(writer);
	assert_int_equal(counts[RESTORE_WRITTEN] + counts[RESTORE_REFUSED], 1);
	assert_int_equal(f.versions[0] != 0, counts[RESTORE_WRITTEN] == 1 && f.job.request.mode == RESTORE_WRITE);
	assert_int_equal(restore_held_back(&f.job.progress), counts[RESTORE_REFUSED]);
	if (counts[RESTORE_REFUSED] > 0)
		assert_non_null(strstr(f.job.progress.cause, "waiting for policy eu in region"));
	return counts[RESTORE_WRITTEN] == 1;
}

static void test_only_the_backups_open_marker_replaces_another_home(void **state)
{
	struct subject_marker others[] = { { 0 }, backed_up, backed_up, backed_up, backed_up };

	(void)state;
	others[1].id++;
	others[2].generation += 2;
	others[3].state = SUBJECT_ERASING;
	others[4].state = SUBJECT_TOMBSTONE;
	add_another_home();
	for (int mode = RESTORE_COMPARE; mode <= RESTORE_WRITE; mode++) {
		f.job.request.mode = (uint8_t)mode;
		assert_true(restores_without_other_home(backed_up));
		for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
			assert_false(restores_without_other_home(others[i]));
	}
}

/* The backup's rules show the lost node too, so the backup may have copied what the recovery brought back. */
static void test_a_marker_that_may_have_been_recovered_proves_nothing(void **state)
{
	struct map_node *node = &f.map->nodes[2];

	(void)state;
	add_another_home();
	node->lost = true;
	node->state = NODE_DRAINING;
	encode_map();
	assert_false(restores_without_other_home(backed_up));
}

static void test_only_a_lost_node_that_left_after_a_subject_was_created_makes_it_wait(void **state)
{
	struct map_former *former = &f.map->formers[f.map->former_count++];
	const uint64_t created_us = backup_cut_us(backed_up.id);

	(void)state;
	add_another_home();
	*former = (struct map_former){
		.id = f.map->id_next++, .incarnation = 1, .place = f.map->nodes[2].place, .gone_us = created_us
	};
	encode_map();
	assert_false(restores_without_other_home(backed_up));
	former->never_lost = true;
	encode_map();
	assert_true(restores_without_other_home(backed_up));
	former->never_lost = false;
	former->gone_us = created_us - 3600 * SECOND_US;
	encode_map();
	assert_true(restores_without_other_home(backed_up));
}

/* A writer that restores policy default after its loss. */
static struct restore_writer writer_of_lost_home(void)
{
	add_another_home();
	struct inherited_policy *entry = &f.map->inventory->policies[f.map->inventory->policy_count++];

	*entry = (struct inherited_policy){
		.name = "default", .unrestored = true, .emptied = true, .intact_backup = 9, .lost_backup = 9
	};
	memcpy(entry->cluster, f.map->cluster, sizeof(entry->cluster));
	return (struct restore_writer){ .port = &f.port,
		.request = &f.job.request,
		.rules = f.map,
		.map = f.map,
		.origin = map_policy_by_name(f.map, "default") };
}

static enum restore_probe probe_for_move(struct restore_writer *writer, struct hash128 subject)
{
	return restore_probe_for_move(
		writer, map_policy_by_name(f.map, "eu"), subject, &(struct restore_row){ .key = bytes_text("a") });
}

static struct hash128 subject_of_a(void)
{
	struct subject subject;

	assert_int_equal(subject_of_key(f.map, bytes_text("a"), &subject), SUBJECT_KEY_USER);
	return subject.hash;
}

static void test_no_subject_is_skipped_if_its_home_was_emptied_before_the_loss(void **state)
{
	struct restore_writer writer = writer_of_lost_home();

	(void)state;
	assert_int_equal(probe_for_move(&writer, subject_of_a()), PROBE_NEW_HOME);
	f.map->inventory->policies[0].intact_backup--;
	assert_int_equal(probe_for_move(&writer, subject_of_a()), PROBE_NONE);
}

static void test_no_marker_is_read_for_a_key_that_has_no_subject_any_more(void **state)
{
	struct restore_writer writer = writer_of_lost_home();
	const struct hash128 subject = subject_of_a();

	(void)state;
	((struct map_binding *)map_binding_of(f.map, bytes_text("a")))->subject = SUBJECT_NONE;
	assert_int_equal(probe_for_move(&writer, subject), PROBE_NONE);
}

/* Key a had the marker `backed_up`, and arrived in policy eu an hour after that was created. */
static bool is_skipped(struct restore_writer *writer, struct subject_marker today, bool is_rewritten)
{
	const struct restore_route route = { .policy = map_policy_by_name(f.map, "eu")->id, .probe = PROBE_NEW_HOME };
	const struct restore_row row = { .key = bytes_text("a"),
		.history = { .subject_id = backed_up.id,
			.generation = backed_up.generation,
			.arrived = backed_up.id + (3600 * SECOND_US << BACKUP_VERSION_SHIFT) } };
	struct restore_batch *batch = restore_batch_new(&route, 1);
	struct restore_reply reply = { .version = row.history.arrived + is_rewritten,
		.value = subject_marker_encode(&today, f.marker_bytes) };

	assert_true(batch != NULL && restore_batch_append(batch, &row));
	batch->reads = true;
	batch->calls.at = &reply;
	const bool skipped = restore_finish_probe(writer, batch);

	batch->calls.at = NULL;
	restore_batch_free(writer, batch);
	return skipped;
}

static void test_a_moved_subject_is_skipped_only_if_no_home_can_have_lost_it(void **state)
{
	struct restore_writer writer = writer_of_lost_home();
	struct subject_marker moved = backed_up;

	(void)state;
	moved.generation += 2;
	moved.keep_until_us = backup_cut_us(backed_up.id) + 3600 * SECOND_US + SUBJECT_CLAIM_US;
	struct subject_marker moved_again = moved, repaired = moved, recreated = moved;

	moved_again.generation += 4;
	repaired.keep_until_us += 300 * SECOND_US;
	recreated.id++;
	assert_true(is_skipped(&writer, moved, true) && is_skipped(&writer, moved_again, false));
	assert_false(is_skipped(&writer, repaired, true) || is_skipped(&writer, recreated, true));
	for (uint32_t i = 0; i < f.map->node_count; i++)
		f.map->nodes[i].lost = true;
	assert_true(is_skipped(&writer, moved, false));
	assert_false(is_skipped(&writer, moved, true) || is_skipped(&writer, moved_again, false));
}

/* Writes one key, whose first attempt fails after the job has had no success for `stalled_s`. */
static enum status retry_after(unsigned stalled_s, enum dom_status failure)
{
	const struct restore_row row = { .key = bytes_text("a"), .value = bytes_text("old") };
	struct restore_writer *writer = open_writer();

	f.versions[0] = 0;
	f.write_failure = failure;
	route_row(writer, &row);
	restore_send_all_open(writer);
	f.write_failure = DOM_OK;
	writer->success_ns = clock_boot_ns() - stalled_s * SECOND_NS;
	const enum status status = flush(writer);

	snprintf(f.cause, sizeof(f.cause), "%.*s", (int)sizeof(f.cause) - 1, writer->error->text);
	close_writer(writer);
	return status;
}

static void test_a_job_fails_soon_if_its_policy_is_down(void **state)
{
	(void)state;
	f.leader = f.map->nodes[0].id;
	assert_int_equal(retry_after(11, DOM_BUSY), STATUS_OK);
	f.leader = 0;
	assert_int_equal(retry_after(11, DOM_TIMED_OUT), STATUS_OK);
	assert_int_equal(retry_after(11, DOM_BUSY), STATUS_QUORUM_UNAVAILABLE);
	assert_int_equal(retry_after(11, DOM_QUORUM_UNAVAILABLE), STATUS_OK);
	f.is_locked = true;
	assert_int_equal(retry_after(11, DOM_QUORUM_UNAVAILABLE), STATUS_QUORUM_UNAVAILABLE);
	f.only_node = f.map->nodes[0].id;
	assert_int_equal(retry_after(0, DOM_TIMED_OUT), STATUS_OK);
	assert_int_equal(retry_after(11, DOM_TIMED_OUT), STATUS_QUORUM_UNAVAILABLE);
	assert_non_null(strstr(f.cause, "has no quorum"));
	assert_non_null(strstr(f.cause, "region"));
}

static void move_subject_away(void)
{
	f.open_ticket = 0;
	f.marker.state = 0;
}

static void test_a_marker_counts_only_for_its_ticket(void **state)
{
	(void)state;
	add_another_home();
	f.before_write = move_subject_away;
	assert_false(restores_without_other_home(backed_up));
}

static void test_a_closed_home_holds_nothing_back(void **state)
{
	struct policy *closed = &f.map->policies[map_policy_by_name(f.map, "eu") - f.map->policies];
	struct backup_error error;
	struct shard_positions none = { 0 };
	struct ticket_round round = { &f.port, f.map, f.job.target, &error, .positions = &none, &f.job.request.source,
		.ticket.id = 1 };

	(void)state;
	add_another_home();
	f.silent_node = f.leader;
	closed->owners.count = 1;
	assert_true(selector_parse(f.map->regions[0].site.place.text, &closed->owners.at[0], NULL));
	closed->read_from.count = 0;
	for (; round.stage != ROUND_ENDED; end_step())
		assert_int_equal(ticket_round_continue(&round), STATUS_OK);
	assert_int_not_equal(round.ticket.uncollected_count, 0);
	for (size_t i = 0; i < round.ticket.uncollected_count; i++)
		assert_int_not_equal(round.ticket.uncollected[i].policy, closed->id);
	free(round.ticket.uncollected);
}

static void test_a_request_for_a_subject_names_its_home(void **state)
{
	struct restore_writer writer = { .port = &f.port, .map = f.map };
	struct restore_calls calls = { 0 };
	const struct restore_route route = { .policy = map_policy_by_name(f.map, "eu")->id };

	(void)state;
	restore_start_call(&writer, &calls, &route, 0,
		(struct restore_call){ .operation = OPERATION_GET, .key = bytes_text("a") });
	assert_true(restore_awaits(&f.port, &calls));
	end_step();
	restore_calls_clear(&f.port, &calls);
	assert_non_null(f.named_policy);
	assert_string_equal(f.named_policy, "eu");
}

static void test_a_dry_run_refuses_what_the_restore_does(void **state)
{
	struct policy *then = (struct policy *)map_policy_by_name(f.map, "default");
	const struct policy today = *then;

	(void)state;
	then->store_in = map_policy_by_name(f.map, "eu")->store_in;
	encode_map();
	back_up();
	*then = today;
	encode_map();
	for (int mode = RESTORE_COMPARE; mode <= RESTORE_WRITE; mode++) {
		f.job.request.mode = (uint8_t)mode;
		f.job.progress = (struct restore_progress){ 0 };
		run_to(RESTORE_COMPLETE);
		assert_int_equal(f.job.progress.counts[RESTORE_REFUSED], KEYS);
	}
	assert_true(f.reads == 0 && f.clock == CUT);
}

/* Runs one alias until it is counted or must be routed again. */
static struct alias_outcome restore_an_alias(void (*meanwhile)(void))
{
	struct backup_error error;
	struct restore_writer writer = { .port = &f.port,
		.request = &f.job.request,
		.progress = &f.job.progress,
		.error = &error,
		.map = f.map,
		.ticket.id = 1 };
	struct map_binding *binding = (struct map_binding *)map_binding_of(f.map, bytes_text("a"));
	const struct restore_route route = { .policy = binding->policy, .hash.low = 1 };
	struct alias_outcome outcome = { .next = ALIAS_SENT };
	struct restore_batch *batch = NULL;
	uint8_t key[LARGE_KEY_SIZE];
	const struct txn_part text = alias_row_part(TXN_PUT, bytes_text("a@b"), bytes_text("a"), key);

	f.models_alias = true;
	f.before_write = meanwhile;
	binding->subject = SUBJECT_BY_KEY;
	binding->directory = binding->policy;
	list_init(&writer.sent);
	for (uint32_t i = 0; f.disks_are_full && i < f.map->node_count; i++)
		writer.full_nodes[writer.full_node_count++] = f.map->nodes[i].id;
	assert_int_equal(
		restore_alias_start(&writer, &route, &(struct restore_row){ .key = text.key, .value = text.value }),
		STATUS_OK);
	while (outcome.next == ALIAS_SENT) {
		batch = LIST_ENTRY(list_pop_front(&writer.sent), struct restore_batch, link);
		assert_true(restore_awaits(&f.port, &batch->calls));
		end_step();
		outcome = restore_alias_continue(&writer, batch);
		if (outcome.next == ALIAS_READ_AGAIN)
			outcome = restore_alias_read(&writer, batch);
	}
	restore_batch_free(&writer, batch);
	return outcome;
}

static void claim_for_another(void)
{
	uint8_t sealed[ALIAS_SEALED_MAX];
	const struct alias_entry entry = {
		.subject = 2, .home = 1, .sealed = alias_seal(bytes_text("a@b"), bytes_text("b"), sealed)
	};

	f.index_value = alias_entry_encode(&entry, f.index_bytes);
	f.index_version = APPLICATION_VERSION;
}

static void test_an_alias_that_is_claimed_meanwhile_is_left(void **state)
{
	(void)state;
	assert_int_equal(restore_an_alias(claim_for_another).next, ALIAS_COUNTED);
	assert_true(f.text_version == 0 && f.index_version == APPLICATION_VERSION);
	assert_int_equal(f.job.progress.counts[RESTORE_DIFFERING], 1);
}

static void test_no_row_of_an_alias_is_sent_to_full_disks(void **state)
{
	(void)state;
	f.disks_are_full = true;
	assert_int_equal(restore_an_alias(NULL).next, ALIAS_NO_SPACE);
	assert_true(f.text_version == 0 && f.index_version == 0);
}

static void erase_the_text(void)
{
	f.text_version = 0;
}

static void test_an_alias_that_is_erased_meanwhile_leaves_no_index_row(void **state)
{
	(void)state;
	assert_int_equal(restore_an_alias(erase_the_text).next, ALIAS_ROUTE_AGAIN);
	assert_true(f.text_version == 0 && f.index_version == 0);
}

static void elect_directory_leader(void)
{
	f.leaderless = 0;
	f.models_alias = true;
}

/* Restores an alias that has only its text row, while the directory has no leader. Returns the counts. */
static const uint64_t *restore_half_an_alias(uint64_t text_version, void (*at_next_ticket)(void))
{
	uint8_t key[LARGE_KEY_SIZE];
	const struct txn_part text = alias_row_part(TXN_PUT, bytes_text("a@b"), bytes_text("a"), key);
	const struct backup_row row = { .kind = BACKUP_ROW_KEY,
		.key = text.key,
		.value = text.value,
		.version = 1,
		.subject_id = backed_up.id,
		.generation = backed_up.generation };
	struct map_binding *binding = (struct map_binding *)map_binding_of(f.map, bytes_text("a"));

	f.leaderless = binding->directory = map_policy_by_name(f.map, "eu")->id;
	encode_map();
	f.marker = backed_up;
	f.text_version = text_version;
	f.job.progress = (struct restore_progress){ .started_us = backup_cut_us(backed_up.id) };
	struct restore_writer *writer = open_writer();

	f.on_flush = at_next_ticket;
	if (at_next_ticket == NULL) /* Spares the test the wait. */
		writer->gave_up_ns = restore_now(writer);
	assert_int_equal(restore_writer_add(writer, &row), STATUS_OK);
	assert_int_equal(run_until_idle(writer), STATUS_OK);
	assert_int_equal(flush(writer), STATUS_OK);
	close_writer(writer);
	return f.job.progress.counts;
}

static void test_a_text_row_does_not_prove_that_an_alias_is_whole(void **state)
{
	const uint64_t before_the_job = 2, during_the_job = backed_up.id;

	(void)state;
	add_another_home();
	assert_int_equal(restore_half_an_alias(before_the_job, NULL)[RESTORE_UNCHANGED], 1);
	assert_int_equal(restore_half_an_alias(during_the_job, NULL)[RESTORE_REFUSED], 1);
	assert_true(restore_held_back(&f.job.progress));
	assert_int_equal(restore_half_an_alias(before_the_job, elect_directory_leader)[RESTORE_WRITTEN], 1);
	assert_int_not_equal(f.index_version, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_an_alias_that_is_claimed_meanwhile_is_left),
		TEST(test_no_row_of_an_alias_is_sent_to_full_disks),
		TEST(test_an_alias_that_is_erased_meanwhile_leaves_no_index_row),
		TEST(test_a_text_row_does_not_prove_that_an_alias_is_whole),
		TEST(test_subjects_are_refused_while_another_home_is_down),
		TEST(test_subjects_wait_for_an_election_in_another_home),
		TEST(test_a_leader_of_another_range_does_not_count),
		TEST(test_level_2_needs_a_quorum_of_each_home),
		TEST(test_a_subject_in_a_wider_home_needs_relocate),
		TEST(test_owners_follow_only_a_move_that_their_backup_shows),
		TEST(test_keys_of_a_closed_policy_are_not_relocated),
		TEST(test_a_closed_home_hides_no_destination_from_its_owner),
		TEST(test_a_key_is_judged_by_the_home_where_its_subject_was_found),
		TEST(test_refusals_end_when_the_home_is_back),
		TEST(test_only_the_backups_open_marker_replaces_another_home),
		TEST(test_a_marker_that_may_have_been_recovered_proves_nothing),
		TEST(test_only_a_lost_node_that_left_after_a_subject_was_created_makes_it_wait),
		TEST(test_no_subject_is_skipped_if_its_home_was_emptied_before_the_loss),
		TEST(test_no_marker_is_read_for_a_key_that_has_no_subject_any_more),
		TEST(test_a_moved_subject_is_skipped_only_if_no_home_can_have_lost_it),
		TEST(test_a_job_fails_soon_if_its_policy_is_down),
		TEST(test_a_marker_counts_only_for_its_ticket),
		TEST(test_a_closed_home_holds_nothing_back),
		TEST(test_a_request_for_a_subject_names_its_home),
		TEST(test_a_dry_run_refuses_what_the_restore_does),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
