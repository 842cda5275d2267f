/* widenings_find() against brute force. The oracle builds every settled map that the pending bindings can lead to,
 * looks up real keys in it, and lists each place, CA and backup target that gets to see them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "base/prng.h"
#include "policy/consent/holdings.h"
#include "policy/consent/widening.h"
#include "policy/map/subject_binding.h"
#include "tests/unit/policy/policies.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const char *const region_places[] = { "eu/de/fra", "eu/fr/par", "us/iad" };
static const char *const zones[] = { "", "/a/n1", "/a/n2", "/b/n1" };
static const char *const lists[] = { "eu/de/fra", "eu", "eu", "*", "us", "eu/de us", "gold=1", "eu/de/fra/a",
	"eu/de/fra/a/n1 eu/fr", "eu/fr/par" };
static const char *const target_places[] = { "eu/de/fra", "eu/nl", "us/iad" };
static const char *const prefixes[] = { "", "a", "ab", "b" };
static const char *const keys[] = { "a", "ab", "b", "c", "abx" }; /* The last one may be bound exactly. */
enum { REGIONS = 3, POLICIES = 3, TARGETS = 2, CAS = 3, BINDINGS = COUNT(prefixes) + 1, FIRST_POLICY = 10 };

/* A binding's value is 0 if it is absent, a set of policies below, or SUBJECTS with a set of homes. */
enum { SUBJECTS = 1 << POLICIES };
struct rules {
	struct {
		unsigned present, gold;
		unsigned ca, successor; /* From 1; a successor of 0 is none. */
	} regions[REGIONS];
	struct {
		unsigned store, never, read, write; /* Positions in `lists`; COUNT(lists) is the empty list. */
		unsigned owners;
		unsigned transit, encrypted;
	} policies[POLICIES];
	struct {
		unsigned before, after;
	} bindings[BINDINGS];
	struct {
		unsigned present;
		unsigned place, key;
	} targets[TARGETS];
};

static struct cluster_map *old_map, *new_map, *scratch_map;
static struct selectors parsed_lists[COUNT(lists) + 1];

static unsigned pick(struct prng *prng, size_t count)
{
	return (unsigned)prng_below(prng, count);
}

static void mutate_binding(struct prng *prng, struct rules *rules, unsigned at)
{
	const unsigned plain = 1U << pick(prng, POLICIES), subjects = SUBJECTS | (1 + pick(prng, SUBJECTS - 1));
	const unsigned value = pick(prng, 3) == 0 ? 0 : at < COUNT(prefixes) && pick(prng, 4) == 0 ? subjects : plain;
	const unsigned before = rules->bindings[at].before;

	rules->bindings[at].after = value;
	/* A subject binding can be pending only while it is created or removed. */
	if (pick(prng, 3) != 0 || (before != 0 && value != 0 && ((before | value) & SUBJECTS)))
		rules->bindings[at].before = value;
}

static void mutate(struct prng *prng, struct rules *rules)
{
	const unsigned region = pick(prng, REGIONS), policy = pick(prng, POLICIES), target = pick(prng, TARGETS);
	unsigned *const policy_lists[] = { &rules->policies[policy].store, &rules->policies[policy].read,
		&rules->policies[policy].write };

	switch (pick(prng, 15)) {
	case 0:
		rules->regions[region].present ^= true;
		break;
	case 1:
		rules->regions[region].gold ^= true;
		break;
	case 2:
		rules->regions[region].ca = 1 + pick(prng, CAS);
		break;
	case 3:
		rules->regions[region].successor = pick(prng, CAS + 1);
		break;
	case 4:
		rules->policies[policy].never = pick(prng, 2) ? COUNT(lists) : pick(prng, COUNT(lists));
		break;
	case 5:
		rules->policies[policy].owners = pick(prng, 2) ? 0 : pick(prng, 1 << REGIONS);
		break;
	case 6:
		rules->policies[policy].transit ^= true;
		break;
	case 7:
		rules->targets[target].present = pick(prng, 3) != 0;
		*(pick(prng, 2) ? &rules->targets[target].place : &rules->targets[target].key) = pick(prng, 3);
		break;
	case 8:
	case 9:
		*policy_lists[pick(prng, COUNT(policy_lists))] = pick(prng, COUNT(lists));
		break;
	case 10:
		rules->policies[policy] = rules->policies[pick(prng, POLICIES)];
		break;
	case 11:
		rules->policies[policy].encrypted ^= true;
		break;
	default:
		mutate_binding(prng, rules, pick(prng, BINDINGS));
	}
}

