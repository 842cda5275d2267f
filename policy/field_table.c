/* The rows of the policy fields, and the operations of those that have a structure of their own. Rules that span
 * several fields are in rules.c. */
#include <assert.h>

#include "base/units.h"
#include "policy/field.h"
#include "policy/rules_internal.h"

enum { MILLISECOND_US = 1000, SECOND_US = 1000000 };

static bool copy_in_valid(const struct policy *policy)
{
	bool valid = policy->copy_in_count <= COPY_RULES_MAX;

	for (unsigned i = 0; valid && i < policy->copy_in_count; i++)
		valid = selector_valid(&policy->copy_in[i].in) && policy->copy_in[i].copies > 0;
	return valid;
}

static bool copy_in_equal(const struct policy *a, const struct policy *b)
{
	bool equal = a->copy_in_count == b->copy_in_count;

	for (unsigned i = 0; equal && i < a->copy_in_count; i++)
		equal = a->copy_in[i].copies == b->copy_in[i].copies &&
			strcmp(a->copy_in[i].in.text, b->copy_in[i].in.text) == 0;
	return equal;
}

static void copy_in_write(const struct policy *policy, struct text *text)
{
	text_add(text, "{");
	for (unsigned i = 0; i < policy->copy_in_count; i++) {
		text_add(text, i == 0 ? " " : ", ");
		text_add(text, policy->copy_in[i].in.text);
		text_add(text, ": ");
		text_add_u64(text, policy->copy_in[i].copies);
	}
	text_add(text, policy->copy_in_count == 0 ? "}" : " }");
}

static bool ack_valid(const struct policy *policy)
{
	if (policy->ack > ACK_ALL_OF || policy->ack_areas.count > AREAS_MAX || !selectors_valid(&policy->ack_areas))
		return false;
	if (policy->ack == ACK_ALL_OF)
		return policy->ack_areas.count > 0;
	return policy->ack == ACK_MAJORITY || policy->ack_count > 0;
}

/* Ignores the members that the kind of rule does not use. */
static bool ack_equal(const struct policy *a, const struct policy *b)
{
	if (a->ack != b->ack)
		return false;
	if (a->ack == ACK_ALL_OF)
		return selectors_equal(&a->ack_areas, &b->ack_areas);
	return a->ack == ACK_MAJORITY || a->ack_count == b->ack_count;
}

static void ack_write(const struct policy *policy, struct text *text)
{
	if (policy->ack == ACK_MAJORITY) {
		text_add(text, "majority");
		return;
	}
	text_add(text, policy->ack == ACK_COPIES    ? "{ copies: "
		       : policy->ack == ACK_REGIONS ? "{ regions: "
						    : "{ all_of: ");
	if (policy->ack == ACK_ALL_OF)
		selectors_write(&policy->ack_areas, text);
	else
		text_add_u64(text, policy->ack_count);
	text_add(text, " }");
}

static const char *reads_name(unsigned reads)
{
	return reads == READS_LOCAL ? "local" : "leader";
}

static void reads_write(const struct policy *policy, struct text *text)
{
	if (policy->local_in.count == 0) {
		text_add(text, reads_name(policy->reads));
		return;
	}
	text_add(text, "{ local_in: ");
	selectors_write(&policy->local_in, text);
	text_add(text, " }");
}

static void reads_describe(const struct policy *policy, struct text *text)
{
	text_add(text, "; reads ");
	text_add(text, reads_name(policy->reads));
	selectors_describe(" in ", &policy->local_in, text);
}

static bool local_in_valid(const struct policy *policy)
{
	return selectors_valid(&policy->local_in) && (policy->local_in.count == 0 || policy->reads == READS_LOCAL);
}

static bool follow_valid(const struct policy *policy)
{
	return !(policy->follow && policy->follow_auto);
}

static void follow_write(const struct policy *policy, struct text *text)
{
	text_add(text, policy_follow_name(policy));
}

static const char *transit_name(unsigned transit)
{
	return transit == TRANSIT_ANY ? "any" : "stay";
}

static void transit_describe(const struct policy *policy, struct text *text)
{
	text_add(text, "; transit ");
	text_add(text, transit_name(policy->transit));
}

static void isolated_write(const struct policy *policy, struct text *text)
{
	char stale[UNITS_TEXT_MAX];

	if (policy->isolated_stale_ms == 0) {
		text_add(text, "refuse");
		return;
	}
	text_add(text, "{ stale: ");
	text_add(text, format_duration(stale, sizeof(stale), (uint64_t)policy->isolated_stale_ms * MILLISECOND_US));
	text_add(text, " }");
}

