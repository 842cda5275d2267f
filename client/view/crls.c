/* See client/view/crls.h. */
#include "client/view/crls.h"

#include <stdio.h>

#include "client/view/json.h"

const char *crl_ca_name(const struct cluster_map *map, const uint8_t ca[SHA256_SIZE])
{
	for (uint32_t i = 0; i < map->region_count; i++)
		if (map_authority_counts(map, &map->regions[i], ca))
			return map->regions[i].name;
	return map_authority_counts(map, NULL, ca) ? "admin" : NULL;
}

json_t *crl_item(const char *node, const char *ca, const struct crl_summary *summary)
{
	json_t *item = json_object();

	set(item, "node", json_string(node));
	set(item, "ca", json_string(ca));
	set(item, "number", json_string(summary->number));
	set(item, "revoked", json_integer(summary->revoked));
	set(item, "issued_at", json_time_us(summary->issued_s * 1000000));
	set(item, "expires_at", json_time_us(summary->expires_s * 1000000));
	return item;
}

void crl_survey_take(void *arg, uint32_t position, struct bytes answer, const char *why)
{
	struct crl_survey *survey = arg;
	const char *node = survey->map->nodes[position].place.text;
	struct unpacker unpacker;

	unpack_init(&unpacker, answer);
	while (!unpacker.bad && unpacker.at < unpacker.size) {
		const struct bytes ca = unpack_raw(&unpacker, SHA256_SIZE);
		struct crl_summary summary;

		crl_summary_decode(&unpacker, &summary);
		if (unpacker.bad)
			break;
		const char *name = crl_ca_name(survey->map, ca.data);

		json_array_append_new(survey->items, crl_item(node, name != NULL ? name : "(replaced)", &summary));
	}
	if (why == NULL && !unpacker.bad)
		return;
	json_array_append_new(survey->silent, json_string(node));
	snprintf(survey->why, sizeof(survey->why), "%.100s: %.150s", node, why != NULL ? why : "malformed reply");
}
