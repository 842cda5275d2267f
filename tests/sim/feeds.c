/* See feeds.h. */
#include "tests/sim/feeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "tests/sim/feed_app.h"
#include "tests/sim/feed_rows.h"

enum { APPS_MAX = 8, TICK_MS = 100, DELETE_EVERY_TICKS = 5, PAUSE_MS_MAX = 6000, RUNS_JUDGED = 40 };

bool feeds_everywhere;

static struct {
	struct feed_app *apps[APPS_MAX];
	unsigned count;
	const char *prefix; /* NULL unless the feeds are random. */
	unsigned wanted;    /* Random feeds that have yet to start. */
	uint64_t faulty_ns; /* The last tick before healing. */
} feeds;

static uint64_t draw(struct world *world, uint64_t below)
{
	return prng_below(&world->load, below);
}

void feeds_replied(unsigned client, const struct message *message)
{
	struct feed_app *app = feeds.apps[client - FEED_CLIENT];

	client_process_replied(&app->client, message);
	feed_app_run(app);
}

void feeds_lost(unsigned client, unsigned slot, uint64_t undelivered)
{
	for (unsigned i = 0; i < feeds.count; i++)
		if (client == UINT32_MAX || client == FEED_CLIENT + i)
			client_process_lost(&feeds.apps[i]->client, slot, undelivered);
}

struct feed_app *feeds_add(struct world *world, const struct feed_definition *feed)
{
	struct feed_app *app = calloc(1, sizeof(*app));

	if (app == NULL || feeds.count == APPS_MAX)
		abort();
	feed_app_init(app, world, FEED_CLIENT + feeds.count, feed);
	feeds.apps[feeds.count++] = app;
	return app;
}

struct feed_app *feeds_add_unread(struct world *world, const char *prefix, const char *home, uint64_t retain_bytes)
{
	struct feed_definition feed = { .prefix_size = (uint16_t)strlen(prefix),
		.existing = true,
		.retain_bytes = retain_bytes,
		.home = home != NULL ? map_policy_by_name(truth_map(), home)->id : 0 };

	memcpy(feed.prefix, prefix, feed.prefix_size);
	struct feed_app *app = feeds_add(world, &feed);
	const uint64_t end_ns = world->now_ns + 20 * (uint64_t)WORLD_SECOND;

	while (app->index.created == UINT32_MAX && world_step(world))
		if (world->now_ns > end_ns)
			world_fail(world, "feed %s is never created", app->index.feed.name);
	app->paused_until_ns = UINT64_MAX;
	feed_app_crash(app);
	return app;
}

static uint64_t choose_home(struct world *world, const struct feed_definition *feed)
{
	uint64_t policies[MAP_POLICIES_MAX];
	const unsigned count = map_feed_policies(truth_map(), feed, policies, MAP_POLICIES_MAX);

	return policies[draw(world, count)];
}

/* The first one covers all homes and has the default retention. */
static void add_random(struct world *world)
{
	struct feed_definition feed = { .existing = draw(world, 3) != 0 };

	if (draw(world, 2) == 0) {
		feed.prefix_size = (uint16_t)strlen(feeds.prefix);
		memcpy(feed.prefix, feeds.prefix, feed.prefix_size);
	}
	if (feeds.count > 0 && draw(world, 4) != 0)
		feed.home = choose_home(world, &feed);
	if (feeds.count > 0 && draw(world, 3) == 0)
		feed.retain_bytes = FEED_RETAIN_BYTES_MIN << draw(world, 3);
	struct feed_app *app = feeds_add(world, &feed);

	app->erratic = true;
	app->page_events = draw(world, 2) == 0 ? 0 : 2U << draw(world, 5);
}

static void disturb(struct world *world, struct feed_app *app)
{
	if (world->now_ns < app->paused_until_ns)
		return;
	if (draw(world, 30) == 0)
		feed_app_crash(app);
	if (draw(world, 30) == 0)
		app->paused_until_ns = world->now_ns + draw(world, PAUSE_MS_MAX * MS_NS >> draw(world, 4));
	if (draw(world, 30) == 0)
		feed_app_overlap(app, draw(world, PAUSE_MS_MAX * MS_NS >> draw(world, 8)));
	if (draw(world, 500) == 0)
		feed_app_replace_feed(app);
}

/* A feed of the map that no application uses any more, or NULL. */
static const struct feed_definition *abandoned_feed(void)
{
	const struct cluster_map *map = truth_map();

	for (const struct feed_definition *feed = map->feeds; feed < map->feeds + map->feed_count; feed++) {
		unsigned user = 0;

		while (user < feeds.count && strcmp(feeds.apps[user]->index.feed.name, feed->name) != 0)
			user++;
		if (user == feeds.count)
			return feed;
	}
	return NULL;
}

