/* Transaction records, pieces and locks in memory, and the rows from which they are rebuilt. Each row is written in the
 * batch of the entry that it follows from:
 *
 *   "txn/"             the encoded struct txn_admission
 *   "txn/" id          a record with an outcome: u8 outcome, u64 version, u64 start_us, the participants
 *   "txn/" id number   a piece: u64 version, the command
 *
 * A record without an outcome follows from its pieces. */
#include <assert.h>
#include <stdlib.h>

#include "base/hash.h"
#include "policy/map/subject.h"
#include "replication/cluster_clock.h"
#include "server/replica/row_reader.h"
#include "server/replica/rows/entry_rows.h"
#include "server/replica/txn/intents_internal.h"
#include "wire/command_add.h"
#include "wire/txn.h"
#include "wire/subject.h"

enum { PREFIX_SIZE = 4, RECORD_KEY_SIZE = PREFIX_SIZE + 16, PIECE_KEY_SIZE = RECORD_KEY_SIZE + 2 };
static const char prefix[] = "txn/";

/* Seeded, because clients choose both keys and IDs. */
static uint64_t hash_of(const struct driver *driver, struct bytes bytes)
{
	return hash64_seeded(bytes, driver_options(driver)->seed);
}

/* --- memory ------------------------------------------------------------------------------------------------- */

static size_t record_memory(const struct txn_record *record)
{
	return sizeof(*record) + record->list_size + record->list_size / TXN_PARTICIPANT_SIZE * sizeof(struct txn_vote);
}

static size_t piece_memory(const struct txn_piece *piece)
{
	return sizeof(*piece) + piece->body->size + piece->lock_count * sizeof(struct txn_lock) +
	       piece->range_count * sizeof(struct txn_range);
}

static void count_memory(const struct driver *driver, size_t added, size_t removed)
{
	if (driver_options(driver)->txn_memory != NULL)
		*driver_options(driver)->txn_memory = *driver_options(driver)->txn_memory + added - removed;
}

/* --- rows --------------------------------------------------------------------------------------------------- */

/* The first RECORD_KEY_SIZE bytes are the key of the piece's record. */
static void row_key(uint8_t key[PIECE_KEY_SIZE], struct txn_id id, uint16_t piece)
{
	struct packer packer;

	pack_init(&packer, key, PIECE_KEY_SIZE);
	pack_raw(&packer, prefix, PREFIX_SIZE);
	pack_u64(&packer, id.high);
	pack_u64(&packer, id.low);
	pack_u16(&packer, piece);
}

void intents_store_admission(const struct driver *driver, struct engine_batch *batch)
{
	uint8_t row[TXN_ADMISSION_SIZE_MAX];
	struct packer packer;

	pack_init(&packer, row, sizeof(row));
	txn_admission_encode(&replica_intents(driver)->table->admission, &packer);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(prefix), pack_result(&packer));
}

/* --- records ------------------------------------------------------------------------------------------------ */

struct txn_record *txn_record_find(const struct driver *driver, struct txn_id id)
{
	if (replica_intents(driver)->table == NULL)
		return NULL;
	const uint64_t hash = hash_of(driver, bytes_of(&id, sizeof(id)));
	for (struct hash_link *link = hash_table_find(&replica_intents(driver)->table->records, hash); link;
		link = hash_table_find_next(link)) {
		struct txn_record *record = LIST_ENTRY(link, struct txn_record, by_id);

		if (txn_id_equal(record->id, id))
			return record;
	}
	return NULL;
}

struct txn_record *txn_record_add(struct driver *driver, const struct txn_step *step)
{
	if (intents_make_table(driver) != STATUS_OK || !hash_table_reserve(&replica_intents(driver)->table->records, 1))
		return NULL;
	struct txn_record *record = malloc(sizeof(*record) + step->list.size);
	if (record == NULL)
		return NULL;
	*record = (struct txn_record){ .id = step->id,
		.standing = { .expected = txn_pieces_in_shard(step->list, driver_group_id(driver)),
			.start_us = step->start_us },
		.begun_ns = driver_now_ns(driver),
		.touched_ns = driver_now_ns(driver),
		.list_size = (uint32_t)step->list.size };
	if (step->list.size > 0)
		memcpy(record->list, step->list.data, step->list.size);
	replica_intents(driver)->table->bytes += record->list_size;
	count_memory(driver, record_memory(record), 0);
	list_init(&record->pieces);
	list_push_back(&replica_intents(driver)->table->closed, &record->link);
	hash_table_add(&replica_intents(driver)->table->records, &record->by_id,
		hash_of(driver, bytes_of(&record->id, sizeof(record->id))));
	return record;
}

