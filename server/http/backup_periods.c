/* /v1/backup-periods: each backup target with the periods that it can restore.
 *
 * A listing reads every manifest and the names of all archived objects, so all viewers share one per target. A request
 * gets the last result at once, and starts a new listing if one is due. Nothing is listed while nobody asks. Like
 * domctl, this node asks the nodes nearest to the target to do the work. Runs on the event loop. */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/random.h"
#include "base/time_units.h"
#include "client/admin.h"
#include "client/view/backup.h"
#include "client/view/backup_list.h"
#include "client/view/json.h"
#include "client/view/states.h"
#include "policy/backup/task.h"
#include "policy/backup/users.h"
#include "server/http/http_internal.h"

enum {
	PAUSE_MS = 60000,
	PAUSE_MIN_MS = 5000, /* After a new backup. */
	PAUSE_FAILED_MS = 15000,
	PAUSE_PER_DURATION = 10, /* A pause is at least this many times as long as the last successful listing. */
	REPLY_TIMEOUT_MS = 5000, /* A node answers within a second, even while the task goes on. */
};

struct listing {
	struct http *http;
	uint64_t target; /* 0: the slot is free. */

	dom_call *call; /* NULL unless a listing is running. */
	struct backup_task task;
	uint64_t nodes[MAP_NODES_MAX]; /* To ask, nearest first. */
	uint32_t node_count, asked;    /* The call goes to nodes[asked]. */
	uint64_t backup;	       /* The target's latest one when the listing began. */
	uint64_t started_ns, started_us;

	uint64_t ended_ns;  /* 0 until the first listing has ended. */
	uint64_t took_ns;   /* Of the last successful listing, as are the next three. */
	uint64_t listed_us; /* Wall clock at its start. */
	json_t *periods;
	uint32_t unusable;  /* Backups that are damaged or incomplete. */
	char error[1024];   /* Of the last listing; empty if it succeeded. */
	char refusal[1024]; /* The first one in the running listing. */
};

struct backup_periods {
	struct listing listings[BACKUP_TARGETS_MAX];
};

static const struct cluster_map *map_of(const struct http *http)
{
	return http->sources.map(http->sources.arg);
}

static void listing_clear(struct listing *listing)
{
	dom_call_free(listing->call);
	json_decref(listing->periods);
	*listing = (struct listing){ 0 };
}

static void listing_end(struct listing *listing, const char *error)
{
	text_escape(listing->error, sizeof(listing->error), bytes_text(error));
	listing->ended_ns = clock_boot_ns();
}

static void take_result(struct listing *listing, const char *text, size_t size)
{
	json_t *answer = json_loadb(text, size, 0, NULL);

	if (answer == NULL) {
		listing_end(listing, "a node's answer is not valid JSON");
		return;
	}
	json_t *backups = json_array();

	backup_list_add(backups, answer, listing->task.target, NULL);
	json_decref(listing->periods);
	listing->periods = backup_list_periods(backups);
	listing->unusable = 0;
	for (size_t i = 0; i < json_array_size(backups); i++)
		listing->unusable += strcmp(field_text(json_array_get(backups, i), "state"), "complete") != 0;
	json_decref(backups);
	json_decref(answer);
	listing_end(listing, "");
	listing->listed_us = listing->started_us;
	listing->took_ns = listing->ended_ns - listing->started_ns;
}

static void on_reply(dom_call *call, void *arg);

static void ask(struct listing *listing)
{
	uint8_t body[sizeof(listing->task) + 64];
	struct packer packer;

	if (listing->asked == listing->node_count) {
		listing_end(listing, listing->refusal);
		return;
	}
	pack_init(&packer, body, sizeof(body));
	backup_task_encode(&listing->task, &packer);
	assert(!packer.overflow);
	listing->call = client_admin(listing->http->client, listing->nodes[listing->asked], BACKUP_VERB_LIST,
		pack_result(&packer), REPLY_TIMEOUT_MS);
	if (listing->call == NULL)
		listing_end(listing, "this node is out of memory");
	else
		dom_call_on_done(listing->call, on_reply, listing);
}

static void on_reply(dom_call *call, void *arg)
{
	struct listing *listing = arg;
	const dom_bytes reply = dom_call_status(call) == DOM_OK ? dom_call_value(call, 0) : (dom_bytes){ 0 };
	const char *text = reply.data;
	const bool answered = reply.size > 0;
	const enum status status = answered ? (enum status)(uint8_t)text[0] : STATUS_CANNOT_CONNECT;
	const struct map_node *node = map_node_find(map_of(listing->http), listing->nodes[listing->asked]);
	const struct bytes why = answered ? bytes_of(text + 1, reply.size - 1) : bytes_text(dom_call_message(call));
	char error[sizeof(listing->error)];

	snprintf(error, sizeof(error), "node %s: %.*s", node != NULL ? node->place.text : "?", (int)why.size,
		(const char *)why.data);
	listing->call = NULL;
	if (status == STATUS_OK) {
		take_result(listing, why.data, why.size);
	} else if (status == STATUS_BUSY) {
		ask(listing);
	} else if (!answered || status == STATUS_RESIDENCY_REFUSED || status == STATUS_STALE_MAP ||
		   status == STATUS_DENIED) { /* These concern the node and not the target. */
		if (listing->refusal[0] == '\0')
			memcpy(listing->refusal, error, sizeof(error));
		listing->asked++;
		ask(listing);
	} else {
		listing_end(listing, error);
	}
	dom_call_free(call);
}

