/* domctl report subject: one customer's data, locations, readers, backups and feeds, as docs/schema/SubjectReport.json.
 * The data is read as a client, and everything else as an auditor. */
#include <stdlib.h>
#include <string.h>

#include "client/view/feed.h"
#include "policy/map/earlier_bindings.h"
#include "policy/map/subject.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/report/backups.h"
#include "tools/report/rule_words.h"
#include "tools/report/subject_data.h"
#include "tools/report/subject_trail.h"

#define SECOND_US UINT64_C(1000000)

static const char *const basis[] = {
	"This report covers the items that the database files under the customer's name. It does not cover mentions of "
	"the customer in other items.",
	"A policy is a set of rules for where data may be stored and read. Each customer belongs to one policy at a "
	"time.",
	"Access and earlier policies come from the servers' access logs, and locations from their ledgers. Both are "
	"signed, and were checked for changes. Their last 15 seconds may be unsigned.",
	"The logs name applications and their locations, not the people who use them. A repeated request may be "
	"counted twice, and a large item once for each of its pieces. "
	"A request that the application's own database library refused never reached a server, and is not "
	"logged.",
	"A feed passes changes to another system. The database keeps no record of deleted feeds, or of what that "
	"system did.",
	"Backups are listed for the policies that the customer is recorded in, and for those that the customer could "
	"belong to today or under an earlier rule, and that the records do not rule out. After an erasure, a backup "
	"store is left out once none "
	"of its backups has the data.",
	NULL,
};

struct subject_report {
	struct auditing auditing;
	struct report report;
	struct history history;
	struct owned_bytes name;
	struct subject subject;
	struct earlier_bindings earlier;
	json_t *document;
	struct erase_state erasure; /* Zero unless the subject has no home. */
	bool trail_complete;	    /* The access logs are verified and have no gap. */
};

static int identify(struct subject_report *command, const struct invocation *invocation)
{
	if (subject_of_key(command->auditing.map, owned(&command->name), &command->subject) != SUBJECT_KEY_USER)
		return fail(invocation, "DOM-K004", "the report was not written",
			"include the binding's prefix, as in cust/42; `domctl alias get` finds a subject by its alias",
			"this is not the name of a subject");
	uint8_t *memory = malloc(command->name.size);

	if (memory == NULL)
		abort();
	const size_t size = subject_name(command->subject.binding, owned(&command->name), memory).size;

	free(command->name.data);
	command->name = (struct owned_bytes){ memory, size };
	earlier_bindings_find(
		command->auditing.map, command->subject.binding, owned(&command->name), &command->earlier);
	set_bytes(command->document, "subject", FORM_UTF8, owned(&command->name));
	return EXIT_OK;
}

static const struct policy *possible_home(const struct subject_report *command, unsigned position)
{
	return map_policy_find(command->auditing.map, command->subject.binding->among[position]);
}

/* The policy's access records from before this time have passed their `keep`. 0 if it has no log. */
static uint64_t kept_since_us(const struct subject_report *command, const struct policy *policy)
{
	return policy->access_log_keep_s > 0 ? command->report.created_us - policy->access_log_keep_s * SECOND_US : 0;
}

/* Without --since, the report covers what the logs keep. */
static void choose_period(struct subject_report *command)
{
	uint64_t *from_us = &command->report.period.from_us;

	for (unsigned i = 0; i < command->subject.binding->among_count; i++) {
		const uint64_t kept_us = kept_since_us(command, possible_home(command, i));

		if (kept_us != 0 && (*from_us == 0 || kept_us < *from_us))
			*from_us = kept_us;
	}
}

static void note_expired_logs(struct subject_report *command)
{
	for (unsigned i = 0; i < command->subject.binding->among_count; i++) {
		const struct policy *home = possible_home(command, i);
		const uint64_t kept_us = kept_since_us(command, home);

		if (kept_us > command->history.first_us)
			report_add_gap(&command->report,
				(struct report_gap){ "access-log", false, { 0, kept_us }, NULL },
				"Older records in the access log of policy %s have passed their retention period.",
				home->name);
	}
	if (command->report.period.from_us < command->history.first_us)
		command->report.period.from_us = command->history.first_us;
}

/* Until when the policy is known to have been bound to the customer's keys before their present binding, or 0. */
static uint64_t earlier_until_us(const struct subject_report *command, const struct policy_history *policy)
{
	uint64_t until_us = 0;

	for (const struct rule_version *at = policy->versions; at < policy->versions + policy->version_count; at++)
		if (at->cluster->ancestor == NULL &&
			earlier_bindings_until_us(&command->earlier, at->rules.id) > until_us)
			until_us = earlier_bindings_until_us(&command->earlier, at->rules.id);
	return until_us;
}

