/* See settings.h. */
#include "storage/backup/settings.h"

#include <stdio.h>

#include "base/array.h"
#include "base/text.h"
#include "storage/backup/manifest.h"
#include "storage/backup/object.h"
#include "storage/backup/rules.h"

enum { READ_ATTEMPTS = 3 }; /* A writer may replace an object between the listing and the read. */

struct stored {		/* What an object's name says. */
	uint64_t epoch; /* Of a record; 0 for a CRL. */
	struct settings_crl crl;
};

struct inventory {
	const uint8_t *cluster;
	struct stored *objects;
	size_t count;
	uint64_t epoch;		       /* Of the newest record; 0 if there is none. */
	struct settings_record newest; /* Only its CRLs are set. */
};

void backup_settings_free(struct backup_settings *settings)
{
	if (settings == NULL)
		return;
	for (uint32_t i = 0; i < settings->crl_count; i++)
		buffer_unref(settings->crls[i].der);
	buffer_unref(settings->map);
	free(settings);
}

/* With NULL, the prefix of all names. */
static struct backup_name name_of(const uint8_t cluster[BACKUP_CLUSTER_SIZE], const struct stored *object)
{
	char hex[2 * SHA256_SIZE + 1];
	struct backup_name name;
	struct text text;

	hex_encode(hex, sizeof(hex), bytes_of(cluster, BACKUP_CLUSTER_SIZE));
	text_init(&text, name.text, sizeof(name.text));
	text_add(&text, "settings/");
	text_add(&text, hex);
	text_add(&text, "/");
	if (object != NULL && object->epoch != 0) {
		text_add(&text, "map-");
		text_add_hex64(&text, object->epoch);
	} else if (object != NULL) {
		hex_encode(hex, sizeof(hex), bytes_of(object->crl.ca, SHA256_SIZE));
		text_add(&text, "crl-");
		text_add(&text, hex);
		text_add(&text, "-");
		text_add(&text, object->crl.number);
	}
	return name;
}

struct backup_name backup_settings_prefix(const uint8_t cluster[BACKUP_CLUSTER_SIZE])
{
	return name_of(cluster, NULL);
}

/* False unless name_of() produces exactly this name. */
static bool parse_name(const uint8_t cluster[BACKUP_CLUSTER_SIZE], const char *name, struct stored *object)
{
	const char *slash = strrchr(name, '/'), *last = slash != NULL ? slash + 1 : name;
	char hex[2 * SHA256_SIZE + 1];
	size_t size;

	*object = (struct stored){ 0 };
	if (strncmp(last, "map-", 4) == 0)
		object->epoch = strtoull(last + 4, NULL, 16);
	else if (sscanf(last, "crl-%64[0-9a-f]-%63[0-9]", hex, object->crl.number) != 2 ||
		 !hex_decode(object->crl.ca, SHA256_SIZE, bytes_text(hex), &size) ||
		 !settings_crl_number_valid(object->crl.number))
		return false;
	return strcmp(name_of(cluster, object).text, name) == 0;
}

static enum status note_object(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct inventory *inventory = arg;
	struct stored object;

	if (!parse_name(inventory->cluster, entry->name, &object))
		return STATUS_OK;
	if (object.epoch > inventory->epoch)
		inventory->epoch = object.epoch;
	if (object.epoch == 0 && !settings_record_add(&inventory->newest, &object.crl))
		return backup_fail(error, STATUS_TOO_LARGE, "%s has the CRLs of more than %d CAs; delete the oldest",
			name_of(inventory->cluster, NULL).text, SETTINGS_CRLS_MAX);
	return ARRAY_APPEND(inventory->objects, inventory->count, object) ? STATUS_OK : backup_no_memory(error);
}

/* The caller frees inventory->objects, also after a failure. */
static enum status list_objects(struct backup_store *store, const uint8_t cluster[BACKUP_CLUSTER_SIZE],
	struct inventory *inventory, struct backup_error *error)
{
	memset(inventory, 0, sizeof(*inventory));
	inventory->cluster = cluster;
	return backup_store_list(store, name_of(cluster, NULL).text, note_object, inventory, error);
}

