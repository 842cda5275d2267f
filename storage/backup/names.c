/* See storage/backup/names.h. Numbers have 16 hex digits, so names sort by their first number. */
#include "storage/backup/names.h"

#include "base/text.h"

#define RULES_PREFIX "rules/"

enum { NUMBER_DIGITS = 16 };

static void add_cluster(struct text *text, const char *prefix, const uint8_t cluster[BACKUP_CLUSTER_SIZE])
{
	char hex[2 * BACKUP_CLUSTER_SIZE + 1];

	hex_encode(hex, sizeof(hex), bytes_of(cluster, BACKUP_CLUSTER_SIZE));
	text_add(text, prefix);
	text_add(text, hex);
}

/* Appends `pattern`, with the next number in place of each '#'. */
static struct backup_name extend(struct backup_name name, const char *pattern, const uint64_t *numbers)
{
	size_t size = strlen(name.text);
	struct text text;

	text_init(&text, name.text + size, sizeof(name.text) - size);
	for (; *pattern != '\0'; pattern++) {
		if (*pattern == '#')
			text_add_hex64(&text, *numbers++);
		else
			text_add_bytes(&text, bytes_of(pattern, 1));
	}
	assert(!text_full(&text));
	return name;
}

static struct backup_name of_cluster(const char *prefix, const uint8_t cluster[BACKUP_CLUSTER_SIZE])
{
	struct backup_name name;
	struct text text;

	text_init(&text, name.text, sizeof(name.text));
	add_cluster(&text, prefix, cluster);
	return name;
}

struct backup_name backup_prefix_stream(const struct backup_stream_id *stream)
{
	struct backup_name name;
	struct text text;

	text_init(&text, name.text, sizeof(name.text));
	add_cluster(&text, BACKUP_DATA_PREFIX, stream->cluster);
	text_add(&text, "/");
	text_add(&text, stream->policy);
	return extend(name, "/#/", &stream->number);
}

struct backup_name backup_prefix_base(const struct backup_stream_id *stream, uint64_t base)
{
	return extend(backup_prefix_stream(stream), "base-#/", &base);
}

struct backup_name backup_prefix_changes(const struct backup_stream_id *stream)
{
	return extend(backup_prefix_stream(stream), "changes/", &stream->number);
}

struct backup_name backup_prefix_watermarks(const struct backup_stream_id *stream)
{
	return extend(backup_prefix_stream(stream), "watermarks/", &stream->number);
}

struct backup_name backup_prefix_data(const uint8_t cluster[BACKUP_CLUSTER_SIZE])
{
	return extend(of_cluster(BACKUP_DATA_PREFIX, cluster), "/", &(uint64_t){ 0 });
}

struct backup_name backup_prefix_rules(const uint8_t cluster[BACKUP_CLUSTER_SIZE])
{
	return extend(of_cluster(RULES_PREFIX, cluster), "/", &(uint64_t){ 0 });
}

struct backup_name backup_name_chunk(const struct backup_stream_id *stream, const struct backup_chunk *chunk)
{
	const uint64_t numbers[] = { chunk->rect.first, chunk->rect.last, chunk->attempt, chunk->rect.after,
		chunk->rect.through, chunk->from, chunk->to };

	assert(backup_rect_valid(&chunk->rect));
	return extend(backup_prefix_base(stream, chunk->base), "#-#-#-#-#-#-#", numbers);
}

struct backup_name backup_name_segment(
	const struct backup_stream_id *stream, const struct backup_rect *rect, uint64_t epoch)
{
	const uint64_t numbers[] = { rect->after, rect->through, rect->first, rect->last, epoch };

	assert(backup_rect_valid(rect));
	return extend(backup_prefix_changes(stream), "#-#-#-#-#", numbers);
}

struct backup_name backup_name_bundle(const struct backup_stream_id *stream, const struct backup_bundle *bundle)
{
	const uint64_t numbers[] = { bundle->through, bundle->after, bundle->node, bundle->series, bundle->first,
		bundle->last, bundle->head_size };

	assert(bundle->after <= bundle->through && bundle->first <= bundle->last);
	return extend(backup_prefix_changes(stream), "shared-#-#-#-#-#-#-#", numbers);
}

struct backup_name backup_name_index(const struct backup_stream_id *stream, const struct backup_bundle *index)
{
	return extend(
		backup_prefix_changes(stream), "shared-index-#-#", (const uint64_t[]){ index->through, index->series });
}

struct backup_name backup_segments_from(const struct backup_stream_id *stream, uint64_t version)
{
	return extend(backup_prefix_changes(stream), "#", &version);
}

struct backup_name backup_bundles_from(const struct backup_stream_id *stream, uint64_t version)
{
	return extend(backup_prefix_changes(stream), "shared-#", &version);
}

struct backup_name backup_name_watermark(const struct backup_stream_id *stream, uint64_t node)
{
	return extend(backup_prefix_watermarks(stream), "#", &node);
}

struct backup_name backup_name_clock_mark(const struct backup_stream_id *stream, struct clock_doubt doubt)
{
	const uint64_t numbers[] = { doubt.from_us, doubt.through_us, doubt.exact };

	return extend(backup_prefix_watermarks(stream), "clock-#-#-#", numbers);
}

struct backup_name backup_name_manifest(const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t backup)
{
	return extend(of_cluster(BACKUP_MANIFESTS_PREFIX, cluster), "-#", &backup);
}

