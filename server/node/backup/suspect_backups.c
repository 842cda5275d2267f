/* See suspect_backups.h. A backup holds what was captured between the start of its base and its own end, so it is
 * suspect if the copy captured in that time, after its last clean check. The map has only the latest results, and does
 * not say which policies or bases they had. Whatever it leaves open counts as suspect. */
#include "server/node/backup/suspect_backups.h"

#include <time.h>

#include "base/time_units.h"
#include "policy/map/inventory.h"

static const uint64_t SKEW_US = SECOND_US; /* A node whose clock is further off uses the majority's time. */

struct window {
	uint64_t from_us, to_us;
};

struct inquiry {
	const struct cluster_map *map;
	const struct backup_state *state;
	const struct policy *policy; /* NULL for meta. */
	const struct backup_stream *streams;
	uint32_t stream_count;
	bool streams_complete; /* No other target can have backups of the policy. */
	struct window windows[2];
	unsigned window_count;
	uint64_t ids[BACKUP_RESULTS_MAX + 1]; /* The suspect backups, oldest first. */
	unsigned id_count;
};

static void add_window(struct inquiry *inquiry, uint64_t clean_us, uint64_t from_us, uint64_t to_us)
{
	if (to_us == 0 || to_us < clean_us)
		return;
	from_us = from_us > clean_us ? from_us : clean_us;
	inquiry->windows[inquiry->window_count++] =
		(struct window){ from_us > SKEW_US ? from_us - SKEW_US : 0, to_us + SKEW_US };
}

static bool forgot_results(const struct backup_state *state)
{
	return state->result_count == BACKUP_RESULTS_MAX;
}

/* At the earliest. */
static uint64_t first_start_us(const struct backup_state *state)
{
	if (forgot_results(state))
		return 0;
	return state->result_count > 0 ? state->results[0].started_us : state->run.started_us;
}

static uint64_t start_us(const struct backup_state *state, uint64_t id)
{
	const struct backup_result *result = backup_result_find(state, id);

	return result != NULL ? result->started_us : first_start_us(state);
}

/* The earliest time at which the base of an incremental backup may have started. */
static uint64_t base_start_us(const struct inquiry *inquiry, uint64_t id)
{
	uint64_t earliest_us = UINT64_MAX;

	if (!inquiry->streams_complete)
		return first_start_us(inquiry->state);
	for (uint32_t i = 0; i < inquiry->stream_count; i++) {
		const uint64_t base = inquiry->streams[i].base;
		const uint64_t at_us =
			base != 0 && base <= id ? start_us(inquiry->state, base) : first_start_us(inquiry->state);

		earliest_us = at_us < earliest_us ? at_us : earliest_us;
	}
	return earliest_us;
}

static bool overlaps(const struct inquiry *inquiry, uint64_t from_us, uint64_t to_us)
{
	for (unsigned i = 0; i < inquiry->window_count; i++) {
		if (from_us <= inquiry->windows[i].to_us && to_us >= inquiry->windows[i].from_us)
			return true;
	}
	return false;
}

/* A backup that failed after its cut may have a manifest. */
static bool may_hold_policy(const struct inquiry *inquiry, const struct backup_result *result)
{
	bool found = !inquiry->streams_complete;

	for (uint32_t i = 0; i < inquiry->stream_count; i++)
		found |= result->outcome != BACKUP_COMPLETE || result->id <= inquiry->streams[i].last;
	return found && result->cut != 0;
}

static bool result_is_suspect(const struct inquiry *inquiry, const struct backup_result *result)
{
	const uint64_t cut_us = backup_cut_us(result->cut);

	return may_hold_policy(inquiry, result) &&
	       overlaps(inquiry,
		       result->full_policies == result->policies ? result->started_us
								 : base_start_us(inquiry, result->id),
		       result->ended_us > cut_us ? result->ended_us : cut_us);
}

/* Whether the stream's running or next backup would hold something suspect. */
static bool stream_is_suspect(const struct inquiry *inquiry, const struct backup_stream *stream)
{
	if (stream->role == BACKUP_ROLE_FULL)
		return overlaps(inquiry, inquiry->state->run.started_us, UINT64_MAX);
	return stream->id != 0 && overlaps(inquiry, start_us(inquiry->state, stream->base), UINT64_MAX);
}

