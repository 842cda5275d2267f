/* replication/meta_rules.c: policies and bindings: APPLY, BINDING_SET, BINDING_UNSET.
 *
 * A change may hold many of both, and each is judged on the map as it would be after all of them. Policies are looked
 * up in the change before the map (`policy_then`). Bindings are put into the map at once, but marked: a new one with
 * policy 0, all with MARK and their position in the change where a pending operation's id would stand. Refused, or
 * only asked: the marks are taken out again, and the map is what it was. Accepted: each mark becomes in force, or
 * pending under an operation.
 *
 * A pending binding may come or not, so those around it and inside it are judged for both. */
#include "replication/meta/meta_internal.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "policy/backup/need.h"
#include "policy/field.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "policy/restore/unfilled.h"
#include "replication/meta/meta_abandon.h"
#include "replication/meta/meta_away.h"
#include "replication/meta/meta_batch.h"
#include "replication/meta/meta_subjects.h"

#define MARK ((uint64_t)1 << 63) /* above every id */
enum { FENCED_POLICIES_MAX = OPERATION_POLICIES_MAX };

struct trial {
	struct cluster_map *map;
	const struct change *change;
	struct meta_result *result;
	struct site sites[MAP_REGIONS_MAX];
	uint32_t added; /* New bindings. They lie behind the map's sorted ones until merge_added(). */
	/* Policies that prefixes are bound to, or are moving to. Any more would be too many to fence anyway. */
	unsigned prefix_policy_count;
	uint64_t prefix_policies[FENCED_POLICIES_MAX + 2];
	bool batched; /* The moving bindings share the operations in `batches`. */
	struct batches *batches;
};

/* --- the map as it would be ---------------------------------------------------------------------------- */

static bool is_marked(const struct map_binding *binding)
{
	return (binding->pending_operation & MARK) != 0;
}

static const struct change_binding *mark_of(const struct trial *trial, const struct map_binding *binding)
{
	uint64_t at = binding->pending_operation & ~MARK;
	assert(is_marked(binding));
	assert(at < trial->change->binding_count);
	return &trial->change->bindings[at];
}

const struct policy *meta_policy_after(const struct cluster_map *map, const struct change *change, const char *name)
{
	for (uint32_t i = 0; i < change->policy_count; i++)
		if (strcmp(change->policies[i].name, name) == 0)
			return &change->policies[i];
	return map_policy_by_name(map, name);
}

static const struct policy *policy_then_by_name(const struct trial *trial, const char *name)
{
	return meta_policy_after(trial->map, trial->change, name);
}

static const struct policy *policy_then(const struct trial *trial, uint64_t id)
{
	const struct policy *now = map_policy_find(trial->map, id);
	assert(now);
	return policy_then_by_name(trial, now->name);
}

static bool is_of_change(const struct trial *trial, const struct policy *policy)
{
	const struct policy *first = trial->change->policies;
	return trial->change->policy_count > 0 && policy >= first && policy < first + trial->change->policy_count;
}

static struct bytes prefix_of(const struct map_binding *binding)
{
	return bytes_of(binding->prefix, binding->prefix_size);
}

struct homes {
	unsigned count;
	const struct policy *at[SUBJECT_HOMES_MAX];
	bool sure; /* the binding is there whatever becomes of its operation */
};

/* A change can only add to `among`, so a marked binding's list includes the present one. */
static struct homes subject_homes_then(const struct trial *trial, const struct map_binding *binding)
{
	struct homes homes = { .sure = true };
	struct home_names names;
	if (is_marked(binding) && home_names_parse(mark_of(trial, binding)->among, &names)) {
		for (; homes.count < names.count; homes.count++)
			homes.at[homes.count] = policy_then_by_name(trial, names.at[homes.count]);
		return homes;
	}
	for (; homes.count < binding->among_count; homes.count++)
		homes.at[homes.count] = policy_then(trial, binding->among[homes.count]);
	return homes;
}

/* The policies that the binding may have. */
static struct homes homes_then(const struct trial *trial, const struct map_binding *binding)
{
	if (binding->subject != SUBJECT_NONE)
		return subject_homes_then(trial, binding);
	struct homes homes = { .sure = true };
	bool unset = trial->change->kind == CHANGE_BINDING_UNSET;
	uint64_t pending = binding->pending_operation;
	if (binding->policy != 0)
		homes.at[homes.count++] = policy_then(trial, binding->policy);
	if (is_marked(binding)) {
		homes.sure = !unset && binding->policy != 0;
		if (!unset)
			homes.at[homes.count++] = policy_then_by_name(trial, mark_of(trial, binding)->policy);
	} else if (pending != 0) {
		const struct map_operation *operation = map_operation_find(trial->map, pending);
		assert(operation);
		bool old = map_binding_in_force(trial->map, binding);
		homes.sure = old && operation->binding_policy != 0;
		if (homes.sure)
			homes.at[homes.count++] = policy_then(trial, operation->binding_policy);
	}
	assert(homes.count > 0);
	return homes;
}

/* --- policies ------------------------------------------------------------------------------------------- */

/* Whether the policy can be met by the nodes there are, whatever they carry already. */
static bool place_anywhere(
	const struct cluster_map *map, const struct policy *policy, struct placement *placement, struct flaw *flaw)
{
	struct cluster_map empty = *map;
	empty.shard_count = 0;
	empty.loads = NULL;
	return placement_choose(&empty, policy, NULL, placement, flaw);
}

/* A node that holds a copy of a shard does not become its witness, nor the other way round: where the nodes that
 * there are leave no other way, it is told before anything is changed. */
static bool judge_witnesses(const struct trial *trial, const struct policy *policy)
{
	const struct policy *now = map_policy_by_name(trial->map, policy->name);
	struct meta_result *result = trial->result;
	struct placement placement;
	uint32_t count = 0;
	const struct map_shard *shards = now ? meta_shards_of(trial->map, now->id, &count) : NULL;
	if (policy->witness_in.count == 0 && (!now || now->witness_in.count == 0))
		return true;
	for (uint32_t i = 0; i < count; i++)
		if (!placement_choose(trial->map, policy, &shards[i], &placement, &result->flaw))
			return meta_refuse(result, STATUS_RESIDENCY_REFUSED, policy->line,
				TEXTS("a node of shard ", meta_number(shards[i].id).text, " of ", policy->name,
					" would have to change between copy and witness in one step"),
				TEXTS("add a node in that region, or first apply the policy with two copies and no "
				      "witness, in the places that keep their copies"));
	return true;
}