static struct buffer *encode_record(const struct settings_record *record)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	settings_record_encode(record, &packer);
	struct buffer *encoded = buffer_new(packer.size);

	if (encoded != NULL) {
		pack_init(&packer, encoded->data, encoded->size);
		settings_record_encode(record, &packer);
	}
	return encoded;
}

/* --- the newest authentic object ---------------------------------------------------------------------------- */

struct candidate {		      /* What the name of a record, a manifest or archived rules says. */
	uint64_t number;	      /* The ID of a manifest; otherwise an epoch. */
	enum backup_object_kind kind; /* OTHER for a record. */
	uint64_t stamp, previous;     /* Of rules. */
};

struct candidates {
	const uint8_t *cluster;
	struct candidate *at;
	size_t count;
};

static enum status note_candidate(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct candidates *candidates = arg;
	struct candidate candidate = { .kind = BACKUP_OBJECT_OTHER };
	struct backup_parsed_name name;
	struct stored object;

	backup_name_parse(entry->name, &name);
	if (parse_name(candidates->cluster, entry->name, &object))
		candidate.number = object.epoch;
	else if (memcmp(name.stream.cluster, candidates->cluster, BACKUP_CLUSTER_SIZE) != 0)
		return STATUS_OK;
	else if (name.kind == BACKUP_OBJECT_MANIFEST)
		candidate = (struct candidate){ .number = name.backup, .kind = name.kind };
	else if (name.kind == BACKUP_OBJECT_RULES)
		candidate = (struct candidate){ name.epoch, name.kind, name.stamp, name.previous };
	if (candidate.number == 0 || ARRAY_APPEND(candidates->at, candidates->count, candidate))
		return STATUS_OK;
	return backup_no_memory(error);
}

static int by_falling_number(const void *a, const void *b)
{
	return ARRAY_ORDER(((const struct candidate *)b)->number, ((const struct candidate *)a)->number);
}

/* Adds the object to `newest` if it authenticates. */
static enum status read_candidate(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], const struct candidate *candidate, struct backup_newest *newest,
	struct backup_error *error)
{
	uint64_t epoch = candidate->number;
	enum status status;

	if (candidate->kind == BACKUP_OBJECT_MANIFEST) {
		struct backup_manifest manifest = { 0 };

		status = backup_manifest_get(store, catalog, cluster, candidate->number, &manifest, error);
		epoch = manifest.epoch;
		if (status == STATUS_OK) {
			newest->backup = candidate->number;
			newest->started_us = manifest.started_us;
		}
		backup_manifest_clear(&manifest);
	} else {
		const bool is_rules = candidate->kind == BACKUP_OBJECT_RULES;
		const struct backup_name name =
			is_rules ? backup_name_rules(cluster, candidate->stamp, epoch, candidate->previous)
				 : name_of(cluster, &(struct stored){ .epoch = epoch });
		struct buffer *content;

		status = backup_blob_get(store, name.text, catalog, &content, error);
		buffer_unref(content);
		if (status == STATUS_OK && is_rules) {
			newest->rules_epoch = epoch;
			newest->rules_us = backup_cut_us(candidate->stamp);
		}
	}
	if (status == STATUS_OK && epoch > newest->epoch)
		newest->epoch = epoch;
	return status;
}

/* Adds the newest object below the prefix to `newest`. Anybody who can write to a target can choose a name, so those
 * that are gone, damaged or under another key do not count. */
static enum status add_newest(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], const char *prefix, struct backup_newest *newest,
	struct backup_error *error)
{
	struct candidates candidates = { .cluster = cluster };
	enum status status = backup_store_list(store, prefix, note_candidate, &candidates, error);

