/* See check_view.h. */
#include "tools/recovery/check_view.h"

#include <string.h>

#include "client/view/names.h"
#include "replication/group/hlc.h"
#include "replication/recovery/reopening.h"
#include "tools/cli/output.h"

static const struct {
	const char *name, *problem;
	const char *keeping, *erasing; /* What the operator's choices do. */
} kinds[FINDING_KINDS] = {
	[FINDING_ENTRY_MISSING] = { "entry-missing", "subjects that the directory does not know",
		"write their entries again", "erase them" },
	[FINDING_ENTRY_STALE] = { "entry-stale", "subjects whose directory entry does not lead to this home",
		"make their entries name it", "erase them" },
	[FINDING_ENTRY_OF_ERASED] = { "entry-of-erased", "directory entries of erased subjects", NULL,
		"delete the entries" },
	[FINDING_SUBJECT_MISSING] = { "subject-missing", "subjects whose keys this home has lost, or has only in part",
		"serve what is left, and then restore a backup", "erase them" },
	[FINDING_TWO_HOMES] = { "two-homes", "subjects that are open here and in another home", NULL,
		"delete their keys here" },
	[FINDING_SUBJECT_ERASED] = { "subject-erased", "erased subjects that are back",
		"keep those that only lack their entry", "erase them again" },
	[FINDING_COPY_ABANDONED] = { "copy-abandoned", "copies of subjects that no job will open or delete",
		"serve those that have no other home", "delete them" },
	[FINDING_ALIAS_UNINDEXED] = { "alias-unindexed", "aliases whose index row is missing or out of date", NULL,
		NULL },
	[FINDING_ALIAS_ORPHANED] = { "alias-orphaned", "index rows of aliases that their subject does not have", NULL,
		NULL },
	[FINDING_ALIAS_DUPLICATE] = { "alias-duplicate", "aliases that another subject has too", NULL,
		"leave them to that other subject" },
	[FINDING_ROWS_UNMARKED] = { "rows-unmarked", "rows of subjects that have no valid marker here", NULL,
		"delete them" },
	[FINDING_ROWS_MISPLACED] = { "rows-misplaced", "rows whose keys live in another shard", NULL,
		"delete them, once the keys are known to be in their own shard or in a backup" },
	[FINDING_KEYS_ERASED] = { "keys-erased", "erased keys that are back", NULL, "erase them again" },
	[FINDING_TRANSACTIONS_STUCK] = { "transactions-stuck",
		"transactions whose locks or records wait for another shard", NULL, NULL },
};

enum finding_kind finding_kind_named(struct bytes name)
{
	enum finding_kind kind = 0;

	while (kind < FINDING_KINDS && !bytes_equal(name, bytes_text(kinds[kind].name)))
		kind++;
	return kind;
}

static json_t *fix_of(const struct cluster_map *map, const struct check_line *line)
{
	const char *name = kinds[line->kind].name;
	char keep[160] = "";

	if (line->state == FINDING_REPAIRED)
		return json_null();
	if (line->state == FINDING_REPAIRABLE)
		return json_string("run `domctl cluster check --repair`");
	if (line->kind == FINDING_TRANSACTIONS_STUCK)
		return json_sprintf("start or reconnect the nodes of shard %llu, or run `domctl shard recover %llu`",
			(unsigned long long)line->awaited, (unsigned long long)line->awaited);
	if (line->may_keep && kinds[line->kind].keeping != NULL)
		snprintf(keep, sizeof(keep), "run `domctl cluster check --repair --keep %s` to %s; or ", name,
			kinds[line->kind].keeping);
	return json_sprintf("%srun `domctl cluster check --repair --erase %s --confirm %s` to %s", keep, name,
		map->name, kinds[line->kind].erasing);
}

static json_t *finding_view(const struct cluster_map *map, const struct check_line *line)
{
	static const char *const states[] = {
		[FINDING_REPAIRABLE] = "repairable", [FINDING_UNDECIDED] = "undecided", [FINDING_REPAIRED] = "repaired"
	};
	json_t *view = json_object(), *subjects = json_array();

	for (unsigned i = 0; line->kind < FINDING_ROWS_UNMARKED && i < FINDING_SAMPLES && i < line->count; i++)
		json_array_append_new(subjects, json_sprintf("%016llx", (unsigned long long)line->samples[i]));
	set(view, "finding", json_string(kinds[line->kind].name));
	set(view, "shard", json_id(line->shard));
	set(view, "policy", json_string(policy_name_of(map, line->policy)));
	set(view, "count", json_integer((json_int_t)line->count));
	set(view, "state", json_string(states[line->state]));
	set(view, "subjects", subjects);
	set(view, "problem", json_string(kinds[line->kind].problem));
	set(view, "fix", fix_of(map, line));
	return view;
}