bool meta_policy_placeable(const struct cluster_map *map, const struct policy *policy, struct meta_result *result)
{
	struct placement placement;
	if (!place_anywhere(map, policy, &placement, &result->flaw))
		return meta_refuse_flaw(result, STATUS_RESIDENCY_REFUSED, policy->line);
	struct map_replica replicas[REPLICAS_MAX];
	struct membership membership;
	const uint8_t count = placement_replicas(&placement, replicas);
	for (unsigned i = 0; i < count; i++)
		replicas[i].replica = i + 1u;
	bool formed = placement_membership(map, policy, replicas, count, &membership);
	assert(formed);
	struct quorum_flaw flaw;
	if (!quorum_check(&membership, (enum survive)policy->survive, &flaw))
		return meta_refuse(result, STATUS_INVALID, policy->line,
			TEXTS("the quorums of ", policy->name, " cannot meet its survive rule on the available nodes"),
			TEXTS("lower survive or change ack, or start nodes in more regions"));
	return true;
}

bool meta_policies_supported(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	if (change->awaits_nodes && !map_feature(map, FEATURE_INVENTORY))
		return meta_refuse(result, STATUS_UNSUPPORTED, 0,
			TEXTS("a policy without nodes requires feature level 4"), TEXTS(META_FINALIZE_UPGRADE));
	for (uint32_t i = 0; i < change->policy_count; i++) {
		const struct policy *policy = &change->policies[i];
		if (!policy_fits_level(policy, map->feature_level, &result->flaw))
			return meta_refuse_flaw(result, STATUS_UNSUPPORTED, policy->line);
	}
	return true;
}

/* What a change adds to the map. */
struct growth {
	uint32_t policies;
	uint64_t shards;
};

static bool is_placeable(const struct cluster_map *map, const struct policy *policy)
{
	return meta_policy_placeable(map, policy, &(struct meta_result){ 0 });
}

/* Whether the change creates the policy without shards, because its nodes are absent. */
static bool is_new_and_unplaced(const struct trial *trial, const struct policy *policy)
{
	return trial->change->awaits_nodes && map_policy_by_name(trial->map, policy->name) == NULL &&
	       !policy_is_closed(trial->map, policy) && !is_placeable(trial->map, policy);
}

/* Whether the change gives an unplaced policy its shards. A closed one without shards is abandoned instead. */
static bool gets_first_shards(const struct cluster_map *map, const struct policy *next)
{
	const struct policy *now = map_policy_by_name(map, next->name);

	return now != NULL && policy_is_unplaced(map, now->id) && !policy_is_closed(map, next) &&
	       is_placeable(map, next);
}

/* Closing an unplaced policy abandons it for good, so its keys must have been given up. */
static bool judge_unplaced(const struct trial *trial, const struct policy *next)
{
	if (!policy_is_closed(trial->map, next))
		return meta_policy_placeable(trial->map, next, trial->result);
	return !inventory_policy_is_unrestored(trial->map, next->name) ||
	       meta_refuse(trial->result, STATUS_CONFLICT, next->line,
		       TEXTS("policy ", next->name, " has no shards yet, so closing it cannot be undone"),
		       TEXTS("first give up its keys with `domctl restore cancel --policy ", next->name, "`"));
}

static bool judge_policy(const struct trial *trial, uint32_t at, struct growth *fresh, uint32_t *moving)
{
	const struct change *change = trial->change;
	const struct policy *policy = &change->policies[at];
	struct meta_result *result = trial->result;
	if (!policy_check(policy, &result->flaw))
		return meta_refuse_flaw(result, STATUS_INVALID, policy->line);
	for (uint32_t i = 0; i < at; i++)
		if (strcmp(change->policies[i].name, policy->name) == 0)
			return meta_refuse(result, STATUS_INVALID, policy->line,
				TEXTS("policy ", policy->name, " is defined twice"), TEXTS("rename or delete one"));
	const struct policy *now = map_policy_by_name(trial->map, policy->name);
	fresh->shards += gets_first_shards(trial->map, policy) ? policy_shards(policy) : 0;
	if (now && policy_equal(now, policy))
		return true;
	if (now && policy_is_unplaced(trial->map, now->id))
		return judge_unplaced(trial, policy);
	const bool has_shards = !meta_policy_gets_no_shards(trial->map, policy);
	if (!has_shards && !policy_is_closed(trial->map, policy))
		return meta_refuse_abandoned(result, policy, policy->line);
	if (has_shards && !is_new_and_unplaced(trial, policy) && !meta_policy_stays_closed(trial->map, policy) &&
		!meta_policy_fits_beside_dead(trial->map, policy) &&
		(!meta_policy_placeable(trial->map, policy, result) || !judge_witnesses(trial, policy)))
		return false;
	if (now && !meta_policy_may_change(trial->map, change, policy, result))
		return false;
	fresh->policies += now == NULL;
	fresh->shards += now == NULL ? policy_shards(policy) : 0;
	*moving += now != NULL;
	return true;
}

static bool judge_policies(const struct trial *trial, uint32_t *moving)
{
	struct growth fresh = { 0 };
	const struct cluster_map *map = trial->map;
	if (!meta_policies_supported(map, trial->change, trial->result))
		return false;
	for (uint32_t i = 0; i < trial->change->policy_count; i++)
		if (!judge_policy(trial, i, &fresh, moving))
			return false;
	if (map->shard_count + fresh.shards > map_shard_limit(map))
		return meta_refuse(trial->result, STATUS_INVALID, 0,
			TEXTS("there would be ", meta_number(map->shard_count + fresh.shards).text,
				" shards, which exceeds the cluster's limit of ",
				meta_number(map_shard_limit(map)).text),
			TEXTS("merge small shards (`domctl shard merge`) or delete unused policies (`domctl policy "
			      "delete`)"));
	if (fresh.policies > map->policy_max - map->policy_count)
		return meta_refuse(trial->result, STATUS_INVALID, 0,
			TEXTS("there would be ", meta_number(map->policy_count + fresh.policies).text,
				" policies, which exceeds the cluster's limit"),
			TEXTS("share policies between prefixes, and delete unused ones with `domctl policy delete`"));
	return true;
}

/* --- bindings: marks --------------------------------------------------------------------------------------- */

uint32_t meta_binding_position(const struct cluster_map *map, const struct map_binding *wanted, bool *found)
{
	uint32_t first = 0;
	*found = false;
	for (uint32_t end = map->binding_count; first < end;) {
		uint32_t middle = first + (end - first) / 2;
		int order = map_binding_compare(&map->bindings[middle], wanted);
		*found |= order == 0;
		if (order < 0)
			first = middle + 1;
		else
			end = middle;
	}
	return first;
}

