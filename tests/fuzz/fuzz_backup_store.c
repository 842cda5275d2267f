/* Fuzzes the parsers of backup objects, manifests, names, URLs, secrets, credentials files and S3 replies. The first
 * byte picks one. The rest is its input, or is XORed into a valid input so that the fuzzer gets past the first checks.
 */
#include <stdio.h>

#include "policy/backup/task.h"
#include "policy/backup/url.h"
#include "storage/backup/archive.h"
#include "storage/backup/object.h"
#include "storage/backup/s3_keys.h"
#include "storage/backup/s3_xml.h"
#include "storage/backup/store_memory.h"
#include "tools/backup/credentials.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct backup_key key = { .bytes = { 1 } };
static const struct backup_salt salt = { { 2 } };
static const struct backup_stream_id stream = { { 3 }, "eu", 4 };
static struct backup_error error;

static bool mix(void *into, size_t size, struct bytes input)
{
	bool changed = false;

	for (size_t i = 0; i < size && i < input.size; i++) {
		changed |= ((const uint8_t *)input.data)[i] != 0;
		((uint8_t *)into)[i] ^= ((const uint8_t *)input.data)[i];
	}
	return changed;
}

static enum status read_records(struct backup_store *store, const char *name)
{
	struct backup_reader *reader;
	struct backup_record record;
	enum status status = backup_reader_open(store, name, &key, &reader, &error);

	while (status == STATUS_OK)
		status = backup_reader_next(reader, &record, &error);
	backup_reader_close(reader);
	return status;
}

/* As the content of an authentic object, and then as damage to it. */
static void fuzz_object(struct bytes input)
{
	struct backup_memory memory = { 0 };
	struct backup_store *store = backup_memory_open(&memory);
	struct backup_name name = backup_name_watermark(&stream, 1);
	struct backup_archive archive;
	struct buffer *content;

	enum status status = backup_blob_put(store, name.text, &key, &salt, input, &error);

	assert(status == STATUS_OK);
	status = read_records(store, name.text);
	assert(status == STATUS_END || status == STATUS_CORRUPT);
	assert(backup_archive_load(store, &key, &stream, &archive, &error) == STATUS_OK);
	backup_archive_clear(&archive);
	bool changed = mix(memory.objects->content->data, memory.objects->content->size, input);

	assert((backup_blob_get(store, name.text, &key, &content, &error) == STATUS_OK) == !changed);
	buffer_unref(content);
	backup_store_close(store);
	backup_memory_clear(&memory);
}

/* As a table of segments, which a merge joins, and as the content of an authentic index. */
static void fuzz_bundles(struct bytes input)
{
	struct backup_memory memory = { 0 };
	struct backup_store *store = backup_memory_open(&memory);
	const struct backup_stream_access access = { store, &key, &key, &stream };
	const struct backup_new_segment empty = { .segment.rect = { 0, UINT64_MAX, 1, 2 } };
	struct backup_bundle bundle = { 0 };
	struct backup_segments table = { 0 };
	struct backup_archive archive;

	if (backup_table_decode(&(struct backup_record){ .kind = BACKUP_RECORD_PUT, .value = input }, &table) ==
		STATUS_OK) {
		const size_t count = table.count;

		backup_segments_join(&table);
		assert(table.count <= count && (table.count > 0 || count == 0));
		for (size_t i = 0; i < table.count; i++)
			assert(backup_rect_valid(&table.at[i].rect));
	}
	free(table.at);
	enum status status = backup_bundle_put(&access, &salt, &bundle, &empty, 1, &error);

	if (status == STATUS_OK)
		status = backup_blob_put(store, backup_name_index(&stream, &bundle).text, &key, &salt, input, &error);
	if (status == STATUS_OK)
		status = backup_archive_load(store, &key, &stream, &archive, &error);
	assert(status == STATUS_OK);
	backup_archive_clear(&archive);
	backup_store_close(store);
	backup_memory_clear(&memory);
}