/* 0 unless the shard is suspended and its time to reopen has not come. */
static uint64_t suspended_until_us(const struct checked_shard *shard)
{
	return shard->state.suspended && !shard->state.ended ? reopening_time_us(shard->state.loss.resumed) : 0;
}

static json_t *loss_view(const struct cluster_map *map, const struct checked_shard *shard)
{
	const struct check_txns *txns = &shard->state.txns;
	json_t *view = json_object(), *versions = json_array(), *operations = json_array();

	for (uint32_t i = 0; i < txns->partial_count && i < CHECK_PARTIAL_MAX; i++)
		json_array_append_new(versions, json_id(txns->partial[i]));
	for (uint32_t i = 0; i < map->operation_count; i++)
		if (check_arrivals_lost(shard, &map->operations[i]))
			json_array_append_new(operations, json_id(map->operations[i].id));
	set(view, "shard", json_id(shard->shard->id));
	set(view, "policy", json_string(policy_name_of(map, shard->shard->policy)));
	set(view, "from", json_time_us(hlc_wall_us(shard->state.loss.survived)));
	set(view, "to", json_time_us(hlc_wall_us(shard->state.loss.resumed)));
	set(view, "partial_transactions", json_integer(txns->partial_count));
	set(view, "partial_versions", versions);
	set(view, "incomplete_operations", operations);
	set(view, "targets_unread", json_boolean(shard->state.erasures_unread));
	set(view, "suspended", json_boolean(shard->state.suspended));
	set(view, "suspended_until", json_time_us(suspended_until_us(shard)));
	return view;
}

json_t *check_view_new(const struct check *check)
{
	json_t *view = json_object(), *findings = json_array(), *unread = json_array(), *losses = json_array();

	for (size_t i = 0; i < check->line_count; i++)
		json_array_append_new(findings, finding_view(check->map, &check->lines[i]));
	for (const struct checked_shard *at = check->shards; at < check->shards + check->map->shard_count; at++) {
		if (!at->read)
			json_array_append_new(unread, json_id(at->shard->id));
		if (at->state.loss.resumed != 0)
			json_array_append_new(losses, loss_view(check->map, at));
	}
	set(view, "consistent", json_boolean(check_is_consistent(check)));
	set(view, "complete", json_boolean(check_is_complete(check)));
	set(view, "shards", json_integer(check->map->shard_count));
	set(view, "subjects", json_integer((json_int_t)check->subjects));
	set(view, "findings", findings);
	set(view, "unread_shards", unread);
	set(view, "unsettled", json_integer((json_int_t)check->unsettled));
	set(view, "late_writes_deleted", json_integer((json_int_t)check->written_since));
	set(view, "lost_periods", losses);
	return view;
}

/* --- text --- */

int check_fail_if_early(
	const struct invocation *invocation, const struct check *check, const char *what, const char *fix)
{
	uint64_t until_us = 0;

	for (const struct checked_shard *at = check->shards; at < check->shards + check->map->shard_count; at++)
		until_us = suspended_until_us(at) > until_us ? suspended_until_us(at) : until_us;
	if (until_us == 0)
		return EXIT_OK;
	json_t *until = json_time_us(until_us);
	const int code = fail(invocation, "DOM-S021", what,
		fix != NULL ? fix : "run `domctl cluster check --repair` after that time",
		"a directory that has started empty stays suspended until %s, since clients can still write subjects "
		"that only it knew",
		json_string_value(until));
	json_decref(until);
	return code;
}

static void print_ids(const json_t *ids)
{
	for (size_t i = 0; i < json_array_size(ids); i++)
		printf("%s%s", i == 0 ? "" : ", ", json_string_value(json_array_get(ids, i)));
}

static void print_findings(const json_t *findings)
{
	static const struct column columns[] = { { .title = "FINDING", .field = "finding" },
		{ .title = "SHARD", .field = "shard" }, { .title = "POLICY", .field = "policy" },
		{ .title = "COUNT", .field = "count", .right = true }, { .title = "STATE", .field = "state" },
		{ .title = "WHAT", .field = "problem" }, { 0 } };
	json_t *shown = json_object();

	output_table(stdout, findings, columns, false);
	for (size_t i = 0; i < json_array_size(findings); i++) {
		const json_t *finding = json_array_get(findings, i);
		const char *fix = field_text(finding, "fix");

		if (fix[0] == '\0' || json_object_get(shown, fix) != NULL)
			continue;
		set(shown, fix, json_true());
		printf("%s: %s\n",
			strcmp(field_text(finding, "state"), "undecided") == 0 ? field_text(finding, "finding")
									       : "repairable",
			fix);
	}
	json_decref(shown);
	printf("\n");
}