void meta_binding_remove(struct cluster_map *map, uint32_t at)
{
	assert(at < map->binding_count);
	map->binding_count--;
	memmove(&map->bindings[at], &map->bindings[at + 1], (map->binding_count - at) * sizeof(*map->bindings));
	memset(&map->bindings[map->binding_count], 0, sizeof(*map->bindings));
}

struct map_binding *meta_binding_around(const struct cluster_map *map, struct bytes prefix)
{
	const struct map_binding *binding =
		prefix.size == 0 ? NULL : map_binding_enclosing(map, bytes_of(prefix.data, prefix.size - 1));
	return binding ? &map->bindings[binding - map->bindings] : NULL;
}

/* That covers the prefix before the change; not one that the change brings. */
static const struct map_binding *cover_now(const struct cluster_map *map, struct bytes prefix)
{
	const struct map_binding *binding = meta_binding_around(map, prefix);
	while (binding && binding->policy == 0)
		binding = meta_binding_around(map, prefix_of(binding));
	return binding;
}

void meta_binding_describe(struct text *text, const struct map_binding *binding)
{
	if (binding->exact) {
		text_add(text, "the binding of an exact key");
		return;
	}
	char prefix[80];
	text_escape(prefix, sizeof(prefix), prefix_of(binding));
	text_add(text, "binding \"");
	text_add(text, prefix);
	text_add(text, "\"");
}

struct binding_name {
	char text[112];
};

static struct binding_name name_of(const struct map_binding *binding)
{
	struct binding_name name;
	struct text text;
	text_init(&text, name.text, sizeof(name.text));
	meta_binding_describe(&text, binding);
	return name;
}

static bool refuse_pending(const struct trial *trial, const struct map_binding *binding, uint32_t line)
{
	return meta_refuse(trial->result, STATUS_CONFLICT, line,
		TEXTS("operation ", meta_number(binding->pending_operation).text, " is still changing ",
			name_of(binding).text),
		TEXTS("wait until it is done: domctl operation wait"));
}

/* The binding is there. *mark: it is to change. */
static bool judge_existing(
	const struct trial *trial, const struct change_binding *from, const struct map_binding *binding, bool *mark)
{
	bool unset = trial->change->kind == CHANGE_BINDING_UNSET;
	*mark = false;
	if (is_marked(binding))
		return meta_refuse(trial->result, STATUS_INVALID, from->line,
			TEXTS(name_of(binding).text, " is set twice"), TEXTS("keep one of them"));
	if (binding->subject != SUBJECT_NONE) {
		*mark = unset || !meta_subject_unchanged(trial->map, from, binding);
		if (binding->pending_operation == 0)
			return true;
		const bool removing = map_binding_in_force(trial->map, binding);
		if (removing ? !unset : *mark)
			return refuse_pending(trial, binding, from->line);
		*mark = false;
		trial->result->id = binding->pending_operation;
		return true;
	}
	const struct policy *target = map_policy_by_name(trial->map, from->policy);
	if (binding->pending_operation != 0) {
		const struct map_operation *operation = map_operation_find(trial->map, binding->pending_operation);
		assert(operation);
		uint64_t comes =
			map_binding_in_force(trial->map, binding) ? operation->binding_policy : binding->policy;
		bool under_way = unset ? comes == 0 : target && target->id == comes;
		if (!under_way)
			return refuse_pending(trial, binding, from->line);
		trial->result->id = operation->id;
		return true;
	}
	*mark = unset || !target || target->id != binding->policy;
	return true;
}

static bool mark_binding(struct trial *trial, uint32_t at)
{
	struct cluster_map *map = trial->map;
	const struct change_binding *from = &trial->change->bindings[at];
	bool unset = trial->change->kind == CHANGE_BINDING_UNSET, found, mark = true;
	struct map_binding binding;
	memset(&binding, 0, sizeof(binding));
	if (from->prefix_size > BINDING_PREFIX_MAX)
		return meta_refuse(trial->result, STATUS_INVALID, from->line,
			TEXTS("the prefix is longer than 256 bytes"), TEXTS("bind a shorter one"));
	binding.exact = from->exact;
	binding.pending_operation = MARK | at;
	if (from->exact) {
		binding.hash = from->hash;
		if (map_feature(map, FEATURE_PREFIX_FILTER))
			binding.filter = from->filter;
	} else {
		binding.subject = from->subject;
		binding.prefix_size = from->prefix_size;
		memcpy(binding.prefix, from->prefix, from->prefix_size);
	}
	if (!unset && !policy_then_by_name(trial, from->policy))
		return meta_refuse(trial->result, STATUS_NOT_FOUND, from->line,
			TEXTS(name_of(&binding).text, " names policy ", from->policy, ", which does not exist"),
			TEXTS("define the policy in the same file, or apply it first"));
	uint32_t position = meta_binding_position(map, &binding, &found);
	if (found) {
		if (!judge_existing(trial, from, &map->bindings[position], &mark))
			return false;
		if (mark)
			map->bindings[position].pending_operation = MARK | at;
		return true;
	}
	if (unset)
		return meta_refuse(trial->result, STATUS_NOT_FOUND, from->line,
			TEXTS("there is no ", name_of(&binding).text), TEXTS("see `domctl binding list`"));
	const struct map_binding *cover = from->exact ? NULL : cover_now(map, prefix_of(&binding));
	if (cover && cover->pending_operation != 0 && !is_marked(cover))
		return refuse_pending(trial, cover, from->line);
	if (trial->added < map->binding_max - map->binding_count)
		map->bindings[map->binding_count + trial->added] = binding;
	trial->added++;
	return true;
}

/* One sort instead of an insertion each, which would take seconds for a large file. Also runs after a refusal
 * (`good` is false), so that unmark() finds the new bindings. */
static bool merge_added(struct trial *trial, bool good)
{
	struct cluster_map *map = trial->map;
	const uint32_t before = map->binding_count;
	const uint64_t total = (uint64_t)before + trial->added;
	map->binding_count = total < map->binding_max ? (uint32_t)total : map->binding_max;
	if (!good || trial->added == 0)
		return good;
	if (total > map->binding_max)
		return meta_refuse(trial->result, STATUS_INVALID, 0,
			TEXTS("there would be ", meta_number(total).text, " bindings (", meta_number(before).text,
				" existing), which exceeds the limit of ", meta_number(map->binding_max).text),
			TEXTS("use fewer, shorter prefixes, or remove unused ones with `domctl binding unset`"));
	map_sort_bindings(map);
	for (uint32_t i = 1; i < map->binding_count; i++) {
		const struct map_binding *a = &map->bindings[i - 1], *b = &map->bindings[i];
		if (map_binding_compare(a, b) == 0)
			return meta_refuse(trial->result, STATUS_INVALID,
				mark_of(trial, a->pending_operation > b->pending_operation ? a : b)->line,
				TEXTS(name_of(a).text, " is set twice"), TEXTS("keep one of them"));
	}
	return true;
}