static void fuzz_manifest(struct bytes input)
{
	struct backup_chunk chunk = { .rect = { 0, UINT64_MAX, 1, 2 }, .to = BACKUP_CURSOR_END };
	struct backup_piece pieces[] = { { { 0, 9, 1, 2 }, &chunk, 1 }, { { 10, UINT64_MAX, 1, 2 }, &chunk, 1 } };
	struct backup_manifest_policy policy = { stream, 1, 0, 5, 0, 0, pieces, 2, &(struct backup_rect){ 0, 99, 1, 7 },
		1 };
	struct backup_manifest manifest = { .cut = 6, .policies = &policy, .policy_count = 1 };
	uint8_t encoded[1024], again[sizeof(encoded)];
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	backup_manifest_encode(&manifest, &packer);
	bool changed = mix(encoded, packer.size, input);

	if (backup_manifest_decode(pack_result(&packer), &manifest) != STATUS_OK) {
		assert(changed);
		return;
	}
	pack_init(&packer, again, sizeof(again));
	backup_manifest_encode(&manifest, &packer);
	assert(memcmp(encoded, again, packer.size) == 0);
	for (uint32_t i = 0; i < manifest.policy_count; i++) {
		const struct backup_manifest_policy *decoded = &manifest.policies[i];
		struct backup_parsed_name parsed;

		backup_name_parse(backup_name_chunk(&decoded->stream, decoded->pieces[0].chunks).text, &parsed);
		assert(parsed.kind == BACKUP_OBJECT_CHUNK);
		(void)!backup_archive_check(&(struct backup_archive){ 0 }, decoded, manifest.cut, &error);
	}
	backup_manifest_clear(&manifest);
}

static struct backup_name name_of(const struct backup_parsed_name *parsed)
{
	switch (parsed->kind) {
	case BACKUP_OBJECT_CHUNK:
		return backup_name_chunk(&parsed->stream, &parsed->chunk);
	case BACKUP_OBJECT_SEGMENT:
		return backup_name_segment(&parsed->stream, &parsed->segment, parsed->epoch);
	case BACKUP_OBJECT_WATERMARK:
		return backup_name_watermark(&parsed->stream, parsed->node);
	case BACKUP_OBJECT_CLOCK_MARK:
		return backup_name_clock_mark(&parsed->stream, parsed->doubt);
	case BACKUP_OBJECT_BUNDLE:
		return backup_name_bundle(&parsed->stream, &parsed->bundle);
	case BACKUP_OBJECT_INDEX:
		return backup_name_index(&parsed->stream, &parsed->bundle);
	case BACKUP_OBJECT_MANIFEST:
		return backup_name_manifest(parsed->stream.cluster, parsed->backup);
	default:
		return backup_name_rules(parsed->stream.cluster, parsed->stamp, parsed->epoch, parsed->previous);
	}
}

static void fuzz_names(struct bytes input)
{
	for (int kind = BACKUP_OBJECT_CHUNK; kind <= BACKUP_OBJECT_INDEX; kind++) {
		struct backup_parsed_name parsed = { .kind = (enum backup_object_kind)kind, .stream = stream };
		struct backup_name name = name_of(&parsed);

		mix(name.text, strlen(name.text), input);
		backup_name_parse(name.text, &parsed);
		assert(parsed.kind == BACKUP_OBJECT_OTHER || strcmp(name_of(&parsed).text, name.text) == 0);
	}
}

static void fuzz_urls(struct bytes input)
{
	static const char *const starts[] = { "", "file:///", "s3://", "s3://bucket?endpoint=https://" };
	char text[2 * BACKUP_TARGET_URL_MAX];
	struct backup_url url;
	const char *why;

	for (size_t i = 0; i < sizeof(starts) / sizeof(starts[0]); i++) {
		snprintf(text, sizeof(text), "%s%.*s", starts[i], (int)input.size, (const char *)input.data);
		if (backup_url_parse(text, &url, &why))
			assert(!strstr(url.path, "/../") && !strpbrk(url.host, "@/?# ") && !strpbrk(url.bucket, "@/:"));
	}
}

