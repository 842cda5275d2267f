/* An auditor's judgement of one ledger, with real certificates and signatures: whole, changed byte by byte, written
 * anew with a chain that closes, cut, signed by another. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include "tests/unit/wire/authority.h"
#include "tools/audit/chain.h"

/* While set, chain.c uses it for every audit. A sanitizer takes long to allocate one. */
static void *reused_audit;

static void *malloc_or_reuse(size_t size)
{
	return reused_audit && size == audit_size() ? reused_audit : malloc(size);
}

static void free_unless_reused(void *memory)
{
	if (memory != reused_audit)
		free(memory);
}

#define malloc malloc_or_reuse
#define free   free_unless_reused
#include "tools/audit/chain.c"
#undef malloc
#undef free
#include "tools/cli/advice.c"
#include "tools/cli/errors.c"
#include "tools/cli/output.c"

#include <cmocka.h> /* behind ours: it makes a macro of `fail` */

#include "tests/unit/policy/policies.h"

static const char place_text[] = "eu/ie/eu-west-1/a/n1";
static const uint8_t cluster[16] = { 7 };
static const uint64_t incarnation = 99, node_id = 2;
static struct cast cast;
static struct trusted trusted;
static uint8_t der[4096], issuer[SHA256_SIZE];
static size_t der_size;
static EVP_PKEY *key;
static const struct authority *by; /* of the certificate in der */

static EVP_PKEY *key_of(const char *leaf)
{
	FILE *file = fopen(authority_path(leaf, ".key"), "r");
	assert_non_null(file);
	EVP_PKEY *read = PEM_read_PrivateKey(file, NULL, NULL, NULL);
	fclose(file);
	assert_non_null(read);
	return read;
}

static void digest_of(const struct authority *authority, uint8_t digest[SHA256_SIZE])
{
	assert_int_equal(certificate_spki_sha256(authority->certificate, digest), STATUS_OK);
}

static void take_leaf(const struct authority *authority, const char *leaf)
{
	by = authority;
	digest_of(by, issuer);
	X509 *certificate = certificate_load(authority_path(leaf, ".crt"));
	unsigned char *at = der;
	der_size = (size_t)i2d_X509(certificate, &at);
	assert_true(der_size > 0 && der_size < sizeof(der));
	X509_free(certificate);
	EVP_PKEY_free(key);
	key = key_of(leaf);
}

static int set_up(void **state)
{
	struct invocation invocation = { 0 };
	(void)state;
	cast_begin(&cast);
	assert_int_equal(trusted_load(&invocation, authority_path("cas", ".pem"), &trusted), EXIT_OK);
	take_leaf(&cast.eu, "eu-n1");
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	EVP_PKEY_free(key);
	key = NULL;
	trusted_free(&trusted);
	cast_end(&cast);
	return 0;
}

/* --- a ledger in memory ------------------------------------------------------------------------------- */

struct written {
	uint8_t bytes[64 << 10];
	size_t size;
	struct ledger_position at;
};

static void write_batch(struct written *written, struct ledger_record *records, uint32_t count)
{
	static uint8_t body[32 << 10];
	struct ledger_position behind = written->at;
	struct packer packer;
	pack_init(&packer, body, sizeof(body));
	for (uint32_t i = 0; i < count; i++) {
		uint8_t digest[SHA256_SIZE], encoded[8192];
		struct packer one;
		records[i].sequence = behind.sequence + 1;
		records[i].time_us = 1000000 * records[i].sequence;
		pack_init(&one, encoded, sizeof(encoded));
		ledger_record_encode(&records[i], &one);
		pack_bytes(&packer, pack_result(&one));
		sha256_of(pack_result(&one), digest);
		ledger_advance(&behind, digest);
	}
	size_t size = ledger_batch_size(packer.size);
	assert_true(written->size + size + LEDGER_BLOCK <= sizeof(written->bytes));
	ledger_batch_encode(&written->at, &behind, count, pack_result(&packer), written->bytes + written->size, size);
	written->size += size;
	written->at = behind;
	ledger_batch_encode(/* the seal; the next batch takes its place */
		&behind, &behind, 0, bytes_of(NULL, 0), written->bytes + written->size, LEDGER_BLOCK);
}