	ARRAY_SORT(candidates.at, candidates.count, by_falling_number);
	for (size_t i = 0; status == STATUS_OK && i < candidates.count; i++) {
		status = read_candidate(store, catalog, cluster, &candidates.at[i], newest, error);
		if (status != STATUS_NOT_FOUND && status != STATUS_CORRUPT && status != STATUS_DENIED &&
			status != STATUS_UNSUPPORTED)
			break;
		status = STATUS_OK;
	}
	free(candidates.at);
	return status;
}

/* --- writing ------------------------------------------------------------------------------------------------ */

static enum status put_object(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_settings *settings, const struct stored *object, struct bytes content,
	struct backup_error *error)
{
	const struct backup_name name = name_of(settings->cluster, object);
	struct backup_salt salt;
	struct sha256 hash;

	/* The salt selects the object's key, so no two objects may share one. */
	_Static_assert(sizeof(salt.bytes) == SHA256_SIZE, "a digest fills a salt");
	sha256_init(&hash);
	sha256_add(&hash, bytes_of(settings->salt.bytes, sizeof(settings->salt.bytes)));
	sha256_add(&hash, bytes_text(name.text));
	sha256_end(&hash, salt.bytes);
	return backup_blob_put(store, name.text, catalog, &salt, content, error);
}

/* Nothing depends on a replaced object being gone, and a target may forbid deletions. */
static void remove_replaced(struct backup_store *store, const struct inventory *inventory)
{
	struct backup_error ignored;

	for (const struct stored *object = inventory->objects; object < inventory->objects + inventory->count;
		object++) {
		const bool replaced = object->epoch != 0
					      ? object->epoch < inventory->epoch
					      : settings_crl_compare(&object->crl,
							settings_record_find(&inventory->newest, object->crl.ca)) < 0;

		if (replaced &&
			backup_store_remove(store, name_of(inventory->cluster, object).text, &ignored) != STATUS_OK)
			return;
	}
}

/* The record names the CRLs, so that a lost one is noticed. It is therefore written last. */
enum status backup_settings_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_settings *settings, struct backup_error *error)
{
	struct inventory inventory;
	enum status status = list_objects(store, settings->cluster, &inventory, error);

	assert(settings->epoch != 0);
	if (status == STATUS_OK && inventory.epoch > settings->epoch) { /* A mere name must not replace the record. */
		struct backup_newest newest = { 0 };

		status = add_newest(
			store, catalog, settings->cluster, name_of(settings->cluster, NULL).text, &newest, error);
		inventory.epoch = newest.epoch;
	}
	for (uint32_t i = 0; status == STATUS_OK && i < settings->crl_count; i++) {
		const struct backup_crl *crl = &settings->crls[i];

		if (!settings_record_add(&inventory.newest, &crl->id))
			status = backup_fail(error, STATUS_TOO_LARGE, "the target has too many CRLs");
		else if (settings_crl_compare(&crl->id, settings_record_find(&inventory.newest, crl->id.ca)) == 0)
			status = put_object(store, catalog, settings, &(struct stored){ .crl = crl->id },
				buffer_bytes(crl->der), error);
	}
	if (status == STATUS_OK && settings->epoch >= inventory.epoch) {
		inventory.epoch = settings->epoch;
		inventory.newest.map = buffer_bytes(settings->map);
		struct buffer *record = encode_record(&inventory.newest);

		status = record == NULL
				 ? backup_no_memory(error)
				 : put_object(store, catalog, settings, &(struct stored){ .epoch = settings->epoch },
					   buffer_bytes(record), error);
		buffer_unref(record);
	}
	if (status == STATUS_OK && inventory.count > 0)
		remove_replaced(store, &inventory);
	free(inventory.objects);
	return status;
}

enum status backup_settings_are_stored(
	struct backup_store *store, const struct backup_settings *settings, struct backup_error *error)
{
	struct inventory inventory;
	const enum status status = list_objects(store, settings->cluster, &inventory, error);
	bool stored = inventory.epoch >= settings->epoch;

