/* view/explanation.c: see view/explanation.h. */
#include "client/view/explanation.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "client/view/subjects.h"
#include "policy/map/subject.h"

bool explanation_from(const struct cluster_map *map, const char *text, struct place *from)
{
	const struct map_region *region = map_region_find(map, text);
	const char *why;

	if (region == NULL)
		return strchr(text, '/') != NULL && place_parse(text, from, &why);
	*from = region->site.place;
	return true;
}

static unsigned count_matching(const struct cluster_map *map, struct bytes key)
{
	struct hash128 hash = hash_keyed(key, map->hash_secret);
	unsigned count = 0;

	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];

		count += binding->exact ? hash128_equal(binding->hash, hash)
					: bytes_starts_with(key, bytes_of(binding->prefix, binding->prefix_size));
	}
	return count;
}

static json_t *ms(uint32_t us)
{
	return us == LATENCY_UNKNOWN ? json_null() : json_real(us / 1000.0);
}

static json_t *replicas_json(const struct explanation *explanation)
{
	const struct map_shard *shard = explanation->judgement.shard;
	const struct cluster_map *map = explanation->map;
	json_t *list = json_array();

	for (unsigned i = 0; shard != NULL && i < shard->replica_count; i++) {
		const struct map_node *node = map_node_find(map, shard->replicas[i].node);
		char label[PLACE_TEXT_MAX];
		json_t *item = json_object();

		node_label(map, shard->replicas[i].node, label);
		set(item, "node", json_id(shard->replicas[i].node));
		set(item, "label", json_string(label));
		set(item, "place", json_string(node == NULL ? "" : node->place.text));
		set(item, "role", json_string(role_name(shard->replicas[i].role)));
		set(item, "duty", json_string(duty_name(shard->replicas[i].role, false)));
		set(item, "leads", json_boolean(shard->replicas[i].node == explanation->leader));
		json_array_append_new(list, item);
	}
	return list;
}

/* What operations take from each region, beside their floors; null where the policy refuses them. */
static json_t *regions_json(const struct explanation *explanation)
{
	const struct cluster_map *map = explanation->map;
	const struct policy *policy = explanation->judgement.policy;
	json_t *list = json_array();

	for (uint32_t i = 0; policy != NULL && explanation->judgement.shard != NULL && i < map->region_count; i++) {
		const struct latency_estimate *estimate = &explanation->paths[i].estimate;
		bool writes = policy_may_write(policy, &map->regions[i].site);
		bool reads = policy_may_read(policy, &map->regions[i].site);
		json_t *item = json_object();

		set(item, "region", json_string(map->regions[i].name));
		set(item, "may_write", json_boolean(writes));
		set(item, "write_ms", ms(writes ? estimate->write_us : LATENCY_UNKNOWN));
		set(item, "write_floor_ms", ms(writes ? estimate->write_floor_us : LATENCY_UNKNOWN));
		set(item, "may_read", json_boolean(reads));
		set(item, "read_ms", ms(reads ? estimate->read_us : LATENCY_UNKNOWN));
		set(item, "read_floor_ms", ms(reads ? estimate->read_floor_us : LATENCY_UNKNOWN));
		json_array_append_new(list, item);
	}
	return list;
}

static void binding_text_of(const struct map_binding *binding, char *out, size_t capacity)
{
	char *text;

	if (binding == NULL || binding->exact) {
		snprintf(out, capacity, "%s", binding == NULL ? "none" : "exact binding of this key");
		return;
	}
	text = form_encode(FORM_ESCAPE, bytes_of(binding->prefix, binding->prefix_size));
	snprintf(out, capacity, "%s binding \"%s\"", binding->subject == SUBJECT_NONE ? "prefix" : "subject", text);
	free(text);
}

static void add_subject(const struct explanation *explanation, json_t *item)
{
	struct subject subject;

	if (subject_of_key(explanation->map, explanation->key, &subject) != SUBJECT_KEY_USER)
		return;
	json_t *fields = json_object();
	uint8_t *name = malloc(explanation->key.size);
	if (name == NULL)
		abort();
	set_bytes(fields, "name", explanation->form, subject_name(subject.binding, explanation->key, name));
	set(fields, "home", explanation->home == NULL ? json_null() : json_string(explanation->home->name));
	set(fields, "home_assumed", json_boolean(explanation->home != NULL && explanation->home_assumed));
	subject_binding_fields(explanation->map, subject.binding, fields);
	set(item, "subject", fields);
	free(name);
}