/* A region's record: who may sign there, and who besides (NULL: nobody). */
static struct ledger_record region_of(const struct authority *in_force, const struct authority *successor)
{
	static uint8_t bodies[4][256];
	static unsigned turn;
	struct ledger_record record = { .kind = LEDGER_REGION };
	struct site site = { .tag_count = 0 };
	uint8_t next[SHA256_SIZE] = { 0 };
	struct packer packer;
	assert_true(place_parse("eu/ie/eu-west-1", &record.place, NULL));
	digest_of(in_force, record.digest);
	if (successor)
		digest_of(successor, next);
	pack_init(&packer, bodies[turn % 4], sizeof(bodies[0]));
	turn++;
	ledger_region_encode(&site, next, &packer);
	record.body = pack_result(&packer);
	return record;
}

static struct ledger_record certificate_record(void)
{
	struct ledger_record record = { .kind = LEDGER_CERTIFICATE, .body = bytes_of(der, der_size) };
	memcpy(record.digest, issuer, sizeof(record.digest));
	return record;
}

/* Started, region, certificate, meta's replica; then one removal a batch, of shards from `shard` on. */
static void write_ledger(struct written *written, uint64_t shard, unsigned batches)
{
	struct ledger_segment segment = { .incarnation = incarnation };
	assert_true(place_parse(place_text, &segment.place, NULL));
	segment.before = ledger_origin(incarnation, &segment.place);
	memset(written, 0, sizeof(*written));
	ledger_segment_encode(&segment, written->bytes);
	written->size = LEDGER_BLOCK;
	written->at = segment.before;
	struct ledger_record first[4] = {
		{ .kind = LEDGER_STARTED, .node = node_id, .place = segment.place, .body = bytes_of(cluster, 16) },
		region_of(by, NULL),
		certificate_record(),
		{ .kind = LEDGER_CREATED, .shard = 1, .replica = 3 },
	};
	write_batch(written, first, 4);
	for (unsigned i = 0; i < batches; i++) {
		struct ledger_record pair[2] = { { .kind = LEDGER_CREATED, .shard = shard + i, .replica = 100 + i },
			{ .kind = LEDGER_REMOVED, .shard = shard + i, .replica = 100 + i } };
		write_batch(written, pair, 2);
	}
}

static struct kept_head head_of(const struct written *written)
{
	struct kept_head kept = { .node = node_id, .incarnation = incarnation };
	uint8_t bytes[LEDGER_HEAD_TEXT_MAX];
	size_t size = 0;
	kept.head.at = written->at;
	kept.head.time_us = 5;
	struct bytes text = ledger_head_text(cluster, node_id, incarnation, &kept.head, bytes);
	assert_int_equal(
		certificate_sign(key, text, kept.head.signature, sizeof(kept.head.signature), &size), STATUS_OK);
	kept.head.signature_size = (uint8_t)size;
	return kept;
}

/* The names of the findings, with a space behind each, then "incomplete" for a torn end, and "unverified" if a CA is
 * unknown. Without a map, the check is offline. */
static const char *judged_in(
	const struct cluster_map *map, bool node_is_gone, const struct written *written, const struct kept_head *kept)
{
	static char names[1024];
	struct chain chain;
	size_t size = written->size + LEDGER_BLOCK;
	uint8_t *copy = malloc(size);
	assert_non_null(copy);
	memcpy(copy, written->bytes, size);
	chain_init(&chain);
	assert_true(chain_add(&chain, copy, size, "file"));
	if (map != NULL)
		chain_judge_in_cluster(&chain, &trusted, map, node_is_gone);
	else
		chain_judge(&chain, &trusted);
	if (kept)
		chain_judge_head(&chain, kept);
	struct text text;
	text_init(&text, names, sizeof(names));
	for (size_t i = 0; i < json_array_size(chain.findings); i++) {
		text_add(&text, field_text(json_array_get(chain.findings, i), "finding"));
		text_add(&text, " ");
	}
	text_add(&text, chain.is_torn ? "incomplete" : "");
	text_add(&text, chain.unknown_ca_at != 0 ? "unverified" : "");
	chain_free(&chain);
	return names;
}

static const char *judged(const struct written *written, const struct kept_head *kept)
{
	return judged_in(NULL, false, written, kept);
}

static struct written whole, other;

