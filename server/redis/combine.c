/* server/redis/combine.c: write combining. Unconditional puts of one turn whose keys lie in one shard go to the store
 * as one transaction: one call, one entry of the log, one record for exactly-once. These cost several times what a
 * small row does. Nobody waits for company: what has met by the end of the turn goes, and a put that met none goes as a
 * put.
 *
 * Each key's command still takes effect once, between its arrival and its answer: a line has one write open at a time,
 * and none of these rests on what was there. That they happen at one point is more than anybody was promised.
 *
 * No key pays for another one: what the store refuses for a reason that may be one key's (it is being moved, the shard
 * was split, a rule) has happened nowhere, and each line then writes by itself. No quorum, or an unknown outcome,
 * befalls all of them, as it would have one by one. */
#include <stdlib.h>

#include "base/feed_key.h"
#include "client/embed.h"
#include "server/redis/redis_internal.h"

enum {
	PUT_SIZE_MAX = 4 << 10, /* key and value; a larger one's cost is its bytes, which would be copied once more */
	COMBINED_SIZE_MAX = 64 << 10, /* with so many bytes it goes at once */
};

struct combined {
	struct list of_redis;	       /* gathering, or sent */
	struct list lines;	       /* COMBINED ones */
	dom_call *call;		       /* once it is sent */
	const char *written_for;       /* of each line */
	const struct redis_user *user; /* Of the first line; it may share calls with the others. */
	uint64_t shard;
	size_t size; /* bytes of keys and values */
	uint32_t count;
};

static struct line *take_line(struct combined *combined)
{
	struct list *link = list_pop_front(&combined->lines);
	return link ? LIST_ENTRY(link, struct line, of_redis) : NULL;
}

static void combined_free(struct combined *combined)
{
	assert(list_empty(&combined->lines));
	list_remove(&combined->of_redis);
	dom_call_free(combined->call);
	free(combined);
}

static void write_apart(struct combined *combined)
{
	for (struct line *line; (line = take_line(combined));)
		line_write_apart(line);
	combined_free(combined);
}

static void on_done(dom_call *call, void *arg)
{
	struct combined *combined = arg;
	if (is_of_one(dom_call_status(call))) {
		write_apart(combined);
		return;
	}
	for (struct line *line; (line = take_line(combined));)
		line_written(line, call);
	combined_free(combined);
}

static void send_combined(struct redis *redis, struct combined *combined)
{
	dom_txn *txn = combined->count > 1 ? dom_txn_new(redis->client) : NULL;
	if (txn) {
		dom_options options = redis->strong;
		options.actor = actor_of(combined->user);
		options.written_for = combined->written_for;
		for (struct list *link = combined->lines.next; link != &combined->lines; link = link->next)
			line_add_to(LIST_ENTRY(link, struct line, of_redis), txn);
		combined->call = client_embed_commit_separable(txn, &options);
	}
	if (!combined->call) {
		write_apart(combined);
		return;
	}
	list_remove(&combined->of_redis);
	list_push_back(&redis->combined, &combined->of_redis);
	dom_call_on_done(combined->call, on_done, combined);
}

/* No more are gathering than a turn has writes. NULL: no memory. */
static struct combined *gathering_for(struct redis *redis, uint64_t shard, const struct line *line)
{
	const char *written_for = line->written_for;
	struct combined *combined;
	for (struct list *link = redis->gathering.next; link != &redis->gathering; link = link->next) {
		combined = LIST_ENTRY(link, struct combined, of_redis);
		if (combined->shard == shard && same_place(combined->written_for, written_for) &&
			logins_share_calls(redis, combined->user, line->user, line_key(line)))
			return combined;
	}
	combined = malloc(sizeof(*combined));
	if (!combined)
		return NULL;
	*combined = (struct combined){ .shard = shard, .written_for = written_for, .user = line->user };
	list_init(&combined->lines);
	list_push_back(&redis->gathering, &combined->of_redis);
	redis->writes++;
	return combined;
}

bool combine_add(struct line *line)
{
	struct redis *redis = line->redis;
	const size_t size = line->key_size + line->value.bytes.size;
	if (line->stored || !line->value.exists || size > PUT_SIZE_MAX)
		return false;
	if (key_is_feed_row(line_key(line))) /* Its refusal would fail the other puts too. */
		return false;
	const uint64_t shard = client_embed_shard(redis->client, line_key(line));
	struct combined *combined = shard != 0 ? gathering_for(redis, shard, line) : NULL;
	if (!combined)
		return false;
	line->state = LINE_COMBINED;
	list_push_back(&combined->lines, &line->of_redis);
	redis->calls++;
	redis->puts++;
	combined->count++;
	combined->size += size;
	if (combined->count == KEYS_TOGETHER_MAX || combined->size >= COMBINED_SIZE_MAX)
		send_combined(redis, combined);
	return true;
}

void combine_send(struct redis *redis)
{
	for (struct list *link; (link = list_first(&redis->gathering));)
		send_combined(redis, LIST_ENTRY(link, struct combined, of_redis));
}

void combine_free(struct redis *redis)
{
	assert(list_empty(&redis->gathering));
	for (struct list *link; (link = list_first(&redis->combined));)
		combined_free(LIST_ENTRY(link, struct combined, of_redis));
}
