/* See rules_diff.h. Each map is flattened into a JSON object of named settings, and the two objects are compared. */
#include "tools/cli/rules_diff.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/text.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "client/view/subjects.h"
#include "policy/field.h"

enum { NAME_SIZE = 4096, VALUE_SIZE = 2 * POLICY_TEXT_MAX, ESCAPED_BYTE_SIZE = 4, FINGERPRINT_SIZE = 8 };

struct hex {
	char text[2 * SHA256_SIZE + 1];
};

static struct hex hex_of(const void *data, size_t size)
{
	struct hex hex;

	hex_encode(hex.text, sizeof(hex.text), bytes_of(data, size));
	return hex;
}

static struct hex fingerprint_of(struct bytes bytes)
{
	uint8_t digest[SHA256_SIZE];

	sha256_of(bytes, digest);
	return hex_of(digest, FINGERPRINT_SIZE);
}

/* The format gives the setting's name; the caller escapes any binary part of it. A name that repeats keeps all its
 * values, so that none can hide another. */
[[gnu::format(printf, 3, 4)]] static void add(json_t *settings, const char *value, const char *format, ...)
{
	char name[NAME_SIZE], escaped[ESCAPED_BYTE_SIZE * VALUE_SIZE];
	va_list arguments;

	va_start(arguments, format);
	(void)vsnprintf(name, sizeof(name), format, arguments);
	va_end(arguments);
	for (char *at = name; *at != '\0'; at++) {
		if (*at < ' ' || *at > '~')
			*at = '?';
	}
	text_escape(escaped, sizeof(escaped), bytes_text(value));
	const char *earlier = json_string_value(json_object_get(settings, name));
	json_t *values = earlier == NULL ? json_string(escaped) : json_sprintf("%s | %s", earlier, escaped);

	if (json_object_set_new(settings, name, values) != 0)
		abort();
}

static void add_ca(json_t *settings, const char *owner, const char *role, const uint8_t *key, struct bytes certificate)
{
	add(settings, hex_of(key, SHA256_SIZE).text, "%s %s key", owner, role);
	if (certificate.size > 0)
		add(settings, fingerprint_of(certificate).text, "%s %s certificate", owner, role);
}

static void add_successor(json_t *settings, const char *owner, const struct map_successor *successor)
{
	const struct map_authority *ca = &successor->authority;

	if (successor->since_epoch != 0)
		add_ca(settings, owner, "next CA", ca->spki_sha256, bytes_of(ca->ca_der, ca->ca_size));
}

static void add_cluster(json_t *settings, const struct cluster_map *map)
{
	add(settings, map->name, "cluster name");
	add(settings, fingerprint_of(bytes_of(map->hash_secret, sizeof(map->hash_secret))).text, "hash secret");
	add_ca(settings, "admin", "CA", map->admin.spki_sha256, bytes_of(map->admin.ca_der, map->admin.ca_size));
	add_successor(settings, "admin", &map->admin_successor);
}

static void add_region(json_t *settings, const struct map_region *region)
{
	char owner[sizeof("region ") + REGION_NAME_MAX];

	(void)snprintf(owner, sizeof(owner), "region %s", region->name);
	add(settings, region->site.place.text, "%s place", owner);
	for (unsigned i = 0; i < region->site.tag_count; i++)
		add(settings, region->site.tags[i], "%s tags", owner);
	add_ca(settings, owner, "CA", region->spki_sha256, bytes_of(region->ca_der, region->ca_size));
	add_successor(settings, owner, &region->successor);
}

static void add_policy(json_t *settings, const struct policy *policy)
{
	char value[VALUE_SIZE];
	struct text text;

	(void)snprintf(value, sizeof(value), "%llu", (unsigned long long)policy->id);
	add(settings, value, "policy %s ID", policy->name);
	for (const struct field_spec *field = policy_fields; field < policy_fields + policy_field_count; field++) {
		if (field->part_of != NULL)
			continue;
		text_init(&text, value, sizeof(value));
		field_write(field, policy, &text);
		add(settings, value, "policy %s %s", policy->name, field->name);
	}
}

static void add_previous_version(json_t *settings, const struct policy *policy)
{
	char value[VALUE_SIZE];
	struct text text;

	text_init(&text, value, sizeof(value));
	policy_describe(policy, &text);
	add(settings, value, "previous version %llu of policy %s", (unsigned long long)policy->epoch, policy->name);
}

static void add_binding(json_t *settings, const struct cluster_map *map, const struct map_binding *binding)
{
	const struct map_operation *operation = map_operation_find(map, binding->pending_operation);
	char bound[SUBJECT_SUMMARY_MAX], value[VALUE_SIZE], prefix[ESCAPED_BYTE_SIZE * BINDING_PREFIX_MAX + 1];
	struct text text;

	if (binding->subject != SUBJECT_NONE)
		subject_binding_summary(map, binding, bound);
	text_init(&text, value, sizeof(value));
	text_add(&text, binding->subject != SUBJECT_NONE ? bound : policy_name_of(map, binding->policy));
	if (operation != NULL && !map_binding_in_force(map, binding)) {
		text_add(&text, " (being added)");
	} else if (operation != NULL && operation->binding_policy == 0) {
		text_add(&text, " (being removed)");
	} else if (operation != NULL) {
		text_add(&text, " (moving to ");
		text_add(&text, policy_name_of(map, operation->binding_policy));
		text_add(&text, ")");
	}
	text_escape(prefix, sizeof(prefix), bytes_of(binding->prefix, binding->prefix_size));
	if (binding->exact)
		add(settings, value, "binding of the key with hash %016llx%016llx",
			(unsigned long long)binding->hash.high, (unsigned long long)binding->hash.low);
	else
		add(settings, value, "binding '%s'", prefix);
}

