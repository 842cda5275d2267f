/* See client/view/access.h. */
#include "client/view/access.h"

#include "client/view/form.h"
#include "client/view/json.h"
#include "policy/access/evaluate.h"

json_t *access_view_flags(const char *const names[], uint8_t flags)
{
	json_t *array = json_array();

	for (unsigned bit = 0; names[bit] != NULL; bit++) {
		if ((flags & (1U << bit)) != 0)
			json_array_append_new(array, json_string(names[bit]));
	}
	return array;
}

uint8_t access_view_rights_of(const json_t *grant)
{
	const json_t *names = json_object_get(grant, "rights");
	uint8_t rights = 0;

	for (size_t i = 0; i < json_array_size(names); i++)
		rights |= access_flag_of(access_right_names, bytes_text(json_string_value(json_array_get(names, i))));
	return rights;
}

/* With `key`, only the grants that match it, and each names its principal. */
static void append_grants(json_t *items, const struct access_principal *principal, const struct bytes *key)
{
	struct access_grant grant;
	struct unpacker grants;

	for (unpack_init(&grants, principal->grants); access_grant_next(&grants, &grant);) {
		if (key != NULL && !bytes_starts_with(*key, grant.prefix))
			continue;
		json_t *item = json_object();

		if (key != NULL)
			set(item, "principal", json_stringn(principal->name.data, principal->name.size));
		set_bytes(item, "prefix", FORM_TERMINAL, grant.prefix);
		set(item, "rights", access_view_flags(access_right_names, grant.rights));
		json_array_append_new(items, item);
	}
}

static json_t *limit_of(uint32_t limit)
{
	return limit != 0 ? json_integer(limit) : json_null();
}

json_t *access_view_principals(const struct access_table *table, const char *filter)
{
	json_t *items = json_array();

	for (uint32_t i = 0; i < table->principal_count; i++) {
		const struct access_principal principal = access_table_principal(table, &table->entries[i]);

		if (filter != NULL && !principal_matches(principal.name, bytes_text(filter)) &&
			!principal_matches(bytes_text(filter), principal.name))
			continue;
		json_t *item = json_object(), *grants = json_array();

		append_grants(grants, &principal, NULL);
		set(item, "principal", json_stringn(principal.name.data, principal.name.size));
		set(item, "roles", access_view_flags(access_role_names, principal.roles));
		set(item, "grants", grants);
		set(item, "rate", limit_of(principal.rate));
		set(item, "burst", limit_of(principal.burst));
		set(item, "has_credential", json_boolean(principal.credential.size > 0));
		json_array_append_new(items, item);
	}
	return items;
}

json_t *access_view_check(const struct access_table *table, const char *principal, struct bytes key, uint8_t rights)
{
	const struct access_caller caller = access_caller_of(table, bytes_text(principal));
	const uint8_t missing = rights & ~access_rights(&caller, key);
	json_t *item = json_object(), *grants = json_array();

	for (unsigned i = 0; i < caller.count; i++) {
		const struct access_principal record = access_table_principal(table, caller.entries[i]);

		append_grants(grants, &record, &key);
	}
	set(item, "principal", json_string(principal));
	set_bytes(item, "key", FORM_TERMINAL, key);
	set(item, "allowed", json_boolean(missing == 0));
	set(item, "missing", access_view_flags(access_right_names, missing));
	set(item, "grants", grants);
	set(item, "enforced", json_boolean(table->settings.enabled));
	return item;
}

void access_view_advise(const struct cluster_map *map, json_t *items)
{
	if (map->access.settings.enabled)
		return;
	json_t *item = json_object();

	set(item, "urgency", json_string("soon"));
	set(item, "what", json_string("access control is off"));
	set(item, "why",
		json_string("any client certificate can read and delete every key that its region may access"));
	set(item, "do",
		json_string(map_feature(map, FEATURE_ACCESS) ? "give each application its rights with `domctl access "
							       "grant`, then run `domctl access enable`"
							     : "after `domctl cluster upgrade finalize`, use `domctl "
							       "access grant` and `domctl access enable`"));
	json_array_append_new(items, item);
}

void access_view_advise_erase_right(const struct cluster_map *map, json_t *items)
{
	if (!map->access.settings.enabled || map->access.settings.require_erase || map->backup.target_count == 0 ||
		!map_feature(map, FEATURE_ERASE_RIGHT))
		return;
	json_t *item = json_object();

	set(item, "urgency", json_string("soon"));
	set(item, "what", json_string("every client that may write may also erase"));
	set(item, "why",
		json_string("no restore brings back erased keys, so one application bug can defeat all backups"));
	set(item, "do",
		json_string(
			"grant `erase` to the clients that need it, then set `require_erase: true` in the access file "
			"or in the topology file's access section, and apply it"));
	json_array_append_new(items, item);
}
