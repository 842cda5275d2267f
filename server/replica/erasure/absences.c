/* See absences.h. Each name has a mark with its version, and one more mark has the rest of struct absences. All are
 * kept in memory too, so a deletion reads nothing. */
#include "server/replica/erasure/absences.h"

#include "base/array.h"
#include "base/large_key.h"
#include "server/replica/feature.h"
#include "wire/large.h"

#define MARK_PREFIX "record-absence/" /* Alone, it is the key of the common mark. Erasure passes skip it. */
enum { PREFIX_SIZE = sizeof(MARK_PREFIX) - 1, MARK_KEY_SIZE = PREFIX_SIZE + sizeof(uint64_t), SIZE_SHIFT = 32 };

struct absence {
	uint64_t id; /* The size of the prefix, or 0 for a key, above the low half of the name's hash. */
	uint64_t version;
};

struct absences {
	uint8_t hash_secret[HASH_SECRET_SIZE];
	uint64_t imported;  /* The version at which keys last came from another shard, whose deletions are unknown. */
	struct absence *at; /* By rising ID. */
	size_t count, capacity;
};

static uint64_t id_of(uint32_t prefix_size, struct hash128 name)
{
	return (uint64_t)prefix_size << SIZE_SHIFT | (uint32_t)name.low;
}

