/* See bundle_set.h. An index only saves requests: it counts for the bundles that are listed, and may be lost. */
#include "storage/backup/bundle_set.h"

#include "base/array.h"
#include "base/hash.h"

enum { LABEL_SIZE = 3 * 8 };

bool backup_bundle_set_add(struct backup_bundle_set *set, const struct backup_parsed_name *name,
	const struct backup_entry *entry, uint64_t since)
{
	struct backup_listed_bundle listed = { .bundle = name->bundle };

	if ((name->kind != BACKUP_OBJECT_BUNDLE && name->kind != BACKUP_OBJECT_INDEX) || name->bundle.through < since)
		return true;
	listed.bundle.size = entry->size;
	listed.bundle.stored_us = entry->modified_us;
	if (name->kind == BACKUP_OBJECT_INDEX)
		return ARRAY_APPEND(set->indexes, set->index_count, listed.bundle);
	return ARRAY_APPEND(set->at, set->count, listed);
}

static int by_position(const void *a, const void *b)
{
	const struct backup_bundle *x = &((const struct backup_listed_bundle *)a)->bundle;
	const struct backup_bundle *y = &((const struct backup_listed_bundle *)b)->bundle;

	if (x->series != y->series)
		return ARRAY_ORDER(x->series, y->series);
	return x->first != y->first ? ARRAY_ORDER(x->first, y->first) : ARRAY_ORDER(y->last, x->last);
}

/* Two nodes may merge the same run into bundles that differ only in the size of their heads. */
static int by_precedence(const void *a, const void *b)
{
	const struct backup_listed_bundle *x = a, *y = b;
	const int order = by_position(a, b);

	return order != 0 ? order : ARRAY_ORDER(x->bundle.head_size, y->bundle.head_size);
}

bool backup_bundle_supersedes(const struct backup_bundle *merged, const struct backup_bundle *bundle)
{
	return merged->series == bundle->series && merged->first <= bundle->first && merged->last >= bundle->last &&
	       (merged->first < bundle->first || merged->last > bundle->last || merged->head_size < bundle->head_size);
}

void backup_bundle_set_sort(struct backup_bundle_set *set)
{
	const struct backup_bundle *kept = NULL; /* The last one that is not superseded, which reaches furthest. */

	ARRAY_SORT(set->at, set->count, by_precedence);
	for (size_t i = 0; i < set->count; i++) {
		set->at[i].superseded = kept != NULL && backup_bundle_supersedes(kept, &set->at[i].bundle);
		if (!set->at[i].superseded)
			kept = &set->at[i].bundle;
	}
}