static struct rules random_rules(struct prng *prng)
{
	struct rules rules = { 0 };

	for (unsigned i = 0; i < 50; i++)
		mutate(prng, &rules);
	rules.policies[0].owners |= 1;
	for (unsigned i = 0; i < REGIONS; i++) { /* Meta accepts only registered regions as owners. */
		rules.regions[i].ca += rules.regions[i].ca == 0;
		for (unsigned j = 0; j < POLICIES; j++)
			rules.regions[i].present |= rules.policies[j].owners >> i & 1;
	}
	return rules;
}

/* --- rules as a map --- */

static void build_binding(struct cluster_map *map, unsigned at, unsigned before, unsigned after)
{
	const unsigned value = before != 0 ? before : after;
	const uint64_t policy = value & SUBJECTS ? 0 : FIRST_POLICY + (uint64_t)__builtin_ctz(value);
	struct map_binding *binding =
		at < COUNT(prefixes) ? bind_prefix(map, prefixes[at], policy) : bind_key(map, "abx", policy);

	binding->subject = value & SUBJECTS ? SUBJECT_BY_KEY : SUBJECT_NONE;
	for (unsigned i = 0; (value & SUBJECTS) && i < POLICIES; i++) {
		if (value >> i & 1)
			binding->among[binding->among_count++] = FIRST_POLICY + i;
	}
	if (before == after)
		return;
	struct map_operation *operation = &map->operations[map->operation_count++];

	operation->id = binding->pending_operation = 100 + at;
	operation->policy = before != 0 ? policy : 99;
	operation->binding_policy =
		after == 0 || (after & SUBJECTS) ? 0 : FIRST_POLICY + (uint64_t)__builtin_ctz(after);
}

static void build_policy(struct cluster_map *map, const struct rules *rules, unsigned at)
{
	struct policy *policy = &map->policies[map->policy_count++];

	snprintf(policy->name, sizeof(policy->name), "p%u", at);
	policy->id = FIRST_POLICY + at;
	policy->store_in = parsed_lists[rules->policies[at].store];
	policy->never_in = parsed_lists[rules->policies[at].never];
	policy->read_from = parsed_lists[rules->policies[at].read];
	policy->write_from = parsed_lists[rules->policies[at].write];
	policy->transit = rules->policies[at].transit ? TRANSIT_ANY : TRANSIT_STAY;
	policy->encrypted = rules->policies[at].encrypted;
	policy->owners.count = 0;
	for (unsigned i = 0; i < REGIONS; i++) {
		if (rules->policies[at].owners >> i & 1)
			policy->owners.at[policy->owners.count++] = selector(region_places[i]);
	}
}

static void build_bindings(struct cluster_map *map, const struct rules *rules)
{
	map->binding_count = map->operation_count = 0;
	for (unsigned i = 0; i < BINDINGS; i++) {
		if (rules->bindings[i].before != 0 || rules->bindings[i].after != 0)
			build_binding(map, i, rules->bindings[i].before, rules->bindings[i].after);
	}
}

static void build(struct cluster_map *map, const struct rules *rules)
{
	map->region_count = map->policy_count = map->backup.target_count = 0;
	for (unsigned i = 0; i < REGIONS; i++) {
		if (!rules->regions[i].present)
			continue;
		struct map_region *region = add_region(map, region_places[i], rules->regions[i].gold ? "gold=1" : "");

		region->spki_sha256[0] = (uint8_t)rules->regions[i].ca;
		region->successor.authority.spki_sha256[0] = (uint8_t)rules->regions[i].successor;
		region->ca_size = 1;
		region->successor.authority.ca_size = rules->regions[i].successor != 0;
	}
	for (unsigned i = 0; i < POLICIES; i++)
		build_policy(map, rules, i);
	for (unsigned i = 0; i < TARGETS; i++) {
		if (!rules->targets[i].present)
			continue;
		struct backup_target *target = &map->backup.targets[map->backup.target_count++];

		snprintf(target->name, sizeof(target->name), "t%u", i);
		snprintf(target->url, sizeof(target->url), "file:///%u", i);
		target->place = site(target_places[rules->targets[i].place], "").place;
		target->fingerprint[0] = (uint8_t)rules->targets[i].key;
	}
	build_bindings(map, rules);
}

