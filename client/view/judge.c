/* view/judge.c: see view/judge.h. */
#include "client/view/judge.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"
#include "policy/map/subject.h"

void selectors_text(const struct selectors *selectors, char *out, size_t capacity)
{
	struct text text;

	text_init(&text, out, capacity);
	text_add(&text, "[");
	for (unsigned i = 0; i < selectors->count; i++) {
		text_add(&text, i == 0 ? "" : ", ");
		text_add(&text, selectors->at[i].text);
	}
	text_add(&text, "]");
}

void judge_policy(const struct policy *policy, const struct site *site, bool write, struct judgement *judgement)
{
	const struct selectors *allowed = write ? &policy->write_from : &policy->read_from;
	const char *field = write ? "write_from" : "read_from";
	char list[SELECTORS_TEXT_MAX];

	selectors_text(allowed, list, sizeof(list));
	judgement->policy = policy;
	snprintf(judgement->rule, sizeof(judgement->rule), "%s = %s", field, list);
	if (write ? policy_may_write(policy, site) : policy_may_read(policy, site))
		return;
	judgement->code = write ? "DOM-R003" : "DOM-R002";
	snprintf(judgement->reason, sizeof(judgement->reason), "policy %s has %s, and this client's place is %s",
		policy->name, judgement->rule,
		site->place.text[0] == '\0' ? "none (admin certificates cannot access keys)" : site->place.text);
	snprintf(judgement->cure, sizeof(judgement->cure),
		"use a client in an allowed region (--as-region), or extend %s of policy %s", field, policy->name);
}

/* A place of no known region has no tags. */
static void site_or_bare(const struct cluster_map *map, const struct place *place, struct site *site)
{
	if (!map_site(map, place, site))
		*site = (struct site){ .place = *place };
}

void judge_prefix(const struct cluster_map *map, struct bytes prefix, const char *home, const struct place *place,
	struct judgement *judgement)
{
	uint64_t policies[MAP_POLICIES_MAX];
	unsigned count = map_policies_under(map, prefix, policies, MAP_POLICIES_MAX);
	struct site site;

	assert(count <= MAP_POLICIES_MAX);
	memset(judgement, 0, sizeof(*judgement));
	site_or_bare(map, place, &site);
	for (unsigned i = 0; i < count && judgement->code == NULL; i++)
		if (home[0] == '\0' || map_policy_find(map, policies[i]) == map_policy_by_name(map, home))
			judge_policy(map_policy_find(map, policies[i]), &site, false, judgement);
}

static bool writes_fenced(const struct cluster_map *map, struct bytes key)
{
	const struct map_binding *binding = map_binding_pending_of(map, key);
	const struct map_operation *operation =
		binding == NULL ? NULL : map_operation_find(map, binding->pending_operation);

	return operation != NULL && (operation->stage == STAGE_OFFLINE || operation->stage == STAGE_HANDOVER);
}

static void judge_every_home(
	const struct cluster_map *map, const struct site *site, bool write, struct judgement *judgement)
{
	const struct map_binding *binding = judgement->binding;

	for (unsigned i = 0; i < binding->among_count; i++) {
		judge_policy(map_policy_find(map, binding->among[i]), site, write, judgement);
		if (judgement->code != NULL)
			return;
	}
	judgement->policy = NULL;
	snprintf(judgement->rule, sizeof(judgement->rule), "every policy in among");
}

static void refuse_without_subject(struct judgement *judgement)
{
	judgement->code = "DOM-R001";
	snprintf(judgement->rule, sizeof(judgement->rule), "a key under a subject binding must name a subject");
	snprintf(judgement->reason, sizeof(judgement->reason),
		"the key lies under a subject binding but names no subject, so no policy applies to it");
	snprintf(judgement->cure, sizeof(judgement->cure), "put the subject's identifier after the prefix%s",
		judgement->binding->subject == SUBJECT_BY_TAG ? ", in braces: {42}" : "");
}

void judge_without_home(struct judgement *judgement, const struct policy *home)
{
	const bool names_no_subject = judgement->code != NULL && judgement->policy == NULL;

	if (home != NULL || names_no_subject || judgement->binding->subject == SUBJECT_NONE)
		return;
	judgement->code = "DOM-R001";
	judgement->policy = NULL;
	snprintf(judgement->rule, sizeof(judgement->rule), "a subject needs a home");
	snprintf(judgement->reason, sizeof(judgement->reason),
		"the key's subject has no home, and its binding has no default");
	snprintf(judgement->cure, sizeof(judgement->cure),
		"run `domctl subject set SUBJECT POLICY`, or pass --home POLICY");
}

const char *judge_unbound_fix(const struct cluster_map *map)
{
	if (map->restores->awaits_restore || inventory_has_unrestored_policy(map))
		return "its binding may belong to a policy that is not restored yet; see `domctl status`, and continue "
		       "with `domctl cluster restore`";
	return "bind its prefix: `domctl binding set PREFIX POLICY`";
}

void judge(const struct cluster_map *map, struct bytes key, const struct place *place, bool write,
	struct judgement *judgement)
{
	judge_at_home(map, key, NULL, place, write, judgement);
}

void judge_at_home(const struct cluster_map *map, struct bytes key, const struct policy *home,
	const struct place *place, bool write, struct judgement *judgement)
{
	struct subject subject;
	struct site site;

	memset(judgement, 0, sizeof(*judgement));
	judgement->binding = map_binding_of(map, key);
	if (judgement->binding == NULL) {
		judgement->code = "DOM-R001";
		snprintf(judgement->rule, sizeof(judgement->rule), "no binding, no place");
		snprintf(judgement->reason, sizeof(judgement->reason),
			"no binding covers this key, so no policy applies to it");
		snprintf(judgement->cure, sizeof(judgement->cure), "%s", judge_unbound_fix(map));
		return;
	}
	site_or_bare(map, place, &site);
	if (judgement->binding->subject == SUBJECT_NONE) {
		home = map_policy_find(map, judgement->binding->policy);
	} else if (subject_in_binding(map, judgement->binding, key, &subject) != SUBJECT_KEY_USER) {
		refuse_without_subject(judgement);
		return;
	} else if (home == NULL) {
		judge_every_home(map, &site, write, judgement);
		return;
	}
	assert(home != NULL);
	judgement->policy = home;
	judgement->shard = map_shard_of(map, home->id, key);
	judge_policy(judgement->policy, &site, write, judgement);
	if (judgement->code == NULL && write && writes_fenced(map, key)) {
		judgement->code = "DOM-R004";
		snprintf(judgement->reason, sizeof(judgement->reason),
			"operation %llu is changing the binding of this key",
			(unsigned long long)map_binding_pending_of(map, key)->pending_operation);
		snprintf(judgement->cure, sizeof(judgement->cure), "wait for it: `domctl operation wait %llu`",
			(unsigned long long)map_binding_pending_of(map, key)->pending_operation);
	}
}
