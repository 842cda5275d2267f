/* See copy_feeds.h. A source goes by its replica's queues, because its map may be older than its log.
 *
 * FM1: a destination gets every pending row of its new keys. Removals are sent too, and a fence fails those that were
 * read before it, or an old put could come back without its successor. FILL rows have no owner, so they go to every
 * destination, limited to the source's range and the moving prefix.
 *
 * A feed of one home does not follow a rebind. Its pending rows stay in the source until they are acknowledged, and the
 * purge queues a deletion for each key that has left. Keys that enter the home get a FILL, which for an exact binding
 * covers the source's whole hash range. */
#include "server/node/placement/copy_feeds.h"

#include <assert.h>

#include "policy/map/feed.h"
#include "server/node/core.h"
#include "server/node/placement/rebind.h"
#include "server/replica/feed/move.h"

/* --- following the log -------------------------------------------------------------------------------------- */

static bool name_stem(struct move_read *read, uint64_t feed, const struct entry *entry)
{
	uint8_t key[FEED_KEY_MAX];

	(void)feed_key_encode(&(struct feed_key){ .feed = feed, .version = entry->version }, key);
	return move_read_add(read, bytes_of(key, FEED_KEY_STEM_SIZE), entry->index, 0, 0);
}

static bool name_queued(struct move_read *read, const struct feed_queues *queues, const struct entry *entry)
{
	for (uint32_t i = 0; i < queues->count; i++)
		if (!name_stem(read, queues->at[i].id, entry))
			return false;
	return true;
}

/* A replacement may have been queued anew. */
static bool name_removed(struct move_read *read, const struct feed_step *step, const struct entry *entry)
{
	struct feed_removal removal;
	struct unpacker rows;

	for (unpack_init(&rows, step->rows); feed_removal_next(&rows, &removal);)
		if (!move_read_add(read, removal.key, entry->index, 0, 0) ||
			(removal.replacement.size > 0 && !name_stem(read, step->feed, entry)))
			return false;
	return true;
}

bool copy_feeds_name(struct move_read *read, const struct driver *driver, const struct entry *entry,
	const struct command *command, bool writes)
{
	struct feed_step step;

	if (command->kind != COMMAND_FEED || !feed_step_decode(command->value, &step))
		return !writes || name_queued(read, driver_feeds(driver), entry);
	if (step.kind == FEED_STEP_SYNC)
		return name_queued(read, driver_feeds(driver), entry);
	return name_removed(read, &step, entry);
}

/* --- rows without an owner ---------------------------------------------------------------------------------- */

/* Narrows the prefix to the keys that the operation may move. False if there are none. */
static bool narrow_prefix(const struct map_operation *operation, struct bytes *prefix)
{
	const struct bytes moving = bytes_of(operation->prefix, operation->prefix_size);

	if (bytes_starts_with(moving, *prefix))
		*prefix = moving;
	return bytes_starts_with(*prefix, moving);
}

/* Limits a FILL to what the source hands over. False if nothing is left. */
static bool narrow_fill(const struct queueing *queueing, struct feed_row *fill)
{
	if (fill->hash_first < queueing->source->hash_first)
		fill->hash_first = queueing->source->hash_first;
	if (fill->hash_last > queueing->source->hash_last)
		fill->hash_last = queueing->source->hash_last;
	if (queueing->operation->kind == OPERATION_BINDING) /* That key may have to stay in this policy. */
		fill->after = bytes_of(NULL, 0);
	fill->operation = queueing->operation->id;
	return fill->hash_first <= fill->hash_last && narrow_prefix(queueing->operation, &fill->prefix);
}

/* A destination that does not capture the feed ignores the row. Without a FILL, the row is sent as absent. */
static enum copy_result send_to_all(const struct queueing *queueing, const struct feed_key *name, struct feed_row *fill)
{
	uint8_t key[FEED_KEY_MAX], record[FEED_ROW_FILL_MAX];
	struct command_row row = { .key = feed_key_encode(name, key) };
	struct copy_stream *stream = queueing->stream;
	struct packer packer;

	if (fill != NULL) {
		if (!narrow_fill(queueing, fill))
			return COPY_FINE;
		pack_init(&packer, record, sizeof(record));
		feed_row_encode(fill, &packer);
		assert(!packer.overflow);
		row.version = fill->version;
		row.value = pack_result(&packer);
	}
	for (uint32_t i = 0; i < stream->link_count; i++)
		if (!copy_link_add(
			    &stream->links[i], queueing->moves, stream->last_round, stream->read_position, &row, NULL))
			return COPY_RETRY;
	return COPY_FINE;
}

/* Both halves of a split keep a FILL and then advance it separately, so a copy needs a key of its own. */
static enum copy_result queue_fill(const struct queueing *queueing, struct feed_key name, const struct command_row *row)
{
	uint8_t origin[3 * sizeof(uint64_t)];
	struct packer packer;
	struct feed_row fill;

	pack_init(&packer, origin, sizeof(origin));
	pack_u64(&packer, name.order);
	pack_u64(&packer, queueing->source->id);
	pack_u64(&packer, queueing->operation->id);
	name.order = (uint32_t)hash64(pack_result(&packer));
	if (row->version == 0)
		return send_to_all(queueing, &name, NULL);
	return feed_row_decode(row->value, &fill) ? send_to_all(queueing, &name, &fill) : COPY_RETRY;
}