/* Returns how many of the policy's streams need a full backup. */
static unsigned find_suspects(struct inquiry *inquiry)
{
	const struct backup_state *state = inquiry->state;
	bool running = inquiry->policy == NULL && state->run.id != 0;
	unsigned streams = 0;

	for (uint32_t i = 0; i < state->result_count; i++) {
		if (result_is_suspect(inquiry, &state->results[i]))
			inquiry->ids[inquiry->id_count++] = state->results[i].id;
	}
	for (uint32_t i = 0; i < inquiry->stream_count; i++) {
		if (!stream_is_suspect(inquiry, &inquiry->streams[i]))
			continue;
		streams++;
		running |= inquiry->streams[i].role != BACKUP_ROLE_NONE;
	}
	if (running)
		inquiry->ids[inquiry->id_count++] = state->run.id;
	return streams;
}

static bool forgot_suspects(const struct inquiry *inquiry)
{
	return forgot_results(inquiry->state) && (inquiry->stream_count > 0 || !inquiry->streams_complete) &&
	       overlaps(inquiry, 0, inquiry->state->results[0].started_us);
}

/* --- the text --- */

static void add_id(struct text *text, const struct inquiry *inquiry, unsigned at)
{
	char cluster[9];

	hex_encode(cluster, sizeof(cluster), bytes_of(inquiry->map->cluster, sizeof(cluster) / 2));
	text_add(text, cluster);
	text_add(text, "-");
	text_add_u64(text, inquiry->ids[at]);
}

static void add_since(struct text *text, const struct inquiry *inquiry)
{
	const time_t seconds = (time_t)(inquiry->windows[0].from_us / SECOND_US);
	char since[40];
	struct tm utc;

	if (seconds != 0 && gmtime_r(&seconds, &utc) != NULL &&
		strftime(since, sizeof(since), " since %Y-%m-%dT%H:%M:%SZ", &utc) != 0)
		text_add(text, since);
}

static void add_backups(struct text *text, const struct inquiry *inquiry, bool as_range)
{
	text_add(text, "suspect backups of ");
	text_add(text, inquiry->policy != NULL ? "policy " : "the cluster");
	text_add(text, inquiry->policy != NULL ? inquiry->policy->name : "");
	text_add(text, ": ");
	for (unsigned i = 0; i < inquiry->id_count; i++) {
		if (as_range && i > 0 && i + 1 < inquiry->id_count)
			continue;
		text_add(text, i == 0 ? "" : as_range ? " to " : ", ");
		add_id(text, inquiry, i);
	}
	if (!forgot_suspects(inquiry)) {
		text_add(text, inquiry->id_count == 0 ? "none" : "");
		return;
	}
	text_add(text, inquiry->id_count == 0 ? "all before the latest 8" : ", and all before the latest 8");
	add_since(text, inquiry);
}
static_assert(BACKUP_RESULTS_MAX == 8, "add_backups() names the number");

static void add_fix(struct text *text, const struct inquiry *inquiry)
{
	text_add(text, "; changes archived");
	if (!forgot_suspects(inquiry))
		add_since(text, inquiry);
	text_add(text, " and later backups are suspect until `domctl backup create --full --policy ");
	text_add(text, inquiry->policy->name);
	text_add(text, inquiry->stream_count > 1 ? "` for each target" : "`");
}

void suspect_backups_describe(const struct cluster_map *map, const struct suspect_copy *copy, struct text *text)
{
	struct inquiry inquiry = { .map = map, .state = &map->backup, .policy = map_policy_find(map, copy->policy) };

	if (inquiry.policy != NULL) {
		inquiry.streams = backup_streams_of(&map->backup, copy->policy, &inquiry.stream_count);
		inquiry.streams_complete = map->inventory->removed.count == 0;
	}
	add_window(&inquiry, copy->clean_us, 0, copy->captured.earlier_us);
	add_window(&inquiry, copy->clean_us, copy->captured.from_us, copy->captured.to_us);
	const unsigned suspect_streams = find_suspects(&inquiry);

	for (int as_range = 0; as_range < 2 && (as_range == 0 || text_full(text)); as_range++) {
		text_init(text, text->data, text->capacity);
		add_backups(text, &inquiry, as_range != 0);
		if (suspect_streams > 0)
			add_fix(text, &inquiry);
	}
}