static void fuzz_credentials(struct bytes input)
{
	char file[] = "[default]\naws_access_key_id = a\nexport AWS_SECRET_ACCESS_KEY='b' # c\n[x]\nregion=d\n",
	     why[256];
	struct s3_settings settings;
	struct backup_secrets secrets;
	struct backup_task task;
	struct text problem;

	text_init(&problem, why, sizeof(why));
	assert(s3_settings_parse(input, NULL, &settings, &problem) == (problem.size == 0));
	bool changed = mix(file, strlen(file), input);

	assert(s3_settings_parse(bytes_of(file, sizeof(file) - 1), NULL, &settings, &problem) || changed);
	if (backup_task_decode(input, &task))
		(void)!backup_secrets_decode(task.secrets, &secrets);
	(void)!backup_secrets_decode(input, &secrets);
}

static void fuzz_renewed_credentials(struct bytes input)
{
	char json[] = "{\"Version\":1,\"AccessKeyId\":\"a\",\"SecretAccessKey\":\"b\",\"Expiration\":\"2020-01-01T00:"
		      "00:00.5+01:00\"}";
	char xml[] = "<R><AccessKeyId>a</AccessKeyId><SecretAccessKey>b</SecretAccessKey><Code>c</Code></R>";
	static struct s3_keys keys;
	struct sts_error refusal;
	struct bytes token;

	if (!s3_keys_from_json(input, &keys) || !s3_keys_from_sts(input, &keys, &refusal))
		assert(keys.access_key[0] != '\0' && !strpbrk(keys.access_key, " \r\n") &&
			!strpbrk(keys.session_token, " \r\n"));
	if (!s3_token_from_file(input, &token))
		assert(token.size > 0 && !memchr(token.data, '\0', token.size));
	bool changed = mix(json, strlen(json), input);

	assert(!s3_keys_from_json(bytes_of(json, sizeof(json) - 1), &keys) || changed);
	changed = mix(xml, strlen(xml), input);
	assert(!s3_keys_from_sts(bytes_of(xml, sizeof(xml) - 1), &keys, &refusal) || changed);
}

static void fuzz_key_history(struct bytes input)
{
	struct backup_key master = key;

	assert(backup_key_unwrap_history(&master, input) == (master.other_count > 0));
}

static bool visit_item(void *arg, const struct s3_item *item)
{
	(void)arg;
	return strlen(item->key) > 0;
}

static void fuzz_xml(struct bytes input)
{
	char xml[] = "<R><Contents><Key>a</Key><Size>1</Size><Initiated>2020-01-01T00:00:00Z</Initiated></Contents>"
		     "<DeleteMarker><Key>a</Key><VersionId>v</VersionId><IsLatest>false</IsLatest></DeleteMarker>"
		     "<Rule><DefaultRetention><Years>1</Years></DefaultRetention></Rule><Status>ON</Status>"
		     "<Code>c</Code><IsTruncated>true</IsTruncated><UploadId>u</UploadId></R>";
	struct s3_document document;
	bool changed = mix(xml, strlen(xml), input);

	assert(s3_xml_parse(bytes_of(xml, sizeof(xml) - 1), &document, visit_item, NULL) || changed);
	(void)!s3_xml_parse(input, &document, visit_item, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static void (*const parsers[])(struct bytes) = { fuzz_object, fuzz_manifest, fuzz_names, fuzz_urls,
		fuzz_credentials, fuzz_xml, fuzz_renewed_credentials, fuzz_key_history, fuzz_bundles };

	if (size > 0)
		parsers[data[0] % (sizeof(parsers) / sizeof(parsers[0]))](bytes_of(data + 1, size - 1));
	return 0;
}
