/* See widenings.h. */
#include "tools/admin/widenings.h"

#include <stdio.h>

#include "client/view/json.h"

void widenings_print(const json_t *item)
{
	const json_t *list = json_object_get(item, "widens");

	for (size_t i = 0; i < json_array_size(list); i++)
		printf("  %s\n", field_text(json_array_get(list, i), "text"));
}

void widenings_print_plan(const json_t *item)
{
	const json_t *owners = json_object_get(item, "owners");

	if (json_array_size(owners) == 0)
		return;
	printf("needs approval by ");
	print_names(owners);
	printf(":\n");
	widenings_print(item);
}

void approvals_print(const struct cluster_map *map, const struct policy *policy)
{
	json_t *approvals = approval_items(map, policy);

	for (size_t i = 0; i < json_array_size(approvals); i++) {
		const json_t *approval = json_array_get(approvals, i);

		printf("latest approval for %s: by %s, at rules sequence %llu\n", field_text(approval, "region"),
			field_text(approval, "signer"), (unsigned long long)field_u64(approval, "sequence"));
	}
	json_decref(approvals);
}

void print_names(const json_t *names)
{
	for (size_t i = 0; i < json_array_size(names); i++)
		printf("%s%s", i == 0 ? "" : ", ", json_string_value(json_array_get(names, i)));
}