static void in_order(void **state)
{
	(void)state;
	write_ledger(&whole, 50, 3);
	struct kept_head kept = head_of(&whole);
	assert_string_equal(judged(&whole, &kept), "");
	struct kept_head older = kept;
	write_ledger(&whole, 50, 5); /* it has gone on since */
	assert_string_equal(judged(&whole, &older), "");
}

static void a_torn_end_is_a_finding_only_if_it_was_signed(void **state)
{
	(void)state;
	write_ledger(&whole, 50, 2);
	const struct kept_head before = head_of(&whole);
	write_ledger(&whole, 50, 3);
	const struct kept_head after = head_of(&whole);
	memset(whole.bytes + whole.size - LEDGER_BLOCK + 120, 0, 2 * LEDGER_BLOCK - 120);
	assert_string_equal(judged(&whole, &before), "incomplete");
	assert_string_equal(judged(&whole, &after), "dropped incomplete");
}

static void every_byte(void **state)
{
	(void)state;
	write_ledger(&whole, 50, 2);
	struct kept_head kept = head_of(&whole);
	reused_audit = malloc(audit_size());
	for (size_t at = 0; at < whole.size + LEDGER_BLOCK; at += at % LEDGER_BLOCK < 400 ? 3 : 61) {
		whole.bytes[at] ^= (uint8_t)(1 << at % 8);
		const char *names = judged(&whole, &kept);
		if (at < whole.size ? strchr(names, ' ') == NULL : strcmp(names, "incomplete") != 0)
			fail_msg("byte %zu", at);
		whole.bytes[at] ^= (uint8_t)(1 << at % 8);
	}
	free(reused_audit);
	reused_audit = NULL;
	assert_string_equal(judged(&whole, &kept), "");
}

/* By who has the node's disk and this program, but not meta's quorum. */
static void another_past(void **state)
{
	(void)state;
	write_ledger(&whole, 50, 3);
	write_ledger(&other, 60, 3);
	struct kept_head kept = head_of(&whole);
	assert_string_equal(judged(&other, NULL), ""); /* it is whole by itself */
	assert_string_equal(judged(&other, &kept), "head ");
	write_ledger(&other, 50, 2);
	assert_string_equal(judged(&other, &kept), "dropped ");
	write_ledger(&other, 60, 5);
	assert_string_equal(judged(&other, &kept), "head ");
}

static void signed_by_another(void **state)
{
	(void)state;
	write_ledger(&whole, 50, 1);
	struct kept_head kept = head_of(&whole);
	kept.head.time_us++;
	assert_string_equal(judged(&whole, &kept), "signature ");
	kept.head.time_us--;
	kept.node = 4;
	assert_non_null(strstr(judged(&whole, &kept), "head "));
	EVP_PKEY *own = key;
	key = key_of("us-n1");
	kept = head_of(&whole);
	assert_string_equal(judged(&whole, &kept), "signature ");
	EVP_PKEY_free(key);
	key = own;
}

/* A certificate of another place, or of an authority that nobody trusts, is none; then nothing has signed the head. */
static void not_its_certificate(void **state)
{
	(void)state;
	take_leaf(&cast.us, "us-n1");
	write_ledger(&whole, 50, 1);
	struct kept_head kept = head_of(&whole);
	assert_string_equal(judged(&whole, &kept), "certificate signature ");
	leaf_write(&cast.foreign, "foreign-n1", &(struct leaf_form){ .names = "DNS:n1.a.eu-west-1.ie.eu.place.acme" });
	take_leaf(&cast.foreign, "foreign-n1");
	write_ledger(&whole, 50, 1);
	kept = head_of(&whole);
	assert_string_equal(judged(&whole, &kept), "certificate signature ");
	take_leaf(&cast.eu, "eu-n1");
}

/* --- an authority that was replaced ------------------------------------------------------------------- */

static struct cluster_map *map_with(const struct map_retired *retired)
{
	const struct map_limits limits = { .regions = 1 };
	struct cluster_map *map = cluster_map_init(calloc(1, cluster_map_size(&limits)), &limits);
	map->retired[map->retired_count++] = *retired;
	return map;
}

static void take_authority(const struct authority *authority, struct map_authority *out)
{
	unsigned char *at = out->ca_der;
	out->ca_size = (uint32_t)i2d_X509(authority->certificate, &at);
	digest_of(authority, out->spki_sha256);
}