void txn_record_set_outcome(
	struct driver *driver, struct engine_batch *batch, struct txn_record *record, uint8_t outcome, uint64_t version)
{
	uint8_t key[PIECE_KEY_SIZE], head[1 + 8 + 8];
	struct packer packer;

	assert(record->standing.outcome == 0);
	assert(outcome == TXN_COMMITTED || outcome == TXN_ABORTED);
	record->standing.outcome = outcome;
	record->standing.version = version;
	replica_intents(driver)->table->commits += outcome == TXN_COMMITTED;
	replica_intents(driver)->table->tombstones += outcome == TXN_ABORTED;
	if (batch == NULL)
		return;
	row_key(key, record->id, 0);
	pack_init(&packer, head, sizeof(head));
	pack_u8(&packer, outcome);
	pack_u64(&packer, version);
	pack_u64(&packer, record->standing.start_us);
	engine_batch_put_two(batch, ENGINE_SPACE_MARKS, bytes_of(key, RECORD_KEY_SIZE), pack_result(&packer),
		bytes_of(record->list, record->list_size));
}

void txn_record_remove(struct driver *driver, struct engine_batch *batch, struct txn_record *record)
{
	struct intent_table *table = replica_intents(driver)->table;
	uint8_t key[PIECE_KEY_SIZE];

	assert(record->standing.held == 0 && list_empty(&record->pieces));
	if (batch != NULL && record->standing.outcome != 0) {
		row_key(key, record->id, 0);
		engine_batch_delete(batch, ENGINE_SPACE_MARKS, bytes_of(key, RECORD_KEY_SIZE));
	}
	table->commits -= record->standing.outcome == TXN_COMMITTED;
	table->tombstones -= record->standing.outcome == TXN_ABORTED;
	table->bytes -= record->list_size;
	count_memory(driver, 0, record_memory(record));
	hash_table_remove(&table->records, &record->by_id);
	list_remove(&record->link);
	free(record->votes);
	free(record);
}

/* --- pieces and locks --------------------------------------------------------------------------------------- */

static uint64_t piece_hash(const struct driver *driver, const struct txn_step *step)
{
	const uint64_t name[] = { step->id.high, step->id.low, step->piece };

	return hash_of(driver, bytes_of(name, sizeof(name)));
}

struct txn_piece *txn_piece_find(const struct driver *driver, const struct txn_step *step)
{
	if (replica_intents(driver)->table == NULL)
		return NULL;
	const uint64_t hash = piece_hash(driver, step);
	for (struct hash_link *link = hash_table_find(&replica_intents(driver)->table->pieces, hash); link;
		link = hash_table_find_next(link)) {
		struct txn_piece *piece = LIST_ENTRY(link, struct txn_piece, by_number);

		if (txn_id_equal(piece->step.id, step->id) && piece->step.piece == step->piece)
			return piece;
	}
	return NULL;
}

bool txn_part_commutes(const struct txn_part *part, int64_t *amount)
{
	struct addition addition;

	if (part->kind != TXN_ADD || !addition_decode(part->value, &addition) || addition_is_bounded(&addition))
		return false;
	*amount = addition.amount;
	return true;
}

bool txn_piece_has_in_range(const struct txn_piece *piece, struct bytes key)
{
	for (uint32_t i = 0; i < piece->range_count; i++)
		if (txn_range_has(&piece->ranges[i], key))
			return true;
	return false;
}

static struct txn_lock *lock_add(struct driver *driver, struct txn_piece *piece, struct bytes key, bool exclusive)
{
	struct txn_lock *lock = &piece->locks[piece->lock_count++];

	*lock = (struct txn_lock){ .key = key, .piece = piece, .exclusive = exclusive };
	piece->writes = piece->writes || exclusive;
	hash_table_add(&replica_intents(driver)->table->locks, &lock->by_key, hash_of(driver, key));
	return lock;
}