/* --- the oracle --- */

/* What one policy exposes its data to, as sets of bits. */
struct exposure {
	uint64_t places[REGIONS]; /* (zone, CA, store or read or relay or store in plain text) */
	uint64_t targets;	  /* (URL, place, key) */
	unsigned owners;
};

struct outlook {
	struct exposure policies[POLICIES];
	unsigned cas[REGIONS];	     /* 0 if the region is absent. */
	unsigned homes[COUNT(keys)]; /* Bit N: the key can end up with the set of policies N. */
};

static struct exposure exposure_of(
	const struct outlook *outlook, const struct rules *rules, const struct policy *policy)
{
	struct exposure exposure = { .owners = rules->policies[policy->id - FIRST_POLICY].owners };

	for (unsigned i = 0; i < REGIONS * COUNT(zones); i++) {
		struct place place;
		struct site at;

		snprintf(place.text, sizeof(place.text), "%s%s", region_places[i % REGIONS], zones[i / REGIONS]);
		if (!map_site(scratch_map, &place, &at))
			continue;
		const bool stores = policy_may_store(policy, &at), reads = policy_may_read(policy, &at);
		const bool sees = stores || (policy_may_relay(policy, &at) && (reads || policy_may_write(policy, &at)));
		const uint64_t cas = outlook->cas[i % REGIONS];

		exposure.places[i % REGIONS] |=
			(stores * cas | reads * cas << 4 | sees * cas << 8 | (stores && !policy->encrypted) * cas << 12)
			<< (i / REGIONS * 16);
	}
	for (unsigned i = 0; i < TARGETS; i++) {
		const struct place place = site(target_places[rules->targets[i].place], "").place;

		if (rules->targets[i].present && backup_place_complies(scratch_map, policy, &place))
			exposure.targets |= UINT64_C(1)
					    << (i * 9 + rules->targets[i].place * 3 + rules->targets[i].key);
	}
	return exposure;
}

/* Bit N of `switched` decides whether binding N has switched. False if it names one that is not pending. */
static bool settle(struct rules *rules, unsigned switched)
{
	for (unsigned i = 0; i < BINDINGS; i++) {
		if (switched >> i & 1 && rules->bindings[i].before == rules->bindings[i].after)
			return false;
		rules->bindings[i].before = rules->bindings[i].after =
			switched >> i & 1 ? rules->bindings[i].after : rules->bindings[i].before;
	}
	return true;
}

static struct outlook outlook_of(const struct rules *rules)
{
	struct outlook outlook = { 0 };

	build(scratch_map, rules);
	for (unsigned i = 0; i < REGIONS; i++) {
		if (rules->regions[i].present)
			outlook.cas[i] = (1U << rules->regions[i].ca | 1U << rules->regions[i].successor) & ~1U;
	}
	for (unsigned i = 0; i < POLICIES; i++)
		outlook.policies[i] = exposure_of(&outlook, rules, &scratch_map->policies[i]);
	for (unsigned switched = 0; switched < 1U << BINDINGS; switched++) {
		struct rules settled = *rules;

		if (!settle(&settled, switched))
			continue;
		build_bindings(scratch_map, &settled);
		for (unsigned i = 0; i < COUNT(keys); i++) {
			const struct map_binding *binding = map_binding_of(scratch_map, bytes_text(keys[i]));
			unsigned homes = 0;

			for (unsigned j = 0; binding != NULL && j < POLICIES; j++)
				homes |= (unsigned)binding_uses_policy(binding, FIRST_POLICY + j) << j;
			outlook.homes[i] |= 1U << homes;
		}
	}
	return outlook;
}

