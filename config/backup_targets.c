/* See backup_targets.h. */
#include "config/backup_targets.h"

#include <string.h>

#include "base/text.h"
#include "base/time_units.h"
#include "base/units.h"
#include "config/sections.h"
#include "policy/backup/doubts.h"
#include "policy/backup/url.h"
#include "policy/map/resolve.h"

enum { RATE_MIN = 1024 };

enum {
	URL,
	PLACE,
	KEY_FILE,
	CREDENTIALS,
	NODE_CREDENTIALS,
	ARCHIVE,
	READ_ONLY,
	EVERY,
	FULL_EVERY,
	KEEP,
	RATE,
	ERASE_WITHIN,
	KEYS
};
static const char *const keys[KEYS] = { "url", "place", "key_file", "credentials_file", "node_credentials", "archive",
	"read_only", "every", "full_every", "keep", "rate", "erase_within" };
static const struct map_shape shape = { keys, KEYS, CREDENTIALS, "a map with url, place and key_file",
	"in a backup target", CREDENTIALS };

bool backup_period_parse(const char *text, uint32_t *seconds)
{
	uint64_t us = 0;

	if ((strcmp(text, "off") != 0 && !parse_duration_us(text, &us)) || us % SECOND_US != 0 ||
		us / SECOND_US > UINT32_MAX)
		return false;
	*seconds = (uint32_t)(us / SECOND_US);
	return true;
}

bool backup_rate_parse(const char *text, uint64_t *rate)
{
	char size[2 * UNITS_TEXT_MAX];
	struct text copy;

	text_init(&copy, size, sizeof(size));
	text_add(&copy, strcmp(text, "off") == 0 ? "0" : text);
	if (copy.size > 2 && strcmp(size + copy.size - 2, "/s") == 0)
		size[copy.size - 2] = '\0';
	return !text_full(&copy) && parse_size(size, rate) && (*rate == 0 || (*rate >= RATE_MIN && *rate <= INT64_MAX));
}

static bool read_period(struct schema_reader *reader, const struct yaml_node *node, uint32_t *seconds)
{
	if (node == NULL)
		return true;
	return (node->kind == YAML_SCALAR &&
		       backup_period_parse(schema_is_false(node) ? "off" : node->text, seconds)) ||
	       schema_mistake(reader, node, "a period", "write whole seconds, such as 90s, 6h or 30d, or off");
}

static bool read_schedule(
	struct schema_reader *reader, const struct yaml_node *const fields[KEYS], struct backup_target *target)
{
	struct backup_schedule *schedule = &target->schedule;
	const struct yaml_node *rate = fields[RATE];
	bool ok = read_period(reader, fields[EVERY], &schedule->every_s);

	schedule->full_every_s = schedule->every_s != 0 ? BACKUP_FULL_EVERY_DEFAULT_S : 0;
	ok = read_period(reader, fields[FULL_EVERY], &schedule->full_every_s) && ok;
	ok = read_period(reader, fields[KEEP], &schedule->keep_s) && ok;
	if (retention_is_implausible(schedule->keep_s))
		schema_warn(reader, fields[KEEP], "keeps backups for less than a day", SHORT_RETENTION_FIX);
	ok = read_period(reader, fields[ERASE_WITHIN], &schedule->erase_within_s) && ok;
	if (retention_is_implausible(schedule->erase_within_s))
		schema_warn(reader, fields[ERASE_WITHIN], "deletes backups within a day of an erasure",
			SHORT_RETENTION_FIX);
	if (rate != NULL && (rate->kind != YAML_SCALAR ||
				    !backup_rate_parse(schema_is_false(rate) ? "off" : rate->text, &schedule->rate)))
		ok = schema_mistake(reader, rate, "a rate of at least 1KiB", "write bytes per second, such as 50MiB");
	if (ok && schedule->every_s == 0 && schedule->full_every_s != 0)
		return schema_fault(reader, fields[FULL_EVERY], "add `every`",
			"full_every applies to scheduled backups, and the target has none");
	if (ok && schedule->every_s == 0 && schedule->erase_within_s != 0)
		return schema_fault(reader, fields[ERASE_WITHIN], "add `every`",
			"erase_within is met by scheduled backups, and the target has none");
	if (ok && target->read_only && (schedule->every_s != 0 || schedule->keep_s != 0 || schedule->rate != 0))
		return schema_fault(reader, fields[READ_ONLY], "remove every, full_every, keep and rate",
			"a read-only target cannot have a schedule");
	return ok;
}

/* A target's place cannot change later, so a misspelled region name is refused here. */
static bool read_place(struct schema_reader *reader, const struct yaml_node *node, const struct topology *topology,
	struct place *place)
{
	const char *names[TOPOLOGY_REGIONS_MAX], *why = "";
	bool has_region = false;
	size_t ignored;