/* Leaves out the nodes that do not use the target, and those that are known to be down. */
static void choose_nodes(struct listing *listing, const struct backup_target *target)
{
	const struct http *http = listing->http;
	const struct cluster_map *map = map_of(http);
	uint32_t order[MAP_NODES_MAX];
	bool fresh;
	const struct statuses *statuses = http->sources.statuses(http->sources.arg, &fresh);

	nodes_by_nearness(map, &target->place, order);
	listing->node_count = listing->asked = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[order[i]];

		if (backup_target_used_by(map, target, node) &&
			(!fresh || node_health_of(statuses_node(statuses, node->id)) == NODE_HEALTH_ALIVE))
			listing->nodes[listing->node_count++] = node->id;
	}
}

static uint64_t latest_backup(const struct backup_state *state, uint64_t target)
{
	uint64_t latest = 0;

	for (uint32_t i = 0; i < state->stream_count; i++)
		if (state->streams[i].target == target && state->streams[i].last > latest)
			latest = state->streams[i].last;
	return latest;
}

static void list_if_due(struct listing *listing, const struct backup_target *target)
{
	const uint64_t backup = latest_backup(&map_of(listing->http)->backup, target->id);
	const uint64_t idle_ns = clock_boot_ns() - listing->ended_ns;
	const uint64_t pause_ms = backup != listing->backup   ? PAUSE_MIN_MS
				  : listing->error[0] != '\0' ? PAUSE_FAILED_MS
							      : PAUSE_MS;

	if (listing->call != NULL ||
		(listing->ended_ns != 0 &&
			(idle_ns < pause_ms * MS_NS || idle_ns < PAUSE_PER_DURATION * listing->took_ns)))
		return;
	listing->backup = backup;
	listing->started_ns = clock_boot_ns();
	listing->started_us = clock_wall_us();
	listing->refusal[0] = '\0';
	listing->task = (struct backup_task){ .kind = BACKUP_TASK_LIST };
	memcpy(listing->task.target, target->name, sizeof(listing->task.target));
	choose_nodes(listing, target);
	if (listing->node_count == 0)
		listing_end(listing, "no node that may use this target responds");
	else if (random_bytes(&listing->task.id, sizeof(listing->task.id)) != STATUS_OK)
		listing_end(listing, "this node has no source of random numbers");
	else
		ask(listing);
}

/* The slots of removed targets have been freed, so there is one for each target of the map. */
static struct listing *listing_of(struct http *http, uint64_t target)
{
	struct listing *unused = NULL;

	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++) {
		struct listing *listing = &http->periods->listings[i];

		if (listing->target == target)
			return listing;
		if (listing->target == 0)
			unused = listing;
	}
	assert(unused != NULL);
	unused->http = http;
	unused->target = target;
	return unused;
}

static json_t *target_item(struct http *http, const struct backup_target *target)
{
	struct listing *listing = listing_of(http, target->id);
	json_t *item = backup_target_item(map_of(http), target);

	list_if_due(listing, target);
	set(item, "listing", json_boolean(listing->call != NULL));
	set(item, "listed_at", json_time_us(listing->listed_us));
	set(item, "periods", json_incref(listing->periods));
	set(item, "unusable_backups", listing->periods == NULL ? json_null() : json_integer(listing->unusable));
	set(item, "error", listing->error[0] == '\0' ? json_null() : json_string(listing->error));
	return item;
}

void backup_periods_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	const struct cluster_map *map = map_of(http);

	(void)request;
	if (http->periods == NULL)
		http->periods = calloc(1, sizeof(*http->periods));
	if (http->periods == NULL) {
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	json_t *items = json_array();

	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++) {
		struct listing *listing = &http->periods->listings[i];

		if (listing->target != 0 && backup_target_find(&map->backup, listing->target) == NULL)
			listing_clear(listing);
	}
	for (uint32_t i = 0; i < map->backup.target_count; i++)
		json_array_append_new(items, target_item(http, &map->backup.targets[i]));
	http_answer_json(http, visit, 200, json_envelope("BackupPeriods", map->name, items));
}

void backup_periods_free(struct backup_periods *periods)
{
	for (unsigned i = 0; periods != NULL && i < BACKUP_TARGETS_MAX; i++)
		listing_clear(&periods->listings[i]);
	free(periods);
}