/* Until when the map cannot tell what was bound to the policy, or 0. It has no operations of an ancestor. */
static uint64_t unknown_until_us(const struct subject_report *command, const struct policy_history *policy)
{
	uint64_t until_us = 0;

	for (const struct rule_version *at = policy->versions; at < policy->versions + policy->version_count; at++) {
		const struct ancestor *ancestor = at->cluster->ancestor;
		const uint64_t end_us = ancestor != NULL ? ancestor->restored_us : command->earlier.unknown_until_us;

		if (at->time.from_us <= end_us && end_us > until_us)
			until_us = end_us;
	}
	return policy->version_count > 0 ? until_us : TIME_OPEN;
}

static void note_earlier_bindings(struct subject_report *command)
{
	for (size_t i = 0; i < command->history.count; i++) {
		const struct policy_history *policy = &command->history.policies[i];
		const uint64_t until_us = earlier_until_us(command, policy);

		if (until_us != 0)
			report_add_gap(&command->report,
				(struct report_gap){ "access-log", true, { 0, until_us }, NULL },
				"Items with this customer's name used to belong to policy %s. It is unknown whether "
				"there "
				"were any, and who used them.",
				policy->name);
	}
	if (command->earlier.unknown_until_us != 0)
		report_add_gap(&command->report,
			(struct report_gap){ "no-records", false, { 0, command->earlier.unknown_until_us }, NULL },
			"The database no longer knows whether items with this customer's name belonged to other "
			"policies "
			"in this time.");
}

/* The search of the access logs knows a deleted policy only if a binding change moved keys from it. A home cannot be
 * deleted, so such a policy matters only if an earlier binding led to it. */
static void note_deleted_policies(struct subject_report *command)
{
	for (size_t i = 0; i < command->history.count; i++) {
		const struct policy_history *policy = &command->history.policies[i];
		uint64_t until_us = 0;

		if (map_policy_by_name(command->auditing.map, policy->name) != NULL)
			continue;
		for (const struct episode *at = policy->episodes; at < policy->episodes + policy->episode_count; at++)
			if (at->kind == EPISODE_COPY && at->time.until_us > until_us)
				until_us = at->time.until_us;
		if (until_us > unknown_until_us(command, policy))
			until_us = unknown_until_us(command, policy);
		if (until_us == 0)
			continue;
		command->trail_complete = false;
		report_add_gap(&command->report, (struct report_gap){ "retired", true, { 0, until_us }, NULL },
			"Policy %s no longer exists. If the customer belonged to it, records of that time may be "
			"missing.",
			policy->name);
	}
}

static void describe_home(const struct subject_report *command, json_t *home)
{
	const struct cluster_map *map = command->auditing.map;
	const struct policy *policy = map_policy_by_name(map, field_text(home, "policy"));
	const struct map_shard *shard = policy != NULL ? map_shard_of(map, policy->id, owned(&command->name)) : NULL;
	json_t *copies = json_array(), *countries = json_array();

	for (unsigned i = 0; shard != NULL && i < shard->replica_count; i++) {
		const struct map_node *node = map_node_find(map, shard->replicas[i].node);

		if (node == NULL || shard->replicas[i].role == ROLE_WITNESS)
			continue;
		json_array_append_new(copies, json_object());
		set_place(json_array_get(copies, json_array_size(copies) - 1), node->place.text);
		append_country(countries, node->place.text);
	}
	set(home, "copies", copies);
	set(home, "countries", countries);
	set(home, "rule", policy != NULL ? rule_in_words(policy, true) : json_array());
}

static bool has_lived_in(const struct subject_report *command, const char *policy)
{
	const json_t *homes = json_object_get(command->document, "homes");

	for (size_t i = 0; i < json_array_size(homes); i++)
		if (strcmp(field_text(json_array_get(homes, i), "policy"), policy) == 0)
			return true;
	return strcmp(field_text(command->document, "home.destination"), policy) == 0;
}

/* Whether the evidence shows that the customer has not been in the policy since this time. A customer who has left a
 * policy has a move or an erasure in its access log. `policy` is NULL if it has been deleted. Earlier bindings are not
 * considered. */
static bool is_ruled_out(const struct subject_report *command, const struct policy *policy, uint64_t since_us)
{
	if (policy == NULL || !subject_may_live_in(command->subject.binding, policy->id))
		return true;
	return command->trail_complete && json_is_object(json_object_get(command->document, "home")) &&
	       since_us >= command->report.period.from_us && since_us >= kept_since_us(command, policy);
}