static void unmark(struct cluster_map *map)
{
	uint32_t kept = 0, count = map->binding_count;
	for (uint32_t i = 0; i < count; i++) {
		struct map_binding *binding = &map->bindings[i];
		if (is_marked(binding) && binding->policy == 0 && binding->among_count == 0)
			continue;
		if (is_marked(binding))
			binding->pending_operation = 0;
		if (kept != i)
			map->bindings[kept] = *binding;
		kept++;
	}
	memset(&map->bindings[kept], 0, (count - kept) * sizeof(*map->bindings));
	map->binding_count = kept;
}

/* --- bindings: tighten only ---------------------------------------------------------------------------------- */

static uint32_t line_of(const struct trial *trial, const struct map_binding *a, const struct map_binding *b)
{
	if (is_marked(a) && mark_of(trial, a)->line != 0)
		return mark_of(trial, a)->line;
	return is_marked(b) ? mark_of(trial, b)->line : 0;
}

/* Every policy that the one may have, inside every policy that the other may have. */
static bool judge_pair(
	const struct trial *trial, const struct map_binding *inner, const struct map_binding *outer, bool marked)
{
	struct homes inside = homes_then(trial, inner), around = homes_then(trial, outer);
	for (unsigned i = 0; i < inside.count; i++) {
		for (unsigned j = 0; j < around.count; j++) {
			const struct policy *a = inside.at[i], *b = around.at[j];
			if (a == b || (!marked && !is_of_change(trial, a) && !is_of_change(trial, b)))
				continue; /* as it was */
			if (policy_tightens(a, b, trial->sites, trial->map->region_count, &trial->result->flaw))
				continue;
			/* The policy's line says where the rule is, unless only the binding is new. */
			uint32_t line = is_of_change(trial, a) ? a->line : line_of(trial, inner, outer);
			trial->result->flaw.line = 0;
			return meta_refuse_flaw(trial->result, STATUS_RESIDENCY_REFUSED, line);
		}
	}
	return true;
}

/* What is around an exact key only its owner knows, since its hash says nothing. It must at least fit somewhere. */
static bool judge_exact(const struct trial *trial, const struct map_binding *binding)
{
	if (trial->change->kind == CHANGE_BINDING_UNSET)
		return true;
	const struct policy *policy = policy_then_by_name(trial, mark_of(trial, binding)->policy);
	bool around = false;
	for (uint32_t i = trial->map->binding_count; i > 0; i--) {
		const struct map_binding *prefix = &trial->map->bindings[i - 1];
		if (prefix->exact)
			break;
		if (prefix->subject != SUBJECT_NONE)
			continue; /* An exact binding has no effect under it. */
		struct homes homes = homes_then(trial, prefix);
		bool fits = true;
		for (unsigned j = 0; j < homes.count; j++)
			fits &= policy == homes.at[j] || policy_tightens(policy, homes.at[j], trial->sites,
								 trial->map->region_count, &trial->result->flaw);
		if (fits)
			return true;
		around = true;
	}
	if (!around)
		return true; /* no prefix is bound: nothing is around it */
	return meta_refuse(trial->result, STATUS_RESIDENCY_REFUSED, mark_of(trial, binding)->line,
		TEXTS("policy ", policy->name,
			" loosens every policy bound to a prefix, including the one that encloses this exact key"),
		TEXTS("bind the key to a policy at least as strict as the enclosing one"));
}

static bool judge_tighten(struct trial *trial)
{
	const struct cluster_map *map = trial->map;
	assert(map->region_count <= MAP_REGIONS_MAX);
	for (uint32_t i = 0; i < map->region_count; i++)
		trial->sites[i] = map->regions[i].site;
	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *inner = &map->bindings[i];
		if (inner->exact) {
			if (is_marked(inner) && !judge_exact(trial, inner))
				return false;
			continue;
		}
		/* Outwards, past those that may not be there in the end, to the first that is. */
		bool marked = is_marked(inner);
		for (const struct map_binding *outer = meta_binding_around(map, prefix_of(inner)); outer;
			outer = meta_binding_around(map, prefix_of(outer))) {
			marked |= is_marked(outer);
			if (!judge_pair(trial, inner, outer, marked))
				return false;
			if (homes_then(trial, outer).sure)
				break;
		}
	}
	memset(&trial->result->flaw, 0, sizeof(trial->result->flaw));
	return true;
}

/* --- bindings: where keys may live now ---------------------------------------------------------------------------- */

struct fenced {
	unsigned count;
	uint64_t policies[FENCED_POLICIES_MAX];
	bool too_many;
};

static void fence(struct fenced *fenced, uint64_t policy)
{
	for (unsigned i = 0; i < fenced->count; i++)
		if (fenced->policies[i] == policy)
			return;
	fenced->too_many |= fenced->count == FENCED_POLICIES_MAX;
	if (fenced->count < FENCED_POLICIES_MAX)
		fenced->policies[fenced->count++] = policy;
}

static void add_prefix_policy(struct trial *trial, uint64_t policy)
{
	for (unsigned i = 0; i < trial->prefix_policy_count; i++)
		if (trial->prefix_policies[i] == policy)
			return;
	if (policy != 0 && trial->prefix_policy_count < FENCED_POLICIES_MAX + 2)
		trial->prefix_policies[trial->prefix_policy_count++] = policy;
}

static void find_prefix_policies(struct trial *trial)
{
	const struct cluster_map *map = trial->map;
	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];
		if (binding->exact || binding->policy == 0)
			continue;
		add_prefix_policy(trial, binding->policy);
		if (binding->pending_operation != 0 && !is_marked(binding))
			add_prefix_policy(trial, map_operation_find(map, binding->pending_operation)->binding_policy);
	}
}

/* Nobody but its owner knows which prefix is around an exact key, so it may live under any. */
static void fence_all_prefixes(const struct trial *trial, uint64_t target, struct fenced *fenced)
{
	for (unsigned i = 0; i < trial->prefix_policy_count; i++)
		if (trial->prefix_policies[i] != target)
			fence(fenced, trial->prefix_policies[i]);
}

/* The policies whose shards may hold keys that the marked binding takes elsewhere. Called for one after the other in
 * the order of the array, so that those around it are still marked. */
