/* See describe.h. */
#include "policy/autopilot/describe.h"

#include <string.h>

enum unit { UNIT_COUNT, UNIT_BYTES, UNIT_US };

/* In a template, $s and $o stand for the shards, $f and $t for the nodes, and $v and $l for value and limit. Arrays
 * rather than pointers keep the table in read-only memory. */
static const struct wording {
	char name[16], action[56], reason[96];
	enum unit unit;
} wordings[DECISION_KIND_LAST + 1] = {
	[DECISION_NODE_DEAD] = { "node_dead", "mark $f dead", "no node has heard it for $v; dead_after is $l",
		UNIT_US },
	[DECISION_NODE_BACK] = { "node_back", "use $f again", "it is reachable again", UNIT_COUNT },
	[DECISION_HOLD] = { "hold", "hold back all changes", "$v of $l nodes are unreachable at once", UNIT_COUNT },
	[DECISION_RELEASE] = { "release", "stop holding back", "$v of $l nodes are unreachable", UNIT_COUNT },
	[DECISION_REPLACE_VOTER] = { "replace_voter", "move a meta vote from $f to $t", "the voter is dead",
		UNIT_COUNT },
	[DECISION_REPAIR] = { "repair", "move shard $s from $f to $t", "the replica is on a dead node", UNIT_COUNT },
	[DECISION_SPLIT_SIZE] = { "split_size", "split shard $s", "it holds $v; autopilot.split_size is $l",
		UNIT_BYTES },
	[DECISION_SPLIT_LOAD] = { "split_load", "split shard $s", "it serves $v requests/s; autopilot.split_rate is $l",
		UNIT_COUNT },
	[DECISION_SPLIT_BALANCE] = { "split_balance", "split shard $s",
		"at $v it is too large to close the gap of $l between $f and $t", UNIT_BYTES },
	[DECISION_COLOCATE] = { "colocate", "move shard $s to the nodes of shard $o",
		"they are to merge: together they hold $v; autopilot.merge_size is $l", UNIT_BYTES },
	[DECISION_MERGE] = { "merge", "merge shard $s into shard $o",
		"together they hold $v; autopilot.merge_size is $l", UNIT_BYTES },
	[DECISION_BALANCE_BYTES] = { "balance_bytes", "move shard $s from $f to $t",
		"the source holds $v and the destination $l, a smaller share of its disk", UNIT_BYTES },
	[DECISION_BALANCE_LOAD] = { "balance_load", "move shard $s from $f to $t",
		"busy shards take $v requests/s on the source and $l on the destination", UNIT_COUNT },
	[DECISION_PAUSE] = { "pause", "pause", "requested by an operator", UNIT_COUNT },
	[DECISION_RESUME] = { "resume", "resume", "requested by an operator", UNIT_COUNT },
	[DECISION_ABANDON] = { "abandon", "move shard $s to $t instead of $f",
		"the destination ran out of room: it has $l free, and the shard holds $v", UNIT_BYTES },
	[DECISION_SPREAD] = { "spread", "move shard $s from $f to $t", "another of its copies is on the same host",
		UNIT_COUNT },
};

static const struct wording *wording_of(uint8_t kind)
{
	assert(kind >= 1);
	assert(kind <= DECISION_KIND_LAST);
	return &wordings[kind];
}

void describe_bytes(struct text *text, uint64_t bytes)
{
	static const char units[][5] = { " B", " KiB", " MiB", " GiB", " TiB" };
	unsigned unit = 0;
	for (; unit < 4 && bytes >= 10240; unit++)
		bytes /= 1024;
	text_add_u64(text, bytes);
	text_add(text, units[unit]);
}

static void add_amount(struct text *text, uint64_t amount, enum unit unit)
{
	if (unit == UNIT_BYTES)
		describe_bytes(text, amount);
	else
		text_add_u64(text, unit == UNIT_US ? amount / 1000000 : amount);
	if (unit == UNIT_US)
		text_add(text, " s");
}

static void add_node(struct text *text, const struct cluster_map *map, uint64_t id)
{
	const struct map_node *node = map_node_find(map, id);
	/* Meta picks a voter's successor only when it applies the decision, after it is logged. */
	text_add(text, node ? node->place.text : id == 0 ? "another node" : "node ");
	if (!node && id != 0)
		text_add_u64(text, id);
}

static void expand(
	const struct cluster_map *map, const struct decision *decision, const char *pattern, struct text *text)
{
	for (const char *mark; (mark = strchr(pattern, '$')); pattern = mark + 2) {
		text_add_bytes(text, bytes_of(pattern, (size_t)(mark - pattern)));
		if (mark[1] == 's' || mark[1] == 'o')
			text_add_u64(text, mark[1] == 's' ? decision->shard : decision->other);
		else if (mark[1] == 'f' || mark[1] == 't')
			add_node(text, map, mark[1] == 'f' ? decision->from : decision->to);
		else
			add_amount(text, mark[1] == 'v' ? decision->value : decision->limit,
				wording_of(decision->kind)->unit);
	}
	text_add(text, pattern);
}

const char *decision_name(uint8_t kind)
{
	return wording_of(kind)->name;
}

void decision_action(const struct cluster_map *map, const struct decision *decision, struct text *text)
{
	const bool reverts = decision->kind == DECISION_ABANDON && decision->to == 0;
	expand(map, decision, reverts ? "give up moving shard $s to $f" : wording_of(decision->kind)->action, text);
}

void decision_reason(const struct cluster_map *map, const struct decision *decision, struct text *text)
{
	expand(map, decision, wording_of(decision->kind)->reason, text);
}
