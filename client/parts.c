/* client/parts.c: the shards that may hold keys with a prefix, each asked for itself: what scans and watches have in
 * common. A plan is made with one map: a part per shard of each policy whose keys may have the prefix. All of those
 * policies must let us read, or nothing is asked: a refusal names the policy. */
#include <stdlib.h>

#include "base/array.h"
#include "base/text.h"
#include "client/client_internal.h"
#include "policy/map/awaited.h"
#include "policy/map/reach.h"

enum {
	POLICIES_MAX = 32,
	PAGE_SIZE_FIRST = 4 << 10,
	PAGE_SIZE_MAX = 64 << 10, /* unless one row is larger */
};

/* --- rows --------------------------------------------------------------------------------------------------- */

void rows_free(struct page *pages)
{
	for (struct page *page; (page = pages);) {
		pages = page->next;
		free(page);
	}
}

bool part_copy(struct part *part, struct bytes bytes, struct bytes *out)
{
	struct page *page = part->pages;
	if (!page || page->size - page->used < bytes.size) {
		size_t size = !page ? PAGE_SIZE_FIRST : page->size < PAGE_SIZE_MAX / 2 ? 2 * page->size : PAGE_SIZE_MAX;
		size = bytes.size > size ? bytes.size : size;
		page = malloc(sizeof(*page) + size);
		if (!page)
			return false;
		*page = (struct page){ .next = part->pages, .size = size };
		part->pages = page;
	}
	if (bytes.size > 0)
		memcpy(page->data + page->used, bytes.data, bytes.size);
	*out = bytes_of(page->data + page->used, bytes.size);
	page->used += bytes.size;
	return true;
}

bool part_keep(struct part *part, const struct reply_row *row)
{
	if (!ARRAY_RESERVE(part->rows, part->row_capacity, part->row_count, 1))
		return false;
	struct call_row *at = &part->rows[part->row_count];
	at->version = row->version;
	at->expires_us = row->expires_us;
	at->large = row->large;
	if (!part_copy(part, row->key, &at->key) || !part_copy(part, row->value, &at->value))
		return false;
	part->row_count++;
	part->size += row->key.size + row->value.size;
	return true;
}

/* --- parts -------------------------------------------------------------------------------------------------- */

void parts_stop(struct parts *parts)
{
	for (uint32_t i = 0; i < parts->count; i++)
		run_abandon(&parts->at[i].run);
}

void parts_drop(struct parts *parts)
{
	for (uint32_t i = 0; i < parts->count; i++) {
		free(parts->at[i].rows);
		rows_free(parts->at[i].pages);
	}
	free(parts->at);
	parts->at = NULL;
	parts->count = parts->running = 0;
}

void parts_free(struct parts *parts)
{
	if (!parts)
		return;
	parts_drop(parts);
	free(parts);
}

void parts_fail(struct dom_call *call, const struct part *part, enum status status, const char *text)
{
	struct parts *parts = call->parts;
	const struct policy *policy = part ? map_policy_find(router_map(call->client->router), part->policy) : NULL;
	struct text why;
	if (parts->failed != STATUS_OK)
		return;
	parts->failed = status;
	text_init(&why, parts->why, sizeof(parts->why));
	if (policy) {
		text_add(&why, "policy ");
		text_add(&why, policy->name);
		text_add(&why, ": ");
	}
	text_add(&why, text && *text ? text : status_text(status));
}

void part_start(struct dom_call *call, struct part *part, const struct operation_spec *given)
{
	struct operation_spec spec = *given;
	spec.key = call->key;
	spec.policy = part->of_subject ? 0 : part->policy;
	const char *guard = call->only_home[0] != '\0' ? call->only_home : call->policy;
	spec.guard = part->of_subject && guard[0] != '\0' ? guard : NULL;
	spec.written_for = call->written_for;
	spec.shard = part->shard;
	spec.map_epoch = call->parts->map_epoch;
	part->running = true;
	call->parts->running++;
	run_start(&part->run, &spec, client_now());
}