static struct exposure joined(const struct outlook *outlook, unsigned policies)
{
	struct exposure all = { 0 };

	for (unsigned i = 0; i < POLICIES; i++) {
		if (!(policies >> i & 1))
			continue;
		for (unsigned j = 0; j < REGIONS; j++)
			all.places[j] |= outlook->policies[i].places[j];
		all.targets |= outlook->policies[i].targets;
		all.owners |= outlook->policies[i].owners;
	}
	return all;
}

/* The owners who lose something if data goes from one set of policies to another. */
static unsigned objectors(const struct outlook *old, unsigned from, const struct outlook *new, unsigned to)
{
	const struct exposure after = joined(new, to);
	unsigned found = 0;

	for (unsigned i = 0; i < POLICIES; i++) {
		const unsigned owners = from >> i & 1 ? old->policies[i].owners : 0;
		const struct exposure before = joined(old, to >> i & 1 ? from : 1U << i);
		bool wider = (after.targets & ~before.targets) != 0 || (owners & ~after.owners) != 0;

		for (unsigned j = 0; j < REGIONS; j++) {
			wider |= (after.places[j] & ~before.places[j]) != 0;
			wider |= owners >> j & 1 && (new->cas[j] == 0 || (new->cas[j] & ~old->cas[j]) != 0);
		}
		found |= wider ? owners : 0;
	}
	return found;
}

static unsigned brute_force(const struct rules *old_rules, const struct rules *new_rules)
{
	const struct outlook old = outlook_of(old_rules), new = outlook_of(new_rules);
	unsigned found = 0;

	for (unsigned i = 0; i < POLICIES; i++)
		found |= objectors(&old, 1U << i, &new, 1U << i);
	for (unsigned key = 0; key < COUNT(keys); key++) {
		for (unsigned to = 0; to < SUBJECTS; to++) {
			unsigned always = new.homes[key] >> to & 1 ? ~0U : 0;

			for (unsigned from = 0; always != 0 && from < SUBJECTS; from++) {
				if (old.homes[key] >> from & 1)
					always &= objectors(&old, from, &new, to);
			}
			found |= always;
		}
	}
	return found;
}

/* --- tests --- */

static unsigned found_by_product(const struct rules *old, const struct rules *new)
{
	unsigned found = 0;

	build(old_map, old);
	build(new_map, new);
	const region_set owners = widenings_find(old_map, new_map, NULL, NULL);

	for (unsigned i = 0; i < REGIONS; i++) {
		const struct map_region *region = map_region_find(old_map, region_places[i]);

		found |= (unsigned)(region != NULL && owners >> (region - old_map->regions) & 1) << i;
	}
	return found;
}

static unsigned runs(unsigned usual)
{
	return getenv("NIGHTLY") != NULL ? 10 * usual : usual;
}

static void random_pair(unsigned seed, struct rules *old, struct rules *new)
{
	struct prng prng;

	prng_seed(&prng, seed);
	*new = *old = random_rules(&prng);
	for (unsigned i = pick(&prng, 4); i > 0; i--)
		mutate(&prng, new);
}

static bool binds_exactly(const struct rules *rules)
{
	return rules->bindings[BINDINGS - 1].before != 0 || rules->bindings[BINDINGS - 1].after != 0;
}

/* The product does not know the prefix of an exact key, so with one it may ask more owners than the oracle. */
static void test_matches_brute_force(void **state)
{
	unsigned widening = 0, exact_comparisons = 0;

	(void)state;
	for (unsigned seed = 0; seed < runs(15000); seed++) {
		struct rules old, new;

		random_pair(seed, &old, &new);
		const unsigned expected = brute_force(&old, &new), found = found_by_product(&old, &new);
		const bool precise = !binds_exactly(&old) && !binds_exactly(&new);

		if ((expected & ~found) != 0 || (precise && found != expected))
			fail_msg("seed %u: owners %#x must approve, but %#x were found", seed, expected, found);
		if (memcmp(&old, &new, sizeof(old)) == 0)
			assert_int_equal(found, 0);
		widening += expected != 0;
		exact_comparisons += precise;
	}
	assert_in_range(widening, runs(15000) / 10, runs(15000) * 9 / 10);
	assert_true(exact_comparisons > runs(15000) / 5);
}