/* Whether the policy's backups may have the customer's keys from before their present binding. `row` is NULL for
 * backups in no known target. Where the map has forgotten the bindings, it still knows which targets they led to. */
static bool may_predate_binding(
	const struct subject_report *command, const struct policy_history *policy, const json_t *row)
{
	const struct cluster_map *map = command->auditing.map;
	const uint64_t oldest_us = row != NULL ? time_of(row, "oldest") : 0;
	const struct backup_target *target =
		row != NULL ? backup_target_by_name(&map->backup, field_text(row, "target")) : NULL;

	if (earlier_until_us(command, policy) != 0)
		return true;
	if (map_policy_by_name(map, policy->name) == NULL)
		return unknown_until_us(command, policy) != 0;
	return oldest_us != 0 && oldest_us < command->earlier.unknown_until_us && target != NULL &&
	       backup_target_may_hold_subjects(map, command->subject.binding, target->id);
}

/* Whether a receipt would say that no backup of the row holds the data. It speaks only for today's possible homes. */
static bool is_clear(const struct subject_report *command, const struct policy *policy, const json_t *row)
{
	const struct backup_target *target =
		backup_target_by_name(&command->auditing.map->backup, field_text(row, "target"));

	return target != NULL && policy != NULL && subject_may_live_in(command->subject.binding, policy->id) &&
	       erase_state_target_is_clear(&command->erasure, target->id);
}

/* Whether the row is of a place that has no target any more, and whose backups a ledger records as deleted. */
static bool is_recorded_gone(
	const struct report_backups *backups, const struct policy_history *policy, const json_t *row)
{
	return !json_is_string(field_of(row, "target")) &&
	       report_backups_gone_us(backups, policy, row, TIME_OPEN) != TIME_OPEN;
}

static json_t *backup_rows(struct subject_report *command)
{
	struct report_backups backups;
	json_t *all = json_array();

	report_backups_list(&backups, &command->auditing);
	for (size_t i = 0; i < command->history.count; i++) {
		const struct policy_history *history = &command->history.policies[i];
		const struct policy *policy = map_policy_by_name(command->auditing.map, history->name);
		const bool lived_in = has_lived_in(command, history->name);
		json_t *rows = report_backup_rows(&backups, history, &command->report);

		for (size_t at = json_array_size(rows); at-- > 0;) {
			json_t *row = json_array_get(rows, at);
			const uint64_t oldest_us = time_of(row, "oldest");

			set(row, "was_home", json_boolean(lived_in));
			if (is_clear(command, policy, row) || is_recorded_gone(&backups, history, row) ||
				(!lived_in && !may_predate_binding(command, history, row) &&
					is_ruled_out(command, policy,
						oldest_us != 0 ? oldest_us : command->history.first_us)))
				json_array_remove(rows, at);
		}
		if (lived_in || json_array_size(rows) > 0 || may_predate_binding(command, history, NULL) ||
			!is_ruled_out(command, policy, command->history.first_us))
			report_backup_gaps(&backups, history->name, rows, true, &command->report);
		json_array_extend(all, rows);
		json_decref(rows);
	}
	report_backups_free(&backups);
	return all;
}

static json_t *feed_rows(const struct subject_report *command)
{
	const struct cluster_map *map = command->auditing.map;
	json_t *rows = json_array();

	for (const struct feed_definition *feed = map->feeds; feed < map->feeds + map->feed_count; feed++) {
		const struct policy *home = map_policy_find(map, feed->home);

		if (!feed_may_have_subject(feed, command->subject.binding, owned(&command->name)) ||
			(home != NULL && !has_lived_in(command, home->name) &&
				is_ruled_out(command, home, feed->created_us)))
			continue;
		json_array_append_new(rows, feed_brief_item(map, feed));
	}
	return rows;
}

static json_t *verdict_sentence(const json_t *document, size_t gaps)
{
	const size_t keys = json_array_size(json_object_get(document, "keys"));
	json_t *countries = list_in_words(field_of(document, "home.countries"));
	json_t *held, *sentence;

	if (!json_is_object(json_object_get(document, "home")))
		held = json_string("It is unknown what the database holds on this customer now");
	else if (field_text(document, "home.policy")[0] == '\0')
		held = json_sprintf("The database has no customer of this name now%s",
			json_array_size(json_object_get(document, "backups")) > 0
				? ", although backups may still have the data"
				: "");
	else if (!json_is_array(json_object_get(document, "keys")))
		held = json_sprintf("The database holds this customer's data in %s", json_string_value(countries));
	else
		held = json_sprintf("The database holds %zu item%s of this customer's data, in %s", keys, plural(keys),
			json_string_value(countries));
	if (json_is_string(field_of(document, "home.destination"))) {
		json_t *moving = json_sprintf("%s while it moves the data to policy %s", json_string_value(held),
			field_text(document, "home.destination"));

		json_decref(held);
		held = moving;
	}
	sentence = gaps == 0 ? json_sprintf("%s, and the records of the period are complete.", json_string_value(held))
			     : json_sprintf("%s, and the evidence has %zu gap%s, so this report may omit something.",
				       json_string_value(held), gaps, plural(gaps));
	json_decref(countries);
	json_decref(held);
	return sentence;
}