/* What was signed while it counted holds for ever, by the map's word of the authority that went; what is signed with
 * its key later does not. */
static void of_their_time(void **state)
{
	(void)state;
	struct authority next = authority_new("ca-eu", "critical,permitted;DNS:eu-west-1.ie.eu.place.acme");
	leaf_write(&next, "eu-next", &(struct leaf_form){ .names = "DNS:n1.a.eu-west-1.ie.eu.place.acme" });
	write_certificate(authority_path("next", ".pem"), next.certificate, "w");
	struct invocation invocation = { 0 };
	struct trusted all = trusted;
	assert_int_equal(trusted_load(&invocation, authority_path("next", ".pem"), &trusted), EXIT_OK);
	write_ledger(&whole, 50, 1);
	struct kept_head early = head_of(&whole);
	struct ledger_record rotation[] = { region_of(&cast.eu, &next), region_of(&next, NULL) };
	write_batch(&whole, &rotation[0], 1);
	struct kept_head before = head_of(&whole);
	write_batch(&whole, &rotation[1], 1);
	struct kept_head after = head_of(&whole);
	assert_string_equal(judged(&whole, &early), "certificate signature "); /* only today's authority is known */
	struct map_retired retired = { .until_epoch = 9 };
	take_authority(&cast.eu, &retired.authority);
	struct cluster_map *map = map_with(&retired);
	trusted_add_map(map, &trusted);
	assert_string_equal(judged(&whole, &early), "");
	assert_string_equal(judged(&whole, &before), "");
	assert_string_equal(judged(&whole, &after), "signature "); /* by a certificate that did not count any more */
	struct ledger_record late = certificate_record();
	late.map_epoch = 9;
	write_batch(&whole, &late, 1);
	assert_string_equal(judged(&whole, &early), "certificate authority ");
	/* The new one's, in its place. */
	write_ledger(&whole, 50, 1);
	write_batch(&whole, rotation, 2);
	take_leaf(&next, "eu-next");
	struct ledger_record renewed = certificate_record();
	write_batch(&whole, &renewed, 1);
	struct kept_head now = head_of(&whole);
	assert_string_equal(judged(&whole, &now), "");
	memcpy(renewed.digest, rotation[0].digest, SHA256_SIZE); /* it names another than the one that signed it */
	write_batch(&whole, &renewed, 1);
	assert_non_null(strstr(judged(&whole, &now), "certificate "));
	free(map);
	trusted_free(&trusted);
	trusted = all;
	take_leaf(&cast.eu, "eu-n1");
	authority_free(&next);
}

/* --- a CA that the map has forgotten -------------------------------------------------------------------- */

/* Has no region, and one node with this head. */
static struct cluster_map *map_with_head(bool node_is_gone, const struct kept_head *kept)
{
	struct cluster_map *map =
		cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);

	if (node_is_gone)
		map->formers[map->former_count++] =
			(struct map_former){ .incarnation = incarnation, .ledger = kept->head };
	else
		map->nodes[map->node_count++] = (struct map_node){ .incarnation = incarnation, .ledger = kept->head };
	return map;
}

/* Switches to a certificate for the node's place from a CA that `trusted` lacks. */
static void take_unknown_leaf(void)
{
	leaf_write(&cast.foreign, "foreign-n1", &(struct leaf_form){ .names = "DNS:n1.a.eu-west-1.ie.eu.place.acme" });
	take_leaf(&cast.foreign, "foreign-n1");
}

/* Pins the CA of the current certificate, and records both. */
static void write_rotation(struct written *written)
{
	struct ledger_record records[] = { region_of(by, NULL), certificate_record() };

	write_batch(written, records, 2);
}