	free(inventory.objects);
	if (status != STATUS_OK)
		return status;
	for (uint32_t i = 0; stored && i < settings->crl_count; i++) {
		const struct settings_crl *found = settings_record_find(&inventory.newest, settings->crls[i].id.ca);

		stored = found != NULL && settings_crl_compare(found, &settings->crls[i].id) >= 0;
	}
	return stored ? STATUS_OK : backup_fail(error, STATUS_NOT_FOUND, "the target lacks the last settings");
}

/* --- reading ------------------------------------------------------------------------------------------------ */

struct search { /* For the newest map in manifests and archived rules. */
	const uint8_t *cluster;
	uint64_t backup;
	uint64_t rules_epoch;
	struct backup_name rules;
};

static enum status note_map(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct search *search = arg;
	struct backup_parsed_name name;

	(void)error;
	backup_name_parse(entry->name, &name);
	if (memcmp(name.stream.cluster, search->cluster, BACKUP_CLUSTER_SIZE) != 0)
		return STATUS_OK;
	if (name.kind == BACKUP_OBJECT_MANIFEST && name.backup > search->backup)
		search->backup = name.backup;
	if (name.kind == BACKUP_OBJECT_RULES && name.epoch > search->rules_epoch) {
		search->rules_epoch = name.epoch;
		search->rules = backup_name_rules(search->cluster, name.stamp, name.epoch, name.previous);
	}
	return STATUS_OK;
}

/* For a cluster without a record. *map stays NULL if the target has none of its maps, or the newest manifest is
 * damaged. */
static enum status find_map(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], struct buffer **map, struct backup_error *error)
{
	struct search search = { .cluster = cluster };
	struct backup_manifest manifest = { 0 };
	enum status status = backup_store_list(store, BACKUP_MANIFESTS_PREFIX, note_map, &search, error);

	if (status == STATUS_OK)
		status = backup_store_list(store, backup_prefix_rules(cluster).text, note_map, &search, error);
	if (status == STATUS_OK && search.backup != 0)
		status = backup_manifest_get(store, catalog, cluster, search.backup, &manifest, error);
	if (status == STATUS_CORRUPT) /* An older backup must stay restorable. */
		return STATUS_OK;
	const struct bytes rules = buffer_bytes(manifest.rules);

	/* A map starts with its feature level. */
	if (status == STATUS_OK && rules.size > 0 && *(const uint8_t *)rules.data >= FEATURE_FULL_BACKUP)
		status = backup_fail(error, STATUS_CORRUPT, "the object %smap-*, with the access rights, is missing",
			name_of(cluster, NULL).text);
	else if (status == STATUS_OK && search.rules_epoch > manifest.epoch)
		status = backup_blob_get(store, search.rules.text, catalog, map, error);
	else if (status == STATUS_OK && manifest.rules != NULL)
		*map = buffer_ref(manifest.rules);
	backup_manifest_clear(&manifest);
	return status;
}

/* Sets the map of inventory->newest, which borrows from *content. */
static enum status read_record(struct backup_store *store, const struct backup_key *catalog,
	struct inventory *inventory, struct buffer **content, struct backup_error *error)
{
	const struct backup_name name = name_of(inventory->cluster, &(struct stored){ .epoch = inventory->epoch });
	const enum status status = backup_blob_get(store, name.text, catalog, content, error);
	struct settings_record record;

	if (status != STATUS_OK)
		return status;
	if (!settings_record_decode(buffer_bytes(*content), &record))
		return backup_fail(error, STATUS_CORRUPT, "%s cannot be decoded", name.text);
	for (uint32_t i = 0; i < record.crl_count; i++) {
		const struct settings_crl *stored = settings_record_find(&inventory->newest, record.crls[i].ca);

		if (stored == NULL || settings_crl_compare(stored, &record.crls[i]) < 0)
			return backup_fail(error, STATUS_NOT_FOUND, "the CRL %s is missing",
				name_of(inventory->cluster, &(struct stored){ .crl = record.crls[i] }).text);
	}
	inventory->newest.map = record.map;
	return STATUS_OK;
}