json_t *explanation_item(const struct explanation *explanation)
{
	const struct judgement *judgement = &explanation->judgement;
	const struct policy *policy = judgement->policy;
	const struct latency_estimate *estimate = &explanation->path.estimate;
	json_t *item = json_object();
	char hash[24], binding[1200], ack[96], lead[SELECTORS_TEXT_MAX] = "", description[POLICY_TEXT_MAX] = "";
	struct text text;

	snprintf(hash, sizeof(hash), "%016llx", (unsigned long long)map_key_hash(explanation->map, explanation->key));
	binding_text_of(judgement->binding, binding, sizeof(binding));
	set_bytes(item, "key", explanation->form, explanation->key);
	set(item, "op", json_string(explanation->write ? "put" : "get"));
	set(item, "from", json_string(explanation->from.text));
	set(item, "hash", json_string(hash));
	set(item, "shard", judgement->shard == NULL ? json_null() : json_id(judgement->shard->id));
	set(item, "policy", policy == NULL ? json_null() : json_string(policy->name));
	set(item, "policy_epoch", policy == NULL ? json_null() : json_integer((json_int_t)policy->epoch));
	set(item, "binding", json_string(binding));
	set(item, "bindings_matching", json_integer(explanation->matching));
	set(item, "replicas", replicas_json(explanation));
	if (policy != NULL) {
		text_init(&text, description, sizeof(description));
		policy_describe(policy, &text);
		selectors_text(&policy->lead_in, lead, sizeof(lead));
		snprintf(ack, sizeof(ack),
			policy->ack == ACK_MAJORITY  ? "majority"
			: policy->ack == ACK_COPIES  ? "copies %u"
			: policy->ack == ACK_REGIONS ? "regions %u"
						     : "all_of %u areas",
			policy->ack == ACK_ALL_OF ? policy->ack_areas.count : policy->ack_count);
	}
	set(item, "ack", policy == NULL ? json_null() : json_string(ack));
	set(item, "survive", policy == NULL ? json_null() : json_string(survive_name(policy->survive)));
	set(item, "lead_in", policy == NULL || policy->lead_in.count == 0 ? json_null() : json_string(lead));
	set(item, "rules", json_string(description));
	set(item, "allowed", json_boolean(judgement->code == NULL));
	set(item, "code", judgement->code == NULL ? json_null() : json_string(judgement->code));
	set(item, "rule", json_string(judgement->rule));
	set(item, "reason", json_string(judgement->reason));
	set(item, "fix", json_string(judgement->cure));
	set(item, "expected_ms", ms(explanation->write ? estimate->write_us : estimate->read_us));
	set(item, "floor_ms", ms(explanation->write ? estimate->write_floor_us : estimate->read_floor_us));
	set(item, "to_leader_ms", ms(estimate->to_leader_us));
	set(item, "commit_ms", ms(estimate->commit_us));
	set(item, "via_leader_ms", ms(explanation->write ? estimate->via_leader_us : LATENCY_UNKNOWN));
	set(item, "regions", regions_json(explanation));
	add_subject(explanation, item);
	return item;
}

void explain(struct explanation *explanation, const struct statuses *statuses)
{
	const struct cluster_map *map = explanation->map;
	const struct map_region *region = map_region_of(map, &explanation->from);
	struct rtt_matrix matrix;

	judge_at_home(map, explanation->key, explanation->home, &explanation->from, explanation->write,
		&explanation->judgement);
	explanation->region = region == NULL ? -1 : (int)(region - map->regions);
	explanation->matching = count_matching(map, explanation->key);
	explanation->leader = 0;
	memset(&explanation->path, 0xff, sizeof(explanation->path));
	if (explanation->judgement.shard == NULL)
		return;
	statuses_rtt(statuses, map, &matrix);
	explanation->leader = statuses_leader(statuses, explanation->judgement.shard->id);
	for (uint32_t i = 0; i < map->region_count; i++)
		path_of(map, &matrix, explanation->judgement.shard, i, explanation->leader, &explanation->paths[i]);
	if (explanation->region >= 0)
		explanation->path = explanation->paths[explanation->region];
}
