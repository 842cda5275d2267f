/* Decides which policy gets a key of a restore, and refuses those that the plan does not approve. A dry run decides in
 * the same way.
 *
 * W1: a request for a subject names its home. If the directory or a marker points elsewhere, the job uses that other
 * home only if it keeps the backed-up residency, if an exclusion records the move, or with --relocate. */
#include "policy/map/reach.h"
#include "policy/map/subject_binding.h"
#include "server/daemon/restore/writer_internal.h"

/* domctl creates the bindings that another cluster lacks, but in the backup's own cluster only those whose keys would
 * have none (tools/restore/rules.c). */
const struct map_binding *restore_binding_of(const struct restore_writer *writer, struct bytes key, bool *planned)
{
	const struct map_binding *now = map_binding_of(writer->map, key);
	const struct map_binding *then =
		writer->request->mode != RESTORE_WRITE ? map_binding_of(writer->rules, key) : NULL;
	const bool own = memcmp(writer->map->cluster, writer->rules->cluster, sizeof(writer->map->cluster)) == 0;

	*planned = then != NULL &&
		   (now == NULL || (!own && !now->exact && (then->exact || then->prefix_size > now->prefix_size)));
	return *planned ? then : now;
}

/* A11: a closed policy's keys go to no other policy, even with --relocate. */
bool restore_approves(struct restore_writer *writer, const struct policy *policy)
{
	if (writer->closed != 0 && policy->id != writer->closed && policy != writer->origin) /* A11 */
		return false;
	if (writer->request->relocate)
		return true;
	if (map_policy_find(writer->map, policy->id) != policy) /* It is planned. */
		return policy == writer->origin || restore_foreign_node(writer->map, writer->origin, policy) == NULL;
	uint8_t *verdict = &writer->verdicts[policy - writer->map->policies];

	if (*verdict == VERDICT_UNKNOWN)
		*verdict = restore_foreign_node(writer->map, writer->origin, policy) != NULL ? VERDICT_FOREIGN
											     : VERDICT_ALLOWED;
	return *verdict == VERDICT_ALLOWED;
}

const struct policy *restore_listed_home(
	const struct restore_writer *writer, const struct map_binding *binding, bool planned, const char *name)
{
	const struct policy *now = map_policy_by_name(writer->map, name);
	const struct policy *listed = planned ? map_policy_by_name(writer->rules, name) : now;

	if (listed == NULL || !subject_may_live_in(binding, listed->id))
		return NULL;
	return now != NULL ? now : listed;
}

/* The destination writes a move's exclusion, so a node there could forge one. Owners therefore count a move only
 * if the marker in their own backup shows it. */
static bool move_is_proven(const struct restore_writer *writer, const struct restore_row *row, const char *moved_to)
{
	const struct policy *left_for = map_policy_find(writer->rules, row->history.destination);

	return !writer->has_owners || (left_for != NULL && strcmp(left_for->name, moved_to) == 0);
}

void restore_refuse_closed(struct restore_writer *writer, const struct restore_row *row, const struct policy *policy)
{
	restore_count_refused(writer, row,
		"policy %s is closed, so its keys cannot go to policy %s; give it a read_from, which its owners must "
		"approve",
		writer->origin->name, policy->name);
}

static const struct policy *choose_home(struct restore_writer *writer, const struct map_binding *binding, bool planned,
	const struct restore_row *row, const char *moved_to)
{
	const bool moved = moved_to[0] != '\0';
	const char *name = moved ? moved_to : writer->origin->name;
	const struct policy *found = map_policy_find(writer->map, row->history.found_home);
	const struct policy *home = restore_listed_home(writer, binding, planned, name);

	if (found != NULL && restore_approves(writer, found))
		return found;
	if (home == NULL && !moved)
		home = map_policy_find(writer->map, binding->default_home);
	if (home == NULL)
		restore_count_refused(writer, row, "%s %s; add it to the binding's among",
			moved ? "a subject has moved since the backup to policy"
			      : "a subject binding has no default home and does not list policy",
			name);
	else if (restore_approves(writer, home) || (moved && move_is_proven(writer, row, moved_to)))
		return home;
	else if (writer->closed != 0)
		restore_refuse_closed(writer, row, home);
	else if (moved)
		restore_count_refused(writer, row,
			"a subject has moved since the backup from policy %s, which has owners, to policy %s; accept "
			"that with --relocate",
			writer->origin->name, name);
	else
		restore_count_refused(
			writer, row, "without --relocate, keys cannot go to the wider policy %s", home->name);
	return NULL;
}

/* The owners of a closed home may never have seen the binding's other homes, unless they own them too. Returns a
 * closed home that `home` is hidden behind in this way from an owner of the restored policy, or NULL. */
static const struct policy *closed_home_hiding(
	const struct restore_writer *writer, const struct map_binding *binding, const struct policy *home)
{
	for (unsigned i = 0; writer->has_owners && i < binding->among_count; i++) {
		const struct policy *listed = map_policy_find(writer->map, binding->among[i]);

		if (listed == NULL || !policy_is_closed(writer->map, listed))
			continue;
		const struct policy *namesake = map_policy_by_name(writer->map, writer->origin->name);

		for (unsigned j = 0; j < listed->owners.count; j++) {
			const char *owner = listed->owners.at[j].text;

			if (!policy_is_owned_by(home, owner) &&
				(policy_is_owned_by(writer->origin, owner) ||
					(namesake != NULL && policy_is_owned_by(namesake, owner))))
				return listed;
		}
	}
	return NULL;
}

static const struct policy *choose_accepted_home(struct restore_writer *writer, const struct map_binding *binding,
	bool planned, const struct restore_row *row, const char *moved_to)
{
	const struct policy *home = choose_home(writer, binding, planned, row, moved_to);
	const struct policy *closed = home != NULL && !planned ? closed_home_hiding(writer, binding, home) : NULL;

	if (closed == NULL)
		return home;
	restore_count_refused(writer, row,
		"home %s is closed, so keys of its owners cannot go to policy %s; give it a read_from, which they must "
		"approve",
		closed->name, home->name);
	return NULL;
}

static const struct policy *choose_policy(struct restore_writer *writer, const struct map_binding *binding,
	bool planned, const struct restore_row *row, const char *moved_to)
{
	if (binding->subject != SUBJECT_NONE)
		return choose_accepted_home(writer, binding, planned, row, moved_to);
	const struct policy *policy = planned ? map_policy_by_name(writer->map, writer->origin->name)
					      : map_policy_find(writer->map, binding->policy);

	policy = policy != NULL ? policy : writer->origin;
	if (restore_approves(writer, policy))
		return policy;
	if (writer->closed != 0)
		restore_refuse_closed(writer, row, policy);
	else
		restore_count_refused(
			writer, row, "without --relocate, keys cannot go to the wider policy %s", policy->name);
	return NULL;
}

const struct policy *restore_choose_policy(struct restore_writer *writer, const struct map_binding *binding,
	bool planned, const struct restore_row *row, const char *moved_to)
{
	const struct policy *policy = choose_policy(writer, binding, planned, row, moved_to);

	if (policy == NULL || planned || !policy_is_unplaced(writer->map, policy->id))
		return policy;
	if (writer->request->mode != RESTORE_WRITE && strcmp(policy->name, writer->origin->name) == 0)
		restore_count_written(writer, false, row); /* The real run would place the policy first. */
	else
		restore_count_refused(writer, row, "policy %s" POLICY_UNPLACED_TEXT, policy->name);
	return NULL;
}