static struct fenced fenced_by(const struct trial *trial, const struct map_binding *binding)
{
	struct fenced fenced = { 0 };
	if (binding->subject != SUBJECT_NONE) {
		fenced.count = meta_subject_sources(trial->map, trial->change, binding, fenced.policies);
		return fenced;
	}
	bool unset = trial->change->kind == CHANGE_BINDING_UNSET;
	const struct policy *named = unset ? NULL : map_policy_by_name(trial->map, mark_of(trial, binding)->policy);
	uint64_t target = named ? named->id : 0; /* 0 too for one that the change brings: nothing lives there */
	const struct map_binding *cover = binding->exact ? NULL : cover_now(trial->map, prefix_of(binding));
	if (binding->policy != 0) {
		bool stays = unset && cover && cover->pending_operation == 0 && cover->policy == binding->policy;
		if (!stays)
			fence(&fenced, binding->policy);
	} else if (binding->exact) {
		fence_all_prefixes(trial, target, &fenced);
	} else if (cover && cover->policy != target) {
		fence(&fenced, cover->policy);
	}
	return fenced;
}

/* Those around the binding must still be marked. */
static struct batch_key batch_key_of(
	const struct trial *trial, const struct map_binding *binding, const struct fenced *fenced)
{
	struct batch_key key = { .depth = binding->exact ? BATCH_DEPTH_EXACT : 0,
		.target = policy_then_by_name(trial, mark_of(trial, binding)->policy),
		.source_count = fenced->count };
	memcpy(key.sources, fenced->policies, sizeof(key.sources));
	for (const struct map_binding *outer = meta_binding_around(trial->map, prefix_of(binding)); outer;
		outer = meta_binding_around(trial->map, prefix_of(outer)))
		key.depth += is_marked(outer);
	return key;
}

static bool judge_room(struct trial *trial, uint32_t moving)
{
	const struct cluster_map *map = trial->map;
	const bool may_batch = map_feature(map, FEATURE_BINDING_BATCHES) && trial->change->kind == CHANGE_APPLY;
	uint32_t needed = 0;
	for (uint32_t i = 0; i < map->binding_count; i++) {
		if (!is_marked(&map->bindings[i]))
			continue;
		struct fenced fenced = fenced_by(trial, &map->bindings[i]);
		if (fenced.too_many)
			return meta_refuse(trial->result, STATUS_INVALID, mark_of(trial, &map->bindings[i])->line,
				TEXTS("an exact key cannot be rebound while prefixes are bound to more than 8 policies "
				      "that could hold it"),
				TEXTS("bind a prefix instead"));
		if (map->bindings[i].subject != SUBJECT_NONE) {
			moving += fenced.count > 0;
			continue;
		}
		needed += fenced.count > 0;
		if (may_batch && fenced.count > 0) {
			const struct batch_key key = batch_key_of(trial, &map->bindings[i], &fenced);
			batches_add(trial->batches, &key, &map->bindings[i]);
		}
	}
	trial->batched = may_batch && needed > BATCH_THRESHOLD && batches_may_begin(trial->batches, map);
	needed = moving + (trial->batched ? trial->batches->count : needed);
	if (needed > meta_operations_free(map))
		return meta_refuse(trial->result, STATUS_CONFLICT, 0,
			TEXTS("the change would start ", meta_number(needed).text,
				" operations, and there is room for ", meta_number(meta_operations_free(map)).text),
			TEXTS("wait for running operations to finish, or change fewer bindings at a time",
				map_feature(map, FEATURE_BINDING_BATCHES)
					? ""
					: "; larger changes need `domctl cluster upgrade finalize`"));
	return true;
}

/* --- committing
 * ------------------------------------------------------------------------------------------------------- */

struct placement meta_shard_placement(
	const struct cluster_map *map, const struct policy *policy, const struct map_shard *current)
{
	struct placement placement;
	struct flaw flaw;
	if (placement_choose(map, policy, current, &placement, &flaw) ||
		meta_shard_fits_beside_dead(map, policy, current, &placement))
		return placement;
	/* The search is bounded, and what nodes carry steers it; without that it was seen to succeed. */
	bool placed = place_anywhere(map, policy, &placement, &flaw);
	assert(placed);
	return placement;
}

void meta_shard_birth(const struct cluster_map *map, const struct policy *policy, struct map_shard *shard)
{
	struct membership membership;
	bool formed = placement_membership(map, policy, shard->replicas, shard->replica_count, &membership);
	assert(formed);
	shard->birth_rule = membership.rule_new;
	for (unsigned i = 0; i < membership.count; i++)
		shard->birth_areas[i] = membership.at[i].areas;
}

static void shards_create(struct cluster_map *map, const struct change *change, const struct policy *policy)
{
	const uint32_t count = policy_shards(policy);
	const uint64_t width = UINT64_MAX / count + 1; /* Wraps to 0 for one shard. The last shard ends the ring. */
	uint32_t first = map->shard_count;
	while (first > 0 && map->shards[first - 1].policy > policy->id)
		first--;
	for (uint32_t i = 0; i < count; i++) {
		assert(map->shard_count < map->shard_max);
		struct placement placement = meta_policy_placement(map, change, policy, NULL);
		struct map_shard *shard = &map->shards[first + i];
		memmove(shard + 1, shard, (map->shard_count - first - i) * sizeof(*shard));
		memset(shard, 0, sizeof(*shard));
		shard->id = map->id_next++;
		shard->policy = policy->id;
		shard->hash_first = i * width;
		shard->hash_last = i + 1 == count ? UINT64_MAX : i * width + (width - 1);
		shard->range_epoch = map->epoch + 1;
		meta_shard_want(map, shard, &placement);
		memcpy(shard->replicas, shard->wanted, sizeof(shard->replicas));
		shard->replica_count = shard->member_count = shard->wanted_count;
		meta_shard_birth(map, policy, shard);
		assert(shard == map->shards || shard[-1].policy <= policy->id);
		map->shard_count++;
	}
}

/* What was asked of the policy's shards before does not hold any more: they go where it says now. */
static void operation_overtaken(struct cluster_map *map, uint64_t id, uint64_t by, uint64_t now_us)
{
	struct map_operation *operation = meta_operation(map, id);
	assert(operation);
	if (operation->state != OPERATION_RUNNING)
		return; /* with another of its shards */
	operation->state = OPERATION_FAILED;
	operation->ended_us = now_us;
	struct text text;
	text_init(&text, operation->text, sizeof(operation->text));
	text_add(&text, "superseded: the policy changed again, and operation ");
	text_add_u64(&text, by);
	text_add(&text, " took over these moves");
}