/* With a CA, reads its CRL instead of the record. */
static enum status read_once(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], const uint8_t *ca, struct buffer **result,
	struct backup_error *error)
{
	struct inventory inventory;
	struct buffer *content = NULL;
	enum status status = list_objects(store, cluster, &inventory, error);

	free(inventory.objects);
	if (status != STATUS_OK)
		return status;
	if (ca != NULL) {
		const struct settings_crl *crl = settings_record_find(&inventory.newest, ca);

		return crl == NULL ? backup_fail(error, STATUS_NOT_FOUND, "a CRL is missing from %s",
					     name_of(cluster, NULL).text)
				   : backup_blob_get(store, name_of(cluster, &(struct stored){ .crl = *crl }).text,
					     catalog, result, error);
	}
	if (inventory.epoch != 0) {
		status = read_record(store, catalog, &inventory, &content, error);
	} else {
		status = find_map(store, catalog, cluster, &content, error);
		inventory.newest.map = buffer_bytes(content);
	}
	if (status == STATUS_OK && (*result = encode_record(&inventory.newest)) == NULL)
		status = backup_no_memory(error);
	buffer_unref(content);
	return status;
}

static enum status read_newest(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], const uint8_t *ca, struct buffer **result,
	struct backup_error *error)
{
	*result = NULL;
	for (unsigned attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
		const enum status status = read_once(store, catalog, cluster, ca, result, error);

		if (status != STATUS_NOT_FOUND)
			return status;
	}
	return STATUS_CORRUPT;
}

enum status backup_settings_get(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], struct buffer **record, struct backup_error *error)
{
	return read_newest(store, catalog, cluster, NULL, record, error);
}

enum status backup_settings_get_crl(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], const uint8_t ca[SHA256_SIZE], struct buffer **der,
	struct backup_error *error)
{
	return read_newest(store, catalog, cluster, ca, der, error);
}

enum status backup_settings_check(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], struct backup_error *error)
{
	struct settings_record record;
	struct buffer *encoded;
	enum status status = backup_settings_get(store, catalog, cluster, &encoded, error);

	if (status != STATUS_OK)
		return status;
	const bool decoded = settings_record_decode(buffer_bytes(encoded), &record);

	assert(decoded);
	for (uint32_t i = 0; status == STATUS_OK && i < record.crl_count; i++) {
		struct buffer *der;

		status = backup_settings_get_crl(store, catalog, cluster, record.crls[i].ca, &der, error);
		buffer_unref(der);
	}
	buffer_unref(encoded);
	return status;
}

enum status backup_newest_find(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], struct backup_newest *newest, struct backup_error *error)
{
	*newest = (struct backup_newest){ 0 };
	enum status status = add_newest(store, catalog, cluster, name_of(cluster, NULL).text, newest, error);

	if (status == STATUS_OK)
		status = add_newest(store, catalog, cluster, BACKUP_MANIFESTS_PREFIX, newest, error);
	if (status == STATUS_OK)
		status = add_newest(store, catalog, cluster, backup_prefix_rules(cluster).text, newest, error);
	return status;
}

static bool has_fenced(const struct cluster_map *map, uint64_t node)
{
	const struct map_node *member = map_node_find(map, node);

	for (uint32_t i = 0; member == NULL && i < map->former_count; i++)
		if (map->formers[i].id == node)
			return !map->formers[i].never_lost;
	return member != NULL && member->lost;
}

enum status backup_settings_have_fenced(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t node, bool *fenced, struct backup_error *error)
{
	struct settings_record record;
	struct cluster_map *map = NULL;
	struct buffer *encoded;
	enum status status = backup_settings_get(store, catalog, cluster, &encoded, error);

	*fenced = false;
	if (status == STATUS_OK && settings_record_decode(buffer_bytes(encoded), &record) && record.map.size > 0) {
		status = backup_rules_decode(record.map, &map, error);
		if (status == STATUS_OK) {
			*fenced = has_fenced(map, node);
			backup_rules_free(map);
		}
	}
	buffer_unref(encoded);
	return status == STATUS_CORRUPT || status == STATUS_TOO_LARGE ? STATUS_OK : status;
}