const struct backup_bundle *backup_bundle_set_successor(
	const struct backup_bundle_set *set, const struct backup_bundle *bundle)
{
	const struct backup_listed_bundle key = { .bundle = *bundle };
	size_t low = 0, high = set->count;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (by_precedence(&set->at[middle], &key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	while (low > 0 && set->at[low - 1].superseded)
		low--;
	return low > 0 && backup_bundle_supersedes(&set->at[low - 1].bundle, bundle) ? &set->at[low - 1].bundle : NULL;
}

struct lister {
	struct backup_bundle_set *set;
	uint64_t since;
};

static enum status add_entry(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	const struct lister *lister = arg;
	struct backup_parsed_name name;

	backup_name_parse(entry->name, &name);
	return backup_bundle_set_add(lister->set, &name, entry, lister->since) ? STATUS_OK : backup_no_memory(error);
}

enum status backup_bundle_set_list(const struct backup_stream_access *access, uint64_t since,
	struct backup_bundle_set *set, struct backup_error *error)
{
	*set = (struct backup_bundle_set){ 0 };
	const enum status status = backup_store_list_after(access->store, backup_prefix_changes(access->stream).text,
		backup_bundles_from(access->stream, since).text, add_entry, &(struct lister){ set, since }, error);

	backup_bundle_set_sort(set);
	return status;
}

void backup_bundle_set_clear(struct backup_bundle_set *set)
{
	free(set->at);
	free(set->indexes);
	*set = (struct backup_bundle_set){ 0 };
}

static bool is_damage(enum status status)
{
	return status == STATUS_CORRUPT || status == STATUS_DENIED;
}

struct reading {
	const struct backup_stream_access *access;
	struct backup_bundle_set *set;
	size_t *positions; /* Of the bundles whose heads are read. */
};

static void describe_index(const void *arg, size_t position, struct backup_wanted *wanted)
{
	const struct reading *reading = arg;
	const struct backup_bundle *index = &reading->set->indexes[position];

	*wanted = (struct backup_wanted){ .name = backup_name_index(reading->access->stream, index),
		.size = index->size,
		.cached = true,
		.tag = index->stored_us };
}

/* The bundle that an index's record is about, unless its segments are not wanted. */
static struct backup_listed_bundle *bundle_of_label(const struct backup_bundle_set *set, struct bytes label)
{
	struct backup_listed_bundle key = { 0 };
	struct unpacker unpacker;

	unpack_init(&unpacker, label);
	key.bundle.series = unpack_u64(&unpacker);
	key.bundle.first = unpack_u64(&unpacker);
	key.bundle.last = unpack_u64(&unpacker);
	struct backup_listed_bundle *found = unpack_end(&unpacker) && set->count > 0
						     ? bsearch(&key, set->at, set->count, sizeof(key), by_position)
						     : NULL;

	return found != NULL && !found->superseded && !found->indexed ? found : NULL;
}

static enum status read_index(const struct reading *reading, const char *name, struct bytes object,
	struct backup_segments *segments, struct backup_error *error)
{
	const size_t before = segments->count;
	struct backup_reader *reader;
	struct backup_record record;
	struct backup_view view;
	enum status status =
		backup_reader_open(backup_view_of(&view, object), name, reading->access->catalog, &reader, error);

	while (status == STATUS_OK && (status = backup_reader_next(reader, &record, error)) == STATUS_OK) {
		const struct backup_listed_bundle *listed = bundle_of_label(reading->set, record.key);
		size_t next = segments->count;

		if (listed != NULL && (status = backup_table_decode(&record, segments)) != STATUS_OK)
			backup_fail(error, status, "cannot read object %s: %s", name, status_text(status));
		for (; next < segments->count; next++)
			segments->at[next].bundle = 1 + (size_t)(listed - reading->set->at);
	}
	backup_reader_close(reader);
	if (status != STATUS_END)
		segments->count = before;
	for (size_t i = before; i < segments->count; i++)
		reading->set->at[segments->at[i].bundle - 1].indexed = true;
	return status == STATUS_END ? STATUS_OK : status;
}

enum status backup_bundle_set_read_indexes(const struct backup_stream_access *access, struct backup_bundle_set *set,
	struct backup_segments *segments, struct backup_error *damage, struct backup_error *error)
{
	const struct reading reading = { access, set, NULL };
	struct backup_fetch *fetch = backup_fetch_start(access->store, set->index_count, describe_index, &reading);
	enum status status = fetch != NULL ? STATUS_OK : backup_no_memory(error);

	for (size_t i = 0; i < set->index_count && status == STATUS_OK; i++) {
		const struct backup_name name = backup_name_index(access->stream, &set->indexes[i]);
		struct bytes object;

		status = backup_fetch_next(fetch, &object, error);
		if (status == STATUS_OK &&
			is_damage(status = read_index(&reading, name.text, object, segments, error))) {
			*damage = *error;
			status = STATUS_OK;
		}
		if (status == STATUS_NOT_FOUND)
			status = STATUS_OK;
	}
	backup_fetch_close(fetch);
	return status;
}

static void describe_head(const void *arg, size_t position, struct backup_wanted *wanted)
{
	const struct reading *reading = arg;

	*wanted = backup_bundle_wanted(
		reading->access->stream, &reading->set->at[reading->positions[position]].bundle, true);
}

static enum status read_head(const struct reading *reading, size_t position, struct bytes object,
	struct backup_segments *segments, struct backup_error *damage, struct backup_error *error)
{
	struct backup_listed_bundle *listed = &reading->set->at[position];
	size_t next = segments->count;
	const enum status status = backup_bundle_read_head(reading->access, &listed->bundle, object, segments, error);

	for (; next < segments->count; next++)
		segments->at[next].bundle = 1 + position;
	listed->damaged = is_damage(status);
	if (listed->damaged)
		*damage = *error;
	return listed->damaged ? STATUS_OK : status;
}

enum status backup_bundle_set_read_heads(const struct backup_stream_access *access, struct backup_bundle_set *set,
	const bool *wanted, struct backup_segments *segments, struct backup_error *damage, struct backup_error *error)
{
	const struct reading reading = { access, set, calloc(set->count + 1, sizeof(size_t)) };
	size_t count = 0;

	if (reading.positions == NULL)
		return backup_no_memory(error);
	for (size_t i = 0; i < set->count; i++)
		if (!set->at[i].superseded && !set->at[i].indexed && (wanted == NULL || wanted[i]))
			reading.positions[count++] = i;
	struct backup_fetch *fetch = backup_fetch_start(access->store, count, describe_head, &reading);
	enum status status = fetch != NULL ? STATUS_OK : backup_no_memory(error);

	for (size_t i = 0; i < count && status == STATUS_OK; i++) {
		struct bytes object;

		status = backup_fetch_next(fetch, &object, error);
		if (status == STATUS_OK)
			status = read_head(&reading, reading.positions[i], object, segments, damage, error);
	}
	backup_fetch_close(fetch);
	free(reading.positions);
	return status;
}

enum status backup_index_put(const struct backup_stream_access *access, const struct backup_salt *salt,
	const struct backup_bundle_set *set, const struct backup_segments *segments, struct backup_error *error)
{
	struct backup_writer *writer = backup_writer_new();
	struct backup_bundle index = { 0 };
	struct bytes object;

	if (writer == NULL)
		return backup_no_memory(error);
	backup_writer_begin(writer, access->catalog, salt);
	for (size_t from = 0, to = 0; from < segments->count; from = to) {
		const struct backup_bundle *bundle = &set->at[segments->at[from].bundle - 1].bundle;
		uint8_t label[LABEL_SIZE];
		struct packer packer;

		while (to < segments->count && segments->at[to].bundle == segments->at[from].bundle)
			to++;
		pack_init(&packer, label, sizeof(label));
		pack_u64(&packer, bundle->series);
		pack_u64(&packer, bundle->first);
		pack_u64(&packer, bundle->last);
		backup_table_add(writer, pack_result(&packer), segments->at + from, to - from);
		index.through = bundle->through > index.through ? bundle->through : index.through;
		index.series = hash64_seeded(pack_result(&packer), index.series);
	}
	const struct backup_name name = backup_name_index(access->stream, &index);
	enum status status = backup_writer_finish(writer, name.text, &object, error);

	if (status == STATUS_OK)
		status = backup_store_put(access->store, name.text, object, error);
	backup_writer_free(writer);
	return status;
}
