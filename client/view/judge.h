/* view/judge.h: may this client do that to this key, by this map? The same rules as the client library and the nodes,
 * spelled out for people: which rule, and what to change. Sends nothing. */
#ifndef DOMICILE_VIEW_JUDGE_H
#define DOMICILE_VIEW_JUDGE_H

#include "policy/map/map.h"

struct judgement {
	const char *code;		   /* "DOM-R002"; NULL: allowed */
	const struct map_binding *binding; /* that decided; NULL: none covers the key */
	const struct policy *policy;
	const struct map_shard *shard;
	char rule[SELECTORS_TEXT_MAX + 16];    /* "read_from = [eu, uk]" */
	char reason[SELECTORS_TEXT_MAX + 512]; /* refused: why */
	char cure[320];
};
/* place: of the client, from its certificate or as asked for. The map does not have a subject's home, so its key is
 * allowed only if every possible home allows it, and then has no policy or shard. */
void judge(const struct cluster_map *map, struct bytes key, const struct place *place, bool write,
	struct judgement *judgement);
/* The same for a key whose subject has this home. `home` is ignored for other keys, and may be NULL. */
void judge_at_home(const struct cluster_map *map, struct bytes key, const struct policy *home,
	const struct place *place, bool write, struct judgement *judgement);
/* Turns the result of judge_at_home() into a refusal if the key has a subject and `home` is NULL because it has none.
 */
void judge_without_home(struct judgement *judgement, const struct policy *home);
/* For reading all keys with a prefix, in the policy `home` unless that is "": the first policy that refuses it. No
 * binding or shard is named. */
void judge_prefix(const struct cluster_map *map, struct bytes prefix, const char *home, const struct place *place,
	struct judgement *judgement);
/* The same for one policy and no map: what stands in a file. tags: of the place's region, unknown offline. */
void judge_policy(const struct policy *policy, const struct site *site, bool write, struct judgement *judgement);
const char *judge_unbound_fix(const struct cluster_map *map); /* The advice for a key that no binding covers. */
void selectors_text(const struct selectors *selectors, char *out, size_t capacity); /* "[eu, uk]" */

#endif