static bool same_holdings(enum holdings_time old_time)
{
	uint8_t digests[2][SHA256_SIZE];

	holdings_digest(old_map, region_places[0], old_time, digests[0]);
	holdings_digest(new_map, region_places[0], HOLDINGS_NOW, digests[1]);
	return memcmp(digests[0], digests[1], SHA256_SIZE) == 0;
}

/* Otherwise an approval of one map would also pass for a wider one. */
static void test_equal_holdings_widen_nothing(void **state)
{
	unsigned equal = 0;

	(void)state;
	for (unsigned seed = 0; seed < runs(15000); seed++) {
		struct rules old, new;

		random_pair(seed, &old, &new);
		build(old_map, &old);
		build(new_map, &new);
		if (!same_holdings(HOLDINGS_NOW) || memcmp(&old, &new, sizeof(old)) == 0)
			continue;
		equal++;
		if (brute_force(&old, &new) & 1)
			fail_msg("seed %u: the digest misses a widening", seed);
	}
	assert_true(equal > runs(15000) / 50);
}

static void test_settled_holdings_are_predicted(void **state)
{
	(void)state;
	for (unsigned seed = 0; seed < runs(1000); seed++) {
		struct rules old, new;

		random_pair(seed, &old, &new);
		new = old;
		for (unsigned i = 0; i < BINDINGS; i++)
			new.bindings[i].before = new.bindings[i].after;
		for (unsigned i = 0; i < REGIONS; i++) {
			new.regions[i].ca =
				old.regions[i].successor != 0 ? old.regions[i].successor : old.regions[i].ca;
			new.regions[i].successor = 0;
		}
		build(old_map, &old);
		build(new_map, &new);
		assert_true(same_holdings(HOLDINGS_SETTLED));
	}
}

static void append_line(void *text, const struct widening *widening)
{
	widening_describe(widening, text);
	text_add(text, "\n");
}

static void expect_lines(const struct rules *old, const struct rules *new, const char *expected)
{
	char lines[1024];
	struct text text;

	build(old_map, old);
	build(new_map, new);
	text_init(&text, lines, sizeof(lines));
	widenings_find(old_map, new_map, append_line, &text);
	assert_string_equal(lines, expected);
}

static void test_descriptions(void **state)
{
	const struct rules old = { .regions = { { true, false, 1, 0 }, { true, false, 1, 0 } },
		.policies = { { 7, COUNT(lists), 0, 0, 1, false, false }, { 9, COUNT(lists), 0, 0, 0, false, false },
			{ 0, COUNT(lists), 0, 0, 0, false, false } },
		.bindings = { [1] = { 1, 1 } } };
	struct rules new = old;

	(void)state;
	new.policies[0].read = 1;
	expect_lines(&old, &new, "p0: may be read from eu/fr/par\n");
	new = old;
	new.policies[0].store = 0;
	expect_lines(&old, &new, "p0: may be stored in eu/de/fra\n");
	expect_lines(&new, &old, "");
	new = old;
	new.bindings[2].after = 2;
	expect_lines(&old, &new,
		"p0, prefix \"ab\": may be stored in eu/fr/par, under policy p1\n"
		"p0, prefix \"ab\": is no longer owned by eu/de/fra, under policy p1\n");
	new = old;
	new.regions[0].successor = new.regions[1].successor = 2;
	expect_lines(&old, &new, "p0: trusts a new CA for region eu/de/fra\n");
}