static void print_loss_details(const json_t *loss)
{
	const char *shard = field_text(loss, "shard");

	if (field_u64(loss, "partial_transactions") > 0) {
		printf("Shard %s may lack its part of %llu transaction(s), with versions ", shard,
			(unsigned long long)field_u64(loss, "partial_transactions"));
		print_ids(json_object_get(loss, "partial_versions"));
		printf("%s\n", field_u64(loss, "partial_transactions") > CHECK_PARTIAL_MAX
				       ? " and more; see its node's log."
				       : ".");
	}
	if (json_array_size(json_object_get(loss, "incomplete_operations")) > 0) {
		printf("Shard %s may lack keys that it received in operation ", shard);
		print_ids(json_object_get(loss, "incomplete_operations"));
		printf("; restore them with `domctl backup restore`.\n");
	}
	if (json_is_true(json_object_get(loss, "suspended")))
		printf("Shard %s has started empty, and serves nothing until `domctl cluster check --repair` has read "
		       "all homes "
		       "and written its entries and aliases again.\n",
			shard);
	if (json_is_string(json_object_get(loss, "suspended_until")))
		printf("It can reopen from %s.\n", field_text(loss, "suspended_until"));
	if (json_is_true(json_object_get(loss, "targets_unread")))
		printf("Shard %s cannot read the erasures in a backup target; see its node's log, repair the target, "
		       "and "
		       "run `domctl cluster check --repair`.\n",
			shard);
}

static void print_losses(const json_t *losses)
{
	static const struct column columns[] = { { .title = "RECOVERED SHARD", .field = "shard" },
		{ .title = "POLICY", .field = "policy" }, { .title = "LOST FROM", .field = "from" },
		{ .title = "TO", .field = "to" }, { 0 } };

	output_table(stdout, losses, columns, false);
	printf("In these periods, a transaction across shards may be partly applied, and an erasure without a complete "
	       "receipt\nmay be undone unless a backup target or another shard has a record of it.\n");
	for (size_t i = 0; i < json_array_size(losses); i++)
		print_loss_details(json_array_get(losses, i));
	printf("\n");
}

/* Whether the comparison of the copies has a finding, with its own advice, for each of the shards. */
static bool copies_explain(const json_t *view, const json_t *shards)
{
	const json_t *findings = json_object_get(json_object_get(view, "copies"), "findings");
	size_t explained = 0;

	for (size_t i = 0; i < json_array_size(findings); i++)
		for (size_t j = 0; j < json_array_size(shards); j++)
			explained += json_equal(json_object_get(json_array_get(findings, i), "shard"),
					     json_array_get(shards, j)) != 0;
	return explained == json_array_size(shards);
}

void check_view_print(const json_t *view)
{
	const json_t *unread = json_object_get(view, "unread_shards");

	if (json_array_size(json_object_get(view, "lost_periods")) > 0)
		print_losses(json_object_get(view, "lost_periods"));
	if (json_array_size(json_object_get(view, "findings")) > 0)
		print_findings(json_object_get(view, "findings"));
	if (field_u64(view, "late_writes_deleted") > 0)
		printf("%llu keys had been written to a subject's former home since its recovery, and were deleted.\n",
			(unsigned long long)field_u64(view, "late_writes_deleted"));
	if (json_array_size(unread) > 0) {
		printf("Not checked, with the subjects that depend on them: shards ");
		print_ids(unread);
		printf(".\n%s; then `domctl cluster check --repair` finishes.\n",
			copies_explain(view, unread) ? "Follow the advice above"
						     : "Start or unlock their nodes, or run `domctl shard recover "
						       "--all` if those are lost for good");
	}
	if (field_u64(view, "unsettled") > 0)
		printf("Jobs or transactions were still running in %llu case(s); run `domctl cluster check --repair` "
		       "later.\n",
			(unsigned long long)field_u64(view, "unsettled"));
	printf("Checked %llu of %llu shards and %llu subjects: %s.\n",
		(unsigned long long)(field_u64(view, "shards") - json_array_size(unread)),
		(unsigned long long)field_u64(view, "shards"), (unsigned long long)field_u64(view, "subjects"),
		json_is_true(json_object_get(view, "consistent")) ? "no inconsistency is left" : "INCONSISTENT");
}