static void shards_move(struct trial *trial, const struct policy *policy, bool new_ack)
{
	struct cluster_map *map = trial->map;
	struct map_operation *operation = NULL;
	uint32_t count;
	struct map_shard *shards = meta_shards_of(map, policy->id, &count);
	for (uint32_t i = 0; i < count; i++) {
		struct placement placement = meta_policy_placement(map, trial->change, policy, &shards[i]);
		const uint64_t before = shards[i].operation;
		const bool differs = meta_shard_want(map, &shards[i], &placement);
		if (new_ack) { /* No earlier report or membership shows that the rule is in force. */
			shards[i].generation++;
			shards[i].wanted_epoch = map->epoch + 1;
		}
		if (before == 0 ? !differs && !new_ack : !operation_lists_shards(meta_operation(map, before)->kind))
			continue; /* it stays, or what it leaves it still leaves */
		if (!operation)
			operation = meta_operation_begin(map, OPERATION_POLICY, policy->id, 0, trial->change->now_us);
		if (before != 0)
			operation_overtaken(map, before, operation->id, trial->change->now_us);
		meta_operation_add_shard(operation, shards[i].id);
		shards[i].operation = operation->id;
	}
	if (!operation)
		return;
	struct text text;
	text_init(&text, operation->text, sizeof(operation->text));
	text_add_u64(&text, operation->steps);
	text_add(&text, operation->steps == 1 ? " shard of " : " shards of ");
	text_add(&text, policy->name);
	text_add(&text, new_ack ? " must adopt the changed policy" : " must move to satisfy the changed policy");
	if (trial->result->id == 0)
		trial->result->id = operation->id;
}

static void commit_policies(struct trial *trial)
{
	struct cluster_map *map = trial->map;
	uint64_t reserved_id = trial->change->reserved_id;
	uint64_t *id_next = reserved_id != 0 ? &reserved_id : &map->id_next;
	for (uint32_t i = 0; i < trial->change->policy_count; i++) {
		const struct policy *from = &trial->change->policies[i];
		const struct policy *now = map_policy_by_name(map, from->name);
		const bool unplaced = is_new_and_unplaced(trial, from), placed = gets_first_shards(map, from);
		if (now && policy_equal(now, from)) {
			if (placed)
				shards_create(map, trial->change, now);
			continue;
		}
		struct policy *policy = now ? &map->policies[now - map->policies] : &map->policies[map->policy_count++];
		uint64_t id = now ? now->id : (*id_next)++;
		const bool stays = meta_policy_stays_closed(map, from);
		const bool new_ack = now && !policy_same_ack(now, from) && map_feature(map, FEATURE_ACK_OPERATION);
		assert(map->policy_count <= map->policy_max);
		if (now)
			meta_history_keep(map, now, trial->change->now_us);
		const struct forgotten_versions forgotten = now ? now->forgotten : (struct forgotten_versions){ 0 };
		*policy = *from;
		policy->forgotten = forgotten;
		policy->id = id;
		policy->epoch = map->epoch + 1;
		policy->changed_us = trial->change->now_us;
		policy->line = 0;
		if (placed || (!now && !unplaced && !policy_lacks_owner(map, policy)))
			shards_create(map, trial->change, policy);
		else if (now && !stays)
			shards_move(trial, policy, new_ack);
	}
}

static void operation_describe(struct map_operation *operation, const struct map_binding *binding, const char *policy)
{
	struct text text;
	text_init(&text, operation->text, sizeof(operation->text));
	meta_binding_describe(&text, binding);
	text_add(&text, policy ? " is moving to policy " : " is being removed");
	if (policy)
		text_add(&text, policy);
	text_add(&text, ": ");
	text_add_u64(&text, operation->steps);
	text_add(&text, " shards are counting the affected keys");
}

static void commit_subject_binding(struct trial *trial, struct map_binding *binding, const struct fenced *fenced)
{
	struct cluster_map *map = trial->map;
	const bool unset = trial->change->kind == CHANGE_BINDING_UNSET;
	if (!unset)
		meta_subject_assign(map, mark_of(trial, binding), binding);
	binding->pending_operation = 0;
	if (fenced->count == 0)
		return;
	struct map_operation *operation =
		meta_operation_begin(map, OPERATION_BINDING, unset ? 0 : fenced->policies[0], 0, trial->change->now_us);
	binding->pending_operation = operation->id;
	operation->batch_size = trial->batched; /* A batch of one takes its turn among the others. */
	meta_rebind_begin(map, operation, binding, fenced->policies, fenced->count);
	if (trial->result->id == 0)
		trial->result->id = operation->id;
}

/* Returns the id of the operation that moves the binding's keys. `target` is NULL if the binding is removed. */
static uint64_t operation_for(const struct trial *trial, const struct map_binding *binding, const struct fenced *fenced,
	const struct policy *target)
{
	struct cluster_map *map = trial->map;
	if (trial->batched) {
		const struct batch_key key = batch_key_of(trial, binding, fenced);
		return batches_operation(trial->batches, &key);
	}
	struct map_operation *operation = meta_operation_begin(map, OPERATION_BINDING,
		fenced->count == 1 ? fenced->policies[0] : 0, target ? target->id : 0, trial->change->now_us);
	meta_rebind_begin(map, operation, binding, fenced->policies, fenced->count);
	if (!map_feature(map, FEATURE_ONLINE_MOVES))
		operation_describe(operation, binding, target ? target->name : NULL);
	return operation->id;
}

static void commit_binding(struct trial *trial, struct map_binding *binding, const struct fenced *fenced)
{
	struct cluster_map *map = trial->map;
	const struct change_binding *from = mark_of(trial, binding);
	bool unset = trial->change->kind == CHANGE_BINDING_UNSET;
	const struct policy *target = unset ? NULL : map_policy_by_name(map, from->policy);
	assert(unset || target);
	if (fenced->count == 0) {
		if (unset) {
			meta_binding_remove(map, (uint32_t)(binding - map->bindings));
			return;
		}
		binding->policy = target->id;
		binding->pending_operation = 0;
		return;
	}
	binding->pending_operation = operation_for(trial, binding, fenced, target);
	if (binding->policy == 0)
		binding->policy = target->id;
	if (trial->result->id == 0)
		trial->result->id = binding->pending_operation;
}

/* Innermost first: a subject binding may contain exact keys, but no other prefix. */
static void begin_batches(struct trial *trial)
{
	struct cluster_map *map = trial->map;
	batches_begin(trial->batches, BATCH_DEPTH_EXACT, map, trial->change->now_us);
	for (uint32_t i = 0; i < map->binding_count; i++) {
		if (!is_marked(&map->bindings[i]) || map->bindings[i].subject == SUBJECT_NONE)
			continue;
		const struct fenced fenced = fenced_by(trial, &map->bindings[i]);
		commit_subject_binding(trial, &map->bindings[i], &fenced);
	}
	for (unsigned depth = BATCH_DEPTH_EXACT; depth-- > 0;)
		batches_begin(trial->batches, depth, map, trial->change->now_us);
}