static void a_removed_regions_ledger_is_unverified(void **state)
{
	(void)state;
	take_unknown_leaf();
	write_ledger(&whole, 50, 3);
	const struct kept_head kept = head_of(&whole);
	struct cluster_map *map = map_with_head(true, &kept);

	assert_string_equal(judged_in(map, true, &whole, &kept), "unverified");
	struct ledger_record renewed = certificate_record();
	write_batch(&whole, &renewed, 1);
	assert_string_equal(judged_in(map, true, &whole, &kept), "unverified");
	write_ledger(&other, 60, 3);
	assert_string_equal(judged_in(map, true, &other, &kept), "certificate head signature ");

	/* An archive may end before meta's head. Then only the region's absence explains the CA. */
	write_ledger(&other, 50, 2);
	assert_string_equal(judged_in(map, true, &other, NULL), "unverified");
	/* A map that has kept the region's CAs has forgotten none. */
	assert_true(place_parse("eu/ie/eu-west-1", &map->retired[map->retired_count++].region, NULL));
	assert_string_equal(judged_in(map, true, &other, NULL), "certificate ");
	map->retired_count = 0;
	assert_true(place_parse("eu/ie/eu-west-1", &map->regions[map->region_count++].site.place, NULL));
	assert_string_equal(judged_in(map, true, &other, NULL), "certificate ");
	assert_string_equal(judged_in(map, true, &whole, &kept), "unverified"); /* The region was added again. */
	free(map);
	take_leaf(&cast.eu, "eu-n1");
}

static void a_forgery_after_a_regions_removal_is_a_finding(void **state)
{
	(void)state;
	write_ledger(&whole, 50, 3);
	const struct kept_head kept = head_of(&whole);
	struct cluster_map *map = map_with_head(true, &kept);

	for (unsigned i = 0; i < trusted.count; i++)
		trusted.at[i].is_fallback = true;
	assert_string_equal(judged_in(map, true, &whole, &kept), "");
	take_unknown_leaf();
	write_rotation(&whole);
	struct kept_head forged = head_of(&whole);
	assert_string_equal(judged_in(map, true, &whole, &forged), "certificate signature ");

	/* A short ledger whose certificate claims the real CA. */
	by = &cast.eu;
	digest_of(by, issuer);
	write_ledger(&other, 60, 1);
	forged = head_of(&other);
	assert_string_equal(judged_in(map, true, &other, &forged), "certificate signature ");
	for (unsigned i = 0; i < trusted.count; i++)
		trusted.at[i].is_fallback = false;
	free(map);
	take_leaf(&cast.eu, "eu-n1");
}

/* Whoever has stolen a CA in cas.pem can write all of this. */
static void the_default_cas_count_only_up_to_metas_head(void **state)
{
	(void)state;
	write_ledger(&whole, 50, 3);
	const struct kept_head kept = head_of(&whole);
	struct cluster_map *map = map_with_head(true, &kept);

	for (unsigned i = 0; i < trusted.count; i++)
		trusted.at[i].is_fallback = true;
	assert_string_equal(judged_in(map, true, &whole, &kept), "");
	write_rotation(&whole);
	assert_string_equal(judged_in(map, true, &whole, &kept), "unverified");
	write_ledger(&other, 60, 2);
	assert_string_equal(judged_in(map, true, &other, NULL), "unverified");
	write_ledger(&other, 60, 3);
	assert_string_equal(judged_in(map, true, &other, &kept), "head unverified");
	for (unsigned i = 0; i < trusted.count; i++)
		trusted.at[i].is_fallback = false;
	free(map);
}

/* A restored cluster counts its epochs from 1, and has removed the region at epoch 9. */
static void a_predecessors_epochs_are_no_finding(void **state)
{
	(void)state;
	const struct trusted all = trusted;
	const struct kept_head none = { 0 };
	struct cluster_map *map = map_with_head(true, &none);
	struct ledger_record renewed = certificate_record();

	renewed.map_epoch = 500;
	write_ledger(&whole, 50, 1);
	write_batch(&whole, &renewed, 1);
	map->retired[map->retired_count++].until_epoch = 9;
	take_authority(&cast.eu, &map->retired[0].authority);
	trusted.count = 0;
	trusted_add_map(map, &trusted);
	assert_string_equal(judged_in(map, true, &whole, NULL), "certificate ");
	trusted_drop_epochs(&trusted);
	assert_string_equal(judged_in(map, true, &whole, NULL), "unverified");
	trusted_free(&trusted);
	trusted = all;
	free(map);
}