static void shards_describe(const struct policy *policy, struct text *text)
{
	if (policy_shards(policy) == SHARDS_PER_POLICY)
		return;
	text_add(text, "; starts with ");
	text_add_u64(text, policy->shards);
	text_add(text, policy->shards == 1 ? " shard" : " shards");
}

static bool access_log_valid(const struct policy *policy)
{
	if (policy->access_log_mib == 0)
		return policy->access_log_keep_s == 0;
	return policy->access_log_mib <= ACCESS_LOG_MIB_MAX && policy->access_log_keep_s >= ACCESS_LOG_KEEP_S_MIN &&
	       policy->access_log_keep_s <= ACCESS_LOG_KEEP_S_MAX;
}

static bool access_log_equal(const struct policy *a, const struct policy *b)
{
	return a->access_log_keep_s == b->access_log_keep_s && a->access_log_mib == b->access_log_mib;
}

static bool access_log_as_strict(const struct field_spec *field, const struct policy *a, const struct policy *b)
{
	return field_is_at_least(field, a, b) && a->access_log_mib >= b->access_log_mib;
}

static void access_log_codec(struct codec codec, struct policy *policy)
{
	codec_u32(codec, &policy->access_log_keep_s);
	codec_u32(codec, &policy->access_log_mib);
}

static void access_log_write(const struct policy *policy, struct text *text)
{
	char limit[UNITS_TEXT_MAX];

	if (policy->access_log_keep_s == 0) {
		text_add(text, "false");
		return;
	}
	text_add(text, "{ keep: ");
	text_add(text, format_duration(limit, sizeof(limit), (uint64_t)policy->access_log_keep_s * SECOND_US));
	text_add(text, ", size: ");
	text_add(text, format_size(limit, sizeof(limit), (uint64_t)policy->access_log_mib << 20));
	text_add(text, " }");
}

static void retain_write(const struct policy *policy, struct text *text)
{
	const uint32_t years = retain_whole_years(policy->retain_s);
	char period[UNITS_TEXT_MAX];

	if (years == 0 && policy->retain_s != 0) {
		text_add(text, format_duration(period, sizeof(period), (uint64_t)policy->retain_s * SECOND_US));
		return;
	}
	text_add_u64(text, years);
	text_add(text, years == 0 ? "" : "y");
}

static void retain_describe(const struct policy *policy, struct text *text)
{
	if (policy->retain_s == 0)
		return;
	text_add(text, "; retain ");
	retain_write(policy, text);
}

/* Each of these gives a row its type, its member of struct policy, and its range. */
#define TYPED(kind, name)		.type = (kind), .member = STRUCT_MEMBER(struct policy, name)
#define PLACES(name)			TYPED(FIELD_TYPE_PLACES, name)
#define BOOLEAN(name)			TYPED(FIELD_TYPE_BOOLEAN, name), .max = 1
#define NUMBER(name, low, high)		TYPED(FIELD_TYPE_NUMBER, name), .min = (low), .max = (high)
#define DURATION(name, unit, low, high) TYPED(FIELD_TYPE_DURATION, name), .unit_us = (unit), .min = (low), .max = (high)
#define WORD(name, names, low, high)	TYPED(FIELD_TYPE_WORD, name), .word = (names), .min = (low), .max = (high)