static bool enters_home(const struct queueing *queueing, const struct feed_definition *feed)
{
	const struct map_operation *operation = queueing->operation;
	struct bytes prefix = map_feed_prefix(feed);

	return operation->kind == OPERATION_BINDING && queueing->stream->queued.at.sent_rows &&
	       map_operation_has_target(operation, &(struct map_shard){ .policy = feed->home }) &&
	       narrow_prefix(operation, &prefix);
}

static enum copy_result queue_state(const struct queueing *queueing, const struct feed_queue *queue)
{
	struct feed_key name = { .feed = queue->id, .version = FEED_NOTICE_VERSION, .order = queue->loss };
	struct feed_row carrier = { .kind = FEED_ROW_FILL, .version = queue->generation, .hash_last = UINT64_MAX };

	if (queue->loss != FEED_LOSS_NONE)
		return send_to_all(queueing, &name, NULL);
	name.order = FEED_NOTICE_GENERATION;
	return queue->generation != 0 ? send_to_all(queueing, &name, &carrier) : COPY_FINE;
}

/* The round that drains the source queues them too, so they cover everything before the fence. */
enum copy_result copy_feeds_queue_notices(const struct queueing *queueing)
{
	const struct feed_queues *queues = driver_feeds(queueing->driver);
	enum copy_result result = COPY_FINE;

	if (queueing->operation->stage != STAGE_HANDOVER)
		return COPY_FINE;
	for (uint32_t i = 0; i < queues->count && result == COPY_FINE; i++)
		if (!queues->at[i].deleted)
			result = queue_state(queueing, &queues->at[i]);
	for (uint32_t i = 0; i < queueing->map->feed_count && result == COPY_FINE; i++) {
		const struct feed_definition *feed = &queueing->map->feeds[i];
		const struct feed_key name = { .feed = feed->id, .version = FEED_NOTICE_VERSION };
		struct feed_row fill = {
			.kind = FEED_ROW_FILL, .version = driver_version_max(queueing->driver), .hash_last = UINT64_MAX
		};

		if (enters_home(queueing, feed))
			result = send_to_all(queueing, &name, &fill);
	}
	return result;
}

/* --- rows that follow their owner --------------------------------------------------------------------------- */

static enum copy_result queue_change(
	const struct queueing *queueing, const struct feed_queue *queue, const struct command_row *row)
{
	struct copy_stream *stream = queueing->stream;
	const struct bytes owner = key_owner(row->key);
	const struct map_shard *to;
	/* A merge also takes the rows that a feed of one home has kept for rebound keys. */
	const enum map_move move = (queue->one_home ? map_operation_moves_from : rebind_route)(
		queueing->map, queueing->operation, queueing->source, owner, &to);

	if (move == MOVE_STAYS || (move == MOVE_NOWHERE && row->version == 0))
		return COPY_FINE;
	struct copy_link *link = move == MOVE_NOWHERE ? NULL : copy_stream_link(stream, to->id);
	if (link == NULL)
		return COPY_STUCK;
	stream->queued.at.sent_rows = true;
	return copy_link_add(link, queueing->moves, stream->last_round, stream->read_position, row, NULL) ? COPY_FINE
													  : COPY_RETRY;
}

enum copy_result copy_feeds_queue(const struct queueing *queueing, const struct found_row *read)
{
	struct stored_value stored = { 0 };
	struct feed_key name;

	if (!feed_key_decode(buffer_bytes(read->key), &name) ||
		(read->row != NULL && stored_value_decode(buffer_bytes(read->row), &stored) != STATUS_OK))
		return COPY_RETRY;
	const struct feed_queue *queue = driver_feed(queueing->driver, name.feed);
	const struct command_row row = {
		.version = stored.version, .key = buffer_bytes(read->key), .value = stored.value
	};

	if (queue == NULL || queue->deleted || (queue->one_home && queueing->operation->kind == OPERATION_BINDING))
		return COPY_FINE;
	return name.owner.size == 0 ? queue_fill(queueing, name, &row) : queue_change(queueing, queue, &row);
}

/* --- the destination ---------------------------------------------------------------------------------------- */

/* A destination accepts a row only for a key that moves to it, for residency. It must also capture the feed already, or
 * it would drop the row. */
enum status copy_feeds_check(const struct node *node, const struct map_operation *operation,
	const struct map_shard *source, const struct map_shard *shard, const struct command_row *row)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *to;
	struct feed_row record;
	struct feed_key name;

	if (!map_operation_copies_online(operation) || !feed_key_decode(row->key, &name) || name.feed == 0)
		return STATUS_INVALID;
	if (row->version != 0 &&
		(!feed_row_decode(row->value, &record) || (record.kind == FEED_ROW_FILL) != (name.owner.size == 0)))
		return STATUS_INVALID;
	if (operation->kind == OPERATION_BINDING && name.owner.size > 0 &&
		(rebind_route(map, operation, source, name.owner, &to) != MOVE_GOES || to != shard))
		return STATUS_RESIDENCY_REFUSED;
	const struct feed_definition *feed = map_feed_by_id(map, name.feed);
	const struct feed_queue *queue = driver_feed(node_hosted(node, shard->id)->driver, name.feed);

	if (queue != NULL && !queue->deleted)
		return STATUS_OK;
	const bool awaited = feed == NULL ? name.feed >= map->id_next : map_feed_concerns(map, feed, shard->policy);

	return awaited ? STATUS_BUSY : STATUS_OK;
}