/* A subject's marker is locked too, so that the subject is neither moved nor erased before the piece is resolved. */
static void lock_keys(struct driver *driver, struct txn_piece *piece)
{
	struct unpacker parts;
	struct txn_part part;

	if (guard_has_marker(&piece->command.guard))
		lock_add(driver, piece, piece->command.guard.marker, false);
	unpack_init(&parts, piece->command.value);
	while (txn_part_next(&parts, &part)) {
		struct txn_lock *lock = lock_add(driver, piece, part.key, part.kind != TXN_EXPECT);

		lock->commutes = txn_part_commutes(&part, &lock->amount);
		piece->commutes = piece->commutes || lock->commutes;
		if (part.is_range && txn_range_of(&part, &piece->ranges[piece->range_count]))
			piece->range_count++;
	}
	list_init(&piece->of_ranges);
	if (piece->range_count > 0)
		list_push_back(&replica_intents(driver)->table->range_pieces, &piece->of_ranges);
}

static void piece_store(struct engine_batch *batch, const struct txn_piece *piece)
{
	const uint64_t version = htole64(piece->version);
	uint8_t key[PIECE_KEY_SIZE];

	row_key(key, piece->step.id, piece->step.piece);
	engine_batch_put_two(batch, ENGINE_SPACE_MARKS, bytes_of(key, sizeof(key)), bytes_of(&version, sizeof(version)),
		buffer_bytes(piece->body));
}

/* Whether the command's second part puts a directory entry, which *put then is. */
static bool puts_entry(const struct command *command, struct txn_part *put)
{
	struct hash128 subject;

	return command->guard.kind == GUARD_ENTRIES && txn_part_at(command->value, 1, put) && put->kind == TXN_PUT &&
	       put->value.size == SUBJECT_ENTRY_SIZE && guard_parse_key(put->key, &subject) == SUBJECT_ROW_ENTRY;
}

/* C8: the subject's id is the version of its entry's PREPARE, because the home needs it before the commit version is
 * known. The piece gets a copy of its parts with that id, in `memory`, and its COMMIT repeats those. */
static void name_subject(struct txn_piece *piece, const struct txn_part *put, uint8_t *memory)
{
	const struct bytes parts = piece->command.value;
	struct subject_entry entry;

	piece->command.value.data = memcpy(memory, parts.data, parts.size);
	if (subject_entry_decode(put->value, piece->version, &entry) == STATUS_OK)
		(void)subject_entry_encode(
			&entry, memory + ((const uint8_t *)put->value.data - (const uint8_t *)parts.data));
}

enum status txn_piece_add(struct driver *driver, struct engine_batch *batch, struct buffer *body, uint64_t version)
{
	struct command command;
	struct txn_step step;
	struct unpacker parts;
	size_t lock_count = 1, range_count = 0;

	if (command_decode(buffer_bytes(body), &command) != STATUS_OK || !txn_step_decode(command.txn_step, &step) ||
		step.kind > TXN_STEP_LOCK)
		return STATUS_CORRUPT;
	unpack_init(&parts, command.value);
	for (struct txn_part part; txn_part_next(&parts, &part); lock_count++)
		range_count += part.is_range;
	struct txn_record *record = txn_record_find(driver, step.id);
	if (record == NULL)
		record = txn_record_add(driver, &step);
	struct intent_table *table = replica_intents(driver)->table;
	if (record == NULL || !hash_table_reserve(&table->pieces, 1) || !hash_table_reserve(&table->locks, lock_count))
		return STATUS_NO_MEMORY;
	struct txn_part put;
	const bool creates = puts_entry(&command, &put);
	struct txn_piece *piece = malloc(sizeof(*piece) + lock_count * sizeof(struct txn_lock) +
					 range_count * sizeof(struct txn_range) + (creates ? command.value.size : 0));
	if (piece == NULL)
		return STATUS_NO_MEMORY;
	*piece = (struct txn_piece){
		.record = record, .body = buffer_ref(body), .command = command, .step = step, .version = version
	};
	piece->index = driver_applied(driver);
	piece->ranges = (struct txn_range *)(piece->locks + lock_count);
	if (creates)
		name_subject(piece, &put, (uint8_t *)(piece->ranges + range_count));
	lock_keys(driver, piece);
	/* A piece that is loaded may have been deferred, and overtaken. */
	piece->overtaken = piece->commutes && batch == NULL;
	piece->overtaken_ns = driver_now_ns(driver);
	replica_intents(driver)->has_deferred |= piece->commutes && record->standing.outcome == TXN_COMMITTED;
	hash_table_add(&table->pieces, &piece->by_number, piece_hash(driver, &step));
	list_push_back(&record->pieces, &piece->link);
	table->bytes += body->size;
	count_memory(driver, piece_memory(piece), 0);
	list_remove(&record->link);
	list_push_back(&table->open, &record->link);
	record->standing.held++;
	record->touched_ns = driver_now_ns(driver);
	if (record->standing.outcome == 0 && version > record->standing.version)
		record->standing.version = version;
	if (batch != NULL)
		piece_store(batch, piece);
	return STATUS_OK;
}