struct backup_name backup_name_rules(
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t stamp, uint64_t epoch, uint64_t previous)
{
	return extend(backup_prefix_rules(cluster), "#-#-#", (const uint64_t[]){ stamp, epoch, previous });
}

int backup_stream_id_compare(const struct backup_stream_id *a, const struct backup_stream_id *b)
{
	int order = memcmp(a->cluster, b->cluster, sizeof(a->cluster));

	if (order == 0)
		order = strcmp(a->policy, b->policy);
	return order != 0 ? order : (a->number > b->number) - (a->number < b->number);
}

bool backup_stream_id_equal(const struct backup_stream_id *a, const struct backup_stream_id *b)
{
	return backup_stream_id_compare(a, b) == 0;
}

size_t backup_policy_name_length(const char *text)
{
	size_t length = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-_.");

	return length < POLICY_NAME_MAX && text[0] != '.' ? length : 0;
}

/* The parsers below return the rest of the text, or NULL if it does not match. They pass NULL on. */
static const char *take_hex(const char *text, void *out, size_t size)
{
	size_t decoded;

	if (!text || strspn(text, "0123456789abcdef") < 2 * size ||
		!hex_decode(out, size, bytes_of(text, 2 * size), &decoded))
		return NULL;
	return text + 2 * size;
}

/* The inverse of extend(). */
static const char *take(const char *text, const char *pattern, uint64_t *numbers)
{
	for (; text && *pattern != '\0'; pattern++) {
		uint64_t big_endian = 0;

		if (*pattern != '#') {
			text = *text == *pattern ? text + 1 : NULL;
			continue;
		}
		text = take_hex(text, &big_endian, NUMBER_DIGITS / 2);
		*numbers++ = be64toh(big_endian);
	}
	return text;
}

static bool matches(const char *text, const char *pattern, uint64_t *numbers)
{
	text = take(text, pattern, numbers);
	return text && *text == '\0';
}

static const char *take_cluster(const char *text, const char *prefix, struct backup_parsed_name *parsed)
{
	if (!bytes_starts_with(bytes_text(text), bytes_text(prefix)))
		return NULL;
	return take_hex(text + strlen(prefix), parsed->stream.cluster, BACKUP_CLUSTER_SIZE);
}

static enum backup_object_kind parse_data(const char *text, struct backup_parsed_name *parsed)
{
	uint64_t n[8];
	size_t length = text && *text == '/' ? backup_policy_name_length(text + 1) : 0;

	if (length == 0)
		return BACKUP_OBJECT_OTHER;
	memcpy(parsed->stream.policy, text + 1, length);
	text = take(text + 1 + length, "/#/", &parsed->stream.number);
	if (matches(text, "changes/#-#-#-#-#", n)) {
		parsed->epoch = n[4];
		parsed->segment = (struct backup_rect){ n[2], n[3], n[0], n[1] };
		return backup_rect_valid(&parsed->segment) ? BACKUP_OBJECT_SEGMENT : BACKUP_OBJECT_OTHER;
	}
	if (matches(text, "changes/shared-#-#-#-#-#-#-#", n)) {
		parsed->bundle = (struct backup_bundle){ n[1], n[0], n[2], n[3], n[4], n[5], n[6], 0, 0 };
		parsed->segment = (struct backup_rect){ 0, UINT64_MAX, n[1], n[0] };
		return n[1] <= n[0] && n[4] <= n[5] && n[5] < UINT64_MAX ? BACKUP_OBJECT_BUNDLE : BACKUP_OBJECT_OTHER;
	}
	if (matches(text, "changes/shared-index-#-#", n)) {
		parsed->bundle = (struct backup_bundle){ .through = n[0], .series = n[1] };
		parsed->segment = (struct backup_rect){ 0, UINT64_MAX, 0, n[0] };
		return BACKUP_OBJECT_INDEX;
	}
	if (matches(text, "base-#/#-#-#-#-#-#-#", n)) {
		parsed->chunk = (struct backup_chunk){ n[0], n[3], { n[1], n[2], n[4], n[5] }, n[6], n[7], 0 };
		return backup_rect_valid(&parsed->chunk.rect) ? BACKUP_OBJECT_CHUNK : BACKUP_OBJECT_OTHER;
	}
	if (matches(text, "watermarks/clock-#-#-#", n)) {
		parsed->doubt = (struct clock_doubt){ n[0], n[1], n[2] == 1 };
		return n[0] <= n[1] && n[2] <= 1 ? BACKUP_OBJECT_CLOCK_MARK : BACKUP_OBJECT_OTHER;
	}
	return matches(text, "watermarks/#", &parsed->node) ? BACKUP_OBJECT_WATERMARK : BACKUP_OBJECT_OTHER;
}

void backup_name_parse(const char *name, struct backup_parsed_name *parsed)
{
	uint64_t n[3];

	*parsed = (struct backup_parsed_name){ 0 };
	if (matches(take_cluster(name, BACKUP_MANIFESTS_PREFIX, parsed), "-#", &parsed->backup)) {
		parsed->kind = BACKUP_OBJECT_MANIFEST;
	} else if (matches(take_cluster(name, RULES_PREFIX, parsed), "/#-#-#", n)) {
		parsed->kind = BACKUP_OBJECT_RULES;
		parsed->stamp = n[0];
		parsed->epoch = n[1];
		parsed->previous = n[2];
	} else {
		parsed->kind = parse_data(take_cluster(name, BACKUP_DATA_PREFIX, parsed), parsed);
	}
}
