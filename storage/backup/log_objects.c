/* See storage/backup/log_objects.h. */
#include "storage/backup/log_objects.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/array.h"
#include "base/text.h"
#include "policy/ledger/segment.h"

enum { DIGITS = 16 };

/* logs/CLUSTER/KIND/, then `count` numbers, each followed by its character of `separators`, if there is one. */
static struct backup_name make_name(const struct log_archive *archive, const char *kind, const uint64_t *numbers,
	size_t count, const char *separators)
{
	char cluster[2 * BACKUP_CLUSTER_SIZE + 1];
	struct backup_name name;
	struct text text;

	hex_encode(cluster, sizeof(cluster), bytes_of(archive->cluster, BACKUP_CLUSTER_SIZE));
	text_init(&text, name.text, sizeof(name.text));
	text_add(&text, "logs/");
	text_add(&text, cluster);
	text_add(&text, "/");
	text_add(&text, kind);
	text_add(&text, "/");
	for (size_t i = 0; i < count; i++) {
		text_add_hex64(&text, numbers[i]);
		if (i < strlen(separators))
			text_add_bytes(&text, bytes_of(separators + i, 1));
	}
	assert(!text_full(&text));
	return name;
}

struct backup_name log_name_index(const struct log_archive *archive, uint64_t node)
{
	return make_name(archive, "index", &node, 1, "");
}

struct backup_name log_name_map(const struct log_archive *archive, uint64_t node)
{
	return make_name(archive, "map", &node, 1, "");
}

struct backup_name log_name_ledger(const struct log_archive *archive, uint64_t node, uint64_t first)
{
	return make_name(archive, "ledger", (const uint64_t[]){ node, first }, 2, "-");
}

struct backup_name log_name_replaced_ledger(
	const struct log_archive *archive, uint64_t node, uint64_t first, const struct ledger_position *end)
{
	struct unpacker hash;

	unpack_init(&hash, bytes_of(end->hash, SHA256_SIZE));
	return make_name(archive, "replaced-ledger", (const uint64_t[]){ node, first, unpack_u64(&hash) }, 3, "--");
}

struct backup_name log_name_access(
	const struct log_archive *archive, uint64_t node, uint64_t policy, const struct log_object *object)
{
	return make_name(
		archive, "access", (const uint64_t[]){ node, policy, object->first, object->previous_us }, 4, "-/-");
}

/* Parses "NUMBER" or "NUMBER-NUMBER". Returns how many numbers there are; 0 for any other text. */
static unsigned parse_numbers(const char *text, uint64_t numbers[2])
{
	for (unsigned i = 0; i < 2 && strspn(text, "0123456789abcdef") == DIGITS; i++, text += DIGITS + 1) {
		numbers[i] = strtoull(text, NULL, 16);
		if (text[DIGITS] != '-')
			return text[DIGITS] == '\0' ? i + 1 : 0;
	}
	return 0;
}

struct listing {
	size_t prefix_size;
	unsigned numbers; /* In the names that count. */
	struct log_object *objects;
	size_t count;
};

static enum status add_object(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct listing *listing = arg;
	uint64_t numbers[2] = { 0 };

	if (parse_numbers(entry->name + listing->prefix_size, numbers) != listing->numbers)
		return STATUS_OK;
	const struct log_object object = { numbers[0], numbers[1], entry->modified_us, entry->size };

	return ARRAY_APPEND(listing->objects, listing->count, object) ? STATUS_OK : backup_no_memory(error);
}

static int compare_objects(const void *a, const void *b)
{
	const struct log_object *x = a, *y = b;

	return x->first != y->first ? ARRAY_ORDER(x->first, y->first) : ARRAY_ORDER(x->previous_us, y->previous_us);
}

static enum status list(
	const struct log_archive *archive, struct backup_name prefix, unsigned numbers, struct listing *listing)
{
	listing->prefix_size = strlen(prefix.text);
	listing->numbers = numbers;
	const enum status status = backup_store_list(archive->store, prefix.text, add_object, listing, archive->error);

	ARRAY_SORT(listing->objects, listing->count, compare_objects);
	return status;
}

enum status log_archive_nodes(const struct log_archive *archive, bool any, uint64_t **nodes, size_t *count)
{
	struct listing listing = { 0 };
	enum status status = list(archive, make_name(archive, "index", NULL, 0, ""), 1, &listing);