	if (!schema_is_text(reader, node, "a place"))
		return false;
	if (!place_parse(node->text, place, &why))
		return schema_mistake(reader, node, "a place", why);
	for (uint32_t i = 0; i < topology->region_count; i++) {
		names[i] = topology->regions[i].name;
		has_region |= place_within(&topology->regions[i].site.place, node->text);
		if (schema_is(node, names[i])) {
			*place = topology->regions[i].site.place;
			return true;
		}
	}
	if (has_region || place_depth(place) > 1 || !place_may_be_region_name(node->text) ||
		strpbrk(node->text, "-0123456789") == NULL ||
		text_nearest(node->text, names, topology->region_count) == NULL)
		return true;
	return schema_word(reader, node, names, topology->region_count, &ignored);
}

/* Only policies with a broad store_in could use a misspelt place, and they would trust it. */
static void warn_of_unknown_place(struct schema_reader *reader, const struct yaml_node *node,
	const struct cluster_file *file, const struct place *place)
{
	bool known = backup_place_is_named(place, file->policies.policies, file->policies.policy_count);

	for (uint32_t i = 0; i < file->topology.region_count; i++)
		known |= backup_place_meets_region(place, &file->topology.regions[i].site.place);
	if (!known)
		schema_warn(reader, node, "is a place that no region has", UNKNOWN_PLACE_FIX);
}

/* No error quotes the URL, which may hold a secret. */
static bool read_url(struct schema_reader *reader, const struct yaml_node *const fields[KEYS], struct file_target *out)
{
	const bool from_file = fields[CREDENTIALS] != NULL;
	struct backup_url url;
	const char *why = "";

	if (!schema_text(reader, fields[URL], "a URL", out->target.url, sizeof(out->target.url)))
		return false;
	if (!backup_url_parse(out->target.url, &url, &why))
		return schema_fault(reader, fields[URL], why, "invalid URL");
	if (!url.s3 && (from_file || out->node_credentials))
		return schema_fault(reader, fields[from_file ? CREDENTIALS : NODE_CREDENTIALS], "remove this key",
			"a file:// target has no credentials");
	if (url.s3 && from_file == out->node_credentials)
		return schema_fault(reader, fields[URL], "set either credentials_file or node_credentials: true",
			"an S3 target needs one source of credentials");
	return true;
}

static bool read_target(struct schema_reader *reader, const struct yaml_node *entry, const struct cluster_file *file,
	struct file_target *out)
{
	const struct yaml_node *fields[KEYS] = { NULL };
	struct backup_target *target = &out->target;

	if (!cluster_check_name(reader, entry->key, "a target name") ||
		!schema_text(reader, entry->key, "a target name", target->name, sizeof(target->name)) ||
		!schema_fields(reader, entry, &shape, fields))
		return false;
	out->line = entry->key->line;
	target->archive = true;
	bool ok = schema_boolean(reader, fields[NODE_CREDENTIALS], &out->node_credentials) &&
		  read_url(reader, fields, out);

	if (read_place(reader, fields[PLACE], &file->topology, &target->place))
		warn_of_unknown_place(reader, fields[PLACE], file, &target->place);
	else
		ok = false;
	ok = secret_file_read(reader, fields[KEY_FILE], &out->key) && ok;
	ok = (fields[CREDENTIALS] == NULL || secret_file_read(reader, fields[CREDENTIALS], &out->credentials)) && ok;
	ok = schema_boolean(reader, fields[ARCHIVE], &target->archive) && ok;
	ok = schema_boolean(reader, fields[READ_ONLY], &target->read_only) && ok;
	return read_schedule(reader, fields, target) && ok;
}

bool backup_targets_read(struct schema_reader *reader, const struct yaml_node *node, struct cluster_file *file)
{
	struct file_targets *targets = &file->targets;
	bool ok = true;

	if (node->kind != YAML_MAP)
		return schema_mistake(reader, node, "a map of target names",
			"write NAME: { url: URL, place: PLACE, key_file: FILE }");
	if (node->count > BACKUP_TARGETS_MAX)
		return schema_fault(reader, node, "list at most 16", "there are too many backup targets");
	if (!schema_no_duplicates(reader, node))
		return false;
	for (const struct yaml_node *entry = node->first; entry != NULL; entry = entry->next) {
		struct file_target *added = &targets->at[targets->count++];

		ok = read_target(reader, entry, file, added) && ok;
		for (const struct file_target *other = targets->at; ok && other < added; other++) {
			if (strcmp(other->target.url, added->target.url) != 0)
				continue;
			yaml_fault(reader->errors, reader->source, entry->key, "use another directory or prefix",
				"target ", other->target.name, " has the same URL", NULL);
			ok = false;
		}
	}
	return ok;
}