static void add_target(json_t *settings, const struct backup_target *target)
{
	add(settings, target->url, "backup target %s URL", target->name);
	add(settings, target->place.text, "backup target %s place", target->name);
	add(settings, hex_of(target->fingerprint, sizeof(target->fingerprint)).text, "backup target %s key",
		target->name);
	add(settings, target->archive ? "true" : "false", "backup target %s archive", target->name);
}

static void add_flags(json_t *settings, const char *const names[], uint8_t flags, const char *owner, const char *what)
{
	char value[NAME_SIZE];
	struct text text;

	text_init(&text, value, sizeof(value));
	access_flags_describe(names, flags, &text);
	if (flags != 0)
		add(settings, value, "%s %s", owner, what);
}

static void add_rate_limit(json_t *settings, const char *owner, uint32_t rate, uint32_t burst)
{
	char value[64];

	(void)snprintf(value, sizeof(value), "%u/s, burst %u", rate, burst);
	if (rate != 0 || burst != 0)
		add(settings, value, "%s rate limit", owner);
}

static void add_principal(json_t *settings, struct access_principal principal)
{
	char name[ESCAPED_BYTE_SIZE * PRINCIPAL_TEXT_MAX], prefix[ESCAPED_BYTE_SIZE * ACCESS_PREFIX_MAX + 1];
	char owner[sizeof("principal ") + sizeof(name)], what[sizeof("rights on ''") + sizeof(prefix)];
	struct access_grant grant;
	struct unpacker grants;

	text_escape(name, sizeof(name), principal.name);
	(void)snprintf(owner, sizeof(owner), "principal %s", name);
	add_flags(settings, access_role_names, principal.roles, owner, "roles");
	add_rate_limit(settings, owner, principal.rate, principal.burst);
	if (principal.credential.size > 0)
		add(settings, fingerprint_of(principal.credential).text, "%s credential", owner);
	for (unpack_init(&grants, principal.grants); access_grant_next(&grants, &grant);) {
		text_escape(prefix, sizeof(prefix), grant.prefix);
		(void)snprintf(what, sizeof(what), "rights on '%s'", prefix);
		add_flags(settings, access_right_names, grant.rights, owner, what);
	}
}

static void add_access(json_t *settings, const struct access_table *table, bool is_visible)
{
	if (!is_visible) {
		add(settings, hex_of(table->digest, FINGERPRINT_SIZE).text, "access rights (only admins see them)");
		return;
	}
	add(settings, table->settings.enabled ? "on" : "off", "access control");
	add(settings, table->settings.require_erase ? "true" : "false", "access control require_erase");
	add_rate_limit(settings, "default", table->settings.rate, table->settings.burst);
	for (uint32_t i = 0; i < table->principal_count; i++)
		add_principal(settings, access_table_principal(table, &table->entries[i]));
}

static json_t *settings_of(const struct cluster_map *map, bool sees_access)
{
	json_t *settings = json_object();

	add_cluster(settings, map);
	for (uint32_t i = 0; i < map->region_count; i++)
		add_region(settings, &map->regions[i]);
	for (uint32_t i = 0; i < map->policy_count; i++)
		add_policy(settings, &map->policies[i]);
	for (uint32_t i = 0; i < map->binding_count; i++)
		add_binding(settings, map, &map->bindings[i]);
	for (uint32_t i = 0; i < map->backup.target_count; i++)
		add_target(settings, &map->backup.targets[i]);
	add_access(settings, &map->access, sees_access);
	for (uint32_t i = 0; i < map->version_count; i++)
		add_previous_version(settings, &map->versions[i].rules);
	return settings;
}

void rules_diff_print(FILE *file, const struct cluster_map *before, const struct cluster_map *after)
{
	const bool sees_access = !before->access.withheld && !after->access.withheld;
	json_t *old = settings_of(before, sees_access), *new = settings_of(after, sees_access), *value;
	const char *name;

	json_object_foreach(new, name, value)
	{
		const json_t *was = json_object_get(old, name);

		if (json_equal(was, value))
			continue;
		fprintf(file, "  %s: %s -> %s\n", name, was != NULL ? json_string_value(was) : "(none)",
			json_string_value(value));
	}
	json_object_foreach(old, name, value)
	{
		if (json_object_get(new, name) != NULL)
			continue;
		fprintf(file, "  %s: %s -> (none)\n", name, json_string_value(value));
	}
	json_decref(old);
	json_decref(new);
}
