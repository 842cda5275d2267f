/* See binding_options.h. */
#include "policy/consent/binding_options.h"

#include <string.h>

#include "policy/map/subject_binding.h"

struct binding_options binding_options_of(const struct cluster_map *map, const struct map_binding *binding)
{
	struct binding_options options = { 0 };

	if (binding == NULL)
		return options;
	options.before.ids = binding_homes(binding, &options.before.count);
	options.before.subjects = binding->subject != SUBJECT_NONE;
	options.after = options.before;
	options.pending = binding->pending_operation != 0;
	if (!options.pending)
		return options;
	if (!map_binding_in_force(map, binding)) {
		options.before = (struct homes){ 0 };
		return options;
	}
	const struct map_operation *operation = map_operation_find(map, binding->pending_operation);

	options.after = (struct homes){ .ids = &operation->binding_policy, .count = operation->binding_policy != 0 };
	return options;
}

const struct map_binding *binding_parent(const struct cluster_map *map, const struct map_binding *binding)
{
	if (binding->exact || binding->prefix_size == 0)
		return NULL;
	return map_binding_enclosing(map, bytes_of(binding->prefix, binding->prefix_size - 1U));
}

bool homes_equal(const struct homes *a, const struct homes *b)
{
	return a->count == b->count && (a->count == 0 || memcmp(a->ids, b->ids, a->count * sizeof(*a->ids)) == 0);
}