static void test_losing_encryption_needs_approval(void **state)
{
	const struct rules old = { .regions = { { true, false, 1, 0 }, { true, false, 1, 0 } },
		.policies = { { 0, COUNT(lists), 0, 0, 1, false, true }, { 0, COUNT(lists), 0, 0, 1, false, false },
			{ 0, COUNT(lists), 0, 0, 1, false, true } },
		.bindings = { [1] = { 1, 1 }, [3] = { SUBJECTS | 5, SUBJECTS | 5 } } };
	struct rules new = old;

	(void)state;
	new.bindings[2].after = 4;
	expect_lines(&old, &new, "");
	new.bindings[2].after = 2;
	expect_lines(&old, &new, "p0, prefix \"ab\": may be stored unencrypted in eu/de/fra, under policy p1\n");
	new = old;
	new.bindings[3].before = new.bindings[3].after = SUBJECTS | 7;
	expect_lines(&old, &new,
		"p0, prefix \"b\": may be stored unencrypted in eu/de/fra, under policy p1\n"
		"p2, prefix \"b\": may be stored unencrypted in eu/de/fra, under policy p1\n");
	struct rules unbound = old;

	memset(unbound.bindings, 0, sizeof(unbound.bindings));
	new = unbound;
	new.policies[0].encrypted = false;
	expect_lines(&unbound, &new, "p0: may be stored unencrypted in eu/de/fra\n");
	expect_lines(&new, &unbound, "");
}

static void test_enclosing_region_brings_its_ca(void **state)
{
	const struct rules rules = { .regions = { { true, false, 1, 0 }, { true, false, 1, 0 } },
		.policies = { { 9, COUNT(lists), 9, 9, 1, false, false } } };

	(void)state;
	build(old_map, &rules);
	build(new_map, &rules);
	new_map->regions[1].site = site("eu/fr", "");
	assert_int_equal(widenings_find(old_map, new_map, NULL, NULL), 0);
	new_map->regions[1].spki_sha256[0]++;
	assert_int_equal(widenings_find(old_map, new_map, NULL, NULL), 1);
}

static void test_shorter_access_log_needs_approval(void **state)
{
	static const uint32_t cases[][3] = { { 100, 8, 0 }, { 200, 9, 0 }, { 99, 8, 1 }, { 100, 7, 1 }, { 0, 0, 1 } };
	const struct rules rules = { .regions = { { true, false, 1, 0 }, { true, false, 1, 0 } },
		.policies = { { 9, COUNT(lists), 9, 9, 1, false, false } } };
	uint8_t before[SHA256_SIZE], after[SHA256_SIZE];

	(void)state;
	build(old_map, &rules);
	build(new_map, &rules);
	old_map->policies[0].access_log_keep_s = 100;
	old_map->policies[0].access_log_mib = 8;
	holdings_digest(old_map, region_places[0], HOLDINGS_NOW, before);
	for (unsigned i = 0; i < COUNT(cases); i++) {
		new_map->policies[0].access_log_keep_s = cases[i][0];
		new_map->policies[0].access_log_mib = cases[i][1];
		assert_int_equal(widenings_find(old_map, new_map, NULL, NULL), cases[i][2]);
		holdings_digest(new_map, region_places[0], HOLDINGS_NOW, after);
		assert_int_equal(memcmp(before, after, SHA256_SIZE) == 0, i == 0);
	}
	old_map->policies[0].access_log_keep_s = old_map->policies[0].access_log_mib = 0;
}

/* Policy 0 retains for 100 s and has the prefix "a". Policy 1 differs from it only in what it retains. */
static void test_ending_a_retention_needs_approval(void **state)
{
	enum { PREFIX = 1, NESTED = 2, EXACT = BINDINGS - 1 };
	static const struct {
		uint32_t retain_s[2];
		unsigned binding, policies; /* As in struct rules. */
		region_set approvers;
	} cases[] = { { { 100, 0 }, PREFIX, 1, 0 }, { { 101, 0 }, PREFIX, 1, 0 }, { { 99, 0 }, PREFIX, 1, 1 },
		{ { 0, 0 }, PREFIX, 1, 1 }, { { 100, 100 }, PREFIX, 2, 0 }, { { 100, 99 }, PREFIX, 2, 1 },
		{ { 100, 99 }, NESTED, 2, 1 }, { { 100, 99 }, EXACT, 2, 1 }, { { 100, 100 }, PREFIX, 0, 1 } };
	const struct rules before = { .regions = { { true, false, 1, 0 } },
		.policies = { { 0, COUNT(lists), 0, 0, 1, false, false }, { 0, COUNT(lists), 0, 0, 1, false, false } },
		.bindings = { [PREFIX] = { 1, 1 } } };

	(void)state;
	for (unsigned i = 0; i < COUNT(cases); i++) {
		struct rules after = before;

		after.bindings[cases[i].binding].before = after.bindings[cases[i].binding].after = cases[i].policies;
		build(old_map, &before);
		build(new_map, &after);
		old_map->policies[0].retain_s = 100;
		for (unsigned policy = 0; policy < 2; policy++)
			new_map->policies[policy].retain_s = cases[i].retain_s[policy];
		assert_int_equal(widenings_find(old_map, new_map, NULL, NULL), cases[i].approvers);
	}
	old_map->policies[0].retain_s = new_map->policies[0].retain_s = new_map->policies[1].retain_s = 0;
}