void txn_piece_remove(struct driver *driver, struct engine_batch *batch, struct txn_piece *piece)
{
	struct intent_table *table = replica_intents(driver)->table;
	struct txn_record *record = piece->record;
	uint8_t key[PIECE_KEY_SIZE];

	assert(record->standing.held > 0 && table->bytes >= piece->body->size);
	if (batch != NULL) {
		row_key(key, piece->step.id, piece->step.piece);
		engine_batch_delete(batch, ENGINE_SPACE_MARKS, bytes_of(key, sizeof(key)));
	}
	if (piece->expiry_us != 0)
		HOOKS_RUN(on_expiry_unlocked, driver, piece->expiry_us);
	for (uint32_t i = 0; i < piece->lock_count; i++)
		hash_table_remove(&table->locks, &piece->locks[i].by_key);
	hash_table_remove(&table->pieces, &piece->by_number);
	list_remove(&piece->link);
	list_remove(&piece->of_ranges);
	replica_intents(driver)->has_deferred |= piece->commutes;
	table->bytes -= piece->body->size;
	count_memory(driver, 0, piece_memory(piece));
	buffer_unref(piece->body);
	free(piece);
	replica_intents(driver)->released = true;
	if (--record->standing.held > 0)
		return;
	list_remove(&record->link);
	list_push_back(&table->closed, &record->link);
	if (record->standing.outcome == 0)
		txn_record_remove(driver, batch, record);
}

static struct txn_lock *lock_from(struct hash_link *link, struct bytes key)
{
	for (; link != NULL; link = hash_table_find_next(link)) {
		struct txn_lock *lock = LIST_ENTRY(link, struct txn_lock, by_key);

		if (bytes_equal(lock->key, key))
			return lock;
	}
	return NULL;
}

struct txn_lock *txn_lock_first(const struct driver *driver, struct bytes key)
{
	if (replica_intents(driver)->table == NULL || replica_intents(driver)->table->locks.count == 0)
		return NULL;
	return lock_from(hash_table_find(&replica_intents(driver)->table->locks, hash_of(driver, key)), key);
}

struct txn_lock *txn_lock_next(const struct txn_lock *lock)
{
	return lock_from(hash_table_find_next(&lock->by_key), lock->key);
}

/* --- the table ---------------------------------------------------------------------------------------------- */

enum status intents_make_table(struct driver *driver)
{
	if (replica_intents(driver)->table != NULL)
		return STATUS_OK;
	replica_intents(driver)->table = calloc(1, sizeof(struct intent_table));
	if (replica_intents(driver)->table == NULL)
		return STATUS_NO_MEMORY;
	list_init(&replica_intents(driver)->table->open);
	list_init(&replica_intents(driver)->table->closed);
	list_init(&replica_intents(driver)->table->range_pieces);
	return STATUS_OK;
}

static void intents_forget(struct driver *driver)
{
	struct intent_table *table = replica_intents(driver)->table;

	if (table == NULL)
		return;
	HASH_TABLE_EACH_SAFE(link, &table->pieces)
	{
		txn_piece_remove(driver, NULL, LIST_ENTRY(link, struct txn_piece, by_number));
	}
	LIST_EACH_SAFE(link, &table->closed)
	{
		txn_record_remove(driver, NULL, LIST_ENTRY(link, struct txn_record, link));
	}
	hash_table_deinit(&table->records);
	hash_table_deinit(&table->pieces);
	hash_table_deinit(&table->locks);
	free(table);
	replica_intents(driver)->table = NULL;
}

static enum status load_record(struct driver *driver, struct unpacker *key, struct unpacker *row)
{
	struct txn_step step = { .id.high = unpack_u64(key) };

	step.id.low = unpack_u64(key);
	const uint8_t outcome = unpack_u8(row);
	const uint64_t version = unpack_u64(row);
	step.start_us = unpack_u64(row);
	step.list = unpack_raw(row, row->size - row->at);
	if (row->bad || (outcome != TXN_COMMITTED && outcome != TXN_ABORTED) ||
		step.list.size % TXN_PARTICIPANT_SIZE != 0)
		return STATUS_CORRUPT;
	struct txn_record *record = txn_record_add(driver, &step);
	if (record == NULL)
		return STATUS_NO_MEMORY;
	txn_record_set_outcome(driver, NULL, record, outcome, version);
	return STATUS_OK;
}