static void add_records(struct subject_report *command, const struct invocation *invocation)
{
	json_t *document = command->document;

	if (json_is_object(json_object_get(document, "home")))
		describe_home(command, json_object_get(document, "home"));
	if (!flag_given(invocation, "since"))
		choose_period(command);
	history_read(&command->history, &command->auditing, &command->report);
	command->trail_complete = subject_trail_read(
		&command->auditing.session, command->subject.binding, &command->history, document, &command->report);
	note_expired_logs(command);
	note_earlier_bindings(command);
	note_deleted_policies(command);
	set(document, "backups", backup_rows(command));
	set(document, "feeds", feed_rows(command));
	const size_t gaps = report_limiting_gaps(&command->report);

	report_finish(&command->report, document, session_cluster(&command->auditing.session),
		gaps == 0 ? "complete" : "incomplete", verdict_sentence(document, gaps), basis);
}

static void print_summary(const struct invocation *invocation, const json_t *document)
{
	const json_t *gaps = json_object_get(document, "gaps");

	puts(field_text(document, "verdict.text"));
	for (size_t i = 0; i < json_array_size(gaps); i++)
		printf("  - %s\n", field_text(json_array_get(gaps, i), "text"));
	if (!flag_given(invocation, "file"))
		puts("For the whole report, pass --file FILE.html or -o json.");
}

static int exit_code(const struct invocation *invocation, const struct subject_report *command)
{
	const size_t gaps = report_limiting_gaps(&command->report);
	const char *fix = "the report lists each gap; --since limits it to a later period";

	for (size_t i = 0; i < gaps; i++) {
		const json_t *gap = json_array_get(command->report.gaps, i);
		const bool of_ledger = strcmp(field_text(gap, "kind"), "ledger-damaged") == 0;

		if (of_ledger || strcmp(field_text(gap, "kind"), "access-log-damaged") == 0)
			return fail(invocation, of_ledger ? "DOM-L001" : "DOM-A040", "the evidence failed verification",
				NULL, "%s", field_text(gap, "text"));
	}
	if (gaps > 0)
		return fail(invocation, "DOM-L003", "the report is incomplete", fix, "%zu gap%s", gaps, plural(gaps));
	if (field_text(command->document, "home.policy")[0] == '\0')
		return fail(invocation, "DOM-K005", "the subject has no home", NULL,
			"it was erased, or its name is misspelled; the report says what is still known");
	return EXIT_OK;
}

int run_report_subject(const struct invocation *invocation)
{
	static struct subject_report command;
	json_t *items = json_pack("[{}]");
	int code = report_begin(&command.report, invocation);

	command.document = json_array_get(items, 0);
	if (code == EXIT_OK && command.report.is_future)
		code = fail(invocation, "DOM-U003", "the period has not begun", "give a --since that is in the past",
			"--since %s", flag_text(invocation, "since"));
	if (code == EXIT_OK)
		code = argument_key(invocation, invocation->arguments[0], &command.name);
	if (code == EXIT_OK)
		code = auditing_begin(invocation, &command.auditing, AUDIT_CLUSTER_AND_FILES);
	if (code == EXIT_OK)
		code = identify(&command, invocation);
	if (code == EXIT_OK)
		code = subject_data_read(
			invocation, owned(&command.name), command.document, &command.report, &command.erasure);
	if (code == EXIT_OK) {
		add_records(&command, invocation);
		code = report_write_page(invocation, subject_page, command.document);
	}
	if (code == EXIT_OK && !output_machine(invocation, "SubjectReport", session_cluster(&command.auditing.session),
				       items, "verdict.result"))
		print_summary(invocation, command.document);
	if (code == EXIT_OK)
		code = exit_code(invocation, &command);
	json_decref(items);
	free(command.name.data);
	history_free(&command.history);
	auditing_end(&command.auditing);
	report_end(&command.report);
	return code;
}