void part_ended(struct dom_call *call, struct part *part)
{
	assert(part->running);
	assert(call->parts->running > 0);
	run_abandon(&part->run);
	if (part->of_subject)
		part->policy = part->run.operation.target.policy;
	part->running = false;
	call->parts->running--;
}

/* --- the plan ------------------------------------------------------------------------------------------------- */

static enum status may_read(const struct dom_call *call, uint64_t policy, char why[ROUTER_WHY_MAX])
{
	const struct router *router = call->client->router;
	const enum status status = router_may_access(router, policy, false, why);
	return status == STATUS_OK && call->written_for ? router_may_read_for(router, policy, call->written_for, why)
							: status;
}

/* Every policy must let us read. */
static void judge(struct dom_call *call, const uint64_t policies[], unsigned count)
{
	struct parts *parts = call->parts;
	struct router *router = call->client->router;
	for (unsigned i = 0; i < count; i++) {
		const struct policy *policy = map_policy_find(router_map(router), policies[i]);
		if (policy && call->policy[0] != '\0' && strcmp(call->policy, policy->name) != 0) {
			parts_fail(call, NULL, STATUS_POLICY_MISMATCH, "keys with this prefix may be bound to policy ");
			struct text why = { parts->why, strlen(parts->why), sizeof(parts->why) };
			text_add(&why, policy->name);
			return;
		}
		char why[ROUTER_WHY_MAX];
		const enum status status = may_read(call, policies[i], why);
		if (status != STATUS_OK) {
			parts_fail(call, NULL, status, why);
			return;
		}
	}
}

bool parts_is_home(const struct cluster_map *map, struct bytes prefix, uint64_t policy)
{
	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];
		const struct bytes own = bytes_of(binding->prefix, binding->prefix_size);
		if (binding->subject != SUBJECT_NONE && subject_may_live_in(binding, policy) &&
			(bytes_starts_with(own, prefix) || bytes_starts_with(prefix, own)))
			return true;
	}
	return false;
}

/* All keys with a prefix that contains a whole {tag} are in one shard of a policy, unless they are placed by subject.
 * Watches keep a position in every shard, and erasures look everywhere. */
static const struct map_shard *shards_to_ask(const struct dom_call *call, uint64_t policy, uint32_t *count)
{
	const struct cluster_map *map = router_map(call->client->router);
	const struct bytes tag = hash_tag(call->key);
	if (call->operation != OPERATION_SCAN || call->erases || tag.size == call->key.size ||
		parts_is_home(map, call->key, policy))
		return map_shards_of(map, policy, count);
	const struct map_shard *shard = router_shard_at(map, policy, hash64(tag));
	*count = shard != NULL;
	return shard;
}

static uint32_t count_shards(const struct dom_call *call, const uint64_t policies[], unsigned count)
{
	uint32_t shards = 0;
	for (unsigned i = 0; i < count; i++) {
		uint32_t total;
		const struct map_shard *first = shards_to_ask(call, policies[i], &total);
		for (uint32_t j = 0; j < total; j++)
			shards += !map_shard_empty(&first[j]);
	}
	return shards;
}

static void fill(struct dom_call *call, const uint64_t policies[], unsigned count)
{
	struct parts *parts = call->parts;
	uint32_t at = 0;
	for (unsigned i = 0; i < count; i++) {
		uint32_t total;
		const struct map_shard *first = shards_to_ask(call, policies[i], &total);
		for (uint32_t j = 0; j < total && !map_shard_empty(&first[j]); j++) { /* Empty shards come last. */
			struct part *part = &parts->at[at++];
			run_init(&part->run, call);
			part->run.part = part;
			part->policy = policies[i];
			part->shard = first[j].id;
		}
	}
	assert(at == parts->count);
}

/* The operation finds the subject's home, and checks the rules there. */
bool parts_plan_subject(struct dom_call *call)
{
	struct parts *parts = call->parts;
	parts->at = calloc(1, sizeof(*parts->at));
	if (!parts->at) {
		parts_fail(call, NULL, STATUS_NO_MEMORY, "");
		return false;
	}
	parts->count = 1;
	run_init(&parts->at->run, call);
	parts->at->run.part = parts->at;
	parts->at->of_subject = true;
	return true;
}

