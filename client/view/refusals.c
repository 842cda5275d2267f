/* See client/view/refusals.h. */
#include "client/view/refusals.h"

#include <stdlib.h>
#include <string.h>

#include "client/view/access.h"
#include "client/view/json.h"

bool refusal_survey_begin(struct refusal_survey *survey, const struct cluster_map *map)
{
	*survey = (struct refusal_survey){ .map = map };
	survey->refusals = calloc((size_t)map->node_count * ACCESS_REFUSALS_MAX + 1, sizeof(*survey->refusals));
	if (survey->refusals == NULL)
		return false;
	survey->silent = json_array();
	return true;
}

void refusal_survey_take(void *arg, uint32_t at, struct bytes answer, const char *why)
{
	struct refusal_survey *survey = arg;
	struct access_refusal refusal;
	struct unpacker unpacker;

	if (why != NULL)
		json_array_append_new(survey->silent, json_string(survey->map->nodes[at].place.text));
	unpack_init(&unpacker, answer);
	for (unsigned taken = 0; taken < ACCESS_REFUSALS_MAX && access_refusal_next(&unpacker, &refusal); taken++) {
		struct access_refusal *sum = survey->refusals;

		while (sum < survey->refusals + survey->count && strcmp(sum->principal, refusal.principal) != 0)
			sum++;
		if (sum == survey->refusals + survey->count) {
			survey->refusals[survey->count++] = refusal;
			continue;
		}
		sum->missing |= refusal.missing;
		sum->count += refusal.count;
		sum->last_us = refusal.last_us > sum->last_us ? refusal.last_us : sum->last_us;
	}
}

static json_t *refusal_item(const struct access_refusal *refusal)
{
	json_t *item = json_object(), *missing = access_view_flags(access_right_names, refusal->missing);

	if ((refusal->missing & ACCESS_NEEDS_ROLE) != 0)
		json_array_append_new(missing, json_string("role"));
	set(item, "principal", json_string(refusal->principal));
	set(item, "missing", missing);
	set(item, "requests", json_integer((json_int_t)refusal->count));
	set(item, "last", json_time_us(refusal->last_us));
	return item;
}

json_t *refusal_survey_end(struct refusal_survey *survey, const char *except)
{
	const struct access_table *table = &survey->map->access;
	json_t *item = json_object(), *refusals = json_array();

	for (uint32_t i = 0; i < survey->count; i++) {
		if (except == NULL || strcmp(survey->refusals[i].principal, except) != 0)
			json_array_append_new(refusals, refusal_item(&survey->refusals[i]));
	}
	set(item, "state", json_string(table->settings.enabled ? "on" : "off"));
	set(item, "require_erase", json_boolean(table->settings.require_erase));
	set(item, "principals", json_integer(table->principal_count));
	set(item, "grants", json_integer(table->grant_count));
	set(item, "changed_epoch", json_integer((json_int_t)table->changed_epoch));
	set(item, "changed_by", table->changed_epoch != 0 ? json_string(table->changed_by) : json_null());
	set(item, "refusals", refusals);
	set(item, "unreachable", survey->silent);
	free(survey->refusals);
	return item;
}