static enum status load_piece(struct driver *driver, struct unpacker *row)
{
	const uint64_t version = unpack_u64(row);
	struct buffer *body = buffer_copy(unpack_raw(row, row->size - row->at));
	const enum status status = body != NULL ? txn_piece_add(driver, NULL, body, version) : STATUS_NO_MEMORY;

	buffer_unref(body);
	return status;
}

/* A record's key sorts before those of its pieces. */
static enum status load_row(void *arg, struct bytes key_bytes, struct bytes row_bytes)
{
	struct driver *driver = arg;
	struct unpacker key, row;

	if (intents_make_table(driver) != STATUS_OK)
		return STATUS_NO_MEMORY;
	unpack_init(&key, key_bytes);
	unpack_init(&row, row_bytes);
	(void)unpack_raw(&key, PREFIX_SIZE);
	switch (key_bytes.size) {
	case PREFIX_SIZE:
		return txn_admission_decode(row_bytes, &replica_intents(driver)->table->admission) ? STATUS_OK
												   : STATUS_CORRUPT;
	case RECORD_KEY_SIZE:
		return load_record(driver, &key, &row);
	case PIECE_KEY_SIZE:
		return load_piece(driver, &row);
	default:
		return STATUS_CORRUPT;
	}
}

static enum status intents_load(struct driver *driver)
{
	return rows_load(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(prefix), load_row, driver);
}

/* --- counts ------------------------------------------------------------------------------------------------- */

static uint64_t oldest_piece(const struct intent_table *table, bool writing)
{
	uint64_t oldest = UINT64_MAX;

	LIST_EACH_SAFE(link, &table->open)
	{
		LIST_EACH_SAFE(inner, &LIST_ENTRY(link, struct txn_record, link)->pieces)
		{
			const struct txn_piece *piece = LIST_ENTRY(inner, struct txn_piece, link);

			if (piece->version < oldest && (piece->writes || !writing))
				oldest = piece->version;
		}
	}
	return oldest;
}

struct txn_counts driver_txn_counts(const struct driver *driver)
{
	const struct intent_table *table = replica_intents(driver)->table;

	if (table == NULL)
		return (struct txn_counts){ 0 };
	return (struct txn_counts){ .pieces = table->pieces.count,
		.commits = table->commits,
		.tombstones = table->tombstones,
		.oldest = table->pieces.count > 0 ? oldest_piece(table, false) : 0 };
}

size_t driver_txn_count(const struct driver *driver)
{
	const struct intent_table *table = replica_intents(driver)->table;

	return table != NULL ? table->pieces.count + table->commits : 0;
}

bool driver_has_txn_records(const struct driver *driver)
{
	return replica_intents(driver)->table != NULL && replica_intents(driver)->table->records.count > 0;
}

uint64_t driver_oldest_intent(const struct driver *driver)
{
	return replica_intents(driver)->table != NULL ? oldest_piece(replica_intents(driver)->table, true) : UINT64_MAX;
}

/* A version can be ahead of the clock, but its piece then carries the leader's clock, unless that was ahead too. */
struct txn_age driver_txn_age(const struct driver *driver, bool writing, struct node_time time)
{
	struct txn_age age = { 0 };

	if (replica_intents(driver)->table == NULL)
		return age;
	LIST_EACH_SAFE(link, &replica_intents(driver)->table->open)
	{
		LIST_EACH_SAFE(inner, &LIST_ENTRY(link, struct txn_record, link)->pieces)
		{
			const struct txn_piece *piece = LIST_ENTRY(inner, struct txn_piece, link);
			const uint64_t prepared_us = entry_time_us(&piece->command, piece->version);
			const uint64_t touched_ns = piece->record->touched_ns;

			if (writing && !piece->writes)
				continue;
			if (time.wall_us > prepared_us + age.us)
				age.us = time.wall_us - prepared_us;
			if (time.now_ns > touched_ns + age.us * 1000)
				age.us = (time.now_ns - touched_ns) / 1000;
			age.may_be_more |= prepared_us > time.wall_us + CLOCK_TOLERANCE_US;
		}
	}
	return age;
}

uint64_t driver_settled_version(const struct driver *driver)
{
	const uint64_t below_intents = driver_oldest_intent(driver) - 1;

	return below_intents < driver_version_max(driver) ? below_intents : driver_version_max(driver);
}

const struct replica_feature intents_feature = {
	.state_size = sizeof(struct intents),
	.load = intents_load,
	.forget = intents_forget,
	.check = intents_check,
};