/* From the longest prefix to the shortest: what a binding takes keys from is around it, hence still marked. */
static void commit_bindings(struct trial *trial)
{
	if (trial->batched)
		begin_batches(trial);
	for (uint32_t i = 0; i < trial->map->binding_count; i++) {
		struct map_binding *binding = &trial->map->bindings[i];
		if (!is_marked(binding))
			continue;
		struct fenced fenced = fenced_by(trial, binding);
		assert(!fenced.too_many);
		uint32_t count = trial->map->binding_count;
		if (binding->subject != SUBJECT_NONE)
			commit_subject_binding(trial, binding, &fenced);
		else
			commit_binding(trial, binding, &fenced);
		if (trial->map->binding_count < count)
			break; /* the one that a change may unset is gone */
	}
}

/* Also for bindings that are otherwise unchanged: that is how one made at level 1 gets its filter. */
static void commit_filters(const struct trial *trial)
{
	struct cluster_map *map = trial->map;
	for (uint32_t i = 0; map_feature(map, FEATURE_PREFIX_FILTER) && i < trial->change->binding_count; i++) {
		const struct change_binding *from = &trial->change->bindings[i];
		const struct map_binding *binding = from->filter.present ? map_binding_by_hash(map, from->hash) : NULL;
		if (binding)
			map->bindings[binding - map->bindings].filter = from->filter;
	}
}

/* While keys move, every node must find the same of where each goes. */
static bool judge_moves(const struct trial *trial)
{
	for (uint32_t i = 0; i < trial->map->binding_count; i++) {
		const struct map_binding *binding = &trial->map->bindings[i];
		const struct map_operation *operation =
			is_marked(binding) ? meta_rebind_under_way(trial->map, binding) : NULL;
		if (operation)
			return meta_refuse(trial->result, STATUS_CONFLICT, mark_of(trial, binding)->line,
				TEXTS("operation ", meta_number(operation->id).text, " is moving keys that ",
					name_of(binding).text, " may cover"),
				TEXTS("wait until it is done: domctl operation wait"));
	}
	return true;
}

/* While hashes go from one shard to another, no key comes to the policy's shards, or leaves them. */
static bool judge_ranges(const struct trial *trial)
{
	for (uint32_t i = 0; i < trial->map->binding_count; i++) {
		const struct map_binding *binding = &trial->map->bindings[i];
		if (!is_marked(binding))
			continue;
		bool unset = trial->change->kind == CHANGE_BINDING_UNSET;
		const struct policy *to =
			unset ? NULL : map_policy_by_name(trial->map, mark_of(trial, binding)->policy);
		struct fenced fenced = fenced_by(trial, binding);
		const struct map_operation *operation = NULL;
		if (binding->subject != SUBJECT_NONE) /* It changes the hashes of keys, even if it fences nothing. */
			operation = meta_range_under_way(trial->map, 0);
		else if (fenced.count > 0 && (unset || to)) /* unset: to any policy */
			operation = meta_range_under_way(trial->map, unset ? 0 : to->id);
		for (unsigned j = 0; !operation && j < fenced.count; j++)
			operation = meta_range_under_way(trial->map, fenced.policies[j]);
		if (operation)
			return meta_refuse(trial->result, STATUS_CONFLICT, mark_of(trial, binding)->line,
				TEXTS("operation ", meta_number(operation->id).text,
					" is splitting or merging a shard that keys of ", name_of(binding).text,
					" may be in"),
				TEXTS("wait until it is done: domctl operation wait ", meta_number(operation->id).text,
					meta_autopilot_hint(trial->map, operation->id)));
	}
	return true;
}

/* The first policy without shards that the marked binding would take keys from or bring them to; NULL if none. */
static const struct policy *abandoned_end(const struct trial *trial, const struct map_binding *binding)
{
	const struct cluster_map *map = trial->map;
	struct fenced ends = fenced_by(trial, binding);
	const bool unset = trial->change->kind == CHANGE_BINDING_UNSET;
	const struct policy *named = unset ? NULL : policy_then_by_name(trial, mark_of(trial, binding)->policy);
	const struct map_binding *cover = unset && !binding->exact ? cover_now(map, prefix_of(binding)) : NULL;
	if (named && (ends.count > 0 || binding->subject != SUBJECT_NONE) && meta_policy_gets_no_shards(map, named))
		return named;
	const struct policy *existing = named ? map_policy_by_name(map, named->name) : NULL;
	if (named && ends.count > 0 &&
		(existing ? policy_is_unplaced(map, existing->id) : is_new_and_unplaced(trial, named)))
		return named;
	if (cover && ends.count > 0)
		fence(&ends, cover->policy);
	if (unset && binding->exact)
		fence_all_prefixes(trial, 0, &ends);
	for (unsigned i = 0; i < ends.count; i++) {
		const struct policy *policy = map_policy_find(map, ends.policies[i]);
		if (policy && policy_lacks_shards(map, policy))
			return policy;
	}
	return NULL;
}

static bool check_abandoned(const struct trial *trial)
{
	for (uint32_t i = 0; i < trial->map->binding_count; i++) {
		const struct map_binding *binding = &trial->map->bindings[i];
		const struct policy *abandoned = is_marked(binding) ? abandoned_end(trial, binding) : NULL;
		if (abandoned)
			return meta_refuse_shardless(
				trial->map, trial->result, abandoned, mark_of(trial, binding)->line);
	}
	return true;
}

/* Whether a restore has verified its backups, and is about to write. It creates their bindings at that point. */
static bool restore_is_creating_rules(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->restores->count; i++)
		if (restore_record_waits(map->restores, &map->restores->records[i]))
			return true;
	return false;
}

/* UF3. The first unfilled policy that the marked binding would take keys from or bring them to; NULL if none. A policy
 * may get the bindings that it had in the backups: from a restore, or as its first ones. */