	*nodes = NULL;
	*count = 0;
	if (status == STATUS_OK && any)
		status = list(archive, make_name(archive, "ledger", NULL, 0, ""), 2, &listing);
	for (size_t i = 0; i < listing.count && status == STATUS_OK; i++) {
		const uint64_t node = listing.objects[i].first;

		if ((i == 0 || node != listing.objects[i - 1].first) && !ARRAY_APPEND(*nodes, *count, node))
			status = backup_no_memory(archive->error);
	}
	free(listing.objects);
	return status;
}

enum status log_index_get(const struct log_archive *archive, uint64_t node, struct log_index *index)
{
	const struct backup_name name = log_name_index(archive, node);
	struct buffer *content;
	enum status status = backup_blob_get(archive->store, name.text, archive->catalog, &content, archive->error);

	if (status == STATUS_OK && (!log_index_decode(buffer_bytes(content), index) || index->node != node ||
					   memcmp(index->cluster, archive->cluster, BACKUP_CLUSTER_SIZE) != 0))
		status = backup_fail(archive->error, STATUS_CORRUPT, "object %s cannot be decoded", name.text);
	buffer_unref(content);
	return status;
}

enum status log_archive_objects(const struct log_archive *archive, uint64_t node, const struct archived_log *log,
	struct log_object **objects, size_t *count)
{
	struct listing listing = { 0 };
	const enum status status = list(archive,
		make_name(archive, "access", (const uint64_t[]){ node, log->end.policy }, 2, "-/"), 2, &listing);

	/* An object beyond the index keeps the time at which it was stored. */
	for (size_t i = 0; i < listing.count; i++) {
		if (i + 1 < listing.count)
			listing.objects[i].end_us = listing.objects[i + 1].previous_us;
		else if (listing.objects[i].first <= log->end.at.sequence)
			listing.objects[i].end_us = log->end.time_us;
	}
	*objects = listing.objects;
	*count = listing.count;
	return status;
}

enum status log_ledger_get(const struct log_archive *archive, uint64_t node, uint64_t first, struct buffer **file,
	struct ledger_position *end)
{
	const struct backup_name name = log_name_ledger(archive, node, first);
	struct ledger_scan scan;
	const enum status status = backup_blob_get(archive->store, name.text, archive->catalog, file, archive->error);

	if (status != STATUS_OK)
		return status;
	if (ledger_segment_scan(buffer_bytes(*file), false, NULL, NULL, &scan) == STATUS_OK &&
		scan.at.sequence >= first) {
		*end = scan.at;
		return STATUS_OK;
	}
	buffer_unref(*file);
	*file = NULL;
	return backup_fail(archive->error, STATUS_CORRUPT, "object %s is not a ledger file", name.text);
}

/* An upload that was repeated after a crash can leave an object that overlaps the next, or goes beyond the index. */
static void visit_blocks(struct log_reading *reading, struct bytes content)
{
	struct log_block block;
	size_t start = 0, end = 0;

	for (size_t offset = 0; log_block_next(content, &offset, &block);) {
		if (block.after.sequence > reading->log->end.at.sequence)
			break;
		end = offset;
		if (block.after.sequence < reading->sequence)
			start = offset;
		else
			reading->sequence = block.after.sequence + 1;
	}
	if (end > start)
		reading->visit(reading->arg, bytes_of((const uint8_t *)content.data + start, end - start));
}

static bool is_wanted(const struct log_reading *reading, const struct log_object *object, bool last)
{
	if (object->first > reading->log->end.at.sequence || object->end_us <= reading->expired_us)
		return false;
	if (last || object[1].first > reading->log->end.at.sequence)
		return true;
	return object[1].first > reading->sequence && object->end_us >= reading->since_us;
}

enum status log_archive_read(const struct log_archive *archive, struct log_reading *reading)
{
	struct log_object *objects;
	size_t count, read = 0, at = 0;
	enum status status = log_archive_objects(archive, reading->node, reading->log, &objects, &count);

	for (; at < count && read < reading->objects_max && status == STATUS_OK; at++) {
		const struct backup_name name =
			log_name_access(archive, reading->node, reading->log->end.policy, &objects[at]);
		const uint64_t before = reading->sequence;
		struct buffer *content;

		if (!is_wanted(reading, &objects[at], at + 1 == count))
			continue;
		status = backup_blob_get(archive->store, name.text, reading->key, &content, archive->error);
		if (status == STATUS_OK)
			visit_blocks(reading, buffer_bytes(content));
		else if (status == STATUS_NOT_FOUND || status == STATUS_CORRUPT)
			status = STATUS_OK;
		buffer_unref(content);
		read += reading->sequence > before;
	}
	if (at == count || reading->sequence > reading->log->end.at.sequence)
		reading->sequence = 0;
	free(objects);
	return status;
}
