/* See backup_findings.h. */
#include "client/view/backup_findings.h"

#include "client/view/json.h"
#include "policy/backup_summary.h"

/* The alert DomicileBackupTooOld has the same limits. */
enum { OVERDUE_INTERVALS = 2, OVERDUE_GRACE_S = 3600, UNSCHEDULED_AGE_S = 26 * 3600 };
enum { NAMES_SHOWN = 5 };

enum problem { NO_TARGET, FAILING, GAP, NEVER, OVERDUE, PROBLEMS };

static const struct {
	const char *what, *why, *fix;
} problems[PROBLEMS] = {
	[NO_TARGET] = { "no backup target is compliant",
		"a backup of all policies is refused, and schedules omit these",
		"run `domctl backup target add` with a place that the policy allows" },
	[FAILING] = { "the last backup failed", "changes since the last complete backup may not be restorable",
		"`domctl backup status` shows the cause" },
	[GAP] = { "the backup archive has a gap", "times from the gap until the next full backup cannot be restored",
		"a full backup starts once the target accepts writes; see `domctl backup status`" },
	[NEVER] = { "there is no backup", "no compliant target has a complete backup from this cluster",
		"run `domctl backup create --wait`, or `domctl backup schedule`" },
	[OVERDUE] = { "the last backup is too old",
		"it is an hour older than two scheduled intervals, or older than 26 hours without a schedule",
		"see `domctl backup status`; set an interval with `domctl backup schedule`" },
};

static enum problem problem_of(const struct cluster_map *map, const struct policy *policy, uint64_t now_us)
{
	const struct backup_summary summary = backup_summary_of(map, policy);
	const uint64_t limit_s = summary.every_s == 0 ? UNSCHEDULED_AGE_S
						      : (uint64_t)summary.every_s * OVERDUE_INTERVALS + OVERDUE_GRACE_S;

	if (!summary.has_target)
		return NO_TARGET;
	if (summary.failures > 0)
		return FAILING;
	if (summary.gap)
		return GAP;
	if (summary.latest == NULL)
		return NEVER;
	return backup_summary_age_s(&summary, now_us) > limit_s ? OVERDUE : PROBLEMS;
}

static void advise(const struct cluster_map *map, uint64_t now_us, enum problem problem, json_t *items)
{
	char names[(NAMES_SHOWN + 1) * (POLICY_NAME_MAX + 2)];
	struct text text;
	uint32_t count = 0;

	text_init(&text, names, sizeof(names));
	for (uint32_t i = 0; i < map->policy_count; i++) {
		if (problem_of(map, &map->policies[i], now_us) != problem || ++count > NAMES_SHOWN)
			continue;
		text_add(&text, count > 1 ? ", " : "");
		text_add(&text, map->policies[i].name);
	}
	if (count == 0)
		return;
	if (count > NAMES_SHOWN) {
		text_add(&text, " and ");
		text_add_u64(&text, count - NAMES_SHOWN);
		text_add(&text, " more");
	}
	json_t *item = json_object();

	set(item, "urgency", json_string("soon"));
	set(item, "what", json_sprintf("%s for polic%s %s", problems[problem].what, count == 1 ? "y" : "ies", names));
	set(item, "why", json_string(problems[problem].why));
	set(item, "do", json_string(problems[problem].fix));
	json_array_append_new(items, item);
}

void backup_findings_advise(const struct cluster_map *map, uint64_t now_us, json_t *items)
{
	for (enum problem problem = 0; map->backup.target_count > 0 && problem < PROBLEMS; problem++)
		advise(map, now_us, problem, items);
}