/* The position of the first name with at least this ID. */
static size_t position_of(const struct absences *all, uint64_t id)
{
	size_t low = 0;

	for (size_t high = all->count; low < high;) {
		const size_t middle = (low + high) / 2;

		if (all->at[middle].id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static struct absence *find(const struct absences *all, uint64_t id)
{
	const size_t position = position_of(all, id);

	return position < all->count && all->at[position].id == id ? &all->at[position] : NULL;
}

uint64_t driver_name_absent_since(const struct driver *driver, uint32_t prefix_size, struct hash128 name)
{
	const struct absences *all = replica_absences(driver);
	const struct absence *absence = find(all, id_of(prefix_size, name));

	if (absence == NULL)
		return 0;
	return absence->version > all->imported ? absence->version : all->imported;
}

/* --- marks -------------------------------------------------------------------------------------------------- */

/* The ID is big-endian, so the marks are loaded in order. */
static struct bytes mark_key(uint64_t id, uint8_t out[MARK_KEY_SIZE])
{
	memcpy(out, MARK_PREFIX, PREFIX_SIZE);
	for (unsigned i = MARK_KEY_SIZE; i-- > PREFIX_SIZE; id >>= 8)
		out[i] = (uint8_t)id;
	return bytes_of(out, MARK_KEY_SIZE);
}

static void put_absence(const struct absence *absence, struct engine_batch *batch)
{
	uint8_t key[MARK_KEY_SIZE], value[sizeof(uint64_t)];
	struct packer packer;

	pack_init(&packer, value, sizeof(value));
	pack_u64(&packer, absence->version);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, mark_key(absence->id, key), pack_result(&packer));
}

static void put_common(const struct absences *all, struct engine_batch *batch)
{
	uint8_t value[sizeof(uint64_t) + HASH_SECRET_SIZE];
	struct packer packer;

	pack_init(&packer, value, sizeof(value));
	pack_u64(&packer, all->imported);
	pack_raw(&packer, all->hash_secret, HASH_SECRET_SIZE);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(MARK_PREFIX), pack_result(&packer));
}

static enum status load_mark(struct absences *all, struct bytes key, struct bytes value)
{
	struct unpacker fields;

	unpack_init(&fields, value);
	struct absence absence = { .version = unpack_u64(&fields) };
	const struct bytes secret = unpack_raw(&fields, key.size == PREFIX_SIZE ? HASH_SECRET_SIZE : 0);

	if (!unpack_end(&fields) || (key.size != PREFIX_SIZE && key.size != MARK_KEY_SIZE))
		return STATUS_CORRUPT;
	if (secret.data != NULL && secret.size == HASH_SECRET_SIZE) {
		all->imported = absence.version;
		memcpy(all->hash_secret, secret.data, HASH_SECRET_SIZE);
		return STATUS_OK;
	}
	for (unsigned i = PREFIX_SIZE; i < MARK_KEY_SIZE; i++)
		absence.id = absence.id << 8 | ((const uint8_t *)key.data)[i];
	if (!ARRAY_RESERVE(all->at, all->capacity, all->count, 1))
		return STATUS_NO_MEMORY;
	all->at[all->count++] = absence;
	return STATUS_OK;
}

static enum status absences_load(struct driver *driver)
{
	struct engine_iter *iter;
	struct bytes key, value;
	enum status status = engine_iter_open(
		driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(MARK_PREFIX), bytes_of(NULL, 0), &iter);

	if (status != STATUS_OK)
		return status;
	while (status == STATUS_OK && (status = engine_iter_next(iter, &key, &value)) == STATUS_OK)
		status = load_mark(replica_absences(driver), key, value);
	engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

static void absences_forget(struct driver *driver)
{
	free(replica_absences(driver)->at);
	*replica_absences(driver) = (struct absences){ 0 };
}

/* --- applying ----------------------------------------------------------------------------------------------- */

static void drop_oldest(struct absences *all, struct engine_batch *batch)
{
	uint8_t key[MARK_KEY_SIZE];
	size_t oldest = 0;

	for (size_t i = 1; i < all->count; i++)
		if (all->at[i].version < all->at[oldest].version)
			oldest = i;
	engine_batch_delete(batch, ENGINE_SPACE_MARKS, mark_key(all->at[oldest].id, key));
	all->count--;
	memmove(&all->at[oldest], &all->at[oldest + 1], (all->count - oldest) * sizeof(*all->at));
}

enum status absences_watch(struct driver *driver, struct change_record *change, const struct record_watch *watch)
{
	struct absences *all = replica_absences(driver);
	const struct absence added = { id_of(watch->prefix_size, watch->name), change->entry.version };

	if (find(all, added.id) != NULL)
		return STATUS_OK;
	if (!ARRAY_RESERVE(all->at, all->capacity, all->count, 1))
		return STATUS_NO_MEMORY;
	if (all->count == 0) { /* A cluster that has shards keeps its secret. */
		memcpy(all->hash_secret, watch->hash_secret, HASH_SECRET_SIZE);
		put_common(all, change->batch);
	}
	if (all->count == ABSENCES_MAX)
		drop_oldest(all, change->batch);
	const size_t position = position_of(all, added.id);

	memmove(&all->at[position + 1], &all->at[position], (all->count++ - position) * sizeof(*all->at));
	all->at[position] = added;
	put_absence(&added, change->batch);
	return STATUS_OK;
}

/* BR3: every deletion under a watched name is noted, whatever its cause. It costs one hash for each size of name. */
void absences_note_deletion(struct driver *driver, struct change_record *change, struct bytes key)
{
	const struct absences *all = replica_absences(driver);

	if (large_is_erasure(key)) /* Each erasure of a key deletes this row, which has no data. */
		return;
	key = key_owner(key);
	for (size_t first = 0; first < all->count && all->at[first].id >> SIZE_SHIFT <= key.size;) {
		const uint32_t size = (uint32_t)(all->at[first].id >> SIZE_SHIFT);
		struct absence *absence = find(
			all, id_of(size, hash_keyed(size != 0 ? bytes_of(key.data, size) : key, all->hash_secret)));

		first = position_of(all, ((uint64_t)size + 1) << SIZE_SHIFT);
		if (absence == NULL)
			continue;
		const uint64_t stamp = command_row_version(&change->command, change->entry.version);
		const uint64_t version = stamp > change->entry.version ? stamp : change->entry.version;

		if (version > absence->version) {
			absence->version = version;
			put_absence(absence, change->batch);
		}
	}
}

void absences_row_deleted(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	if (replica_absences(driver)->count > 0)
		absences_note_deletion(driver, change, row->key);
}

/* The last import of a merge has a version above all of its source's (M6). */
enum status absences_consume(struct driver *driver, const struct change_record *change)
{
	struct absences *all = replica_absences(driver);

	if (all->count > 0 && (change->command.kind == COMMAND_IMPORT || change->command.kind == COMMAND_ADOPT)) {
		all->imported = change->entry.version;
		put_common(all, change->batch);
	}
	return STATUS_OK;
}

const struct replica_feature absences_feature = {
	.state_size = sizeof(struct absences),
	.load = absences_load,
	.forget = absences_forget,
};