const struct field_spec policy_fields[] = {
	{ "store_in", PLACES(store_in), .min = 1, .given = FIELD_STORE_IN,
		.help = { "selectors, at least one", "required",
			"The only places where data may be stored, including logs and snapshots. A selector is a place "
			"(eu, eu/de), a region name (eu-west-1), a region tag (cloud=aws), or \"*\".",
			"store_in: [eu]" } },
	{ "never_in", PLACES(never_in), .given = FIELD_NEVER_IN,
		.help = { "selectors", "none", "Places where data is never stored. Overrides store_in.",
			"never_in: [\"cloud=x-corp\"]" } },
	{ "copies", NUMBER(copies, 1, COPIES_MAX), .given = FIELD_COPIES,
		.help = { "1 to 7", "3", "The exact number of copies.", "copies: 5" } },
	{ "spread", WORD(spread, spread_name, SPREAD_NODE, SPREAD_REGION), .given = FIELD_SPREAD,
		.help = { "node, zone, region", "node", "The failure domain that holds at most one copy.",
			"spread: region" } },
	{ "copy_in", NUMBER(copy_in_count, 0, COPY_RULES_MAX), .given = FIELD_COPY_IN, .valid = copy_in_valid,
		.equal = copy_in_equal, .write = copy_in_write,
		.help = { "map of up to 8 selectors to numbers", "none", "The minimum number of copies in each place.",
			"copy_in: { eu/de: 1 }" } },
	{ "survive", WORD(survive, survive_name, SURVIVE_NODE, SURVIVE_REGION), .optional = true,
		.given = FIELD_SURVIVE,
		.help = { "node, zone, region", "the value of spread if copies and ack allow it, otherwise none",
			"The failure domain that can be lost without stopping writes or losing acknowledged data.",
			"survive: region" } },
	{ "witness_in", PLACES(witness_in), .given = FIELD_WITNESS_IN,
		.help = { "selectors", "none",
			"Where to place a witness: a voter without data that joins two copies in two other regions.",
			"witness_in: [eu/se]" } },
	/* Typed by its list, so that region names in it are resolved. */
	{ "ack", PLACES(ack_areas), .given = FIELD_ACK, .valid = ack_valid, .equal = ack_equal, .write = ack_write,
		.help = { "majority, { copies: N }, { regions: N }, { all_of: [..] }", "majority",
			"The replicas that must persist a write before it is acknowledged. A smaller write quorum is "
			"faster but needs a larger election quorum.",
			"ack: { regions: 2 }" } },
	{ "reads", WORD(reads, reads_name, READS_LEADER, READS_LOCAL), .given = FIELD_READS, .write = reads_write,
		.describe = reads_describe,
		.help = { "leader, local, { local_in: [..] }", "leader",
			"Which replicas serve strong reads without a round trip: only the leader, every copy, or the "
			"leader and the copies in the listed places. Each write waits for all of them.",
			"reads: { local_in: [us, eu] }" } },
	{ "lead_in", PLACES(lead_in), .given = FIELD_LEAD_IN, .summary = "lead_in",
		.help = { "selectors, in order of preference", "any copy",
			"Where the leader should be. At least one copy is placed there.", "lead_in: [eu/de, eu/ie]" } },
	{ "follow", BOOLEAN(follow), .given = FIELD_FOLLOW, .summary = "follow", .valid = follow_valid,
		.write = follow_write,
		.help = { "auto, true, false", "auto; a policy that has false keeps it",
			"Move leadership towards writes and strong reads. With auto, only if one region sends most of "
			"them, and within the first place in lead_in. With true, to any place in lead_in.",
			"follow: true" } },
	{ "read_from", PLACES(read_from), .given = FIELD_READ_FROM, .summary = "read_from",
		.help = { "selectors", "store_in",
			"Places from which clients may read. A client's certificate states its place.",
			"read_from: [eu, uk]" } },
	{ "write_from", PLACES(write_from), .given = FIELD_WRITE_FROM, .summary = "write_from",
		.help = { "selectors", "store_in",
			"Places from which clients may write. A client's certificate states its place.",
			"write_from: [eu]" } },
	{ "transit", WORD(transit, transit_name, TRANSIT_STAY, TRANSIT_ANY), .given = FIELD_TRANSIT,
		.describe = transit_describe,
		.help = { "stay, any", "stay",
			"Which nodes may relay values: only those that may store them (stay), or all nodes (any).",
			"transit: stay" } },
	{ "isolated", DURATION(isolated_stale_ms, MILLISECOND_US, 0, ISOLATED_STALE_MS_MAX),
		.summary = "isolated stale", .write = isolated_write,
		.help = { "refuse, { stale: 30s }", "refuse",
			"The maximum staleness of reads from a partitioned copy, 1ms to 24h. With refuse, it serves "
			"none.",
			"isolated: { stale: 30s }" } },
	{ "erase_within", DURATION(erase_within_s, SECOND_US, ERASE_WITHIN_S_MIN, ERASE_WITHIN_S_MAX),
		.standard = ERASE_WITHIN_S_DEFAULT, .given = FIELD_ERASE_WITHIN, .summary = "erase within",
		.as_strict = field_is_at_most, .loosened = " is longer than the enclosing policy allows",
		.errors = { "write a number with a unit, such as 24h or 30d",
			"a whole number of seconds from 10s to 366d",
			"set the deadline for erasing deleted data from disk, such as 24h" },
		.help = { "a duration, 10s to 366d", "24h",
			"The deadline for erasing removed replicas and deleted or overwritten values from disk.",
			"erase_within: 72h" } },
	{ "ttl", DURATION(ttl_ms, MILLISECOND_US, 0, TTL_MS_MAX), .summary = "ttl",
		.errors = { "write a number with a unit, such as 1h30m, or 0 for no expiry",
			"a whole number of milliseconds from 1ms to 36500d",
			"set the default TTL, such as 30d, or 0 for no expiry" },
		.help = { "0, or a duration, 1ms to 36500d", "0",
			"The TTL of values that are written without one. 0 means no expiry.", "ttl: 30d" } },
	{ "shards", NUMBER(shards, 1, SHARDS_PER_POLICY_MAX), .optional = true, .standard = SHARDS_PER_POLICY,
		.describe = shards_describe,
		.help = { "1 to 4096", "8",
			"The number of shards that the policy is created with. Changing it later does not split or "
			"merge shards.",
			"shards: 1" } },
	{ "access_log", DURATION(access_log_keep_s, SECOND_US, ACCESS_LOG_KEEP_S_MIN, ACCESS_LOG_KEEP_S_MAX),
		.extension = { .level = FEATURE_ACCESS_LOG, .flag = 1 }, .as_strict = access_log_as_strict,
		.widening = { "access-log", "has its access log turned off or shortened" }, .valid = access_log_valid,
		.equal = access_log_equal, .codec = access_log_codec, .write = access_log_write,
		.help = { "false, true, { keep: 90d, size: 1GiB }", "false",
			"Record who reads and writes each key, for `domctl audit access`. Records are kept for 10s to "
			"3660d, and up to 1MiB to 64GiB on each node.",
			"access_log: { keep: 365d }" } },
	/* It has no `widening`, because consent compares the places where plain text may be stored. */
	{ "encrypted", BOOLEAN(encrypted), .extension = { .level = FEATURE_ENCRYPTION, .flag = 3 },
		.as_strict = field_is_at_least, .loosened = "it does not require encryption", .summary = "encrypted",
		.json = "encrypted", .column = "ENCRYPTED",
		.help = { "false, true", "false",
			"Store the data only on nodes that encrypt their files (`encryption.key`). Witnesses may be on "
			"any node.",
			"encrypted: true" } },
	{ "owners", PLACES(owners), .extension = { .level = FEATURE_CONSENT, .flag = 0, .own_refusal = true },
		.summary = "owners",
		.help = { "up to 16 regions", "none",
			"Regions whose operators must approve any change that lets the data be stored or read "
			"somewhere new. Needs signed rules.",
			"owners: [eu-west-1]" } },
	{ "local_in", .part_of = "reads", PLACES(local_in), .valid = local_in_valid,
		.extension = { .level = FEATURE_LOCAL_IN, .flag = 2, .undo = "write reads: local" } },
	{ "follow_auto", .part_of = "follow", BOOLEAN(follow_auto),
		.extension = { .level = FEATURE_FOLLOW_READS,
			.flag = 4,
			.written = "follow: auto",
			.not_signed = true } },
	{ "retain", DURATION(retain_s, SECOND_US, 0, RETAIN_S_MAX),
		.extension = { .level = FEATURE_RETAIN, .flag = FIELD_FLAG_RETAIN }, .as_strict = field_is_at_least,
		.loosened = " is shorter than the enclosing policy requires",
		.widening = { "retain", "has its retention removed or shortened" }, .json = "retain_s",
		.write = retain_write, .describe = retain_describe,
		.errors = { "write a number with a unit, such as 10y or 90d, or 0 for no retention",
			"a whole number of seconds from 1s to 100y",
			"set how long each key must be kept, such as 10y, or 0 for no retention" },
		.help = { "0, or a duration, 1s to 100y", "0",
			"How long after it was written a key cannot be overwritten, deleted, expired or erased. Years "
			"include their leap days, and a month has 31 days.",
			"retain: 10y" } },
};
const size_t policy_field_count = sizeof(policy_fields) / sizeof(policy_fields[0]);
static_assert(sizeof(policy_fields) / sizeof(policy_fields[0]) <= POLICY_FIELDS_MAX, "raise POLICY_FIELDS_MAX");