/* --- closed homes --- */

enum { FRANKFURT = 0, EU = 1, US = 4, PARIS = 9, NOWHERE = COUNT(lists) }; /* Positions in `lists`. */
enum { BY_PARIS = 2 };

/* Policy 0 is stored in Paris, which owns it. Policy 1 is the other home. Policy 2 is an unbound copy of policy 0. */
static const struct rules two_homes = { .regions = { { true, false, 1, 0 }, { true, false, 1, 0 },
						{ true, false, 1, 0 } },
	.policies = { { PARIS, NOWHERE, PARIS, EU, BY_PARIS, false },
		{ FRANKFURT, NOWHERE, FRANKFURT, FRANKFURT, 0, false },
		{ PARIS, NOWHERE, PARIS, EU, BY_PARIS, false } },
	.bindings = { { SUBJECTS | 3, SUBJECTS | 3 } } };

static struct rules with_closed(struct rules rules, unsigned policy)
{
	rules.policies[policy].read = rules.policies[policy].write = NOWHERE;
	return rules;
}

static struct rules with_other_home_in_us(struct rules rules)
{
	rules.policies[1].store = US;
	return rules;
}

static struct rules with_binding(struct rules rules, unsigned at, unsigned value)
{
	rules.bindings[at].before = rules.bindings[at].after = value;
	return rules;
}

static unsigned approvers(struct rules old, struct rules new)
{
	return found_by_product(&old, &new);
}

static int at_level_3(void **state)
{
	(void)state;
	old_map->feature_level = new_map->feature_level = FEATURE_LOCAL_HOMES;
	return 0;
}

static int at_no_level(void **state)
{
	(void)state;
	old_map->feature_level = new_map->feature_level = 0;
	return 0;
}

static void test_a_closed_home_has_no_say_in_the_others(void **state)
{
	const struct rules wider = with_other_home_in_us(two_homes), closed = with_closed(wider, 0);
	struct rules changed = closed;

	assert_int_equal(approvers(two_homes, wider), BY_PARIS);
	assert_int_equal(approvers(two_homes, closed), 0);
	assert_int_equal(approvers(with_closed(two_homes, 0), closed), 0);
	assert_int_equal(approvers(closed, wider), BY_PARIS);
	changed.policies[0].store = EU;
	assert_int_equal(approvers(closed, changed), BY_PARIS);
	changed = closed;
	changed.policies[0].owners = 0;
	assert_int_equal(approvers(closed, changed), BY_PARIS);
	assert_int_equal(approvers(closed, with_binding(closed, 0, 2)), BY_PARIS);
	at_no_level(state);
	assert_int_equal(approvers(two_homes, closed), BY_PARIS);
}

