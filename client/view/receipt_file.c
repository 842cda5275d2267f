/* See client/view/receipt_file.h. */
#include "client/view/receipt_file.h"

#include <stdlib.h>

/* What `-o json` prints around a receipt. Any other field could pass for a verified one. */
static bool is_envelope(const json_t *file)
{
	static const char *const fields[] = { "kind", "v", "cluster", "as_of", "items" };
	const size_t count = sizeof(fields) / sizeof(fields[0]);
	const json_t *items = json_object_get(file, "items");

	for (size_t i = 0; i < count; i++)
		if (json_object_get(file, fields[i]) == NULL)
			return false;
	return json_object_size(file) == count && json_array_size(items) == 1 &&
	       json_equal(json_object_get(file, "cluster"), json_object_get(json_array_get(items, 0), "cluster"));
}

json_t *receipt_file_unwrap(json_t *file)
{
	return is_envelope(file) ? json_array_get(json_object_get(file, "items"), 0) : file;
}

bool receipt_file_equals(const json_t *receipt, char *rendered)
{
	json_t *expected = rendered == NULL ? NULL : json_loads(rendered, 0, NULL);
	const bool equal = expected != NULL && json_equal(receipt, expected);

	json_decref(expected);
	free(rendered);
	return equal;
}