static void on_tick(struct world *world, void *arg, uint64_t tick, struct buffer *bytes)
{
	const struct feed_definition *abandoned = tick % DELETE_EVERY_TICKS == 0 ? abandoned_feed() : NULL;

	(void)arg, (void)bytes;
	if (abandoned != NULL)
		feed_verb_send(world, FEED_VERB_DELETE, abandoned);
	if (!world->healing)
		feeds.faulty_ns = world->now_ns;
	if (feeds.wanted > 0 && !world->healing && draw(world, 15) == 0) {
		feeds.wanted--;
		add_random(world);
	}
	for (unsigned i = 0; i < feeds.count; i++) {
		if (feeds.prefix != NULL && !world->healing)
			disturb(world, feeds.apps[i]);
		feed_app_run(feeds.apps[i]);
	}
	world_at(world, world->now_ns + TICK_MS * MS_NS, on_tick, NULL, tick + 1, NULL);
}

void feeds_begin(struct world *world)
{
	world->knobs.feeds |= feeds_everywhere;
	if (!world->knobs.feeds)
		return;
	truth_begin(world);
	feed_rows_begin();
	world_at(world, world->now_ns, on_tick, NULL, 0, NULL);
}

void feeds_end(const struct world *world)
{
	if (!world->knobs.feeds)
		return;
	for (unsigned i = 0; i < feeds.count; i++) {
		feed_app_clear(feeds.apps[i]);
		free(feeds.apps[i]);
	}
	memset(&feeds, 0, sizeof(feeds));
	truth_end();
}

void feeds_operate(struct world *world, const char *prefix)
{
	if (!feeds_everywhere)
		return;
	feeds.prefix = prefix;
	feeds.wanted = 1 + (unsigned)draw(world, 2);
	add_random(world);
}

/* Marks only rise, so none can follow one that was given while most clocks were ahead. */
static bool has_future_mark(const struct world *world, const struct feed_app *app)
{
	return world->knobs.clock_jumps && app->marked_ns != 0 && hlc_wall_us(app->index.mark) > world_wall_us(world);
}

const char *feeds_unsettled(struct world *world)
{
	if (!world->knobs.feeds)
		return NULL;
	for (unsigned i = 0; i < feeds.count; i++) {
		if (feeds.apps[i]->consumer == NULL)
			return "a feed is never created";
		if (feed_rows_dropped(world, feeds.apps[i]->index.feed.id))
			return "a feed never reports its loss";
		if (!feeds.apps[i]->caught_up)
			return "a feed never catches up";
		if (feeds.apps[i]->marked_ns <= feeds.faulty_ns && !has_future_mark(world, feeds.apps[i]))
			return "a feed gives no marks";
	}
	if (abandoned_feed() != NULL)
		return "a feed is never deleted";
	return feed_rows_remain(world) ? "a feed's rows remain" : NULL;
}

void feeds_check(struct world *world)
{
	for (unsigned i = 0; i < feeds.count && world->failure[0] == '\0'; i++)
		feed_index_check_final(&feeds.apps[i]->index);
}

const char *feeds_report(const struct world_stats *stats, uint64_t runs)
{
	const uint64_t *events = stats->feed_events, per_subject_run = stats->subjects_erased > 0 ? runs : 0;
	const struct {
		const char *name;
		uint64_t count, least;
	} figures[] = {
		{ "puts", events[CONSUMED_PUT - 1], 20 * runs },
		{ "deletes", events[CONSUMED_DELETE - 1], per_subject_run },
		{ "expiries", events[CONSUMED_EXPIRE - 1], per_subject_run },
		{ "departures", events[CONSUMED_LEFT - 1], per_subject_run },
		{ "arrivals", events[CONSUMED_ARRIVED - 1], per_subject_run },
		{ "erasures", events[CONSUMED_ERASED - 1], per_subject_run },
		{ "marks", events[CONSUMED_MARK - 1], runs },
		{ "existing keys", stats->feed_existing, runs / 2 },
		{ "repeats", stats->feed_repeats, runs / 4 },
		{ "consumer restarts", stats->feed_restarts, runs / 4 },
		{ "consumers replaced", stats->feed_replaced, 0 },
		{ "losses", stats->feed_losses, runs / 200 },
		{ "keys compared", stats->feed_compared, runs },
	};
	const char *missing = NULL;

	for (size_t i = 0; i < sizeof(figures) / sizeof(*figures); i++) {
		printf("%s %s %" PRIu64, i == 0 ? "feeds:" : ",", figures[i].name, figures[i].count);
		if (runs >= RUNS_JUDGED && figures[i].count < figures[i].least)
			missing = figures[i].name;
	}
	printf("\n");
	return missing;
}
