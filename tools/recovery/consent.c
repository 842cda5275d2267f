/* See consent.h. */
#include "tools/recovery/consent.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/view/names.h"

/* A node that an earlier recovery fenced needs no consent again. */
static bool is_newly_fenced(const struct recovery *recovery, uint64_t node)
{
	return node_set_has(&recovery->lost, node) && !survey_is_fenced(&recovery->survey, node);
}

/* A shard that has no usable copy on a running node and a replica on a node to fence; 0 if there is none. */
static uint64_t abandoned_shard(const struct recovery *recovery)
{
	struct group_plan plan;
	for (uint32_t i = 0; i < recovery->map->shard_count; i++) {
		const struct map_shard *shard = &recovery->map->shards[i];
		if (map_shard_empty(shard))
			continue;
		plan_group(&recovery->survey, recovery->map, shard->id, &plan);
		for (unsigned j = 0; plan.verdict == GROUP_HAS_NO_COPY && j < plan.lost.count; j++) {
			if (is_newly_fenced(recovery, plan.lost.ids[j]))
				return shard->id;
		}
	}
	return 0;
}

static bool list_has(const char *list, const char *item)
{
	while (list != NULL && *list != '\0') {
		const size_t size = strcspn(list, ",");
		if (size == strlen(item) && memcmp(list, item, size) == 0)
			return true;
		list += size + (list[size] == ',');
	}
	return false;
}

/* Only nodes that the operator names are fenced, and a shard's last copy only with --abandon-shards. The confirming run
 * surveys again, and a node may be restarting just then. */
bool consent_covers(
	const struct consent *given, const struct recovery *recovery, const char *name, char why[RECOVERY_TEXT_MAX])
{
	char label[PLACE_TEXT_MAX];
	if (given->name == NULL || strcmp(given->name, name) != 0) {
		snprintf(why, RECOVERY_TEXT_MAX, "it needs --confirm %s", name);
		return false;
	}
	for (unsigned i = 0; i < recovery->lost.count; i++) {
		node_label(recovery->map, recovery->lost.ids[i], label);
		if (is_newly_fenced(recovery, recovery->lost.ids[i]) && !list_has(given->fence, label)) {
			snprintf(why, RECOVERY_TEXT_MAX, "%s would be fenced, and --fence does not name it", label);
			return false;
		}
	}
	const uint64_t shard = given->abandons_shards ? 0 : abandoned_shard(recovery);
	if (shard != 0)
		snprintf(why, RECOVERY_TEXT_MAX,
			"a node to fence may hold the last copy of shard %llu; start it, or pass --abandon-shards",
			(unsigned long long)shard);
	return shard == 0;
}

char *consent_command(const struct recovery *recovery, const char *name, bool all_shards)
{
	char *command = NULL, label[PLACE_TEXT_MAX];
	size_t size = 0;
	FILE *out = open_memstream(&command, &size);
	if (out == NULL)
		abort();
	if (recovery->targets[0].group == META_GROUP)
		fprintf(out, "domctl cluster recover --confirm %s", name);
	else
		fprintf(out, "domctl shard recover %s --confirm %s", all_shards ? "--all" : name, name);
	const char *separator = " --fence ";
	for (unsigned i = 0; i < recovery->lost.count; i++) {
		if (!is_newly_fenced(recovery, recovery->lost.ids[i]))
			continue;
		node_label(recovery->map, recovery->lost.ids[i], label);
		fprintf(out, "%s%s", separator, label);
		separator = ",";
	}
	if (recovery->starts_empty)
		fputs(" --start-empty", out);
	if (abandoned_shard(recovery) != 0)
		fputs(" --abandon-shards", out);
	if (fclose(out) != 0)
		abort();
	return command;
}