static void test_closing_sends_no_client_abroad(void **state)
{
	const struct rules closed = with_closed(with_other_home_in_us(two_homes), 0);
	struct rules changed = closed, before = two_homes;

	(void)state;
	changed.policies[1].write = PARIS;
	assert_int_equal(approvers(two_homes, changed), BY_PARIS);
	assert_int_equal(approvers(closed, changed), BY_PARIS); /* In two steps. */
	changed = closed;
	changed.policies[1].read = PARIS; /* A read carries the key. */
	assert_int_equal(approvers(closed, changed), BY_PARIS);

	/* Subjects of a home that serves Paris can move on to one that does not. */
	before.policies[2].owners = 0;
	before = with_binding(with_closed(before, 0), 0, SUBJECTS | 7);
	assert_int_equal(approvers(before, with_other_home_in_us(before)), BY_PARIS);

	/* Frankfurt stores the closed home without owning it, and Paris owns it without storing it. */
	before = with_closed(two_homes, 0);
	before.policies[0].store = FRANKFURT;
	assert_int_equal(approvers(before, with_other_home_in_us(before)), BY_PARIS);
	before.policies[1].read = before.policies[1].write = PARIS;
	assert_int_equal(approvers(before, with_other_home_in_us(before)), BY_PARIS);
}

static void test_a_home_with_the_same_owner_always_counts(void **state)
{
	const struct rules closed = with_closed(with_closed(with_other_home_in_us(two_homes), 0), 1);
	struct rules changed = closed;

	(void)state;
	changed.policies[1].owners = BY_PARIS;
	assert_int_equal(approvers(closed, changed), BY_PARIS);
}

static void test_the_first_foreign_home_needs_approval(void **state)
{
	const struct rules plain = with_closed(with_binding(two_homes, 0, 1), 2);
	const struct rules cloned = with_binding(plain, 1, SUBJECTS | 4);
	struct rules alone = with_binding(two_homes, 0, SUBJECTS | 1);

	assert_int_equal(approvers(plain, cloned), 0);
	assert_int_equal(approvers(cloned, with_other_home_in_us(with_binding(cloned, 1, SUBJECTS | 6))), BY_PARIS);
	assert_int_equal(approvers(alone, with_other_home_in_us(with_closed(two_homes, 0))), BY_PARIS);
	assert_int_equal(approvers(alone, with_binding(alone, 0, SUBJECTS | 5)), 0);
	alone.policies[2].owners = 0;
	const struct rules joined = with_binding(alone, 0, SUBJECTS | 5);

	expect_lines(&alone, &joined, "p0, prefix \"\": is no longer owned by eu/fr/par, under policy p2\n");
	at_no_level(state);
	assert_int_equal(approvers(alone, joined), 0);
}

static void test_reopening_shows_the_other_homes(void **state)
{
	const struct rules open = with_other_home_in_us(two_homes), closed = with_closed(open, 0);

	(void)state;
	expect_lines(&closed, &open,
		"p0: may be read from eu/fr/par\n"
		"p0, prefix \"\": may be read from eu/de/fra, under policy p1\n"
		"p0, prefix \"\": may be read from eu/fr/par\n"
		"p0, prefix \"\": may be stored in us/iad, under policy p1\n");
}

static int set_up(void **state)
{
	(void)state;
	for (unsigned i = 0; i < COUNT(lists); i++)
		parsed_lists[i] = selectors(lists[i]);
	old_map = map_new();
	new_map = map_new();
	scratch_map = map_new();
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(old_map);
	free(new_map);
	free(scratch_map);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_matches_brute_force),
		cmocka_unit_test(test_equal_holdings_widen_nothing),
		cmocka_unit_test(test_settled_holdings_are_predicted),
		cmocka_unit_test(test_descriptions),
		cmocka_unit_test(test_losing_encryption_needs_approval),
		cmocka_unit_test(test_enclosing_region_brings_its_ca),
		cmocka_unit_test(test_shorter_access_log_needs_approval),
		cmocka_unit_test(test_ending_a_retention_needs_approval),
		cmocka_unit_test_setup_teardown(test_a_closed_home_has_no_say_in_the_others, at_level_3, at_no_level),
		cmocka_unit_test_setup_teardown(test_closing_sends_no_client_abroad, at_level_3, at_no_level),
		cmocka_unit_test_setup_teardown(test_a_home_with_the_same_owner_always_counts, at_level_3, at_no_level),
		cmocka_unit_test_setup_teardown(test_the_first_foreign_home_needs_approval, at_level_3, at_no_level),
		cmocka_unit_test_setup_teardown(test_reopening_shows_the_other_homes, at_level_3, at_no_level),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
