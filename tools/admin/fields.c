/* Compares policies field by field; see fields.h. */
#include "tools/admin/fields.h"

#include <string.h>

#include "policy/field.h"
#include "tools/cli/output.h"

enum { FIELD_TEXT_MAX = SELECTORS_TEXT_MAX + 64 };

json_t *policy_summary(const struct policy *policy)
{
	char line[POLICY_TEXT_MAX];
	struct text text;

	if (policy == NULL)
		return json_null();
	text_init(&text, line, sizeof(line));
	policy_describe(policy, &text);
	return json_string(line);
}

static json_t *value_of(const struct field_spec *field, const struct policy *policy, char out[FIELD_TEXT_MAX])
{
	struct text text;

	if (policy == NULL)
		return json_null();
	text_init(&text, out, FIELD_TEXT_MAX);
	field_write(field, policy, &text);
	return json_string(out);
}

json_t *policy_differences(const struct policy *before, const struct policy *after)
{
	json_t *list = json_array();

	for (size_t i = 0; i < policy_field_count; i++) {
		if (policy_fields[i].part_of != NULL)
			continue;
		char a[FIELD_TEXT_MAX] = "", b[FIELD_TEXT_MAX] = "";
		json_t *old = value_of(&policy_fields[i], before, a), *new = value_of(&policy_fields[i], after, b);
		json_t *item;

		if (before != NULL && after != NULL && strcmp(a, b) == 0) {
			json_decref(old);
			json_decref(new);
			continue;
		}
		item = json_object();
		set(item, "field", json_string(policy_fields[i].name));
		set(item, "before", old);
		set(item, "after", new);
		json_array_append_new(list, item);
	}
	return list;
}

void print_differences(const json_t *differences)
{
	const json_t *one;
	size_t at;

	json_array_foreach(differences, at, one) printf(
		"    %-12s %s -> %s\n", field_text(one, "field"), field_text(one, "before"), field_text(one, "after"));
}
