/* See replace.h. */
#include "tools/access/replace.h"

#include "client/view/access.h"
#include "client/view/form.h"
#include "tools/cli/output.h"

enum { VALUE_TEXT_MAX = 64 };

static json_t *flags_value(const char *const names[], uint8_t flags)
{
	char out[VALUE_TEXT_MAX];
	struct text text;

	text_init(&text, out, sizeof(out));
	access_flags_describe(names, flags, &text);
	return flags != 0 ? json_string(out) : json_null();
}

static json_t *limit_value(uint32_t limit)
{
	return limit != 0 ? json_sprintf("%u", limit) : json_null();
}

/* Takes over both values. Returns the new item, or NULL if they are equal. */
static json_t *add_change(json_t *changes, const char *principal, const char *setting, json_t *from, json_t *to)
{
	if (json_equal(from, to)) {
		json_decref(from);
		json_decref(to);
		return NULL;
	}
	json_t *item = json_object();

	set(item, "principal", principal != NULL ? json_string(principal) : json_null());
	set(item, "setting", json_string(setting));
	set(item, "from", from);
	set(item, "to", to);
	json_array_append_new(changes, item);
	return item;
}

/* Sets the principal to what the file wants, which may be nothing, and lists the differences. */
static void replace_principal(json_t *changes, struct draft_principal *now, const struct draft_principal *wanted)
{
	add_change(changes, now->name, "role", flags_value(access_role_names, now->roles),
		flags_value(access_role_names, wanted->roles));
	add_change(changes, now->name, "rate", limit_value(now->rate), limit_value(wanted->rate));
	add_change(changes, now->name, "burst", limit_value(now->burst), limit_value(wanted->burst));
	now->roles = wanted->roles;
	now->rate = wanted->rate;
	now->burst = wanted->burst;
	for (uint32_t i = 0; i < wanted->grant_count; i++)
		draft_grant_add(now, bytes_of(wanted->grants[i].prefix, wanted->grants[i].size));
	for (uint32_t i = 0; i < now->grant_count; i++) {
		const struct bytes prefix = bytes_of(now->grants[i].prefix, now->grants[i].size);
		const struct draft_grant *grant = draft_grant_find(wanted, prefix);
		const uint8_t rights = grant != NULL ? grant->rights : 0;
		json_t *item =
			add_change(changes, now->name, "grant", flags_value(access_right_names, now->grants[i].rights),
				flags_value(access_right_names, rights));

		if (item != NULL)
			set_bytes(item, "prefix", FORM_TERMINAL, prefix);
		now->grants[i].rights = rights;
	}
}

static void replace_settings(json_t *changes, struct access_settings *now, const struct access_file *file)
{
	struct access_settings wanted = file->draft.settings;

	if (!file->sets_enabled)
		wanted.enabled = now->enabled;
	add_change(changes, NULL, "enabled", json_string(now->enabled ? "true" : "false"),
		json_string(wanted.enabled ? "true" : "false"));
	if (!file->sets_require_erase)
		wanted.require_erase = now->require_erase;
	add_change(changes, NULL, "require_erase", now->require_erase ? json_string("true") : json_null(),
		wanted.require_erase ? json_string("true") : json_null());
	add_change(changes, NULL, "default_rate", limit_value(now->rate), limit_value(wanted.rate));
	add_change(changes, NULL, "default_burst", limit_value(now->burst), limit_value(wanted.burst));
	*now = wanted;
}

void access_replace(struct access_draft *draft, const struct access_file *file, json_t *changes)
{
	static const struct draft_principal nothing;
	const struct access_draft *wanted = &file->draft;

	for (uint32_t i = 0; i < wanted->count; i++)
		access_draft_add(draft, wanted->principals[i].name);
	replace_settings(changes, &draft->settings, file);
	for (uint32_t i = 0; i < draft->count; i++) {
		const struct draft_principal *principal = access_draft_find(wanted, draft->principals[i].name);

		replace_principal(changes, &draft->principals[i], principal != NULL ? principal : &nothing);
	}
}

void access_print_change(FILE *out, const json_t *item)
{
	const char *from = field_text(item, "from"), *to = field_text(item, "to");

	fprintf(out, "%c %s", from[0] == '\0' ? '+' : to[0] == '\0' ? '-' : '~', field_text(item, "principal"));
	if (json_object_get(item, "prefix") != NULL)
		fprintf(out, " \"%s\"", field_text(item, "prefix"));
	else
		fprintf(out, json_is_null(json_object_get(item, "principal")) ? "%s" : " %s",
			field_text(item, "setting"));
	fprintf(out, ": %s%s%s\n", from, from[0] != '\0' && to[0] != '\0' ? " -> " : "", to);
}