static const struct policy *unfilled_end(const struct trial *trial, const struct map_binding *binding)
{
	const struct cluster_map *map = trial->map;
	const bool unset = trial->change->kind == CHANGE_BINDING_UNSET;
	const bool is_new = binding->policy == 0 && binding->among_count == 0;
	struct fenced ends = fenced_by(trial, binding);

	if (ends.count == 0 || (is_new && trial->change->kind == CHANGE_APPLY && restore_is_creating_rules(map)))
		return NULL;
	const struct policy *named = unset ? NULL : policy_then_by_name(trial, mark_of(trial, binding)->policy);
	const struct policy *existing = named ? map_policy_by_name(map, named->name) : NULL;
	const struct map_binding *cover = unset && !binding->exact ? cover_now(map, prefix_of(binding)) : NULL;

	if (named && binding->subject == SUBJECT_NONE && policy_is_unfilled(map, named->name) &&
		(!is_new || (existing && backup_need_of(map, existing->id) != BACKUP_NEED_NONE)))
		return named;
	if (cover)
		fence(&ends, cover->policy);
	if (unset && binding->exact)
		fence_all_prefixes(trial, 0, &ends);
	for (unsigned i = 0; i < ends.count; i++) {
		const struct policy *policy = map_policy_find(map, ends.policies[i]);

		if (policy && policy_is_unfilled(map, policy->name))
			return policy;
	}
	return NULL;
}

static bool change_binds(const struct change *change, const char *policy)
{
	for (const struct change_binding *at = change->bindings; at < change->bindings + change->binding_count; at++) {
		struct home_names homes = { 0 };

		if (strcmp(at->policy, policy) == 0)
			return true;
		if (at->subject != SUBJECT_NONE && !home_names_parse(at->among, &homes))
			continue;
		for (unsigned i = 0; i < homes.count; i++)
			if (strcmp(homes.at[i], policy) == 0)
				return true;
	}
	return false;
}

/* The name of an unfilled policy that has no binding even after the change, or NULL. Any unbound key may be in the
 * backups of such a policy. */
static const char *unfilled_without_binding(const struct trial *trial)
{
	const struct cluster_map *map = trial->map;

	for (uint32_t i = 0; i < map->inventory->policy_count; i++) {
		const char *name = map->inventory->policies[i].name;
		const struct policy *policy = map_policy_by_name(map, name);

		if (map->inventory->policies[i].unfilled && !change_binds(trial->change, name) &&
			(policy == NULL || backup_need_of(map, policy->id) == BACKUP_NEED_NONE))
			return name;
	}
	return NULL;
}

/* Whether the marked binding would make a policy serve keys that have no binding now. */
static bool serves_unbound_keys(const struct trial *trial, const struct map_binding *binding)
{
	const struct cluster_map *map = trial->map;

	if (binding->policy != 0 || binding->among_count != 0 ||
		(trial->change->kind == CHANGE_APPLY && restore_is_creating_rules(map)))
		return false;
	return (binding->exact || cover_now(map, prefix_of(binding)) == NULL) &&
	       (binding->subject != SUBJECT_NONE || !policy_is_unfilled(map, mark_of(trial, binding)->policy));
}

/* It must stay the last check: try_missing() in tools/restore/rules.c takes its refusal to mean that the rules fit. */
static bool check_unfilled(const struct trial *trial)
{
	if (!map_has_unfilled_policy(trial->map))
		return true;
	const char *without_binding = unfilled_without_binding(trial);

	for (uint32_t i = 0; i < trial->map->binding_count; i++) {
		const struct map_binding *binding = &trial->map->bindings[i];

		if (!is_marked(binding))
			continue;
		const struct policy *end = unfilled_end(trial, binding);
		const char *unfilled = end ? end->name : serves_unbound_keys(trial, binding) ? without_binding : NULL;

		if (unfilled)
			return meta_refuse(trial->result, STATUS_CONFLICT, mark_of(trial, binding)->line,
				TEXTS("policy ", unfilled, UNFILLED_BINDING_TEXT, name_of(binding).text),
				TEXTS(unfilled_fix(trial->map)));
	}
	return true;
}

static bool judge_counts(const struct change *change, struct meta_result *result)
{
	bool one = change->kind == CHANGE_BINDING_SET || change->kind == CHANGE_BINDING_UNSET;
	if (one && (change->binding_count != 1 || change->policy_count != 0))
		return meta_refuse(result, STATUS_INVALID, 0, TEXTS("the change must contain exactly one binding"),
			TEXTS("send one at a time, or apply a file"));
	return true;
}

static bool apply_rules(struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	struct batches batches = { 0 };
	struct trial trial = { .map = map, .change = change, .result = result, .batches = &batches };
	uint32_t moving = 0;
	if (!meta_feeds_check_unset(map, change, result) || !judge_counts(change, result) ||
		!judge_policies(&trial, &moving))
		return false;
	if (!meta_subjects_validate(map, change, result))
		return false;
	if (!meta_size_check_rules(map, change, result) || !meta_feeds_check_bindings(map, change, result))
		return false;
	bool good = true;
	for (uint32_t i = 0; good && i < change->binding_count; i++)
		good = mark_binding(&trial, i);
	good = merge_added(&trial, good);
	find_prefix_policies(&trial);
	good = good && judge_moves(&trial) && judge_ranges(&trial) && judge_tighten(&trial) &&
	       judge_room(&trial, moving);
	good = good && check_abandoned(&trial) && check_unfilled(&trial);
	if (!good || change->dry_run) {
		unmark(map);
		return good;
	}
	/* A target that is new in this change has an id from here on, and still holds no key. */
	commit_policies(&trial);
	commit_bindings(&trial);
	commit_filters(&trial);
	return true;
}

static bool apply_rules_change(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	(void)changed;
	struct map_loads loads;
	if (change->policy_count > 0) {
		map_loads_count(map, &loads);
		map->loads = &loads;
	}
	const bool taken = apply_rules(map, change, result);
	map->loads = NULL;
	return taken;
}

void meta_binding_settle(struct cluster_map *map, const struct map_operation *operation, bool failed)
{
	uint32_t kept = 0, settled = 0;
	for (uint32_t i = 0; i < map->binding_count; i++) {
		struct map_binding *binding = &map->bindings[i];
		if (binding->pending_operation == operation->id) {
			bool old = operation->policy == binding->policy;
			bool stays = old ? failed || operation->binding_policy != 0 : !failed;
			binding->pending_operation = 0;
			settled++;
			if (!stays)
				continue;
			if (old && !failed)
				binding->policy = operation->binding_policy;
		}
		if (kept != i)
			map->bindings[kept] = *binding;
		kept++;
	}
	memset(&map->bindings[kept], 0, (map->binding_count - kept) * sizeof(*map->bindings));
	map->binding_count = kept;
	assert(settled > 0); /* a running operation has its binding */
}

META_HANDLER(CHANGE_APPLY, apply_rules_change, .prepare = meta_prepare_policies);
META_HANDLER(CHANGE_BINDING_SET, apply_rules_change);
META_HANDLER(CHANGE_BINDING_UNSET, apply_rules_change);