static void only_a_members_earlier_ca_can_be_forgotten(void **state)
{
	(void)state;
	take_unknown_leaf();
	write_ledger(&whole, 50, 1);
	struct kept_head kept = head_of(&whole);
	struct cluster_map *map = map_with_head(false, &kept);

	assert_string_equal(judged_in(map, false, &whole, &kept), "certificate signature ");
	take_leaf(&cast.eu, "eu-n1");
	write_rotation(&whole);
	kept = head_of(&whole);
	map->nodes[0].ledger = kept.head;
	assert_string_equal(judged_in(map, false, &whole, &kept), "unverified");

	/* cas.pem may have a stolen CA, so it does not vouch for a member. */
	write_ledger(&other, 50, 1);
	const struct kept_head other_head = head_of(&other);
	map->nodes[0].ledger = other_head.head;
	for (unsigned i = 0; i < trusted.count; i++)
		trusted.at[i].is_fallback = true;
	assert_string_equal(judged_in(map, false, &other, &other_head), "certificate signature ");
	for (unsigned i = 0; i < trusted.count; i++)
		trusted.at[i].is_fallback = false;
	free(map);
}

static void no_authority_is_silently_ignored(void **state)
{
	(void)state;
	struct invocation invocation = { 0 };
	struct trusted many;

	for (unsigned i = 0; i < TRUSTED_FILE_MAX; i++)
		write_certificate(authority_path("many", ".pem"), cast.eu.certificate, "a");
	assert_int_equal(trusted_load(&invocation, authority_path("many", ".pem"), &many), EXIT_OK);
	assert_int_equal(many.count, TRUSTED_FILE_MAX);
	trusted_free(&many);
	write_certificate(authority_path("many", ".pem"), cast.eu.certificate, "a");
	assert_int_not_equal(trusted_load(&invocation, authority_path("many", ".pem"), &many), EXIT_OK);
	assert_int_equal(many.count, 0);
}

static void take(struct chain *chain, struct ledger_record record)
{
	struct ledger_position behind = chain->at;
	record.sequence = ++behind.sequence;
	chain_take(chain, &trusted, &record, &behind);
}

/* A ledger has every policy that the cluster ever had. */
static void any_number_of_policies_is_audited(void **state)
{
	enum { POLICIES = 4 * MAP_POLICIES_MAX + 1 };
	static uint8_t body[LEDGER_RECORD_MAX];
	struct policy policy = policy_named("p", "eu");
	struct place place;
	struct chain chain;
	uint32_t count;
	(void)state;
	assert_true(place_parse(place_text, &place, NULL));
	policy_complete(&policy, FIELD_STORE_IN);
	chain_init(&chain);
	chain_begin(&chain, incarnation, &place);
	take(&chain, (struct ledger_record){
			     .kind = LEDGER_STARTED, .node = node_id, .place = place, .body = bytes_of(cluster, 16) });
	for (policy.id = policy.epoch = 1; policy.id <= POLICIES; policy.id++) {
		struct ledger_record record = {
			.kind = LEDGER_POLICY, .policy = policy.id, .policy_epoch = policy.epoch
		};
		struct packer packer;
		pack_init(&packer, body, sizeof(body));
		policy_encode_level1(&policy, &packer);
		record.body = pack_result(&packer);
		sha256_of(record.body, record.digest);
		take(&chain, record);
	}
	chain_end(&chain);
	assert_int_equal(json_array_size(chain.findings), 0);
	assert_int_equal(audit_policies(chain.audit, &count)[POLICIES - 1].id, POLICIES);
	assert_int_equal(count, POLICIES);
	chain_free(&chain);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(in_order), cmocka_unit_test(every_byte),
		cmocka_unit_test(a_torn_end_is_a_finding_only_if_it_was_signed), cmocka_unit_test(another_past),
		cmocka_unit_test(signed_by_another), cmocka_unit_test(not_its_certificate),
		cmocka_unit_test(of_their_time), cmocka_unit_test(a_removed_regions_ledger_is_unverified),
		cmocka_unit_test(a_forgery_after_a_regions_removal_is_a_finding),
		cmocka_unit_test(the_default_cas_count_only_up_to_metas_head),
		cmocka_unit_test(a_predecessors_epochs_are_no_finding),
		cmocka_unit_test(only_a_members_earlier_ca_can_be_forgotten),
		cmocka_unit_test(no_authority_is_silently_ignored),
		cmocka_unit_test(any_number_of_policies_is_audited) };
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
