/* view/rules.c: policies and bindings as items of PolicyList and BindingList. */
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "client/view/items.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "client/view/subjects.h"
#include "policy/field.h"
#include "policy/map/subject_binding.h"

static json_t *selectors_json(const struct selectors *selectors)
{
	json_t *list = json_array();

	for (unsigned i = 0; i < selectors->count; i++)
		json_array_append_new(list, json_string(selectors->at[i].text));
	return list;
}

static json_t *value_json(const struct field_spec *field, const struct policy *policy)
{
	if (field->type == FIELD_TYPE_PLACES)
		return selectors_json(field_places(field, policy));
	if (field->type == FIELD_TYPE_BOOLEAN)
		return json_boolean(field_is_set(field, policy));
	if (field->type == FIELD_TYPE_WORD)
		return json_string(field->word((unsigned)field_number(field, policy)));
	return json_integer((json_int_t)field_number(field, policy));
}

/* The older members have released names and positions. Later ones come from their rows. */
json_t *policy_item(const struct cluster_map *map, const struct policy *policy)
{
	static const char *const acks[] = { "majority", "copies", "regions", "all_of" };
	json_t *item = json_object(), *copy_in = json_object();
	char line[POLICY_TEXT_MAX], ack[64];
	struct text text;
	unsigned bindings = 0, shards = 0;

	text_init(&text, line, sizeof(line));
	policy_describe(policy, &text);
	for (uint32_t i = 0; i < map->binding_count; i++)
		bindings += binding_uses_policy(&map->bindings[i], policy->id);
	for (uint32_t i = 0; i < map->shard_count; i++)
		shards += map->shards[i].policy == policy->id;
	for (unsigned i = 0; i < policy->copy_in_count; i++)
		set(copy_in, policy->copy_in[i].in.text, json_integer(policy->copy_in[i].copies));
	if (policy->ack == ACK_COPIES || policy->ack == ACK_REGIONS)
		snprintf(ack, sizeof(ack), "%s %u", acks[policy->ack], policy->ack_count);
	else
		snprintf(ack, sizeof(ack), "%s", acks[policy->ack]);
	set(item, "name", json_string(policy->name));
	set(item, "id", json_id(policy->id));
	set(item, "epoch", json_integer((json_int_t)policy->epoch));
	set(item, "copies", json_integer(policy->copies));
	set(item, "spread", json_string(spread_name(policy->spread)));
	set(item, "survive", json_string(survive_name(policy->survive)));
	set(item, "ack", json_string(ack));
	set(item, "ack_areas", selectors_json(&policy->ack_areas));
	set(item, "store_in", selectors_json(&policy->store_in));
	set(item, "never_in", selectors_json(&policy->never_in));
	set(item, "witness_in", selectors_json(&policy->witness_in));
	set(item, "owners", selectors_json(&policy->owners));
	set(item, "copy_in", copy_in);
	set(item, "lead_in", selectors_json(&policy->lead_in));
	set(item, "read_from", selectors_json(&policy->read_from));
	set(item, "write_from", selectors_json(&policy->write_from));
	set(item, "reads", json_string(policy->reads == READS_LOCAL ? "local" : "leader"));
	set(item, "local_in", selectors_json(&policy->local_in));
	set(item, "transit", json_string(policy->transit == TRANSIT_ANY ? "any" : "stay"));
	set(item, "follow", json_boolean(policy->follow));
	set(item, "follow_mode", json_string(policy_follow_name(policy)));
	set(item, "isolated_stale_ms", json_integer((json_int_t)policy->isolated_stale_ms));
	set(item, "erase_within_s", json_integer((json_int_t)policy->erase_within_s));
	set(item, "ttl_ms", json_integer((json_int_t)policy->ttl_ms));
	set(item, "access_log_keep_s", json_integer(policy->access_log_keep_s));
	set(item, "access_log_size", json_integer((json_int_t)policy->access_log_mib << 20));
	for (size_t i = 0; i < policy_field_count; i++) {
		if (policy_fields[i].json != NULL)
			set(item, policy_fields[i].json, value_json(&policy_fields[i], policy));
	}
	set(item, "bindings", json_integer(bindings));
	set(item, "shards", json_integer(shards));
	set(item, "shards_initial", json_integer(policy_shards(policy)));
	set(item, "summary", json_string(line));
	return item;
}

json_t *binding_item(const struct cluster_map *map, const struct map_binding *binding, enum form form)
{
	json_t *item = json_object();
	char hash[48];

	if (binding->exact) {
		snprintf(hash, sizeof(hash), "%016llx%016llx", (unsigned long long)binding->hash.high,
			(unsigned long long)binding->hash.low);
		set(item, "hash", json_string(hash));
		set(item, "text", json_string(hash));
	} else {
		struct bytes prefix = bytes_of(binding->prefix, binding->prefix_size);
		char *text = form_encode(form, prefix);

		set_bytes(item, "prefix", form, prefix);
		set(item, "text", json_string(text));
		free(text);
	}
	set(item, "match", json_string(binding->exact ? "key" : "prefix"));
	set(item, "policy", json_string(policy_name_of(map, binding->policy)));
	if (binding->subject != SUBJECT_NONE) {
		char summary[SUBJECT_SUMMARY_MAX];

		subject_binding_summary(map, binding, summary);
		set(item, "policy", json_string(summary));
		subject_binding_fields(map, binding, item);
	}
	set(item, "state",
		json_string(binding->pending_operation == 0	 ? "in force"
			    : map_binding_in_force(map, binding) ? "in force, to go"
								 : "to come"));
	set(item, "operation", binding->pending_operation == 0 ? json_null() : json_id(binding->pending_operation));
	return item;
}
