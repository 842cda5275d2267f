/* Lookups in the map's backup state, and the rule for which targets a policy may use. See backup.h. */
#include "policy/map/backup.h"

#include <string.h>

#include "policy/map/reach.h"
#include "policy/map/map.h"

bool backup_identity_is_known(const uint8_t identity[BACKUP_IDENTITY_SIZE])
{
	static const uint8_t unknown[BACKUP_IDENTITY_SIZE];

	return memcmp(identity, unknown, sizeof(unknown)) != 0;
}

const struct backup_target *backup_target_find(const struct backup_state *state, uint64_t id)
{
	for (uint32_t i = 0; i < state->target_count; i++) {
		if (state->targets[i].id == id)
			return &state->targets[i];
	}
	return NULL;
}

const struct backup_target *backup_target_by_name(const struct backup_state *state, const char *name)
{
	for (uint32_t i = 0; i < state->target_count; i++) {
		if (strcmp(state->targets[i].name, name) == 0)
			return &state->targets[i];
	}
	return NULL;
}

const struct backup_stream *backup_streams_of(const struct backup_state *state, uint64_t policy, uint32_t *count)
{
	uint32_t low = 0, high = state->stream_count;

	while (low < high) {
		const uint32_t middle = low + (high - low) / 2;

		if (state->streams[middle].policy < policy)
			low = middle + 1;
		else
			high = middle;
	}
	while (high < state->stream_count && state->streams[high].policy == policy)
		high++;
	*count = high - low;
	return state->streams + low;
}

const struct backup_stream *backup_stream_find(const struct backup_state *state, uint64_t policy, uint64_t target)
{
	uint32_t count;
	const struct backup_stream *streams = backup_streams_of(state, policy, &count);

	for (uint32_t i = 0; i < count; i++) {
		if (streams[i].target == target)
			return &streams[i];
	}
	return NULL;
}

const struct backup_result *backup_result_find(const struct backup_state *state, uint64_t id)
{
	for (uint32_t i = 0; i < state->result_count; i++) {
		if (state->results[i].id == id)
			return &state->results[i];
	}
	return NULL;
}

uint32_t backup_targets_to_commit(const struct backup_state *state)
{
	uint32_t targets = 0;

	for (uint32_t i = 0; i < state->stream_count; i++) {
		if (state->streams[i].role != BACKUP_ROLE_NONE)
			targets |= 1U << (backup_target_find(state, state->streams[i].target) - state->targets);
	}
	return targets & ~state->run.committed;
}

bool backup_target_has_gap(const struct backup_state *state, uint64_t target)
{
	for (uint32_t i = 0; i < state->stream_count; i++) {
		if (state->streams[i].target == target && state->streams[i].id != 0 && state->streams[i].gap)
			return true;
	}
	return false;
}

bool backup_target_is_blank(const struct backup_state *state, const struct backup_target *target)
{
	static const uint8_t no_history[sizeof(target->history)];

	for (uint32_t i = 0; i < state->stream_count; i++)
		if (state->streams[i].target == target->id)
			return false;
	return target->lost_after_epoch == 0 && memcmp(target->history, no_history, sizeof(no_history)) == 0;
}

bool backup_gap_is_news(const struct backup_state *state, const struct backup_stream *stream, uint64_t base)
{
	return stream->base != 0 && !stream->gap && base >= stream->base &&
	       (stream->role == BACKUP_ROLE_NONE || state->run.stage != BACKUP_COMMIT);
}

/* Whether a never_in selector that does not match `place` itself could match something inside it. */
static bool may_match_inside(const struct selector *selector, const struct place *place, bool tags_known)
{
	struct place forbidden;

	if (selector->kind == SELECTOR_TAG)
		return !tags_known;
	return !place_parse(selector->text, &forbidden, NULL) || place_within(&forbidden, place->text);
}

bool backup_site_complies(const struct policy *policy, const struct site *site, bool tags_known)
{
	for (unsigned i = 0; i < policy->never_in.count; i++) {
		if (may_match_inside(&policy->never_in.at[i], &site->place, tags_known))
			return false;
	}
	return policy_may_store(policy, site);
}

bool backup_place_complies(const struct cluster_map *map, const struct policy *policy, const struct place *place)
{
	struct site site;
	const bool tags_known = map_site(map, place, &site);

	if (!tags_known)
		site = (struct site){ .place = *place };
	return backup_site_complies(policy, &site, tags_known);
}

bool backup_target_takes(const struct cluster_map *map, const struct policy *policy, const struct backup_target *target)
{
	return !target->read_only && backup_place_complies(map, policy, &target->place) &&
	       !policy_lacks_shards(map, policy);
}

bool backup_target_complies(const struct cluster_map *map, uint64_t policy, uint64_t target)
{
	const struct policy *rules = map_policy_find(map, policy);
	const struct backup_target *found = backup_target_find(&map->backup, target);

	return rules != NULL && found != NULL && backup_target_takes(map, rules, found);
}

bool backup_target_may_hold(const struct cluster_map *map, uint64_t policy, uint64_t target)
{
	const struct backup_target *found = backup_target_find(&map->backup, target);

	return found != NULL &&
	       (backup_history_has(found, policy) || backup_stream_find(&map->backup, policy, target) != NULL ||
		       backup_target_complies(map, policy, target));
}

bool backup_target_may_hold_subjects(const struct cluster_map *map, const struct map_binding *binding, uint64_t target)
{
	for (unsigned i = 0; i < binding->among_count; i++) {
		if (backup_target_may_hold(map, binding->among[i], target))
			return true;
	}
	return backup_target_may_hold(map, binding->directory, target);
}

void backup_state_clear(struct backup_state *state)
{
	state->target_count = state->stream_count = state->result_count = 0;
	state->rules_digest = state->rules_epoch = state->rules_us = 0;
	state->run = (struct backup_run){ 0 };
}