/* Removes the policies that we may not read. If that is all of them, the first stays, so that judge() refuses it. */
static unsigned keep_readable(const struct dom_call *call, uint64_t policies[], unsigned count)
{
	char why[ROUTER_WHY_MAX];
	unsigned kept = 0;
	for (unsigned i = 0; i < count; i++)
		if (may_read(call, policies[i], why) == STATUS_OK)
			policies[kept++] = policies[i];
	return kept == 0 && count > 0 ? 1 : kept;
}

/* Leaves only the call's home, in policies[0]. False: the plan has failed. */
static bool keep_home(struct dom_call *call, uint64_t policies[], unsigned *count)
{
	for (unsigned i = 0; i < *count; i++) {
		const struct policy *policy = map_policy_find(router_map(call->client->router), policies[i]);
		if (policy && strcmp(policy->name, call->only_home) == 0) {
			policies[0] = policies[i];
			*count = 1;
			judge(call, policies, 1);
			return call->parts->failed == STATUS_OK;
		}
	}
	parts_fail(call, NULL, STATUS_INVALID,
		"the home is not a policy that stores keys with this prefix; see `domctl binding list`");
	return false;
}

/* The keys of such a policy are only in backups, so a listing without them would be wrong. An erasure's purge has meta
 * hold its record instead. */
static void check_placed(struct dom_call *call, const uint64_t policies[], unsigned count)
{
	const struct cluster_map *map = router_map(call->client->router);
	char why[ROUTER_WHY_MAX];
	struct router_target target;
	for (unsigned i = 0; i < count && !call->erases && call->parts->failed == STATUS_OK; i++) {
		if (policy_awaits_nodes(map, policies[i]))
			parts_fail(call, NULL, router_locate(call->client->router, policies[i], 0, &target, why), why);
		else if (policy_is_wholly_awaited(map, policies[i]))
			parts_fail(call, NULL, STATUS_QUORUM_UNAVAILABLE,
				awaited_home_explain(
					map_policy_find(map, policies[i])->name, "keys", why, sizeof(why)));
	}
}

bool parts_plan(struct dom_call *call)
{
	struct parts *parts = call->parts;
	const struct cluster_map *map = router_map(call->client->router);
	const unsigned policies_max = call->skips_unreadable ? MAP_POLICIES_MAX : POLICIES_MAX;
	uint64_t policies[MAP_POLICIES_MAX];
	unsigned count = map_policies_under(map, call->key, policies, MAP_POLICIES_MAX);
	if (call->skips_unreadable && count <= policies_max)
		count = keep_readable(call, policies, count);
	assert(parts->count == 0);
	parts->failed = STATUS_OK;
	parts->map_epoch = map->epoch;
	if (call->only_home[0] != '\0' && !keep_home(call, policies, &count))
		return false;
	if (subject_of_prefix(map, call->key, &(struct subject){ 0 }))
		return parts_plan_subject(call);
	if (count > policies_max)
		parts_fail(call, NULL, STATUS_INVALID, "the prefix spans more than 32 policies; use a longer prefix");
	else if (count == 0)
		parts_fail(call, NULL, STATUS_RESIDENCY_REFUSED, "no binding covers any key with this prefix");
	else
		judge(call, policies, count);
	check_placed(call, policies, count);
	uint32_t shards = parts->failed == STATUS_OK ? count_shards(call, policies, count) : 0;
	if (parts->failed == STATUS_OK) {
		parts->at = calloc(shards == 0 ? 1 : shards, sizeof(*parts->at));
		if (!parts->at)
			parts_fail(call, NULL, STATUS_NO_MEMORY, "");
	}
	if (parts->failed != STATUS_OK)
		return false;
	parts->count = shards;
	fill(call, policies, count);
	return true;
}
