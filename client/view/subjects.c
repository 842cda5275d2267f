/* See client/view/subjects.h. */
#include "client/view/subjects.h"

#include "client/view/json.h"
#include "client/view/names.h"
#include "policy/map/subject_binding.h"

void subject_binding_summary(
	const struct cluster_map *map, const struct map_binding *binding, char out[SUBJECT_SUMMARY_MAX])
{
	struct text text;

	text_init(&text, out, SUBJECT_SUMMARY_MAX);
	text_add(&text, "by ");
	text_add(&text, subject_kind_name(binding->subject));
	for (unsigned i = 0; i < binding->among_count; i++) {
		text_add(&text, i == 0 ? ": " : ", ");
		text_add(&text, policy_name_of(map, binding->among[i]));
		text_add(&text, binding->among[i] == binding->default_home ? " (default)" : "");
	}
	text_add(&text, "; directory ");
	text_add(&text, policy_name_of(map, binding->directory));
}

void subject_homes_text(const struct cluster_map *map, const struct map_binding *binding, char out[SUBJECT_SUMMARY_MAX])
{
	struct text text;

	text_init(&text, out, SUBJECT_SUMMARY_MAX);
	for (unsigned i = 0; i < binding->among_count; i++) {
		text_add(&text, i == 0 ? "" : ", ");
		text_add(&text, policy_name_of(map, binding->among[i]));
	}
}

void subject_binding_fields(const struct cluster_map *map, const struct map_binding *binding, json_t *item)
{
	json_t *among = json_array();

	for (unsigned i = 0; i < binding->among_count; i++)
		json_array_append_new(among, json_string(policy_name_of(map, binding->among[i])));
	set(item, "subject", json_string(subject_kind_name(binding->subject)));
	set(item, "among", among);
	set(item, "default",
		binding->default_home == 0 ? json_null() : json_string(policy_name_of(map, binding->default_home)));
	set(item, "directory", json_string(policy_name_of(map, binding->directory)));
}

static json_t *name_or_null(const char *name)
{
	return name[0] == '\0' ? json_null() : json_string(name);
}

json_t *subject_item(const struct cluster_map *map, const struct subject_view *view)
{
	const struct map_binding *binding = map_binding_of(map, view->name);
	const struct policy *home = map_policy_by_name(map, view->home);
	const struct map_shard *shard = home == NULL ? NULL : map_shard_of(map, home->id, view->name);
	json_t *item = json_object();

	set_bytes(item, "subject", view->form, view->name);
	set(item, "home", name_or_null(view->home));
	set(item, "state", json_string(view->state));
	set(item, "destination", name_or_null(view->destination));
	set(item, "shard", shard == NULL ? json_null() : json_id(shard->id));
	set(item, "directory", json_string(binding == NULL ? "" : policy_name_of(map, binding->directory)));
	return item;
}

json_t *alias_item(struct bytes alias, const struct subject_view *subject)
{
	json_t *item = json_object();

	set_bytes(item, "alias", subject->form, alias);
	set_bytes(item, "subject", subject->form, subject->name);
	if (subject->home != NULL)
		set(item, "home", name_or_null(subject->home));
	return item;
}
