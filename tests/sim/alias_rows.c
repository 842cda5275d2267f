/* Checks that the text rows and index rows of aliases match one to one at the end of a subjects run. */
#include "policy/subject/alias.h"
#include "tests/sim/subjects_internal.h"
#include "wire/alias.h"

bool alias_rows_count(struct subjects *run, struct stored_alias aliases[ALIASES], uint64_t policy, struct bytes key,
	struct bytes value)
{
	const struct cluster_map *map = world_newest_map(run->world);
	struct subject row = { 0 };
	struct alias_entry entry;
	char text[SUBJECT_TEXT_MAX];

	if (run->aliases == NULL || (!key_is_alias_row(key) && !alias_index_of_key(map, key, &row)))
		return false;
	for (unsigned i = 0; i < ALIASES; i++) {
		const struct bytes alias = alias_text(i, text);

		if (key_is_alias_row(key) && bytes_equal(value, alias)) {
			aliases[i].subjects |= 1U << subject_named_in(key);
			aliases[i].policy = policy;
			return true;
		}
		if (policy == run->directory && alias_entry_decode(value, 0, &entry) &&
			hash128_equal(row.hash, alias_stored_hash(map, alias_token(map, alias_digest(alias))))) {
			aliases[i].indexed_subject = entry.subject;
			aliases[i].indexed_home = entry.home;
			return true;
		}
	}
	world_fail(run->world, "a row belongs to no alias that was claimed");
	return true;
}

static const char *disagreement(const struct subjects *run, const struct stored_alias *alias, int holder)
{
	if (holder >= 0 && !(alias->subjects >> holder & 1))
		return "was lost after an acknowledged claim";
	if (alias->subjects == 0)
		return alias->indexed_home != 0 ? "has left its index row behind" : NULL;
	if (alias->subjects & (alias->subjects - 1))
		return "belongs to two subjects";
	if (alias->indexed_subject != run->truth[__builtin_ctz(alias->subjects)].hash.low)
		return "has no index row for its subject";
	return alias->indexed_home != alias->policy ? "has an index row with the wrong home" : NULL;
}

void alias_rows_check(struct subjects *run, const struct stored_alias aliases[ALIASES])
{
	for (unsigned i = 0; run->aliases != NULL && i < ALIASES; i++) {
		const char *why = disagreement(run, &aliases[i], alias_load_holder(run, i));

		if (why != NULL)
			world_fail(run->world, "alias %u %s", i, why);
	}
}
